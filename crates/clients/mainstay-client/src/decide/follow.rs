//! Combines the replies of a server into complete revisions, and determines where a watch resumes after a
//! broken stream.

use std::collections::VecDeque;

use super::retry::needs_token;
use crate::{Changes, Entry, Error, Event, Key, Revision, wire};

/// The state of a watch, without its stream.
#[derive(Debug)]
pub(crate) struct Follow {
    /// Length of the prefix that is hidden from the caller, in bytes.
    namespace: usize,
    /// The first revision that has not been received completely; 0 before the watch exists.
    next: Revision,
    /// All changes up to this revision have been received. Progress replies do not change it, because old
    /// servers send them too early.
    seen: Revision,
    /// Complete revisions that the caller has not read yet.
    ready: VecDeque<Changes>,
    /// The last revision, while more of its events may follow.
    partial: Option<Changes>,
    /// Whether the caller also gets revisions without changes.
    progress: bool,
    known: Known,
}

/// What a watch knows about the history of the store. A store that contradicts it was restored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Known {
    /// A revision that the store has reached, and that the watch does not ask for again.
    pub(crate) revision: Revision,
    /// A key and its entry at that revision; `None` as the entry if the key did not exist. A restored store may reach
    /// the revision again before the watch resumes, but hardly with the same last change.
    pub(crate) sample: Option<(Key, Option<Entry>)>,
}

impl Known {
    /// Whether the store must be read before a new stream is trusted. `confirmed` is the revision at which a member has
    /// created the stream. A lower revision proves nothing, because the member may only be lagging.
    pub(crate) fn needs_check(&self, confirmed: Revision, is_resumed: bool) -> bool {
        confirmed < self.revision || (is_resumed && self.sample.is_some())
    }
}

/// How to continue after a reply.
#[derive(Debug)]
pub(crate) enum Heard {
    /// Continue with this stream.
    Fine,
    /// Open a new stream.
    Reopen { log_in: bool },
    /// The watch has ended.
    Over(Error),
}

impl Follow {
    pub(crate) fn new(from: Revision, progress: bool, namespace: usize) -> Follow {
        let seen = Revision(from.0.saturating_sub(1));
        let known = Known::default();
        Follow { namespace, next: from, seen, ready: VecDeque::new(), partial: None, progress, known }
    }

    /// Adds what the caller has read before the watch.
    pub(crate) fn knowing(self, known: Known) -> Follow {
        Follow { known, ..self }
    }

    pub(crate) fn known(&self) -> &Known {
        &self.known
    }

    /// The revision at which a new stream starts.
    pub(crate) fn next(&self) -> Revision {
        self.next
    }

    /// The first revision that the caller has not read.
    pub(crate) fn position(&self) -> Revision {
        self.ready.front().map_or(self.next, |changes| changes.revision)
    }

    /// The next complete revision for the caller.
    pub(crate) fn take(&mut self) -> Option<Changes> {
        self.ready.pop_front()
    }

    /// Prepares for a new stream, which starts at [`Follow::next`]. The server sends an incomplete revision
    /// again.
    pub(crate) fn reopened(&mut self) {
        self.partial = None;
    }

    /// Processes a reply. `can_log_in` tells whether there is a user who can get a new token.
    pub(crate) fn hear(&mut self, reply: wire::WatchResponse, can_log_in: bool) -> Heard {
        let header = Revision(reply.header.map_or(0, |header| header.revision));
        if reply.canceled {
            return ended(reply.compact_revision, reply.cancel_reason, can_log_in);
        }
        if reply.created {
            if self.next.0 == 0 {
                (self.next, self.seen) = (header.next(), header);
            }
            // A watch may start at a revision that does not exist yet.
            self.known.revision = self.known.revision.max(header.min(self.seen));
            return Heard::Fine;
        }
        if reply.events.is_empty() {
            self.nothing_until(header);
            return Heard::Fine;
        }
        for event in reply.events {
            if let Some((revision, event)) = Event::from_wire(event, self.namespace) {
                self.add(revision, event);
            }
        }
        if !reply.fragment {
            self.complete();
        }
        Heard::Fine
    }

    /// Processes a progress reply: all events up to this revision have been sent.
    fn nothing_until(&mut self, revision: Revision) {
        if revision < self.next || self.partial.is_some() {
            return;
        }
        self.next = revision.next();
        self.known.revision = revision;
        if self.progress {
            self.ready.push_back(Changes { revision, events: Vec::new() });
        }
    }

    fn add(&mut self, revision: Revision, event: Event) {
        // A server may start before the requested revision. Repeated events are ignored.
        if revision <= self.seen {
            return;
        }
        match &mut self.partial {
            Some(partial) if partial.revision == revision => partial.events.push(event),
            _ => {
                self.complete();
                self.partial = Some(Changes { revision, events: vec![event] });
            }
        }
    }

    fn complete(&mut self) {
        if let Some(changes) = self.partial.take() {
            self.seen = changes.revision;
            self.next = self.next.max(changes.revision.next());
            self.known.revision = self.known.revision.max(changes.revision);
            self.known.sample = changes.events.last().map(|last| (last.key().clone(), last.entry().cloned()));
            self.ready.push_back(changes);
        }
    }
}

/// Reasons for which a server ends a watch although a new attempt may succeed.
const PASSING: [&str; 4] = ["no leader", "server stopped", "leader changed", "timed out"];

fn ended(compacted: i64, reason: String, can_log_in: bool) -> Heard {
    if compacted > 0 {
        return Heard::Over(Error::Compacted { oldest: Revision(compacted) });
    }
    if can_log_in && needs_token(&reason) {
        return Heard::Reopen { log_in: true };
    }
    if PASSING.iter().any(|text| reason.ends_with(text)) {
        return Heard::Reopen { log_in: false };
    }
    Heard::Over(match reason.contains("permission denied") {
        true => Error::PermissionDenied,
        false if needs_token(&reason) => Error::Unauthenticated { reason },
        false => Error::Refused { code: 1, message: format!("the server ended the watch: {reason}") },
    })
}

/// Whether a server of this version reports the progress of a watch reliably. etcd before 3.5.13 may report
/// it before all events have been sent.
pub(crate) fn tells_progress(version: &str) -> bool {
    let mut numbers = version.split(['.', '-', '+']).map(|part| part.parse::<u32>().unwrap_or_default());
    let mut next = || numbers.next().unwrap_or_default();
    (next(), next(), next()) >= (3, 5, 13)
}

#[cfg(test)]
mod tests;
