//! The reference of commands. It is made from `--help`, the one thing that the binary's several parsers have in common.

use super::{Page, escaped, table_row};
use crate::home::Home;

/// Commands that have a page of their own.
const ELSEWHERE: [(&str, &str); 4] = [
    ("mainstay server", "flags.md"),
    ("mainstay etcdctl", "commands-etcd.md#etcdctl"),
    ("mainstay etcdutl", "commands-etcd.md#etcdutl"),
    ("mainstay bbolt", "commands-etcd.md#bbolt"),
];

#[test]
fn the_commands_of_mainstay() {
    Page::read("docs/commands.md").assert_current(&tree(&Home::new(), "mainstay"));
}

#[test]
fn the_commands_of_etcds_tools() {
    let home = Home::new();
    let trees = ["etcdctl", "etcdutl", "bbolt"].map(|tool| tree(&home, tool));
    Page::read("docs/commands-etcd.md").assert_current(&trees.concat());
}

/// The sections of a command and of all commands below it.
fn tree(home: &Home, command: &str) -> String {
    let words = command.trim_start_matches("mainstay");
    // This command is itself the help for the global flags.
    let flag = if command == "etcdctl options" { "" } else { "--help" };
    let help = home.says(&format!("mainstay {words} {flag}"), 0, "");
    let level = if command.split(' ').count() > 2 { "###" } else { "##" };
    let mut section = Section {
        command,
        text: format!("\n{level} {command}\n"),
        is_past_usage: false,
        children: Vec::new(),
    };
    help.split("\n\n").filter(|block| !block.trim().is_empty()).for_each(|block| section.add(block));
    section.children.sort();
    section.children.iter().fold(section.text, |text, child| text + &tree(home, child))
}

struct Section<'a> {
    command: &'a str,
    text: String,
    /// Before the usage, indented lines belong to the description.
    is_past_usage: bool,
    children: Vec<String>,
}

impl Section<'_> {
    /// Adds a paragraph of the help: prose or a title, and then any indented lines.
    fn add(&mut self, block: &str) {
        let lines: Vec<&str> =
            block.lines().filter(|line| !line.is_empty() && !line.starts_with("Use \"")).collect();
        let (prose, items) =
            lines.split_at(lines.iter().take_while(|line| !line.starts_with([' ', '\t'])).count());
        let title = escaped(&prose.join(" "));
        self.is_past_usage |= title == "Usage:";
        match (title.as_str(), items) {
            ("Global Flags:", _) => {}
            ("", []) => {}
            (_, []) => self.text += &format!("\n{title}\n"),
            (_, [first, ..]) if first.trim_start().starts_with('-') => self.add_flags(&title, items),
            _ if title == "Available Commands:"
                || self.is_past_usage && !title.is_empty() && !title.ends_with(':') =>
            {
                self.add_commands(&title, items);
            }
            _ => {
                self.add_title(&title);
                let code: Vec<&str> =
                    items.iter().map(|line| line.strip_prefix("  ").unwrap_or(line)).collect();
                self.text += &format!("\n```text\n{}\n```\n", code.join("\n"));
            }
        }
    }

    fn add_title(&mut self, title: &str) {
        if !["", "Usage:", "Flags:", "Available Commands:"].contains(&title) {
            self.text += &format!("\n{}:\n", title.trim_end_matches(':'));
        }
    }

    fn add_flags(&mut self, title: &str, lines: &[&str]) {
        let row = |line: &str| {
            let (flag, meaning) =
                line.split_once("  ").unwrap_or_else(|| panic!("not a flag and its help: {line}"));
            table_row(&[&format!("`{flag}`"), &escaped(meaning.trim())])
        };
        let rows: String = lines
            .iter()
            .map(|line| line.trim())
            .filter(|line| !line.starts_with("-h, --help"))
            .map(row)
            .collect();
        if !rows.is_empty() {
            self.add_title(title);
            self.text += &format!("\n| flag | meaning |\n|---|---|\n{rows}");
        }
    }

    fn add_commands(&mut self, title: &str, lines: &[&str]) {
        self.add_title(title);
        self.text += "\n| command | purpose |\n|---|---|\n";
        let commands = lines.iter().map(|line| line.trim().split_once(' ').unwrap());
        for (name, purpose) in commands.filter(|(name, _)| *name != "help") {
            let child = format!("{} {name}", self.command);
            let page = ELSEWHERE.iter().find(|(command, _)| *command == child).map(|(_, page)| *page);
            let link = page.map_or_else(|| format!("#{}", child.replace(' ', "-")), str::to_owned);
            self.text += &table_row(&[&format!("[`{name}`]({link})"), &escaped(purpose.trim())]);
            if page.is_none() {
                self.children.push(child);
            }
        }
    }
}
