//! Reads passwords from the terminal or from standard input.

use std::io::{self, BufRead, IsTerminal};

use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};

use crate::{fail::Failed, output::say};

/// The exit code after the prompt was interrupted, as in etcdctl.
const BROKEN_OFF: u8 = 255;
/// Keys that normally send a signal, which would kill the process while terminal echo is still off. During the
/// prompt they end the line instead: they are mapped to the two rarely used end-of-line characters.
const KEYS: [(SpecialCodeIndex, SpecialCodeIndex); 2] =
    [(SpecialCodeIndex::VINTR, SpecialCodeIndex::VEOL), (SpecialCodeIndex::VQUIT, SpecialCodeIndex::VEOL2)];

/// Prompts for a password, which the terminal does not show.
///
/// # Errors
/// When no input can be read. There is no message if the prompt was interrupted.
pub(crate) fn ask(prompt: &str) -> Result<String, Failed> {
    say(prompt)?;
    let input = io::stdin();
    let hidden = if input.is_terminal() { Hidden::begin(&input) } else { None };
    let keys = hidden.as_ref().map(|hidden| KEYS.map(|(key, _)| hidden.before.special_codes[key]));
    let line = read_line(input.lock(), keys);
    drop(hidden);
    let Some(line) = line.transpose() else { return Err(Failed::quietly(BROKEN_OFF)) };
    say("\n")?;
    Ok(line.map_err(Failed::error)?.trim().to_owned())
}

/// Reads a line without its line ending. Returns `None` if it was interrupted by one of `keys`.
fn read_line(input: impl BufRead, keys: Option<[u8; 2]>) -> io::Result<Option<String>> {
    let mut line = Vec::new();
    for byte in io::Read::bytes(input) {
        match byte? {
            b'\n' => break,
            key if keys.is_some_and(|keys| keys.contains(&key)) => return Ok(None),
            byte => line.push(byte),
        }
    }
    String::from_utf8(line).map(Some).map_err(io::Error::other)
}

/// Hides text that is typed into a terminal. Dropping it restores the terminal.
struct Hidden<'a> {
    input: &'a io::Stdin,
    before: rustix::termios::Termios,
}

impl Hidden<'_> {
    fn begin(input: &io::Stdin) -> Option<Hidden<'_>> {
        let before = tcgetattr(input).ok()?;
        let mut silent = before.clone();
        silent.local_modes.remove(LocalModes::ECHO);
        for (key, line_end) in KEYS {
            silent.special_codes[key] = before.special_codes[line_end];
            silent.special_codes[line_end] = before.special_codes[key];
        }
        tcsetattr(input, OptionalActions::Now, &silent).ok()?;
        Some(Hidden { input, before })
    }
}

impl Drop for Hidden<'_> {
    fn drop(&mut self) {
        // This fails only if the terminal has been closed.
        let _ = tcsetattr(self.input, OptionalActions::Now, &self.before);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_interrupts_a_line() {
        const KEYS: Option<[u8; 2]> = Some([3, 28]);
        for (typed, keys, line) in [
            (&b"secret\nmore"[..], KEYS, Some("secret")),
            (b"secret", KEYS, Some("secret")),
            (b"sec\x03", KEYS, None),
            (b"\x1c", KEYS, None),
            (b"\x03\n", None, Some("\x03")),
        ] {
            assert_eq!(read_line(typed, keys).ok(), Some(line.map(str::to_owned)), "{typed:?}");
        }
    }
}
