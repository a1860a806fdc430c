//! Checks two promises with the current binary.
//!
//! - **Programs**: a program that follows the manual of the last release keeps working. [`calls`] replays the
//!   calls in `recorded/`, and compares their output and exit code.
//! - **Data**: all later releases can open the data of a release without loss. [`stored`] creates and opens
//!   the data directories, backups and API server stores in `data/`, which has one folder for each release.
//!   `formats/` has the first directory of format 2, the encrypted one. All keys and passwords in there are for these tests only.
//!
//! Help texts and other wording may change. Any other change of a recording needs its upgrade step in CHANGELOG.md.
//!
//! At a release, `UPDATE_COMPAT=RELEASE cargo test -p compat` records the calls again, and adds the data of the
//! release as `data/RELEASE`. The data of earlier releases is kept. A new call is recorded by adding its first
//! line to a script.

pub mod calls;
pub mod stored;

use std::{env, path::PathBuf};

/// The release that this run records, which is the value of `UPDATE_COMPAT`.
pub fn recording() -> Option<String> {
    env::var("UPDATE_COMPAT").ok().filter(|release| !release.is_empty())
}

/// The folder of this crate.
pub fn root() -> PathBuf {
    e2e::root().join("tests/compat")
}
