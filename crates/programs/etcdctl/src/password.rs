//! Reads passwords from the terminal or from standard input.

use std::io::{self, ErrorKind, IsTerminal};

use rpassword::ConfigBuilder;

use crate::{fail::Failed, output::say};

/// The exit code after the prompt was interrupted, as in etcdctl.
const BROKEN_OFF: u8 = 255;

/// Prompts for a password, which the terminal does not show.
///
/// # Errors
/// When no input can be read. There is no message if the prompt was interrupted.
pub(crate) fn ask(prompt: &str) -> Result<String, Failed> {
    say(prompt)?;
    let line = match read_line() {
        Err(error) if error.kind() == ErrorKind::Interrupted => return Err(Failed::quietly(BROKEN_OFF)),
        // Ctrl-D.
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(String::new()),
        line => line,
    };
    say("\n")?;
    let line = line.map_err(|error| {
        Failed::error(format!(
            "cannot read the password: {error}; pipe it to standard input, or give it with a flag"
        ))
    })?;
    Ok(line.trim().to_owned())
}

fn read_line() -> io::Result<String> {
    if !io::stdin().is_terminal() {
        return io::stdin().lines().next().unwrap_or(Ok(String::new()));
    }
    // For Ctrl-C, the library raises SIGINT, which would end the process with another code than etcdctl's.
    os::process::discarding_raised_interrupt(|| {
        rpassword::read_password_with_config(ConfigBuilder::new().output_discard().build())
    })
}
