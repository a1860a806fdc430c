//! Suggests names that are similar to a misspelled word.

use usertext::spelling::is_near;

use crate::{Action, Command};

/// Words up to this length are too short to be compared, because two typing errors could replace them
/// completely.
const SHORT: usize = 2;

/// The names that are similar to a word. With `strictly`, a short word must be a prefix of the name.
pub(crate) fn near(
    word: &str,
    strictly: bool,
    names: impl Iterator<Item = &'static str>,
) -> Vec<&'static str> {
    let typed = word.to_lowercase();
    let short = strictly && typed.chars().count() <= SHORT;
    names.filter(|name| (!short && is_near(&typed, name)) || name.starts_with(&typed)).collect()
}

/// The suffix of an error message that suggests similar commands; empty if there are none.
pub(crate) fn for_word<R>(command: &Command<R>, word: &str) -> String {
    let shown = command.commands.iter().filter(|command| !matches!(command.action, Action::Help));
    let names = near(word, false, shown.map(|command| command.name));
    if names.is_empty() {
        String::new()
    } else {
        format!("\n\nDid you mean this?\n\t{}\n", names.join("\n\t"))
    }
}
