//! Keys that are visible to this process: read from a file, or printed by a command.

use std::{
    fs::File,
    io::{self, Read},
    path::{Path, PathBuf},
    time::Duration,
};

use cipher::{KeyWrapper, LocalKeys, WrapError, WrappedKey};
use rustix::{
    fs::{Mode, OFlags},
    io::Errno,
};
use zeroize::Zeroizing;

use crate::{
    command,
    parse::{self, INPUT_BYTES_MAX, KEY_BYTES, Secret},
};

/// Where the keys come from. The first key is used to encrypt; any of them can decrypt.
pub(crate) enum Local {
    File(PathBuf),
    Command { line: String, timeout: Duration },
}

impl Local {
    /// Its name in messages.
    fn name(&self) -> String {
        match self {
            Local::File(path) => format!("the key file {}", path.display()),
            Local::Command { .. } => "the key command".to_owned(),
        }
    }

    /// The keys, of which there is at least one.
    fn read(&self) -> Result<Vec<Secret>, WrapError> {
        let name = self.name();
        match self {
            Local::File(path) => {
                let bytes = read_file(path).map_err(|error| unreadable(&name, &error))?;
                parse::keys(&bytes).map_err(|why| WrapError::WrongKey(format!("{name} {why}")))
            }
            Local::Command { line, timeout } => {
                let printed = command::output(line, *timeout)
                    .map_err(|why| WrapError::Unavailable(format!("{name} {why}")))?;
                // `curl` and pipelines exit with 0 although the service behind them has failed.
                parse::keys(&printed)
                    .map_err(|why| WrapError::Unavailable(format!("the output of {name} {why}")))
            }
        }
    }

    pub(crate) fn current_id(&self) -> Result<String, WrapError> {
        Ok(LocalKeys::id_of(&self.read()?[0]))
    }

    pub(crate) fn wrap(&self, data_key: &[u8; KEY_BYTES]) -> Result<WrappedKey, WrapError> {
        wrapper(&self.read()?[0]).wrap(data_key)
    }

    pub(crate) fn unwrap(&self, wrapped: &WrappedKey) -> Result<[u8; KEY_BYTES], WrapError> {
        let keys = self.read()?;
        let ids: Vec<String> = keys.iter().map(|key| LocalKeys::id_of(key)).collect();
        match ids.iter().position(|id| *id == wrapped.key_id) {
            Some(at) => wrapper(&keys[at]).unwrap(wrapped),
            None => Err(WrapError::WrongKey(format!("{} has only {}", self.name(), ids.join(", ")))),
        }
    }
}

/// Retrying will not fix a wrong path or permission, but it may outlast a busy machine or a failing network mount.
fn unreadable(name: &str, error: &io::Error) -> WrapError {
    const TEMPORARY: [Errno; 8] = [
        Errno::IO,
        Errno::AGAIN,
        Errno::MFILE,
        Errno::NFILE,
        Errno::NOMEM,
        Errno::NOTCONN,
        Errno::STALE,
        Errno::TIMEDOUT,
    ];
    let why = format!("{name} cannot be read: {error}");
    if Errno::from_io_error(error).is_some_and(|errno| TEMPORARY.contains(&errno)) {
        WrapError::Unavailable(why)
    } else {
        WrapError::WrongKey(why)
    }
}

fn wrapper(key: &Secret) -> LocalKeys {
    LocalKeys::new(**key, Vec::new(), cipher::system_randomness())
}

pub(crate) fn read_file(path: &Path) -> io::Result<Zeroizing<Vec<u8>>> {
    // Opening a named pipe would wait for a writer.
    let file = File::from(rustix::fs::open(
        path,
        OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC,
        Mode::empty(),
    )?);
    if !file.metadata()?.is_file() {
        return Err(io::Error::other(
            "it is not a regular file (required, because the key is read more than once); to run a program, use --encryption-key-command",
        ));
    }
    // The buffer is never reallocated, because that would leave copies of the keys in freed memory.
    let mut bytes = Zeroizing::new(Vec::with_capacity(INPUT_BYTES_MAX + 64));
    file.take(INPUT_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lack_of_file_descriptors_is_not_a_wrong_key() {
        assert!(matches!(unreadable("it", &Errno::MFILE.into()), WrapError::Unavailable(_)));
        assert!(matches!(unreadable("it", &Errno::ACCESS.into()), WrapError::WrongKey(_)));
    }
}
