//! Checks two promises with the current binary.
//!
//! - **Programs**: everything that a release offers remains in all later ones. [`recorded`] stores it as
//!   sorted lists of lines, and [`calls`] as calls with their output and exit code, all in `recorded/`. New
//!   lines are allowed, and missing ones fail the test. [`items`] lists the public items of libraries.
//! - **Data**: all later releases can open the data of a release without loss. [`stored`] creates and opens
//!   the data directories, backups and API server stores in `data/`, which has one folder for each release.
//!   `formats/` has the first directory of format 2, the encrypted one. All keys and passwords in there are for these tests only.
//!
//! Help texts and other wording may change. If a wrong result is corrected, that is not a violation:
//! `corrected.tsv` lists it with the reason.
//!
//! At a release, `UPDATE_COMPAT=RELEASE cargo test -p compat` updates the lists and calls, and adds the data
//! of the release as `data/RELEASE`. The lines and the data of earlier releases are kept. A new call is recorded
//! by adding its first line to a script.

pub mod calls;
pub mod items;
pub mod recorded;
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
