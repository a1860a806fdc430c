//! JSON as the commands print it: with a final line feed, and safe for a terminal.
//!
//! The writer of `serde_json` is generic, so it is compiled with its caller. The commands are built for size, and this
//! crate is not.

use serde_json::Value;

/// A document on one line.
#[must_use]
pub fn line(value: &Value) -> String {
    finish(serde_json::to_string(value))
}

/// An indented document.
#[must_use]
pub fn document(value: &Value) -> String {
    finish(serde_json::to_string_pretty(value))
}

/// Only a map whose keys are not texts could fail, and a [`Value`] has none.
fn finish(written: serde_json::Result<String>) -> String {
    usertext::escape::controls(written.unwrap_or_default() + "\n")
}
