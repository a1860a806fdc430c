//! The keys that this proxy owns, with their values.

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use proto::{
    etcdserverpb::{RangeRequest, RangeResponse, ResponseHeader},
    mvccpb::KeyValue,
};
use tokio::time::{Duration, Instant};

use crate::grpc::{
    claims::lease_in,
    writes::{DOUBT, Ticket, Writes, overlap},
};

/// How long the proxy waits before it reacquires a released key, because other clients are writing that key.
const REST: Duration = Duration::from_secs(2);
/// Maximum number of owned keys.
const KEYS_MAX: usize = 10_000;

#[derive(Default)]
pub(super) struct State {
    /// The lease of the owned keys, and the time until which the lease is guaranteed to exist.
    pub(super) lease: Option<(i64, Instant)>,
    pub(super) owned: HashMap<Bytes, Owned>,
    /// Keys that were released or must not be taken, each with the time at which the proxy gave it up.
    pub(super) given_up: HashMap<Bytes, Instant>,
    pub(super) writes: Writes,
    /// Keys and ranges of writes in progress, by write number.
    pub(super) writing: BTreeMap<u64, Vec<(Bytes, Bytes)>>,
    pub(super) last_write: u64,
    /// Until this time, a write without a reply may still take effect. No more keys are taken until then.
    pub(super) doubt: Option<Instant>,
}

/// A key that this proxy owns.
pub(super) struct Owned {
    /// Revision at which its ownership key was created.
    pub(super) since: i64,
    /// The key's value, unless a write may have changed it.
    pub(super) copy: Option<(ResponseHeader, Option<KeyValue>)>,
}

impl State {
    /// Returns the lease while it is guaranteed to exist.
    pub(super) fn lease(&self, now: Instant) -> Option<i64> {
        self.lease.filter(|(_, until)| now < *until).map(|(lease, _)| lease)
    }

    /// Returns the lease if more keys may be taken.
    pub(super) fn lease_for_more(&self, now: Instant) -> Option<i64> {
        self.lease(now).filter(|_| self.doubt.is_none_or(|until| until <= now))
    }

    /// Forgets all owned keys, and returns their lease.
    pub(super) fn lose_all(&mut self) -> Option<i64> {
        self.owned.clear();
        self.lease.take().map(|(lease, _)| lease)
    }

    pub(super) fn answer(&self, request: &RangeRequest, now: Instant) -> Option<RangeResponse> {
        self.lease(now)?;
        let (header, pair) = self.owned.get(&request.key)?.copy.as_ref()?;
        Some(view(request, *header, pair.clone()))
    }

    pub(super) fn may_take(&self, key: &Bytes, now: Instant) -> bool {
        let rests = self.given_up.get(key).is_some_and(|at| now.duration_since(*at) < REST);
        // A member writes the keys of locks and elections itself, without notifying the owning proxy.
        self.lease_for_more(now).is_some() && !rests && self.owned.len() < KEYS_MAX && lease_in(key).is_none()
    }

    /// Records the start of a write, and returns its number.
    pub(super) fn begin(&mut self, written: &[(Bytes, Bytes)]) -> u64 {
        self.forget_copies(written);
        self.last_write += 1;
        self.writing.insert(self.last_write, written.to_vec());
        self.last_write
    }

    /// Records the end of a write. A write without a reply may still take effect.
    pub(super) fn end(&mut self, write: u64, answered: bool, now: Instant) {
        let written = self.writing.remove(&write).unwrap_or_default();
        self.forget_copies(&written);
        if !answered {
            self.doubt = Some(now + DOUBT);
        }
    }

    /// Drops the cached values of these ranges.
    pub(super) fn forget_copies(&mut self, written: &[(Bytes, Bytes)]) {
        for (key, end) in written {
            self.writes.record(key, end);
            if end.is_empty() {
                self.owned.get_mut(key).into_iter().for_each(|owned| owned.copy = None);
                continue;
            }
            let touched = |other: &Bytes| overlap((other, &Bytes::new()), (key, end));
            self.owned
                .iter_mut()
                .filter(|(other, _)| touched(other))
                .for_each(|(_, owned)| owned.copy = None);
        }
    }

    /// Records that this proxy owns a key under `lease`. Also caches the value, unless a write may have changed it
    /// since `ticket`.
    pub(super) fn keep(
        &mut self,
        ticket: Ticket,
        lease: i64,
        key: &Bytes,
        since: i64,
        header: ResponseHeader,
        pair: Option<KeyValue>,
    ) {
        let one = Bytes::new();
        let is_written = |(from, to): &(Bytes, Bytes)| overlap((key, &one), (from, to));
        if self.lease.is_none_or(|(ours, _)| ours != lease) {
            return;
        }
        let is_old =
            self.writes.touched(ticket, key, &one) || self.writing.values().flatten().any(is_written);
        let copy = (!is_old).then_some((header, pair));
        self.owned.insert(Bytes::copy_from_slice(key), Owned { since, copy });
    }

    pub(super) fn give_up(&mut self, key: &Bytes, now: Instant) {
        // The reply to a running read must not be cached either.
        self.writes.record(key, &Bytes::new());
        self.owned.remove(key);
        self.leave_alone(key, now);
    }

    /// Stops acquiring a key for some time. Reads of the key are sent to etcd.
    pub(super) fn leave_alone(&mut self, key: &Bytes, now: Instant) {
        if self.given_up.len() >= KEYS_MAX {
            self.given_up.clear();
        }
        self.given_up.insert(Bytes::copy_from_slice(key), now);
    }
}

/// Builds the reply to a range of one key. `pair` is its current value.
pub(super) fn view(request: &RangeRequest, header: ResponseHeader, pair: Option<KeyValue>) -> RangeResponse {
    let within = |value: i64, min: i64, max: i64| value >= min && (max == 0 || value <= max);
    let count = i64::from(pair.is_some());
    let pair = pair.filter(|pair| {
        !request.count_only
            && within(pair.mod_revision, request.min_mod_revision, request.max_mod_revision)
            && within(pair.create_revision, request.min_create_revision, request.max_create_revision)
    });
    let pair =
        pair.map(|pair| if request.keys_only { KeyValue { value: Bytes::new(), ..pair } } else { pair });
    RangeResponse { header: Some(header), kvs: pair.into_iter().collect(), more: false, count }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pair(key: &'static str, value: &'static str) -> KeyValue {
        KeyValue {
            key: key.into(),
            value: value.into(),
            mod_revision: 5,
            create_revision: 3,
            ..Default::default()
        }
    }

    fn range(key: &'static str) -> RangeRequest {
        RangeRequest { key: key.into(), ..RangeRequest::default() }
    }

    fn owning(key: &'static str) -> (State, Instant) {
        let now = Instant::now();
        let mut state = State { lease: Some((7, now + Duration::from_secs(5))), ..State::default() };
        let ticket = state.writes.ticket();
        state.keep(ticket, 7, &key.into(), 4, ResponseHeader::default(), Some(pair(key, "v")));
        (state, now)
    }

    #[test]
    fn an_owned_key_is_answered_while_the_lease_lives() {
        let (state, now) = owning("k");
        let reply = state.answer(&range("k"), now).expect("it is known");
        assert_eq!((reply.count, reply.kvs), (1, vec![pair("k", "v")]));
        assert_eq!(state.answer(&range("other"), now), None);
        assert_eq!(state.answer(&range("k"), now + Duration::from_secs(5)), None);
    }

    #[test]
    fn options_of_a_range_count() {
        let (state, now) = owning("k");
        let ask = |request| state.answer(&request, now).expect("it is known");
        let reply = ask(RangeRequest { count_only: true, ..range("k") });
        assert_eq!((reply.count, reply.kvs.len()), (1, 0));
        assert_eq!(ask(RangeRequest { keys_only: true, ..range("k") }).kvs, [pair("k", "")]);
        assert_eq!(ask(RangeRequest { min_mod_revision: 6, ..range("k") }).kvs, []);
        assert_eq!(ask(RangeRequest { max_create_revision: 3, ..range("k") }).kvs.len(), 1);
    }

    #[test]
    fn writes_and_other_owners_drop_the_cached_value() {
        let (mut state, now) = owning("k");
        let ticket = state.writes.ticket();
        state.forget_copies(&[("a".into(), "z".into())]);
        assert_eq!(state.answer(&range("k"), now), None);
        assert_eq!(state.owned[&Bytes::from("k")].since, 4, "it is still ours");
        state.keep(ticket, 7, &"k".into(), 4, ResponseHeader::default(), Some(pair("k", "old")));
        assert_eq!(state.answer(&range("k"), now), None, "read before the write");
        let (mut state, now) = owning("k");
        state.give_up(&"k".into(), now);
        assert_eq!(state.answer(&range("k"), now), None);
        assert!(!state.may_take(&"k".into(), now), "others write it now");
        assert!(state.may_take(&"k".into(), now + REST));
        assert!(!state.may_take(&"k".into(), now + Duration::from_secs(5)), "the lease is over");
    }

    #[test]
    fn a_value_is_not_cached_during_a_write() {
        let (mut state, now) = owning("k");
        let write = state.begin(&[("k".into(), Bytes::new())]);
        let ticket = state.writes.ticket();
        let keep = |state: &mut State, lease| {
            state.keep(ticket, lease, &"k".into(), 4, ResponseHeader::default(), Some(pair("k", "old")));
            state.answer(&range("k"), now)
        };
        assert_eq!(keep(&mut state, 7), None);
        state.end(write, false, now);
        assert_eq!(keep(&mut state, 7), None, "it was read before the write ended");
        assert!(!state.may_take(&"k".into(), now), "the write may still happen");
        state.lease = Some((7, now + DOUBT * 2));
        assert!(state.may_take(&"k".into(), now + DOUBT));
    }

    #[test]
    fn keys_of_another_lease_are_not_owned() {
        let (mut state, now) = owning("k");
        let ticket = state.writes.ticket();
        assert_eq!(state.lose_all(), Some(7));
        state.lease = Some((8, now + Duration::from_secs(5)));
        state.keep(ticket, 7, &"k".into(), 4, ResponseHeader::default(), Some(pair("k", "v")));
        assert_eq!(state.answer(&range("k"), now), None);
    }

    #[test]
    fn keys_of_locks_and_elections_are_not_taken() {
        let (state, now) = owning("k");
        for (key, may_take) in [
            ("lock/694d9a0c1f2b3e4d", false),
            ("a/b/1", false),
            ("1", true),
            ("a/", true),
            ("a/1x", true),
            ("a/694d9a0c1f2b3e4d0", true),
        ] {
            assert_eq!(state.may_take(&key.into(), now), may_take, "{key}");
        }
    }
}
