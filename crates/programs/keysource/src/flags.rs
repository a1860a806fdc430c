//! The flags with which commands name a key. They have the names of the server's.

use std::{sync::Arc, time::Duration};

use cipher::KeySource;
use cmdline::{Flag, Flags, Kind, words};

use crate::Source;

/// The file, the command, the socket, and the timeout.
pub const FLAGS: [Flag; 4] = [
    Flag::text("encryption-key-file", "file with the key of an encrypted data directory"),
    Flag::text("encryption-key-command", "command that prints this key"),
    Flag::text("encryption-kms-socket", "socket of the KMS v2 plugin that has this key"),
    Flag::new("encryption-key-timeout", Kind::Duration, "10s", "time limit for that command or plugin"),
];

/// The source that [`FLAGS`] name; `None` if none of them is given, or the command does not have them.
///
/// # Errors
/// Says what is wrong with the flags.
pub fn from_flags(flags: &Flags) -> Result<Option<KeySource>, String> {
    let [file, command, socket, timeout] = FLAGS.map(|flag| flag.name);
    // An unset variable in a script must not turn encryption off.
    let given = |name| match flags.find(name).filter(|entry| entry.changed).map(|_| flags.text(name)) {
        Some("") => Err(format!("--{name} is empty")),
        text => Ok(text),
    };
    let (file, command, socket) = (given(file)?, given(command)?, given(socket)?);
    if [file, command, socket] == [None; 3] {
        return Ok(None);
    }
    let source = Source::new(&config::Encryption {
        key_file: file.map(|path| words::to_os(path).into()),
        key_command: command.map(str::to_owned),
        kms_socket: socket.map(str::to_owned),
        timeout: Duration::from_nanos(u64::try_from(flags.nanos(timeout)).unwrap_or(0)),
        rotate_every: None,
    })?;
    Ok(Some(KeySource::new(Arc::new(source))))
}

/// The names and values of those of [`FLAGS`] that name a key, for another command line.
pub fn words_of(flags: &Flags) -> Vec<(&'static str, &str)> {
    let given = FLAGS[..3].iter().filter(|flag| flags.find(flag.name).is_some_and(|entry| entry.changed));
    given.map(|flag| (flag.name, flags.text(flag.name))).collect()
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
