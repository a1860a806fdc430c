//! Groups the events of a watch into complete revisions, and detects missing ones.

use crypto::hmac;
use serde::{Deserialize, Serialize};

use super::delta::Row;

/// Follows a watch over all keys. Every revision of the cluster changes at least one key, so a gap means that events are
/// missing.
#[derive(Debug)]
pub(crate) struct Follow {
    /// The first revision that is not complete.
    next: i64,
    /// The revision whose events are being received.
    partial: Option<(i64, Vec<Row>)>,
}

/// A gap in the revisions that a server sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Skipped {
    pub(crate) expected: i64,
    pub(crate) found: i64,
}

/// A revision with all its changes.
pub(crate) type Whole = (i64, Vec<Row>);

/// A revision and its checksum. A cluster with a different history has a different checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevisionSum {
    /// The revision.
    pub revision: i64,
    /// CRC32C over its rows.
    pub sum: u32,
}

impl RevisionSum {
    /// Computes the checksum of a revision. Each row is given as a tombstone flag and the row's bytes.
    pub(crate) fn new<'a>(revision: i64, rows: impl Iterator<Item = (bool, &'a [u8])>) -> RevisionSum {
        let add = |sum, (tombstone, row): (bool, &[u8])| {
            crc32c::crc32c_append(crc32c::crc32c_append(sum, &[u8::from(tombstone)]), row)
        };
        RevisionSum { revision, sum: rows.fold(0, add) }
    }
}

/// Masks checksums of rows. Without masking, anyone who can read the target could confirm guesses of encrypted values.
#[derive(Clone, Debug)]
pub(crate) struct Mask(hmac::Key);

impl Mask {
    /// `secret` is a value that only the cluster has.
    pub(crate) fn new(secret: &[u8]) -> Mask {
        Mask(hmac::Key::new(hmac::HMAC_SHA256, secret))
    }

    /// The bits that hide the hash of a chain at a revision.
    pub(crate) fn pad(&self, chain: u32, revision: i64) -> u32 {
        // Longer than the text of a checksum, so the two never share a tag.
        let text = [&b"link"[..], &chain.to_le_bytes(), &revision.to_le_bytes()].concat();
        hmac::sign(&self.0, &text).as_ref().iter().take(4).fold(0, |pad, byte| (pad << 8) | u32::from(*byte))
    }

    pub(crate) fn apply(&self, RevisionSum { revision, sum }: RevisionSum) -> RevisionSum {
        let text = [&revision.to_le_bytes()[..], &sum.to_le_bytes()].concat();
        let tag = hmac::sign(&self.0, &text);
        let sum = tag.as_ref().iter().take(4).fold(0, |sum, byte| (sum << 8) | u32::from(*byte));
        RevisionSum { revision, sum }
    }
}

impl From<&Whole> for RevisionSum {
    fn from((revision, rows): &Whole) -> RevisionSum {
        RevisionSum::new(*revision, rows.iter().map(|row| (row.tombstone, &row.row[..])))
    }
}

impl Follow {
    pub(crate) fn new(next: i64) -> Follow {
        Follow { next, partial: None }
    }

    /// The first revision that is not complete.
    pub(crate) fn next(&self) -> i64 {
        self.next
    }

    /// Adds a change. Returns the previous revision if this change begins a new one.
    ///
    /// # Errors
    /// `Skipped`.
    pub(crate) fn add(&mut self, revision: i64, row: Row) -> Result<Option<Whole>, Skipped> {
        // Servers may send events from before the requested revision.
        if revision < self.next {
            return Ok(None);
        }
        if let Some((partial, rows)) = &mut self.partial
            && *partial == revision
        {
            rows.push(row);
            return Ok(None);
        }
        let whole = self.complete();
        if revision != self.next {
            return Err(Skipped { expected: self.next, found: revision });
        }
        self.partial = Some((revision, vec![row]));
        Ok(whole)
    }

    /// Ends the last revision: the server has marked it as complete.
    pub(crate) fn complete(&mut self) -> Option<Whole> {
        let whole = self.partial.take()?;
        self.next = whole.0.saturating_add(1);
        Some(whole)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(byte: u8) -> Row {
        Row { tombstone: false, row: vec![byte] }
    }

    #[test]
    fn revisions_come_whole() {
        let mut follow = Follow::new(5);
        assert_eq!(follow.add(4, row(0)), Ok(None));
        assert_eq!(follow.add(5, row(1)), Ok(None));
        assert_eq!(follow.add(5, row(2)), Ok(None));
        assert_eq!(follow.add(6, row(3)), Ok(Some((5, vec![row(1), row(2)]))));
        assert_eq!(follow.add(6, row(4)), Ok(None));
        assert_eq!(follow.complete(), Some((6, vec![row(3), row(4)])));
        assert_eq!(follow.complete(), None);
        assert_eq!(follow.add(7, row(5)), Ok(None));
    }

    #[test]
    fn a_revision_that_is_missing_is_noticed() {
        let mut follow = Follow::new(5);
        assert_eq!(follow.add(5, row(1)), Ok(None));
        assert_eq!(follow.add(7, row(1)), Err(Skipped { expected: 6, found: 7 }));
    }
}
