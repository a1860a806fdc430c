//! Opens the streams of watchers and processes their frames.

use std::task::{Context, Poll};

use node::WatchFrame;
use prost::Message;
use proto::etcdserverpb::{
    WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse, watch_request::RequestUnion,
};

use crate::{
    caches::{CACHES, Cached},
    call::Who,
    check::{
        Violation, violation,
        watch::{Stream, Watched},
    },
    machine::OpenStream,
    options::{MILLIS, SECOND},
    world::{Event, World},
};

/// A watcher with all its successive streams.
pub(crate) struct Watcher {
    pub(crate) watched: Watched,
    /// The machine that serves its stream, if it has one.
    pub(crate) at: Option<usize>,
    /// Whether it reads only occasionally.
    slow: bool,
    /// The user of its stream, and the index that the member had applied when the stream was opened.
    who: Who,
    applied: u64,
    /// The cache that it feeds.
    pub(crate) cache: Option<Cached>,
}

impl World {
    pub(crate) fn plan_watchers(&mut self) {
        for watcher in 0..self.options.watchers {
            let (key, mut range_end) = self.load.range();
            if range_end == key {
                // An empty range is refused.
                range_end.clear();
            }
            let watched = Watched::new(key, range_end, self.load.random.one_in(2), 0);
            let slow = self.load.random.one_in(4);
            let cache = self.cache_chance.one_in(2).then(Cached::default);
            if cache.is_some() {
                self.heap.plan(4 * SECOND, Event::Client { client: CACHES + watcher });
            }
            self.watchers.push(Watcher { watched, at: None, slow, who: Who::Internal, applied: 0, cache });
            let at = 2 * SECOND + self.load.random.below(5 * SECOND);
            self.heap.plan(at, Event::Watcher { watcher });
        }
    }

    /// A watcher opens a stream, or a slow watcher reads from its open stream.
    pub(crate) fn watcher(&mut self, watcher: usize) {
        if let Some(machine_index) = self.watchers[watcher].at {
            if self.watchers[watcher].slow {
                self.poll_streams(machine_index, true);
                self.poll(machine_index);
            }
            self.ask_progress(watcher, machine_index);
            self.touch(machine_index);
            let pause = self.load.random.around(3 * SECOND);
            return self.heap.plan(self.now + pause, Event::Watcher { watcher });
        }
        let again = self.now + SECOND;
        self.heap.plan(again, Event::Watcher { watcher });
        let Some(machine_index) = self.serving() else { return };
        let cached = self.watchers[watcher].cache.is_some();
        if cached {
            let Some(next) = self.cache_begins(watcher, machine_index) else { return };
            self.watchers[watcher].watched.next = next;
        }
        let opened_by = if self.settling || cached {
            Who::Internal
        } else {
            self.load.who(self.history.model.users.now())
        };
        let Watcher { watched, at, who, applied, .. } = &mut self.watchers[watcher];
        *at = Some(machine_index);
        *applied = self.raft.applied_by(self.machines[machine_index].id.0);
        *who = opened_by;
        let caller = who.caller();
        watched.reopen();
        let create = WatchCreateRequest {
            key: watched.key.clone(),
            range_end: watched.range_end.clone(),
            start_revision: watched.next,
            prev_kv: watched.prev_kv,
            progress_notify: self.load.random.one_in(2),
            fragment: self.load.random.one_in(2),
            ..WatchCreateRequest::default()
        };
        let Some(life) = &mut self.machines[machine_index].life else { return };
        let (input, output) = life.port.open_watch(caller);
        input.send(WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
        life.streams.push(OpenStream { watcher, input, output });
        life.wake();
        self.count("watch opened");
        self.poll(machine_index);
        self.touch(machine_index);
    }

    fn ask_progress(&mut self, watcher: usize, machine_index: usize) {
        if !self.load.random.one_in(3) {
            return;
        }
        let Some(life) = &self.machines[machine_index].life else { return };
        if let Some(stream) = life.streams.iter().find(|stream| stream.watcher == watcher) {
            let request = RequestUnion::ProgressRequest(WatchProgressRequest {});
            stream.input.send(WatchRequest { request_union: Some(request) });
            life.wake();
        }
        self.poll(machine_index);
    }

    /// Processes frames that have arrived at a machine's streams; for slow watchers only on request.
    pub(crate) fn poll_streams(&mut self, machine_index: usize, slow: bool) {
        let Some(life) = &mut self.machines[machine_index].life else { return };
        let waker = life.waker();
        let mut context = Context::from_waker(&waker);
        let mut frames = Vec::new();
        let mut broken = Vec::new();
        for stream in &mut life.streams {
            if self.watchers[stream.watcher].slow != slow && !self.settling {
                continue;
            }
            loop {
                let next = std::pin::pin!(stream.output.next());
                match std::future::Future::poll(next, &mut context) {
                    Poll::Ready(Some(Ok(frame))) => frames.push((stream.watcher, frame)),
                    Poll::Ready(Some(Err(_)) | None) => {
                        broken.push(stream.watcher);
                        break;
                    }
                    Poll::Pending => break,
                }
            }
        }
        for (watcher, frame) in frames {
            match self.frame(watcher, &frame) {
                Ok(Stream::Open) => {}
                Ok(Stream::Compacted(at)) => {
                    let verdict = self.cache_hears(watcher, &[frame.head(), frame.body()].concat());
                    self.judge(verdict);
                    self.count("watch compacted");
                    self.watchers[watcher].watched.next = at;
                    broken.push(watcher);
                }
                Ok(Stream::Refused) => broken.push(watcher),
                Err(wrong) => self.judge(Err(wrong)),
            }
        }
        for watcher in broken {
            self.watchers[watcher].at = None;
            if let Some(life) = &mut self.machines[machine_index].life {
                life.streams.retain(|stream| stream.watcher != watcher);
                life.wake();
            }
        }
    }

    fn frame(&mut self, watcher: usize, frame: &WatchFrame) -> Result<Stream, Violation> {
        let bytes = [frame.head(), frame.body()].concat();
        let Ok(response) = WatchResponse::decode(&bytes[..]) else {
            return violation("a watch response cannot be decoded");
        };
        let facts = [
            watcher as u64,
            response.events.len() as u64,
            response.header.as_ref().map_or(0, |h| h.revision) as u64,
        ];
        self.trace.note(self.now, "watch", &facts);
        *self.counters.entry("watch event").or_default() += response.events.len() as u64;
        let Watcher { watched, who, applied, .. } = &mut self.watchers[watcher];
        let refused = response.canceled && response.created && response.compact_revision == 0;
        if response.created {
            let reason = refused.then_some(response.cancel_reason.as_str());
            self.history.check_watch(who, *applied, watched, reason)?;
        }
        if refused {
            self.count("watch refused");
            return Ok(Stream::Refused);
        }
        if response.canceled && response.cancel_reason.ends_with("permission denied") {
            self.history.check_revoked_watch(who, *applied, watched)?;
            self.count("watch revoked");
            return Ok(Stream::Refused);
        }
        let stream = watched.received(&self.history.model, &response)?;
        if stream == Stream::Open {
            self.cache_hears(watcher, &bytes)?;
        }
        Ok(stream)
    }

    /// Occasionally, a watcher closes its stream and begins at another revision, in the past or in the
    /// future.
    pub(crate) fn move_watcher(&mut self) {
        if self.watchers.is_empty() {
            return;
        }
        let watcher = self.load.random.below(self.watchers.len() as u64) as usize;
        let Watcher { watched, at, cache, .. } = &mut self.watchers[watcher];
        if cache.is_some() {
            // A watcher that feeds a cache must resume from its previous position.
            return;
        }
        let Some(machine_index) = at.take() else { return };
        let model = &self.history.model;
        let low = model.compacted.max(1) as u64;
        let high = model.revision as u64 + 5;
        let behind = (low + 1).min(high);
        watched.next = match self.load.random.below(6) {
            0 | 1 => low,
            2 => behind,
            _ => self.load.random.between(low, high.max(low)),
        } as i64;
        if let Some(life) = &mut self.machines[machine_index].life {
            life.streams.retain(|stream| stream.watcher != watcher);
            life.wake();
        }
        self.poll(machine_index);
        self.touch(machine_index);
        self.heap.plan(self.now + MILLIS, Event::Watcher { watcher });
    }
}
