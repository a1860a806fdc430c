//! Passwords that are not on the command line.

use std::{
    fs::File,
    io::{self, BufReader, IsTerminal, Read, Write},
    path::Path,
};

use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};

/// The content of a file, without the end of its line.
pub(crate) fn read(file: &Path) -> Result<String, String> {
    let shown = file.display();
    let bytes = usertext::read_file(file).map_err(|error| format!("{shown}: {error}"))?;
    let bytes = usertext::encoding::to_utf8(&bytes);
    let text = std::str::from_utf8(&bytes).map_err(|_| format!("{shown} is not UTF-8"))?;
    match text.trim_end_matches(['\r', '\n']) {
        "" => Err(format!("{shown} is empty")),
        password => Ok(password.to_owned()),
    }
}

/// Asks on the terminal, without echo. `None` if there is none, or after Ctrl-C.
pub(super) fn ask(question: &str) -> Option<String> {
    // Standard input may carry a value. A script that captures the errors has no user who would see the question.
    if !io::stderr().is_terminal() {
        return None;
    }
    let mut terminal = File::options().read(true).write(true).open("/dev/tty").ok()?;
    let before = tcgetattr(&terminal).ok()?;
    let interrupt = before.special_codes[SpecialCodeIndex::VINTR];
    let mut silent = before.clone();
    // As a signal, Ctrl-C would leave the terminal without echo. So it ends the line instead.
    silent.local_modes.remove(LocalModes::ECHO | LocalModes::ISIG);
    silent.special_codes[SpecialCodeIndex::VEOL] = interrupt;
    tcsetattr(&terminal, OptionalActions::Now, &silent).ok()?;
    let mut typed = Vec::new();
    let mut end = None;
    if terminal.write_all(question.as_bytes()).is_ok() {
        let bytes = BufReader::new(&terminal).bytes().map_while(Result::ok);
        end = bytes.inspect(|byte| typed.push(*byte)).find(|byte| [b'\n', interrupt].contains(byte));
    }
    tcsetattr(&terminal, OptionalActions::Now, &before).ok()?;
    terminal.write_all(b"\n").ok()?;
    typed.pop();
    String::from_utf8(typed).ok().filter(|password| end == Some(b'\n') && !password.is_empty())
}
