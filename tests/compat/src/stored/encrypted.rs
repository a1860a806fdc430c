//! A data directory in format 2, the encrypted format. It is kept in `formats/`, and never regenerated.

use std::{fs, path::Path};

use e2e::server::{Exit, Server};
use tempfile::TempDir;

use super::{Stored, facts, make};

/// This key is public, and protects only data that was made up for tests.
const KEY: &[u8; 32] = b"TEST KEY, TEST KEY, TEST KEY, 32";

/// The stored directory.
pub fn sample() -> Stored {
    Stored { archive: crate::root().join("formats/2.tar.gz") }
}

/// Creates the sample with the current binary, unless it already exists. The sample is the directory of a
/// member that was killed while some of its data was in the database, and some only in the log.
///
/// # Panics
/// Panics if the member does not start.
pub fn store() {
    if sample().archive.exists() {
        return;
    }
    let dir = TempDir::new().expect("a directory");
    let hex: String = KEY.iter().flat_map(|byte| [byte >> 4, byte & 15]).flat_map(hex_digit).collect();
    fs::write(dir.path().join("test-key"), hex).expect("the key can be written");
    let start = |flags| open(dir.path(), flags).unwrap_or_else(|exit| panic!("{exit:?}"));
    let server = start(&[]);
    make::write(&server.client());
    server.stop();
    let mut server = start(&["--backend-batch-interval=1h", "--backend-batch-limit=1000000"]);
    server.client().ok(make::put("only in the log", "value", 0));
    let facts = facts(&server.client());
    server.kill();
    sample().pack(dir.path(), &facts);
}

fn hex_digit(value: u8) -> Option<char> {
    char::from_digit(value.into(), 16)
}

/// Starts the current binary with the data and the key in `dir`.
///
/// # Errors
/// How the process exited, if it did not become healthy.
pub fn open(dir: &Path, flags: &[&str]) -> Result<Server, Exit> {
    let key = format!("--encryption-key-file={}", dir.join("test-key").display());
    Server::start_on(&dir.join("data"), &[&[key.as_str()], flags].concat())
}
