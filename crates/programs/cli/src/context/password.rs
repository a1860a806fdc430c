//! Passwords that are not on the command line.

use std::{
    io::{self, IsTerminal},
    path::Path,
};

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

/// Asks on the terminal, without echo. `None` if there is none, or nothing was typed.
pub(super) fn ask(question: &str) -> Option<String> {
    // Standard input may carry a value. A script that captures the errors has no user who would see the question.
    if !io::stderr().is_terminal() {
        return None;
    }
    rpassword::prompt_password(question).ok().filter(|password| !password.is_empty())
}
