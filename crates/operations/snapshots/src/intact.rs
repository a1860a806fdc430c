//! Checks a database file that has no checksum: its structure, and that etcd can read its rows.

use bolt::{Problem, Snapshot};
use mvcc::KeyValue;
use types::{Revision, bucket};

use crate::{dbfile::text_of, failure::Failure};

/// Checks both meta pages and every page in use.
///
/// # Errors
/// With etcdutl's message and all problems found.
pub fn check_pages(snapshot: &Snapshot) -> Result<(), Failure> {
    let mut problems = bolt::check_metas(snapshot);
    problems.extend(bolt::check(snapshot));
    if problems.is_empty() {
        return Ok(());
    }
    let lines: Vec<String> = problems.iter().map(line_of).collect();
    Err(Failure::new(format!(
        "snapshot file integrity check failed. {} errors found.\n{}",
        lines.len(),
        lines.join("\n")
    )))
}

/// Formats a problem as one line.
pub fn line_of(problem: &Problem) -> String {
    let Problem { page, what } = problem;
    let prefix = format!("page {page}: ");
    if what.starts_with(&prefix) || what.starts_with("page ID (") { what.clone() } else { prefix + what }
}

/// Checks that each row can be read: keys and their history in order, members, users, leases.
///
/// # Errors
/// Names the row that cannot be read.
pub fn check_rows(snapshot: &Snapshot) -> Result<(), Failure> {
    check_and_visit_rows(snapshot, |_| {})
}

/// Like [`check_rows`], and shows each row of a key to `visit`, the oldest first. A tombstone has only its key.
pub(crate) fn check_and_visit_rows(
    snapshot: &Snapshot,
    mut visit: impl FnMut(&KeyValue<'_>),
) -> Result<(), Failure> {
    let broken = |what: String| Failure::new(format!("snapshot file integrity check failed: {what}"));
    let mut cursor = snapshot.cursor(bucket::KEY).map_err(|e| broken(text_of(&e)))?;
    let mut last = None;
    while let Some((key, row)) = cursor.next_ref().map_err(|e| broken(text_of(&e)))? {
        let Some((revision, _)) = Revision::decode(key) else {
            return Err(broken(format!("bucket key: {} is not a revision", golang::hex(key))));
        };
        if last.is_some_and(|last| revision <= last) {
            return Err(broken(format!("bucket key: revision {revision} is repeated or out of order")));
        }
        let Some(pair) = KeyValue::decode(row) else {
            return Err(broken(format!("bucket key: the row of revision {revision} cannot be read")));
        };
        visit(&pair);
        last = Some(revision);
    }
    crate::small_state::small_state(snapshot).map(drop).map_err(broken)
}
