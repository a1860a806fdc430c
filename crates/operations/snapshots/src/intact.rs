//! What an intact database must have besides its checksum: valid pages, and rows that etcd can read.

use bolt::{Problem, SweptEntry};
use mvcc::KeyValue;
use types::Revision;

use crate::failure::Failure;

/// etcdutl's message for invalid pages.
pub(crate) fn bad_pages(problems: &[Problem]) -> Failure {
    let lines: Vec<String> = problems.iter().map(line_of).collect();
    Failure::new(format!(
        "snapshot file integrity check failed. {} errors found.\n{}",
        lines.len(),
        lines.join("\n")
    ))
}

/// Formats a problem as one line.
pub fn line_of(problem: &Problem) -> String {
    let Problem { page, what } = problem;
    let prefix = format!("page {page}: ");
    if what.starts_with(&prefix) || what.starts_with("page ID (") { what.clone() } else { prefix + what }
}

/// A change of a key, as the bucket `key` stores it.
#[derive(Clone, Copy, Debug)]
pub struct Row<'a> {
    /// Its revision.
    pub at: Revision,
    /// Whether the key was deleted. The pair then has only its key.
    pub is_tombstone: bool,
    /// The encoded pair.
    pub bytes: &'a [u8],
    /// The decoded pair.
    pub pair: KeyValue<'a>,
}

impl<'a> Row<'a> {
    /// Decodes a row.
    ///
    /// # Errors
    /// If a member could not start with it.
    pub fn new(at: Revision, is_tombstone: bool, bytes: &'a [u8]) -> Result<Row<'a>, String> {
        let fits = u32::try_from(at.sub).is_ok() && bytes.len() < i32::MAX as usize;
        match KeyValue::decode(bytes) {
            Some(pair) if fits => Ok(Row { at, is_tombstone, bytes, pair }),
            _ => Err(format!("bucket key: the row of revision {at} cannot be read")),
        }
    }

    pub(crate) fn of(entry: SweptEntry<'a>) -> Result<Row<'a>, String> {
        let Some((at, is_tombstone)) = Revision::decode(entry.key) else {
            return Err(format!("bucket key: {} is not a revision", golang::hex(entry.key)));
        };
        // The pages keep the keys in order, but a put and a tombstone of one revision have different keys.
        if entry.next_key.is_some_and(|next| next.starts_with(entry.key) && Revision::decode(next).is_some())
        {
            return Err(format!("bucket key: revision {at} is repeated or out of order"));
        }
        Row::new(at, is_tombstone, entry.value)
    }
}
