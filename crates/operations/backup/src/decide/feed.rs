//! Turns the events of watches into complete revisions, in order, and checks that they continue the history that was already
//! stored.

use std::collections::VecDeque;

use mvcc::KeyValue;
use proto::{
    etcdserverpb::{WatchCreateRequest, WatchResponse},
    mvccpb::{self, event::EventType},
};

use super::{
    delta::Row,
    follow::{Follow, Mask, RevisionSum, Whole},
};

/// Number of stored revisions that are compared with the cluster before a backup resumes. They differ if the cluster
/// was restored in between.
pub(crate) const PROOF: usize = 10;

/// Why the changes do not continue the stored history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Broken {
    /// The cluster has compacted the next revision, or the revisions needed for the comparison.
    Compacted(i64),
    /// The history of the cluster before this revision differs from the stored one.
    OtherHistory(i64),
    /// The server skipped a revision.
    Skipped(i64),
    /// The server does not send this revision, because it is too large.
    TooLarge(i64),
}

impl std::fmt::Display for Broken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Broken::Compacted(next) => {
                write!(f, "the cluster compacted revision {next} before it was stored")
            }
            Broken::OtherHistory(next) => {
                write!(f, "the cluster has a different history before revision {next}: it was restored")
            }
            Broken::Skipped(revision) => write!(f, "the member skipped revision {revision}"),
            Broken::TooLarge(revision) => {
                write!(f, "revision {revision} is larger than the member's memory for watchers")
            }
        }
    }
}

/// See the module documentation. A feed reads from one stream at a time. Each stream is a watch over all keys.
#[derive(Debug)]
pub struct Feed {
    /// Checksums of the last revisions.
    sums: VecDeque<RevisionSum>,
    /// The mask that may have been applied to the initial checksums in `sums`.
    mask: Option<Mask>,
    /// Whether the last stored revision was compared with the cluster.
    is_proved: bool,
    /// The first revision that has not been received.
    next: i64,
    follow: Follow,
    /// Whether only the last known revision is compared, because earlier ones are compacted.
    is_short: bool,
    ready: VecDeque<Whole>,
    /// Leases in rows that were received since the last call of `take`.
    leases: Vec<i64>,
}

impl Feed {
    /// Begins with revision `next`. `sums` has checksums of the revisions before it, which are compared with the cluster.
    #[must_use]
    pub fn new(next: i64, sums: Vec<RevisionSum>) -> Feed {
        Feed {
            is_proved: sums.is_empty(),
            sums: sums.into(),
            mask: None,
            next,
            follow: Follow::new(next),
            is_short: false,
            ready: VecDeque::new(),
            leases: Vec::new(),
        }
    }

    /// Also accepts initial checksums that are masked.
    #[must_use]
    pub(crate) fn masked(self, mask: Mask) -> Feed {
        Feed { mask: Some(mask), ..self }
    }

    /// Whether the cluster's history before the feed's first revision has been verified to match the stored history.
    #[must_use]
    pub fn is_proved(&self) -> bool {
        self.is_proved
    }

    /// Starts a new stream, and returns the request for it.
    pub fn open(&mut self) -> WatchCreateRequest {
        let first = if self.is_short { self.sums.back() } else { self.sums.front() };
        let start_revision = first.map_or(self.next, |sum| sum.revision);
        self.follow = Follow::new(start_revision);
        let all = bytes::Bytes::from_static(b"\0");
        WatchCreateRequest {
            key: all.clone(),
            range_end: all,
            start_revision,
            fragment: true,
            ..WatchCreateRequest::default()
        }
    }

    /// The next complete revision, if there is one, and the ids of the leases seen in rows since the previous call.
    pub fn take(&mut self) -> Option<(Whole, Vec<i64>)> {
        let whole = self.ready.pop_front()?;
        Some((whole, std::mem::take(&mut self.leases)))
    }

    /// Must be called if the stream has ended because its first revision is compacted. The next stream then compares only the
    /// last revision.
    ///
    /// # Errors
    /// `Compacted`.
    pub fn compacted(&mut self) -> Result<(), Broken> {
        if self.is_short || self.sums.len() < 2 {
            return Err(Broken::Compacted(self.next));
        }
        self.is_short = true;
        Ok(())
    }

    /// Must be called if the stream has ended because its next revision is too large.
    ///
    /// # Errors
    /// `TooLarge`, unless that revision was only wanted for the comparison.
    pub(crate) fn too_large(&mut self) -> Result<(), Broken> {
        let revision = self.follow.next();
        if self.is_short || revision >= self.next {
            return Err(Broken::TooLarge(revision));
        }
        self.is_short = true;
        Ok(())
    }

    /// Processes a response of the stream.
    ///
    /// # Errors
    /// If the changes do not continue the stored history.
    pub fn hear(&mut self, reply: WatchResponse) -> Result<(), Broken> {
        for event in reply.events {
            let deleted = event.r#type() == EventType::Delete;
            let Some(kv) = event.kv else { continue };
            if kv.lease != 0 && !deleted {
                self.leases.push(kv.lease);
            }
            let added = self.follow.add(kv.mod_revision, row(&kv, deleted));
            let whole = added.map_err(|skipped| Broken::Skipped(skipped.expected))?;
            self.add(whole)?;
        }
        if !reply.fragment {
            let whole = self.follow.complete();
            self.add(whole)?;
        }
        Ok(())
    }

    /// Processes a complete revision: compares it if it is already stored, else queues it.
    fn add(&mut self, whole: Option<Whole>) -> Result<(), Broken> {
        let Some(whole) = whole else { return Ok(()) };
        let sum = RevisionSum::from(&whole);
        if sum.revision < self.next {
            self.is_proved |= self.sums.back().is_some_and(|last| last.revision == sum.revision);
            let known = self.sums.iter().find(|known| known.revision == sum.revision);
            let masked = self.mask.as_ref().map(|mask| mask.apply(sum));
            return if known.is_none_or(|known| *known == sum || masked == Some(*known)) {
                Ok(())
            } else {
                Err(Broken::OtherHistory(self.next))
            };
        }
        self.next = sum.revision + 1;
        self.is_short = false;
        self.sums.push_back(sum);
        if self.sums.len() > PROOF {
            self.sums.pop_front();
        }
        self.ready.push_back(whole);
        Ok(())
    }
}

/// The row that members store for an event.
pub(crate) fn row(kv: &mvccpb::KeyValue, tombstone: bool) -> Row {
    let fields = if tombstone {
        KeyValue { key: &kv.key, ..KeyValue::default() }
    } else {
        KeyValue {
            key: &kv.key,
            create_revision: kv.create_revision,
            mod_revision: kv.mod_revision,
            version: kv.version,
            value: &kv.value,
            lease: kv.lease,
        }
    };
    let mut row = Vec::with_capacity(fields.encoded_len());
    fields.encode(&mut row);
    Row { tombstone, row }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(revisions: &[i64], value: &'static [u8]) -> WatchResponse {
        let event = |revision: &i64| {
            let kv = mvccpb::KeyValue {
                key: b"a".as_slice().into(),
                value: value.into(),
                mod_revision: *revision,
                lease: 7,
                ..mvccpb::KeyValue::default()
            };
            mvccpb::Event { kv: Some(kv), ..mvccpb::Event::default() }
        };
        WatchResponse { events: revisions.iter().map(event).collect(), ..WatchResponse::default() }
    }

    /// Checksums of revisions 3 to 5.
    fn sums() -> Vec<RevisionSum> {
        let mut feed = Feed::new(3, Vec::new());
        assert!(feed.is_proved());
        assert_eq!(feed.open().start_revision, 3);
        feed.hear(reply(&[3, 4, 5], b"x")).unwrap();
        let taken: Vec<_> = std::iter::from_fn(|| feed.take()).collect();
        assert_eq!(taken.len(), 3);
        assert_eq!((&taken[0].1, &taken[1].1), (&vec![7, 7, 7], &vec![]));
        taken.iter().map(|(whole, _)| RevisionSum::from(whole)).collect()
    }

    #[test]
    fn the_history_before_is_compared() {
        let mut feed = Feed::new(6, sums());
        assert_eq!(feed.open().start_revision, 3);
        feed.hear(reply(&[3, 4], b"x")).unwrap();
        assert!(!feed.is_proved());
        feed.hear(reply(&[5, 6], b"x")).unwrap();
        assert!(feed.is_proved());
        assert_eq!(feed.take().map(|((revision, _), _)| revision), Some(6));

        let mut other = Feed::new(6, sums());
        other.open();
        assert_eq!(other.hear(reply(&[3], b"y")), Err(Broken::OtherHistory(6)));
    }

    #[test]
    fn only_a_large_revision_that_is_needed_ends_the_feed() {
        let mut feed = Feed::new(6, sums());
        feed.open();
        assert_eq!(feed.too_large(), Ok(()));
        assert_eq!(feed.open().start_revision, 5);
        feed.hear(reply(&[5, 6], b"x")).unwrap();
        assert_eq!(feed.too_large(), Err(Broken::TooLarge(7)));
    }

    #[test]
    fn the_last_revision_is_enough_for_the_comparison() {
        let mut feed = Feed::new(6, sums());
        feed.open();
        assert_eq!(feed.compacted(), Ok(()));
        assert_eq!(feed.open().start_revision, 5);
        assert_eq!(feed.compacted(), Err(Broken::Compacted(6)));
    }
}
