//! The help of the commands that have parsers of their own, such as `server` and `etcdctl`. They are in other crates, some of
//! them above this one, so the binary is asked for their `--help`.

use std::process::{self, Stdio};

use cmdline::{Command, Cursor};

use super::PROGRAM;
use crate::{
    context::Run,
    fail::{Done, Failed},
};

pub(super) fn is_foreign(command: &Command<Run>) -> bool {
    command.alone && command.flags.is_empty()
}

/// What `help` prints for these words; `None` unless they name such a command, or one below it.
pub(crate) fn page(words: &[String]) -> Option<Done<String>> {
    let Cursor { command, args, .. } = PROGRAM.cursor(words);
    let examples =
        if args.is_empty() { format!("Common tasks:\n{}\n\n", command.example) } else { String::new() };
    is_foreign(command).then(|| Ok(examples + &help(command, &args)?))
}

/// The command's own help. Of `below`, only subcommands are used, so that nothing but help is ever run.
pub(super) fn help(command: &Command<Run>, below: &[String]) -> Done<String> {
    let parent = PROGRAM
        .root
        .commands
        .iter()
        .find(|parent| parent.commands.iter().any(|below| std::ptr::eq(*below, command)));
    let mut words: Vec<&str> = parent.map(|parent| parent.name).into_iter().chain([command.name]).collect();
    let mut text = ask(&words)?;
    for word in below {
        if subcommands(&text).any(|name| name == word) {
            words.push(word);
            text = ask(&words)?;
        }
    }
    Ok(text)
}

fn ask(words: &[&str]) -> Done<String> {
    let run = |program| {
        let mut command = process::Command::new(program);
        std::os::unix::process::CommandExt::arg0(&mut command, "mainstay");
        command.args(words).arg("--help").stdin(Stdio::piped()).output()
    };
    let output = std::env::current_exe().and_then(run);
    let output = output
        .map_err(|error| Failed::new(format!("the help of {} cannot be read: {error}", words.join(" "))))?;
    // The server prints its usage to standard error, as etcd does.
    Ok(String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned())
}

/// The names in rows such as `  get   Reads a key`.
pub(super) fn subcommands(help: &str) -> impl Iterator<Item = &str> {
    help.lines().filter_map(|line| {
        let (name, about) = line.strip_prefix("  ")?.split_once(' ')?;
        let is_name =
            name.starts_with(char::is_lowercase) && name.chars().all(|c| c.is_lowercase() || c == '-');
        (is_name && about.starts_with(|c: char| c == ' ' || c.is_uppercase())).then_some(name)
    })
}

/// The names in rows such as `  -w, --write-out string`.
pub(super) fn flags(help: &str) -> impl Iterator<Item = &str> {
    let rows = help.lines().filter(|line| line.starts_with("  -") || line.starts_with("      --"));
    rows.filter_map(|line| line.split_whitespace().find(|word| word.starts_with("--")))
}
