//! The operations that a store must support. `cluster` and `memory` implement them, and `suite` tests both.

use std::{fmt::Debug, pin::Pin, time::Duration};

use mainstay_client::{Changes, Entry, LeaseId, Revision, Value};

use crate::error::Error;

/// A key with the revision of its last write, or 0 if it does not exist.
pub type Seen = (String, Revision);

/// Stores an object only if its stored version and the objects that it was validated against are unchanged.
#[derive(Debug)]
pub struct Write {
    /// The key of the object with the revision that the write replaces.
    pub seen: Seen,
    /// The object in its stored form.
    pub value: Value,
    /// The object is deleted when this lease expires.
    pub lease: Option<LeaseId>,
    /// Other keys that must be unchanged. If the object's own key is included, every failure is reported as
    /// [`Outcome::Outdated`], even if the key has the value already.
    pub others: Vec<Seen>,
    /// Other keys that are written in the same transaction.
    pub also: Vec<(String, Value)>,
}

impl Write {
    /// A write that depends on no other key.
    pub fn new(seen: Seen, value: impl Into<Value>) -> Write {
        Write { seen, value: value.into(), lease: None, others: Vec::new(), also: Vec::new() }
    }

    /// Whether an attempt without a reply may have been applied, or may still be, after a second one has failed its
    /// compares and found the key at `current`.
    ///
    /// The value proves nothing: another client may have changed it since, or have made the same change. A key never returns
    /// to an earlier revision, but it can become absent again.
    pub(crate) fn may_have_happened(&self, current: Revision) -> bool {
        current != self.seen.1 || self.others.iter().any(|(_, revision)| *revision == Revision(0))
    }

    pub(crate) fn depends_on_itself(&self) -> bool {
        self.others.contains(&self.seen)
    }
}

/// The result of a [`Write`] whose fate is known. Any other is [`Error::OutcomeUnknown`].
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Everything was written, at this revision.
    Written(Revision),
    /// Another request has written or deleted the key.
    Changed {
        /// Whether the key exists now.
        exists: bool,
    },
    /// The key is unchanged, but a key in `others` has changed. The object has to be validated again.
    Outdated,
}

/// The keys that a list reads.
#[derive(Clone, Debug)]
pub(crate) struct Span {
    /// Inclusive.
    pub(crate) start: Vec<u8>,
    /// Exclusive.
    pub(crate) end: Vec<u8>,
    /// `None` for the current state.
    pub(crate) at: Option<Revision>,
    pub(crate) limit: usize,
}

/// All reads are linearizable.
pub(crate) trait Backend: Debug + Send + Sync {
    fn get(&self, key: &str) -> Answer<Option<Entry>>;

    /// The current revision. `probe` is a key that the caller may read. It does not have to exist.
    fn revision(&self, probe: &str) -> Answer<Revision>;

    /// The entries in the order of their keys, and the revision that they are from.
    fn list(&self, span: Span) -> Answer<(Revision, Vec<Entry>)>;

    /// The changes below a prefix that are later than a revision, optionally with the entries that they replace.
    fn watch(&self, prefix: &str, after: Revision, with_previous: bool) -> Answer<Box<dyn Feed>>;

    fn commit(&self, write: Write) -> Answer<Outcome>;

    /// Fails with `Conflict` unless the key was last written at this revision.
    fn delete_if(&self, key: &str, revision: Revision) -> Answer<Revision>;

    fn lease(&self, ttl: Duration) -> Answer<LeaseId>;

    fn compact(&self, revision: Revision) -> Answer<()>;
}

/// The result of a call to the store.
pub(crate) type Answer<T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send>>;

pub(crate) type Next<'a> = Pin<Box<dyn Future<Output = Result<Changes, Error>> + Send + 'a>>;

/// A watch of the store.
pub(crate) trait Feed: Send {
    /// The changes of the next revision. A result without events means that nothing changed up to its revision.
    /// Cancel-safe.
    fn next(&mut self) -> Next<'_>;

    /// Requests a progress notification, which shows the revision up to which all changes have been sent.
    fn ask_progress(&mut self);

    /// Whether the store's progress notifications can be trusted.
    fn reports_progress(&self) -> bool;
}
