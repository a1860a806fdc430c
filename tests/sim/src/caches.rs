//! Readers of caches. Some watchers feed a cache: `mainstay-client` processes their stream, and
//! `mainstay-cache` stores the result. Everything that is read from the cache is compared with the model. The
//! latest state is determined as in [`mainstay_cache::Cache::latest`].

use std::time::Duration;

use bytes::Bytes;
use mainstay_cache::{Snapshot, simulated::Remembered};
use mainstay_client::{
    Error, Revision,
    simulated::{Following, listing},
};
use prost::Message;
use proto::{
    etcdserverpb::{RangeRequest, WatchProgressRequest, WatchRequest, watch_request::RequestUnion},
    mvccpb::KeyValue,
};

use crate::{
    call::{Answer, Ask, Outcome},
    check::{Checked, violation},
    machine::OpenCall,
    options::{MILLIS, SECOND},
    world::{Event, World},
};

/// Client numbers from here on belong to caches. Lock clients have higher numbers still.
pub(crate) const CACHES: usize = usize::MAX - 200;
/// The history is short, so that old states are often dropped.
const AGE_MAX: Duration = Duration::from_secs(20);
const BYTES_MAX: usize = 50_000;
/// Timeout for reading the latest state.
const TIMEOUT: u64 = 10 * SECOND;
/// Interval at which a waiting reader asks the store for its revision.
const ASK_AGAIN: u64 = 50 * MILLIS;

/// A cache that is fed by the successive streams of one watcher.
#[derive(Debug, Default)]
pub(crate) struct Cached {
    remembered: Option<Remembered>,
    /// `None` until the cache has a list from which its watch can resume.
    following: Option<Following>,
    /// Whether a list is in progress.
    lists: bool,
    /// The newest revision that was known to be written when the latest state was requested.
    known: i64,
    wants: Option<Wants>,
}

/// The revision that a reader is waiting for.
#[derive(Clone, Copy, Debug)]
struct Wants {
    revision: Revision,
    since: u64,
}

fn same(entry: &mainstay_client::Entry, kv: &KeyValue) -> bool {
    entry.key[..] == kv.key[..]
        && entry.value[..] == kv.value[..]
        && entry.create_revision.0 == kv.create_revision
        && entry.mod_revision.0 == kv.mod_revision
        && entry.version == kv.version
        && entry.lease.map_or(0, |lease| lease.0) == kv.lease
}

impl World {
    /// Where a watcher's next stream must begin. `None` when its cache needs a list first, which is then
    /// requested.
    pub(crate) fn cache_begins(&mut self, watcher: usize, machine_index: usize) -> Option<i64> {
        let (key, range_end) = self.range_of(watcher);
        let cached = self.watchers[watcher].cache.as_mut()?;
        if let Some(following) = &mut cached.following {
            return Some(following.reopen().0);
        }
        if !std::mem::replace(&mut cached.lists, true) {
            self.call(
                CACHES + watcher,
                machine_index,
                Ask::Range(RangeRequest { key, range_end, ..RangeRequest::default() }),
            );
        }
        None
    }

    fn range_of(&self, watcher: usize) -> (Bytes, Bytes) {
        let watched = &self.watchers[watcher].watched;
        (watched.key.clone(), watched.range_end.clone())
    }

    /// A reader reads its cache, and then requests the latest state.
    pub(crate) fn cache_reader(&mut self, client: usize) {
        let watcher = client - CACHES;
        let Some(cached) = &mut self.watchers[watcher].cache else { return };
        let pause = match cached.wants {
            _ if cached.following.is_none() => SECOND,
            Some(wants) if self.now < wants.since + TIMEOUT => {
                self.ask_how_far(watcher);
                ASK_AGAIN
            }
            waited => {
                cached.wants = None;
                if waited.is_some() {
                    self.count("latest state in vain");
                }
                return self.read_cache(client);
            }
        };
        self.heap.plan(self.now + pause, Event::Client { client });
    }

    fn read_cache(&mut self, client: usize) {
        let watcher = client - CACHES;
        let Some(cached) = &mut self.watchers[watcher].cache else { return };
        let states = cached.remembered.iter().flat_map(|remembered| {
            let past = self.cache_chance.between(1, remembered.seen().0.unsigned_abs());
            [Ok(remembered.newest()), remembered.at(Revision(past.cast_signed()))]
        });
        // Reading a dropped state returns an error.
        let states: Vec<Snapshot> = states.filter_map(Result::ok).collect();
        cached.known = self.history.acked();
        for state in states {
            let checked = self.check_state(watcher, &state);
            self.judge(checked);
            self.count("cache read");
        }
        let running =
            (0..self.machines.len()).filter(|machine_index| self.machines[*machine_index].life.is_some());
        let running: Vec<usize> = running.collect();
        if running.is_empty() {
            return self.heap.plan(self.now + SECOND, Event::Client { client });
        }
        let machine_index = *self.cache_chance.pick(&running);
        let (key, range_end) = self.range_of(watcher);
        let serializable = self.options.asks_one_member;
        let probe =
            RangeRequest { key, range_end, serializable, count_only: true, ..RangeRequest::default() };
        self.call(client, machine_index, Ask::Range(probe));
    }

    /// Requests the progress on the watcher's own stream.
    fn ask_how_far(&mut self, watcher: usize) {
        let Some(machine_index) = self.watchers[watcher].at else { return };
        let Some(life) = &self.machines[machine_index].life else { return };
        if let Some(stream) = life.streams.iter().find(|stream| stream.watcher == watcher) {
            let request = RequestUnion::ProgressRequest(WatchProgressRequest {});
            stream.input.send(WatchRequest { request_union: Some(request) });
            life.wake();
        }
        self.poll(machine_index);
        self.touch(machine_index);
    }

    /// Processes an answer for a cache.
    pub(crate) fn on_cache_reply(&mut self, client: usize, ask: &Ask, outcome: &Outcome) {
        let watcher = client - CACHES;
        let is_list = is_list(ask);
        let now = Duration::from_nanos(self.now);
        if !is_list {
            let pause = self.cache_chance.around(ASK_AGAIN);
            self.heap.plan(self.now + pause, Event::Client { client });
        }
        let Some(cached) = &mut self.watchers[watcher].cache else { return };
        cached.lists &= !is_list;
        let Ok(Answer::Range(answer)) = outcome else { return };
        if !is_list {
            let revision = Revision(answer.header.as_ref().map_or(0, |header| header.revision));
            cached.wants = Some(Wants { revision, since: self.now });
            let checked = self.give_latest(watcher);
            return self.judge(checked);
        }
        match listing(&answer.encode_to_vec()) {
            Ok((revision, entries)) => {
                cached.following = Some(Following::new(revision.next()));
                match &mut cached.remembered {
                    Some(remembered) => remembered.replace(revision, entries, now),
                    none => *none = Some(Remembered::new(revision, entries, AGE_MAX, BYTES_MAX)),
                }
                self.count("cache listed");
            }
            Err(error) => self.judge(violation(format!("a list cannot be read: {error}"))),
        }
    }

    /// Whether an unanswered call was a cache's list, in which case it needs no further handling.
    pub(crate) fn cache_lost_list(&mut self, open: &OpenCall) -> bool {
        let is_lists = (CACHES..crate::lockers::LOCKERS).contains(&open.client) && is_list(&open.ask);
        if is_lists && let Some(cached) = &mut self.watchers[open.client - CACHES].cache {
            cached.lists = false;
        }
        is_lists
    }

    /// Processes a frame of the watcher's stream.
    pub(crate) fn cache_hears(&mut self, watcher: usize, frame: &[u8]) -> Checked {
        let now = Duration::from_nanos(self.now);
        let Some(cached) = &mut self.watchers[watcher].cache else { return Ok(()) };
        let (Some(following), Some(remembered)) = (&mut cached.following, &mut cached.remembered) else {
            return Ok(());
        };
        match following.hear(frame) {
            Ok(_) => {}
            Err(Error::Compacted { .. }) => cached.following = None,
            Err(error) => return violation(format!("a watch without users ends: {error}")),
        }
        while let Some(changes) = cached.following.as_mut().and_then(Following::take) {
            remembered.apply(changes, now);
        }
        self.give_latest(watcher)
    }

    /// Returns the latest state to the waiting reader, once it is available.
    fn give_latest(&mut self, watcher: usize) -> Checked {
        let Some(cached) = &mut self.watchers[watcher].cache else { return Ok(()) };
        let (Some(wants), Some(remembered)) = (cached.wants, &cached.remembered) else { return Ok(()) };
        if remembered.seen() < wants.revision {
            return Ok(());
        }
        let state = remembered.newest();
        let known = cached.known;
        cached.wants = None;
        self.count("latest state");
        if state.revision().0 < known {
            return violation(format!(
                "{known} was known, and the latest state is that of {}",
                state.revision()
            ));
        }
        self.check_state(watcher, &state)
    }

    /// A cached state must equal the store's state at the same revision.
    fn check_state(&self, watcher: usize, state: &Snapshot) -> Checked {
        let (key, range_end) = self.range_of(watcher);
        let model = &self.history.model;
        let at = state.revision();
        if at.0 > model.revision {
            return violation(format!("a cache is at revision {at}, which is not there yet"));
        }
        let right = model.pairs(&key, &range_end, at.0);
        let equal = state.len() == right.len() && state.iter().zip(&right).all(|(entry, kv)| same(entry, kv));
        if equal {
            Ok(())
        } else {
            let has: Vec<_> = state.iter().collect();
            violation(format!("at revision {at} a cache has {has:?}, not {right:?}"))
        }
    }

    /// At the end, all caches must be complete.
    pub(crate) fn compare_caches(&self) -> Checked {
        for watcher in 0..self.watchers.len() {
            let (key, range_end) = self.range_of(watcher);
            let Some(cached) = &self.watchers[watcher].cache else { continue };
            let (Some(_), Some(remembered)) = (&cached.following, &cached.remembered) else { continue };
            let state = remembered.newest();
            self.check_state(watcher, &state)?;
            let machine_index = self.watchers[watcher].at;
            let leaves = machine_index.is_some_and(|machine_index| {
                self.machines[machine_index].leaving || self.machines[machine_index].broken
            });
            let model = &self.history.model;
            let right = model.pairs(&key, &range_end, model.revision);
            let equal =
                state.len() == right.len() && state.iter().zip(&right).all(|(entry, kv)| same(entry, kv));
            if !leaves && !equal {
                return violation(format!("a cache stays at revision {}", state.revision()));
            }
        }
        Ok(())
    }
}

fn is_list(ask: &Ask) -> bool {
    matches!(ask, Ask::Range(request) if !request.count_only)
}
