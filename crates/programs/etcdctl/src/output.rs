//! Writes to standard output and standard error.

use std::io::{self, Write};

use cmdline::words;

use crate::fail::{Done, Failed};

/// The exit code for a closed output pipe. Shells report the same code for programs killed by SIGPIPE, which is what
/// happens to the original etcdctl.
const CLOSED_PIPE: u8 = 141;

/// Writes to standard output.
///
/// # Errors
/// When the write fails. The error has no message if the pipe was closed.
pub(crate) fn say(text: impl AsRef<[u8]>) -> Done {
    let mut out = io::stdout().lock();
    out.write_all(text.as_ref()).and_then(|()| out.flush()).map_err(|error| match error.kind() {
        io::ErrorKind::BrokenPipe => Failed::quietly(CLOSED_PIPE),
        _ => Failed::error(format!("cannot write to standard output: {error}")),
    })
}

/// Writes to standard error. Errors are ignored, since they cannot be reported.
pub(crate) fn eprint_text(text: &str) {
    let _ = io::stderr().write_all(&words::to_bytes(&usertext::secret::scrub(text)));
}

/// Prints the cause of an error, for commands that print the error message themselves. etcdctl logs such causes.
pub(crate) fn print_reason(reason: Option<&str>) {
    if let Some(reason) = reason {
        eprint_text(&format!("Warning: {reason}\n"));
    }
}
