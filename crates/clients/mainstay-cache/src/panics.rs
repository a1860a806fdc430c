//! Describes panics of the program's functions. Shared with `mainstay-controller`, and not part of the public API.

use std::any::Any;

/// A sentence such as "the decoder panicked: index out of bounds". `payload` is the error of `catch_unwind`.
#[must_use]
pub fn panicked(who: &str, payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<&str>().copied();
    match text.or_else(|| payload.downcast_ref::<String>().map(String::as_str)) {
        Some(text) => format!("{who} panicked: {text}"),
        None => format!("{who} panicked"),
    }
}
