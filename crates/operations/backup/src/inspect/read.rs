//! Reads one object, and compares it with its checksums and its name.

use super::Depth;
use crate::{
    Archive,
    decide::{delta::check::Contents, names::Name},
    error::{Error, ReadFailure, Result},
    full,
};

/// What is known about an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Finding {
    /// It was only listed.
    Unread,
    /// The object has changed, and has not been read since.
    Changed,
    /// It was listed, and did not exist a moment later.
    Gone,
    /// It could not be read, for this reason. The next check tries again.
    Failed(ReadFailure),
    /// The object is unchanged since it was written. `Contents` is empty for a full backup.
    Intact(Contents),
    /// It is damaged, for this reason.
    Damaged(String),
}

impl Finding {
    /// Whether this result stays valid until the object changes.
    pub(super) fn is_final(&self) -> bool {
        matches!(self, Finding::Intact(_) | Finding::Damaged(_))
    }
}

/// The result of reading an object.
pub(super) enum Reading {
    Done(Finding),
    Gone,
    Failed(Error),
}

/// # Errors
/// If the cause is not in the target, such as a wrong key or a full temporary directory.
pub(super) fn object(archive: &Archive, name: &Name, depth: Depth) -> Result<Reading> {
    let is_deep = depth == Depth::All;
    let read = match name {
        Name::Delta(delta) => archive.check_delta(*delta, is_deep),
        _ => match archive.catalogue.fulls().find(|full| full.object() == *name) {
            Some(full) => full::verify(&archive.target, full, is_deep).map(|()| Contents::default()),
            None => return Ok(Reading::Gone),
        },
    };
    match read {
        Ok(contents) => Ok(Reading::Done(Finding::Intact(contents))),
        Err(Error::Object { reason, .. }) => Ok(Reading::Done(Finding::Damaged(reason))),
        Err(Error::Gone { .. }) => Ok(Reading::Gone),
        Err(error @ Error::Target { .. }) => Ok(Reading::Failed(error)),
        Err(error) => Err(error),
    }
}
