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

static IS_FILTERED: AtomicBool = AtomicBool::new(false);

/// Turns the filter on if the command with this path has a secret in a flag that is not meant for one.
pub(crate) fn check(path: &[&str], flags: &Flags) {
    let ordinary = flags.iter().filter(|entry| !matches!(entry.flag.name, "user" | "password"));
    let is_misplaced = ordinary.flat_map(|entry| &entry.given).any(|value| scrub(value) != *value);
    IS_FILTERED.store(is_misplaced && path.first().is_some_and(|name| REPORTING.contains(name)), Relaxed);
}

pub(crate) fn filtered(text: &[u8]) -> Cow<'_, [u8]> {
    if IS_FILTERED.load(Relaxed)
        && let Ok(text) = str::from_utf8(text)
    {
        return scrub(text).into_owned().into_bytes().into();
    }
    text.into()
}
