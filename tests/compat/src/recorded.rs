//! Lists of what a release offers, with one line for each item.

use std::{collections::BTreeSet, fs, path::PathBuf};

/// A recorded line that no longer applies, because the result was wrong and has been corrected.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Correction {
    /// The name of the recording, without `.txt`.
    pub recording: String,
    /// The recorded line. For a call it is `COMMAND: LINE`.
    pub line: String,
}

/// The rows of `corrected.tsv`.
///
/// # Panics
/// Panics if a row has no reason.
pub fn corrections() -> BTreeSet<Correction> {
    let text =
        fs::read_to_string(crate::root().join("corrected.tsv")).expect("the list of corrections is there");
    let row = |row: &str| {
        let cells: Vec<&str> = row.split('\t').collect();
        let [recording, line, reason] = cells[..] else { panic!("not three cells: {row}") };
        assert!(!reason.is_empty(), "a correction needs its reason: {row}");
        Correction { recording: recording.to_owned(), line: line.to_owned() }
    };
    text.lines().skip(1).map(row).collect()
}

/// Checks that `now` contains each recorded line, except corrected ones. If the run records a release, the
/// lines of `now` are added first.
///
/// # Panics
/// Panics if lines are missing, and lists them.
pub fn hold(recording: &str, now: &BTreeSet<String>) {
    if crate::recording().is_some() {
        let earlier = fs::read_to_string(path(recording)).unwrap_or_default();
        let all: BTreeSet<&str> = earlier.lines().chain(now.iter().map(String::as_str)).collect();
        write(recording, &all.iter().map(|line| format!("{line}\n")).collect::<String>());
    }
    let corrected = corrections();
    let recorded = read(recording);
    let is_corrected = |line: &str| {
        corrected.contains(&Correction { recording: recording.to_owned(), line: line.to_owned() })
    };
    let lost: Vec<&str> =
        recorded.lines().filter(|line| !now.contains(*line) && !is_corrected(line)).collect();
    assert!(lost.is_empty(), "{recording}: an earlier release offered this:\n{}", lost.join("\n"));
}

/// The text of a recording.
///
/// # Panics
/// Panics if it does not exist.
pub fn read(recording: &str) -> String {
    let path = path(recording);
    fs::read_to_string(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()))
}

/// Replaces a recording.
///
/// # Panics
/// Panics if it cannot be written.
pub fn write(recording: &str, text: &str) {
    fs::write(path(recording), text).expect("the recording can be written");
}

fn path(recording: &str) -> PathBuf {
    crate::root().join("recorded").join(recording).with_extension("txt")
}
