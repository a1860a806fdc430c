//! The rule of Mainstay's own commands and flags: what is given needs a value. An empty one is nearly always a shell
//! variable that is not set, and the default that it would select is not what the user has meant.

use crate::words::quote;

const CAUSE: &str = "is a variable not set?";

/// Checks the value of the flag `name`. With `is_list`, also each of its comma-separated elements.
///
/// # Errors
/// When one is empty, or has only blanks.
pub fn check_value(name: &str, text: &str, is_list: bool) -> Result<(), String> {
    if is_blank(text) {
        return Err(empty_flag(name));
    }
    if is_list && text.split(',').any(is_blank) {
        return Err(format!("--{name} has an empty element in {}; {CAUSE}", quote(text)));
    }
    Ok(())
}

/// Checks a list that may have empty elements, as a script leaves them that joins addresses with commas.
///
/// # Errors
/// When it has no others.
pub fn check_list(name: &str, text: &str) -> Result<(), String> {
    if text.split(',').all(is_blank) { Err(empty_flag(name)) } else { Ok(()) }
}

/// The error for the flag `name` whose value would be the flag `next`. A shell drops an unquoted empty variable.
pub fn followed_by_flag(name: &str, next: &str) -> String {
    format!("--{name} needs a value, but is followed by --{next}; {CAUSE}")
}

pub(crate) fn is_blank(text: &str) -> bool {
    text.trim().is_empty()
}

pub(crate) fn empty_flag(name: &str) -> String {
    format!("--{name} is empty, but needs a value; {CAUSE}")
}

/// Checks the arguments before the index `empty_from`.
pub(crate) fn check_args(args: &[String], empty_from: usize) -> Result<(), String> {
    match args.iter().take(empty_from).position(|word| is_blank(word)) {
        Some(at) => Err(format!("argument {} is empty; {CAUSE}", at + 1)),
        None => Ok(()),
    }
}
