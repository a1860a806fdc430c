//! Compares commands and their flags, as listed on the help pages.

use std::collections::BTreeSet;

use compat::{calls::Tools, recorded};
use e2e::server::run_command;

/// Commands whose help pages are compared elsewhere: the server's flags, and the tools themselves.
const ELSEWHERE: [&str; 5] =
    ["mainstay server", "mainstay demo", "mainstay apiserver", "mainstay etcdctl", "mainstay etcdutl"];

#[test]
fn commands_and_flags_stay() {
    let tools = Tools::new("127.0.0.1:1");
    let mut offered = BTreeSet::new();
    let mut ahead = vec!["etcdctl".to_owned(), "etcdutl".to_owned(), "mainstay".to_owned()];
    while let Some(path) = ahead.pop() {
        offered.insert(path.clone());
        if ELSEWHERE.contains(&&*path) || path.ends_with(" help") {
            continue;
        }
        let page = help(&tools, &path);
        ahead.extend(commands(&page).map(|command| format!("{path} {command}")));
        offered.extend(flags(&page).map(|flag| format!("{path} {flag}")));
    }
    let options = run_command(tools.command("etcdctl").arg("options")).stdout;
    offered.extend(flags(&options).map(|flag| format!("etcdctl {flag}")));
    assert!(offered.len() > 300, "the reading of help pages is broken: {offered:?}");
    // An earlier spelling is hidden from the help, and must still be accepted.
    for line in recorded::read("commands").lines() {
        if let Some(words) = line.strip_prefix("mainstay ").and_then(|line| line.strip_suffix(" VALUE"))
            && !offered.contains(line)
            && run_command(tools.command("mainstay").args(format!("{words}=10 --help").split(' '))).code
                == Some(0)
        {
            offered.insert(line.to_owned());
        }
    }
    recorded::hold("commands", &offered);
}

fn help(tools: &Tools, path: &str) -> String {
    let mut words = path.split(' ');
    let mut command = tools.command(words.next().expect("the name of the program"));
    let exit = run_command(command.args(words).arg("--help"));
    assert_eq!(exit.code, Some(0), "{path} --help");
    exit.stdout
}

/// Parses rows such as `  get   Reads a key`.
fn commands(page: &str) -> impl Iterator<Item = &str> {
    page.lines().filter_map(|line| {
        let (name, _) = line.strip_prefix("  ")?.split_once("  ")?;
        let is_name = name.chars().all(|c| c.is_ascii_lowercase() || c == '-');
        (is_name && name.starts_with(|c: char| c != '-')).then_some(name)
    })
}

/// Parses rows such as `  -w, --write-out string   the format`, and returns them as `-w --write-out VALUE`.
fn flags(page: &str) -> impl Iterator<Item = String> {
    page.lines().filter_map(|line| {
        let (flag, _) = line.strip_prefix("  ")?.trim_start().split_once("  ")?;
        let flag = flag.strip_prefix('-')?;
        let (names, value) = match flag.rsplit_once(' ') {
            Some((names, value)) if !value.starts_with('-') => (names, " VALUE"),
            _ => (flag, ""),
        };
        Some(format!("-{}{value}", names.replace(',', "")))
    })
}
