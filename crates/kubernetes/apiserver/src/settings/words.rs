//! Splits a command line into the flags of `data/flags.tsv`.

use cmdline::{Flag, Flags, Kind, typed};
use kube_model::tables::rows;

pub(super) const FLAGS: &str = include_str!("../../data/flags.tsv");

pub(super) const CHECK: typed::Bool = typed::Bool("check");
pub(super) const HELP: typed::Bool = typed::Bool("help");
pub(super) const VERSION: typed::Bool = typed::Bool("version");

/// Values stay text, apart from switches. Their readers know what they must be.
pub(super) fn parse(words: &[String]) -> Result<Flags, String> {
    let mut declared = vec![HELP.help("").short('h'), VERSION.help("")];
    declared.extend(rows(FLAGS).map(|row| match (row.get(0), row.get(1)) {
        ("v", _) => Flag::new("v", Kind::Text, "", "").short('v'),
        (name, "switch") => Flag::new(name, Kind::Bool, "false", ""),
        (name, _) => Flag::new(name, Kind::Text, "", ""),
    }));
    let mut flags = Flags::of(&declared);
    let words: Vec<String> =
        words.iter().map(|word| with_dashes(word, &flags).unwrap_or_else(|| word.clone())).collect();
    match cmdline::parse_flags(&mut flags, &words)?.first() {
        Some(word) if !flags.get(HELP) => {
            Err(format!("unexpected argument {word:?}: all settings are flags, see --help"))
        }
        _ => Ok(flags),
    }
}

/// As in Kubernetes, `--allow_privileged` is `--allow-privileged`. `None` for a word that names no flag.
fn with_dashes(word: &str, flags: &Flags) -> Option<String> {
    let flag = word.strip_prefix("--")?;
    let (name, value) = flag.split_at(flag.find('=').unwrap_or(flag.len()));
    let name = flags.find(&name.replace('_', "-"))?.flag.name;
    Some(format!("--{name}{value}"))
}
