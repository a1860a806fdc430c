//! The file of the audit log.

use std::{
    io::{self, Write},
    path::Path,
    sync::Mutex,
};

use os::IgnorePoison;
use telemetry::{
    log,
    log::{RotatingFile, Rotation},
};

/// `None` for the standard output.
#[derive(Debug)]
pub(super) struct LogFile(Option<Mutex<RotatingFile>>);

impl LogFile {
    pub(super) fn open(path: &Path, rotation: Rotation) -> io::Result<LogFile> {
        let file = (path.as_os_str() != "-").then(|| RotatingFile::open(path, rotation));
        Ok(LogFile(file.transpose()?.map(Mutex::new)))
    }

    /// Writes a line. Returns whether it was written; an error goes to the server's own log.
    pub(super) fn write(&self, text: &str) -> bool {
        let written = match &self.0 {
            None => io::stdout().write_all(text.as_bytes()),
            Some(file) => {
                let mut file = file.lock().ignore_poison();
                if let Err(error) = file.make_room(text.len()) {
                    log!(Error, "the audit log cannot be rotated", "error" => error.to_string());
                }
                file.write_all(text.as_bytes())
            }
        };
        if let Err(error) = &written {
            log!(Error, "a request is missing from the audit log", "error" => error.to_string());
        }
        written.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn full_files_get_another_name() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.log");
        let log = LogFile::open(&path, Rotation { megabytes_max: 1, ..Rotation::default() }).unwrap();
        assert!(log.write(&"x".repeat(1 << 20)) && log.write("next\n"));
        assert_eq!(fs::read_to_string(&path).unwrap(), "next\n");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
    }
}
