//! Data directories in format 2, the encrypted format.

use std::{fs, path::Path};

use e2e::server::{Exit, Server};
use tempfile::TempDir;

use super::{FIRST_RELEASE, Stored, facts, kubernetes::LENIENT_RELEASE, make};

const NAME: &str = "encrypted";
/// This key is public, and protects only data that was made up for tests.
const KEY: &[u8; 32] = b"TEST KEY, TEST KEY, TEST KEY, 32";

/// The directories of all releases that could encrypt, with the names of their folders, and the first sample of
/// the format.
pub fn of_all_releases() -> Vec<(String, Stored)> {
    let mut all = super::named(NAME, &[FIRST_RELEASE, LENIENT_RELEASE]);
    all.push(("formats".to_owned(), Stored { archive: crate::root().join("formats/2.tar.gz") }));
    all
}

/// Creates the directory of a release with the current binary. Its member was killed while some of its data was
/// in the database, and some only in the log.
///
/// # Panics
/// Panics if the member does not start.
pub fn store(release: &str) {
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
    Stored::new(release, NAME).pack(dir.path(), &facts);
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
