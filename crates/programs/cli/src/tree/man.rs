//! Generates man pages from the declarations of the commands.

use std::{io, path::Path};

use cmdline::{Action, Command};

use crate::{
    change::Goal,
    context::{Context, Run},
    fail::{Done, Failed},
    output,
    tree::{PROGRAM, foreign},
};

/// Writes a page for each command into a directory. Without a directory, prints the page of `mainstay`.
pub(crate) async fn run(context: Context) -> Done {
    let folder = context.arg(0);
    if folder.is_empty() {
        return output::say(page(&[PROGRAM.root]));
    }
    let folder = std::path::PathBuf::from(cmdline::words::to_os(folder));
    std::fs::create_dir_all(&folder)
        .map_err(|error| Failed::new(format!("{} cannot be made: {error}", folder.display())))?;
    let mut count = 0;
    let mut goal = Goal::new();
    each(&mut vec![PROGRAM.root], &mut |path| {
        let file = folder.join(format!("{}.1", name(path, "-")));
        let mut text = page(path);
        if let [.., command] = path
            && foreign::is_foreign(command)
        {
            text.push_str(&sections(&foreign::help(command, &[])?));
        }
        match write(&file, &text) {
            Ok(()) => count += 1,
            Err(error) => {
                goal.left(format!("{} cannot be written: {error}", file.display()), "another directory");
            }
        }
        Ok(())
    })?;
    output::say(format!("{count} pages in {}\n", folder.display()))?;
    goal.reached()
}

/// Replaces only a page of some release, or an empty file that a full disk has left.
fn write(file: &Path, page: &str) -> io::Result<()> {
    match usertext::read_file(file) {
        Ok(old) if !old.is_empty() && !old.starts_with(b".TH MAINSTAY") => {
            Err(io::Error::other("it is not a page of Mainstay, and was left as it is"))
        }
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => std::fs::write(file, page),
    }
}

fn each(
    path: &mut Vec<&'static Command<Run>>,
    visit: &mut dyn FnMut(&[&'static Command<Run>]) -> Done,
) -> Done {
    visit(path)?;
    for command in path[path.len() - 1].commands {
        path.push(command);
        each(path, visit)?;
        path.pop();
    }
    Ok(())
}

fn name(path: &[&'static Command<Run>], between: &str) -> String {
    path.iter().map(|command| command.name).collect::<Vec<_>>().join(between)
}

/// Escapes the characters that are special in troff: backslashes, dashes, and a period or quote that starts a line.
fn escape(text: &str) -> String {
    let text = text.replace('\\', "\\e").replace('-', "\\-");
    text.lines()
        .map(|line| if line.starts_with(['.', '\'']) { format!("\\&{line}") } else { line.to_owned() })
        .collect::<Vec<_>>()
        .join("\n")
}

/// A help text as sections, with a paragraph for each flag.
fn sections(help: &str) -> String {
    let line = |line: &str| {
        let text = line.trim();
        if let Some(title) = line.strip_suffix(':').filter(|title| title.starts_with(char::is_uppercase)) {
            format!(".SH {}\n", escape(&title.to_uppercase()))
        } else if foreign::flags(line).chain(foreign::subcommands(line)).next().is_some() {
            let (name, about) = text.split_once("  ").unwrap_or((text, ""));
            format!(
                ".TP\n\\fB{}\\fR\n{}",
                escape(name),
                about.trim().lines().map(|line| escape(line) + "\n").collect::<String>()
            )
        } else if text.is_empty() {
            ".PP\n".to_owned()
        } else if line.starts_with("    ") && !line.starts_with("      ") {
            escape(text) + "\n"
        } else {
            escape(text) + "\n.br\n"
        }
    };
    help.lines().map(line).fold(".PP\n".to_owned(), |page, line| page + &line)
}

fn page(path: &[&'static Command<Run>]) -> String {
    let command = path[path.len() - 1];
    let title = name(path, "-").to_uppercase();
    let mut text = format!(
        ".TH {} 1\n.SH NAME\n{} \\- {}\n",
        escape(&title),
        escape(&name(path, "-")),
        escape(command.short)
    );
    let usage = match command.action {
        Action::Folder => "COMMAND ...".to_owned(),
        _ if command.usage.contains("[flags") => command.usage.to_owned(),
        _ => format!("[flags] {}", command.usage),
    };
    text.push_str(&format!(".SH SYNOPSIS\n.B {}\n{}\n", escape(&name(path, " ")), escape(usage.trim_end())));
    if !command.long.is_empty() {
        text.push_str(&format!(".SH DESCRIPTION\n{}\n", escape(command.long)));
    }
    if !command.commands.is_empty() {
        text.push_str(".SH COMMANDS\n");
        for below in command.commands {
            text.push_str(&format!(".TP\n.B {}\n{}\n", escape(below.name), escape(below.short)));
        }
    }
    let flags: Vec<_> = command
        .flags
        .iter()
        .chain(path.iter().filter(|_| !command.alone).flat_map(|command| command.persistent))
        .filter(|flag| !flag.hidden)
        .collect();
    if !flags.is_empty() {
        text.push_str(".SH FLAGS\n");
        for flag in flags {
            let short = flag.short.map(|letter| format!("-{letter}, ")).unwrap_or_default();
            let default = match flag.default {
                "" | "0" | "false" => String::new(),
                value => format!(" (default {value})"),
            };
            text.push_str(&format!(
                ".TP\n.B {}\n{}\n",
                escape(&format!("{short}--{}", flag.name)),
                escape(&format!("{}{default}", flag.help))
            ));
        }
    }
    if !command.example.is_empty() {
        text.push_str(&format!(".SH EXAMPLES\n.nf\n{}\n.fi\n", escape(command.example)));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_has_a_page() {
        let mut names = Vec::new();
        each(&mut vec![PROGRAM.root], &mut |path| {
            let page = page(path);
            assert!(page.starts_with(".TH ") && page.contains(".SH SYNOPSIS\n"), "{page}");
            assert!(!path[path.len() - 1].short.is_empty(), "{} says nothing", name(path, " "));
            names.push(name(path, " "));
            Ok(())
        })
        .unwrap();
        for wanted in
            ["mainstay get", "mainstay member add", "mainstay kv import", "mainstay lease keep-alive"]
        {
            assert!(names.iter().any(|name| name == wanted), "{wanted} has no page: {names:?}");
        }
    }

    #[test]
    fn lines_do_not_become_commands() {
        assert_eq!(escape(".x\n'y a-b\\"), "\\&.x\n\\&'y a\\-b\\e");
    }
}
