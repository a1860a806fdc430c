//! Keeps a secret that was given to the wrong flag out of standard output. Standard error is always filtered.

use std::{
    borrow::Cow,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use cmdline::Flags;
use usertext::secret::scrub;

/// The commands that repeat their flags in their results, and print no stored values. Those must never be changed.
const REPORTING: [&str; 10] =
    ["backup", "cert", "doctor", "encryption", "health", "member", "quota", "recover", "restore", "status"];

/// The commands whose arguments are keys, with the number of those that are.
const KEYED: [(&str, usize); 11] = [
    ("del", 2),
    ("du", 1),
    ("elect", 1),
    ("get", 2),
    ("history", 2),
    ("kv export", 1),
    ("lock", 1),
    ("put", 1),
    ("txn", usize::MAX),
    ("undo", 2),
    ("watch", 2),
];

static IS_FILTERED: AtomicBool = AtomicBool::new(false);

/// Turns the filter on if the command with this path has a secret in a flag that is not meant for one.
pub(crate) fn check(path: &[&str], flags: &Flags) {
    let ordinary = flags.iter().filter(|entry| !matches!(entry.flag.name, "user" | "password"));
    let is_misplaced = ordinary.flat_map(|entry| &entry.given).any(|value| scrub(value) != *value);
    IS_FILTERED.store(is_misplaced && path.first().is_some_and(|name| REPORTING.contains(name)), Relaxed);
}

/// Lets keys keep their names in messages, if the command with this path is about keys.
pub(crate) fn show_keys(path: &[&str], flags: &Flags, args: &[String]) {
    if let Some((_, count)) = KEYED.iter().find(|(name, _)| *name == path.join(" ")) {
        let prefixes = flags.find("prefix").into_iter().flat_map(|entry| &entry.given);
        usertext::secret::show_keys(&Vec::from_iter(
            args.iter().take(*count).chain(prefixes).map(String::as_str),
        ));
    }
}

pub(crate) fn filtered(text: &[u8]) -> Cow<'_, [u8]> {
    if IS_FILTERED.load(Relaxed)
        && let Ok(text) = str::from_utf8(text)
    {
        return scrub(text).into_owned().into_bytes().into();
    }
    text.into()
}
