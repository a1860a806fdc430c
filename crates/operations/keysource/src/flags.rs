//! The flags that select a key for a command. They have the same names as the server's flags.

use std::{sync::Arc, time::Duration};

use cipher::KeySource;
use cmdline::{
    Flag, Flags,
    typed::{Nanos, Text},
    words,
};

use crate::{Settings, Source};

const FILE: Text = Text("encryption-key-file");
const COMMAND: Text = Text("encryption-key-command");
const SOCKET: Text = Text("encryption-kms-socket");
/// The time limit for a command or a plugin.
pub const TIMEOUT: Nanos = Nanos("encryption-key-timeout");

/// The file, the command, the socket, and the timeout.
pub const FLAGS: [Flag; 4] = [
    FILE.help("file with the key of an encrypted data directory"),
    COMMAND.help("command that prints this key"),
    SOCKET.help("socket of the KMS v2 plugin that has this key"),
    TIMEOUT.help("time limit for that command or plugin").default("10s"),
];

/// The key source that [`FLAGS`] select; `None` if none of them is given, or the command does not have them.
///
/// # Errors
/// Says what is wrong with the flags.
pub fn from_flags(flags: &Flags) -> Result<Option<KeySource>, String> {
    // An unset variable in a script must not turn encryption off.
    let given = |name: Text| match flags.changed(name).then(|| flags.get(name)) {
        Some("") => Err(format!("--{name} is empty")),
        text => Ok(text),
    };
    let file = given(FILE)?;
    let command = given(COMMAND)?;
    let socket = given(SOCKET)?;
    if [file, command, socket] == [None; 3] {
        return Ok(None);
    }
    let source = Source::new(&Settings {
        key_file: file.map(|path| words::to_os(path).into()),
        key_command: command.map(str::to_owned),
        kms_socket: socket.map(str::to_owned),
        timeout: Duration::from_nanos(u64::try_from(flags.get(TIMEOUT)).unwrap_or(0)),
    })?;
    Ok(Some(KeySource::new(Arc::new(source))))
}

/// The names and values of the [`FLAGS`] that select a key, for use in another command line.
pub fn words_of(flags: &Flags) -> Vec<(&'static str, &str)> {
    let given = [FILE, COMMAND, SOCKET].into_iter().filter(|flag| flags.changed(flag));
    given.map(|flag| (flag.0, flags.get(flag))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_flag_is_not_the_same_as_none() {
        let mut flags = Flags::of(&FLAGS);
        assert!(from_flags(&flags).unwrap().is_none() && from_flags(&Flags::of(&[])).unwrap().is_none());
        flags.set("encryption-key-file", "").unwrap();
        assert_eq!(from_flags(&flags).unwrap_err(), "--encryption-key-file is empty");
        flags.set("encryption-key-file", "key").unwrap();
        assert!(from_flags(&flags).unwrap().is_some());
        assert_eq!(words_of(&flags), [("encryption-key-file", "key")]);
    }
}
