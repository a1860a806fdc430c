//! Holds every command to the rule that what is given needs a value.

use cmdline::{Action, Command, Flag, Kind};

use super::{GLOBAL, leaves};
use crate::context::Run;

/// Each command that the tree parses, with the words that select it.
fn commands() -> Vec<(Vec<&'static str>, &'static Command<Run>)> {
    let mut all = leaves();
    all.retain(|(_, command)| {
        matches!(command.action, Action::Run(_)) && !(command.alone && command.flags.is_empty())
    });
    assert!(all.len() > 60, "{} commands", all.len());
    all
}

/// The error of a command line; empty if there is none.
fn refusal(path: &[&str], more: &[&str]) -> String {
    let words: Vec<String> = path.iter().chain(more).map(|word| (*word).to_owned()).collect();
    crate::check_words(&words).err().unwrap_or_default()
}

fn check(path: &[&str], flag: &Flag) {
    let name = format!("--{}", flag.name);
    assert!(!flag.may_be_empty || flag.help.contains("''"), "{path:?} {name}: its help must explain ''");
    for blank in ["", " \t"] {
        let why = refusal(path, &[&format!("{name}={blank}")]);
        assert_eq!(
            why.starts_with(&format!("{name} is empty")),
            !flag.may_be_empty,
            "{path:?} {name}: {why}"
        );
    }
    if matches!(flag.kind, Kind::Text | Kind::List | Kind::Repeated) {
        let why = refusal(path, &[&name, "--help"]);
        assert!(why.contains("followed by --help"), "{path:?} {name}: {why}");
        assert!(!refusal(path, &[&format!("{name}=--help")]).contains("followed"), "{path:?} {name}");
    }
    if flag.kind == Kind::List {
        assert!(refusal(path, &[&name, " ,"]).starts_with(&format!("{name} is empty")), "{path:?} {name}");
    }
    // Scripts that join addresses leave a comma at the end.
    if flag.name.ends_with("endpoints") {
        assert!(!refusal(path, &[&name, "a,b,"]).contains("empty"), "{path:?} {name}");
    }
    if flag.has_commas || flag.name == "encrypt-to" {
        for list in ["a,", ",a", "a, ,b", ","] {
            assert!(refusal(path, &[&name, list]).contains("an empty element"), "{path:?} {name} {list}");
        }
    }
}

#[test]
fn every_flag_needs_a_value_unless_its_help_says_what_none_means() {
    for (path, command) in commands() {
        let global = GLOBAL.iter().filter(|global| command.flags.iter().all(|own| own.name != global.name));
        command.flags.iter().chain(global.filter(|_| !command.alone)).for_each(|flag| check(&path, flag));
    }
    assert!(refusal(&["undo"], &["--prefix", "-y"]).contains("followed by --yes"));
    assert_eq!(refusal(&["undo"], &["--prefix", ""]), "");
}

#[test]
fn only_keys_prefixes_and_values_may_be_empty_arguments() {
    for (path, command) in commands() {
        let is_key = ["KEY", "[PREFIX]", "[if"].iter().any(|word| command.usage.starts_with(word));
        let why = refusal(&path, &[""]);
        assert_eq!(why.starts_with("argument 1 is empty"), !is_key, "{path:?}: {why}");
    }
    assert_eq!(refusal(&["lock"], &["name", "--", "echo", ""]), "");
    assert!(refusal(&["cert", "member"], &["db1", " "]).starts_with("argument 2 is empty"));
}
