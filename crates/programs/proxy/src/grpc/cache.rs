//! A cache for the replies to serializable ranges, which may be stale.
//!
//! A write through this proxy removes the entries that it may change. Other writes become visible when an
//! entry expires. The number, the total size and the age of entries are limited.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    time::Duration,
};

use bytes::Bytes;
use prost::Message;
use proto::etcdserverpb::RangeRequest;
use tokio::time::Instant;

use super::{
    store::revision,
    writes::{DOUBT, Ticket, Writes, overlap},
};

/// Maximum number of replies in the cache, as in etcd.
const ENTRIES_MAX: usize = 2048;
/// Maximum size of the cache in bytes, including the requests.
const BYTES_MAX: usize = 64 << 20;
/// Maximum size of a cached reply, in bytes.
const REPLY_BYTES_MAX: usize = 4 << 20;
/// Maximum age of an entry. Other clients may have written in the meantime.
const AGE_MAX: Duration = Duration::from_secs(10);
/// Maximum number of writes without a reply that are tracked individually.
const DOUBTS_MAX: usize = 256;

/// The cache key: a caller's token and request. Each token has separate entries, because other callers may not have
/// permission to read them.
type Question = (Option<String>, Vec<u8>);

/// The cache. See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct RangeCache {
    entries: HashMap<Question, Entry>,
    /// Cache keys ordered by last use, for LRU eviction.
    uses: BTreeMap<u64, Question>,
    next_use: u64,
    bytes: usize,
    writes: Writes,
    /// The revision of the newest write through this proxy.
    written: i64,
    /// For each write that got no reply: the time until which it may still take effect, its key and its range end.
    doubts: VecDeque<(Instant, Bytes, Bytes)>,
    /// Revisions below this one are compacted.
    compacted: i64,
    /// When that was recorded. It expires like an entry, because a restore undoes a compaction.
    compacted_at: Option<Instant>,
    /// Whether a serializable range was ever requested. Nothing is cached until then, since most clients never send
    /// any.
    wanted: bool,
    /// Replies to requests sent before this ticket are not cached.
    since: Ticket,
}

#[derive(Debug)]
struct Entry {
    reply: Bytes,
    since: Instant,
    used: u64,
    /// The key range in which a write invalidates this entry. `None` if the request specifies a revision, since the
    /// reply then never changes.
    range: Option<(Bytes, Bytes)>,
}

/// The requested revision is compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Compacted;

impl RangeCache {
    /// Returns the cached reply to a serializable range.
    ///
    /// # Errors
    /// `Compacted` if the requested revision is compacted.
    pub(crate) fn get(
        &mut self,
        token: Option<&str>,
        request: &RangeRequest,
        now: Instant,
    ) -> Result<Option<Bytes>, Compacted> {
        if !std::mem::replace(&mut self.wanted, true) {
            // Writes were not tracked before this point, so replies to requests in flight must not be cached.
            self.clear();
        }
        let is_recent = |at| now.duration_since(at) <= AGE_MAX;
        if request.revision > 0
            && request.revision < self.compacted
            && self.compacted_at.is_some_and(is_recent)
        {
            return Err(Compacted);
        }
        let question = question(token, request);
        let Some(entry) = self.entries.get_mut(&question) else { return Ok(None) };
        if now.duration_since(entry.since) > AGE_MAX {
            self.remove(&question);
            return Ok(None);
        }
        self.uses.remove(&entry.used);
        entry.used = self.next_use;
        self.next_use += 1;
        self.uses.insert(entry.used, question);
        Ok(Some(entry.reply.clone()))
    }

    /// Returns the current position in the sequence of writes. Must be called before the request is sent to
    /// etcd.
    pub(crate) fn ticket(&self) -> Ticket {
        self.writes.ticket()
    }

    /// Caches the reply to a range, unless a write may have changed it since the request.
    pub(crate) fn add(
        &mut self,
        ticket: Ticket,
        token: Option<&str>,
        request: &RangeRequest,
        reply: &Bytes,
        now: Instant,
    ) {
        let fixed = request.revision > 0;
        let range = (&request.key, &request.range_end);
        let in_doubt =
            |(until, from, to): &(Instant, Bytes, Bytes)| now < *until && overlap(range, (from, to));
        let old =
            !fixed && (self.writes.touched(ticket, range.0, range.1) || self.doubts.iter().any(in_doubt));
        if !self.wanted || reply.len() > REPLY_BYTES_MAX || old || ticket < self.since {
            return;
        }
        // A member that lags behind a write still returns the old value, which would stay in the cache after the
        // member has caught up.
        if !fixed && self.written > 0 && revision(reply) < self.written {
            return;
        }
        let question = question(token, request);
        self.remove(&question);
        self.bytes += size(&question, reply);
        let used = self.next_use;
        self.next_use += 1;
        let range = (!fixed).then(|| (copy(&request.key), copy(&request.range_end)));
        self.uses.insert(used, question.clone());
        self.entries.insert(question, Entry { reply: copy(reply), since: now, used, range });
        while self.entries.len() > ENTRIES_MAX || self.bytes > BYTES_MAX {
            let Some((_, oldest)) = self.uses.first_key_value() else { return };
            let oldest = oldest.clone();
            self.remove(&oldest);
        }
    }

    /// Removes the entries that a write of a key or a range may change.
    pub(crate) fn invalidate(&mut self, key: &Bytes, end: &Bytes) {
        if !self.wanted {
            return;
        }
        self.writes.record(key, end);
        let touched =
            |entry: &Entry| entry.range.as_ref().is_some_and(|(from, to)| overlap((from, to), (key, end)));
        let stale: Vec<_> = self
            .entries
            .iter()
            .filter(|(_, entry)| touched(entry))
            .map(|(question, _)| question.clone())
            .collect();
        stale.iter().for_each(|question| self.remove(question));
    }

    /// Records the revision of a write. Older replies are not cached any more.
    pub(crate) fn wrote(&mut self, revision: i64) {
        self.written = self.written.max(revision);
    }

    /// Records a write that got no reply. The write may still take effect, so nothing in its range is cached until that
    /// is no longer possible.
    pub(crate) fn doubt(&mut self, key: &Bytes, end: &Bytes, now: Instant) {
        while self.doubts.front().is_some_and(|(until, ..)| *until <= now) {
            self.doubts.pop_front();
        }
        let all = Bytes::from_static(b"\0");
        let (key, end) = if self.doubts.len() < DOUBTS_MAX { (key, end) } else { (&all, &all) };
        if end == &all && key == &all {
            self.doubts.clear();
        }
        self.doubts.push_back((now + DOUBT, copy(key), copy(end)));
    }

    /// Like [`RangeCache::doubt`], for calls that may write any key.
    pub(crate) fn doubt_all(&mut self, now: Instant) {
        let all = Bytes::from_static(b"\0");
        self.doubt(&all, &all, now);
    }

    /// Removes all entries. Used after calls that may write any key, for example a lease revocation.
    pub(crate) fn invalidate_all(&mut self) {
        self.invalidate(&Bytes::from_static(b"\0"), &Bytes::from_static(b"\0"));
    }

    /// Removes all entries, and ignores replies to requests that are still in flight, because permissions may have
    /// changed.
    pub(crate) fn clear(&mut self) {
        self.entries.clear();
        self.uses.clear();
        self.bytes = 0;
        self.writes.record(&Bytes::new(), &Bytes::new());
        self.since = self.writes.ticket();
    }

    /// Records that revisions below `revision` are compacted.
    pub(crate) fn compact(&mut self, revision: i64, now: Instant) {
        self.compacted = revision;
        self.compacted_at = Some(now);
    }

    /// A revision that the cluster has reached.
    pub(crate) fn reached(&self) -> i64 {
        self.written.max(self.compacted)
    }

    /// Records the revision of a linearizable reply to a request that was sent after [`RangeCache::reached`] had
    /// returned `reached`. If it is lower, the cluster was restored.
    pub(crate) fn confirm(&mut self, reached: i64, revision: i64) {
        if (1..reached).contains(&revision) {
            self.restored();
        }
    }

    /// Forgets all replies and revisions, after the cluster was restored to an earlier revision.
    pub(crate) fn restored(&mut self) {
        self.clear();
        self.written = 0;
        self.compacted = 0;
    }

    /// Number of cached replies.
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    fn remove(&mut self, question: &Question) {
        if let Some(entry) = self.entries.remove(question) {
            self.uses.remove(&entry.used);
            self.bytes -= size(question, &entry.reply);
        }
    }
}

/// Copies the bytes, so that they do not keep the whole message in memory.
fn copy(bytes: &Bytes) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

fn size(question: &Question, reply: &Bytes) -> usize {
    question.0.as_ref().map_or(0, String::len) + question.1.len() + reply.len()
}

fn question(token: Option<&str>, request: &RangeRequest) -> Question {
    let request = RangeRequest { serializable: true, ..request.clone() };
    (token.map(str::to_owned), request.encode_to_vec())
}

#[cfg(test)]
mod tests {
    use proto::etcdserverpb::{RangeResponse, ResponseHeader};

    use super::*;

    fn bytes(text: &str) -> Bytes {
        Bytes::copy_from_slice(text.as_bytes())
    }

    fn range(key: &str, end: &str, revision: i64) -> RangeRequest {
        RangeRequest { key: bytes(key), range_end: bytes(end), revision, ..Default::default() }
    }

    /// A cache that has seen its first serializable range.
    fn wanted() -> (RangeCache, Instant) {
        let now = Instant::now();
        let mut cache = RangeCache::default();
        assert_eq!(cache.get(None, &range("x", "", 0), now), Ok(None));
        (cache, now)
    }

    fn add(cache: &mut RangeCache, request: &RangeRequest, reply: &str, now: Instant) {
        cache.add(cache.ticket(), None, request, &bytes(reply), now);
    }

    #[test]
    fn nothing_is_cached_before_the_first_serializable_range() {
        let now = Instant::now();
        let mut cache = RangeCache::default();
        add(&mut cache, &range("a", "", 0), "1", now);
        assert_eq!(cache.len(), 0);
    }

    #[test]
    fn writes_remove_the_entries_they_change() {
        let (mut cache, now) = wanted();
        let ranges = [range("a", "", 0), range("a", "c", 0), range("c", "\0", 0), range("a", "", 7)];
        for request in &ranges {
            add(&mut cache, request, "r", now);
        }
        let mut kept = |key: &str, end: &str| {
            cache.invalidate(&bytes(key), &bytes(end));
            ranges.each_ref().map(|request| cache.get(None, request, now).is_ok_and(|reply| reply.is_some()))
        };
        assert_eq!(kept("d", ""), [true, true, false, true]);
        assert_eq!(kept("b", ""), [true, false, false, true]);
        assert_eq!(kept("0", "b"), [false, false, false, true], "a fixed revision stays as it is");
        cache.compact(8, now);
        assert_eq!(cache.get(None, &ranges[3], now), Err(Compacted));
    }

    #[test]
    fn a_reply_older_than_a_write_is_not_cached() {
        let (mut cache, now) = wanted();
        let ticket = cache.ticket();
        let request = range("a", "", 0);
        cache.invalidate(&bytes("b"), &Bytes::new());
        cache.add(ticket, None, &request, &bytes("old"), now);
        assert_eq!(cache.len(), 1, "another key was written");
        cache.invalidate(&bytes("a"), &Bytes::new());
        cache.add(ticket, None, &request, &bytes("old"), now);
        assert_eq!(cache.len(), 0);
        let ticket = cache.ticket();
        for _ in 0..1000 {
            cache.invalidate(&bytes("b"), &Bytes::new());
        }
        cache.add(ticket, None, &request, &bytes("old"), now);
        assert_eq!(cache.len(), 0, "too much was written to know");
    }

    #[test]
    fn a_reply_of_a_member_that_lags_behind_a_write_is_not_cached() {
        let (mut cache, now) = wanted();
        cache.wrote(7);
        for (revision, kept) in [(6, 0), (7, 1)] {
            let header = Some(ResponseHeader { revision, ..Default::default() });
            let reply: Bytes = RangeResponse { header, ..Default::default() }.encode_to_vec().into();
            cache.add(cache.ticket(), None, &range("a", "", 0), &reply, now);
            assert_eq!(cache.len(), kept, "revision {revision}");
        }
    }

    #[test]
    fn the_range_of_a_write_without_a_reply_is_not_cached() {
        let (mut cache, now) = wanted();
        cache.doubt(&bytes("a"), &Bytes::new(), now);
        let mut kept = |key: &str, now| {
            add(&mut cache, &range(key, "", 0), "r", now);
            cache.get(None, &range(key, "", 0), now).is_ok_and(|reply| reply.is_some())
        };
        assert_eq!([kept("a", now), kept("b", now), kept("a", now + DOUBT)], [false, true, true]);
        for i in 0..=DOUBTS_MAX {
            cache.doubt(&bytes(&format!("k{i}")), &Bytes::new(), now);
        }
        add(&mut cache, &range("c", "", 0), "r", now);
        assert_eq!(
            cache.get(None, &range("c", "", 0), now),
            Ok(None),
            "there are too many to tell them apart"
        );
        assert!(cache.doubts.len() < DOUBTS_MAX);
    }

    #[test]
    fn writes_before_the_first_range_count() {
        let now = Instant::now();
        let request = range("a", "", 0);
        let mut cache = RangeCache::default();
        let ticket = cache.ticket();
        cache.invalidate(&bytes("a"), &Bytes::new());
        assert_eq!(cache.get(None, &request, now), Ok(None));
        cache.add(ticket, None, &request, &bytes("old"), now);
        assert_eq!(cache.len(), 0);
    }

    #[test]
    fn a_change_of_permissions_clears_the_cache() {
        let (mut cache, now) = wanted();
        let fixed = range("a", "", 7);
        let ticket = cache.ticket();
        add(&mut cache, &fixed, "r", now);
        cache.clear();
        assert_eq!(cache.get(None, &fixed, now), Ok(None));
        cache.add(ticket, None, &fixed, &bytes("r"), now);
        assert_eq!((cache.len(), cache.bytes), (0, 0), "it was asked for before");
    }

    #[test]
    fn entries_belong_to_a_token_and_expire() {
        let (mut cache, now) = wanted();
        let request = range("a", "", 0);
        cache.add(cache.ticket(), Some("t1"), &request, &bytes("1"), now);
        assert_eq!(cache.get(Some("t2"), &request, now), Ok(None));
        assert_eq!(cache.get(None, &request, now), Ok(None));
        assert_eq!(cache.get(Some("t1"), &request, now + AGE_MAX), Ok(Some(bytes("1"))));
        assert_eq!(cache.get(Some("t1"), &request, now + AGE_MAX * 2), Ok(None));
        assert_eq!((cache.len(), cache.bytes), (0, 0));
    }

    #[test]
    fn the_least_recently_used_entries_go_first() {
        let (mut cache, now) = wanted();
        for i in 0..ENTRIES_MAX {
            add(&mut cache, &range(&format!("k{i}"), "", 0), "r", now);
        }
        assert!(cache.get(None, &range("k0", "", 0), now).is_ok_and(|reply| reply.is_some()));
        add(&mut cache, &range("new", "", 0), "r", now);
        assert_eq!(cache.len(), ENTRIES_MAX);
        assert_eq!(cache.get(None, &range("k1", "", 0), now), Ok(None));
        assert!(cache.get(None, &range("k0", "", 0), now).is_ok_and(|reply| reply.is_some()));
        let large = "x".repeat(REPLY_BYTES_MAX);
        for i in 0..32 {
            add(&mut cache, &range(&format!("large{i}"), "", 0), &large, now);
        }
        assert!(cache.bytes <= BYTES_MAX && cache.len() < 32, "{} bytes", cache.bytes);
        assert_eq!(cache.uses.len(), cache.len());
    }
}
