//! Watch streams: passes requests to the hub, and the hub's frames to the network threads.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use mvcc::{Change, MvccError};
use proto::etcdserverpb::{WatchCreateRequest, WatchRequest};
use quota::Refusal;
use state::{Rejection, State};
use telemetry::metrics;
use types::Moment;
use watch::{Behind, Effect, HeaderFacts, HistoryChunk, Hub, JobId, Request};

use super::{
    identity::{Identities, Identity, Unidentified, judge},
    large_reads::LargeReads,
    limits::Limits,
    local::Local,
    outbox::Outbox,
    revoked_watches::Login,
};
use crate::{
    api::{Error, MaybeCaller, SlowWatcher, port::PortId, watch::StreamId},
    reader_thread::ReadJob,
};

/// Maximum number of requests that a stream buffers while it waits for its token. Beyond that, the stream is refused.
const HELD_MAX: usize = 256;

/// Maximum length of the list of slow watchers.
const SLOW_MAX: usize = 20;

/// Progress notifications of different streams are spread over this share of the interval, to avoid bursts.
const PROGRESS_JITTER_PERCENT: u64 = 10;

/// Owns the hub and the open streams.
pub(super) struct Watches {
    pub(super) hub: Hub,
    pub(super) streams: BTreeMap<StreamId, OpenStream>,
    /// The streams that have a login, by its user.
    by_user: BTreeMap<String, BTreeSet<StreamId>>,
    /// The streams that need a login. They end after the responses that the hub has made for them so far.
    pub(super) ending: BTreeSet<StreamId>,
    /// Empty between turns. Reused for the hub's effects, to save allocations.
    effects: Vec<Effect>,
}

/// A watch stream.
pub(super) struct OpenStream {
    port: PortId,
    pub(super) caller: MaybeCaller,
    /// The login for which the last watcher was created; `None` before that, and without authentication.
    pub(super) login: Option<Login>,
    /// Requests that wait until the caller's token can be checked, in order.
    held: VecDeque<Queued>,
    /// Whether the stream has waited for its token in vain. It does not wait again.
    has_timed_out: bool,
}

/// A request that is handled in its turn.
enum Queued {
    Request(Request),
    /// The creation of a watcher for which the network thread has no memory.
    OverBudget,
}

/// Whether a watcher may be created.
enum MayWatch {
    Yes,
    /// This is known once the entry with this index is applied.
    Later(u64),
}

impl Watches {
    pub(super) fn new(hub: Hub) -> Watches {
        Watches {
            hub,
            streams: BTreeMap::new(),
            by_user: BTreeMap::new(),
            ending: BTreeSet::new(),
            effects: Vec::new(),
        }
    }

    pub(super) fn open(&mut self, port: PortId, stream: StreamId, caller: MaybeCaller, local: &Local) {
        let interval = local.config.progress_notify_interval;
        // Derived from the stream's number; any well-distributed value would do.
        let share = stream.0.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        let jitter = interval.as_millis() as u64 * PROGRESS_JITTER_PERCENT / 100;
        let jitter = Duration::from_millis(if jitter == 0 { 0 } else { share % jitter });
        self.hub.open_stream(stream, interval + jitter, local.now);
        let open = OpenStream { port, caller, login: None, held: VecDeque::new(), has_timed_out: false };
        self.streams.insert(stream, open);
        metrics().debugging_mvcc_watch_stream_total.add(1);
    }

    pub(super) fn close(&mut self, stream: StreamId) {
        let Some(open) = self.streams.remove(&stream) else { return };
        self.hub.close_stream(stream);
        metrics().debugging_mvcc_watch_stream_total.add(-1);
        if let Some(Login { user, .. }) = open.login
            && let Some(streams) = self.by_user.get_mut(&user)
        {
            streams.remove(&stream);
            if streams.is_empty() {
                self.by_user.remove(&user);
            }
        }
    }

    /// The number of a user's watchers.
    pub(super) fn count_of(&self, user: &str) -> u64 {
        self.by_user
            .get(user)
            .into_iter()
            .flatten()
            .map(|stream| self.hub.watcher_count(*stream) as u64)
            .sum()
    }

    /// Handles a client's request.
    pub(super) fn request(
        &mut self,
        stream: StreamId,
        request: WatchRequest,
        identities: &mut Identities,
        limits: &mut Limits,
        state: &State,
        local: &Local,
    ) {
        if let Some(request) = Request::from_wire(request) {
            self.enqueue(stream, Queued::Request(request), identities, limits, state, local);
        }
    }

    /// Refuses the creation of a watcher, after the answers to all earlier requests.
    pub(super) fn over_budget(
        &mut self,
        stream: StreamId,
        identities: &mut Identities,
        limits: &mut Limits,
        state: &State,
        local: &Local,
    ) {
        self.enqueue(stream, Queued::OverBudget, identities, limits, state, local);
    }

    fn enqueue(
        &mut self,
        stream: StreamId,
        request: Queued,
        identities: &mut Identities,
        limits: &mut Limits,
        state: &State,
        local: &Local,
    ) {
        let Some(open) = self.streams.get_mut(&stream) else { return };
        if open.held.is_empty() {
            return self.run(stream, request, identities, limits, state, local);
        }
        // Later requests must wait too, to keep the order.
        open.held.push_back(request);
        if open.held.len() > HELD_MAX {
            self.refuse(stream);
        }
    }

    /// Passes a request to the hub, or keeps it until the caller's token can be checked.
    fn run(
        &mut self,
        stream: StreamId,
        request: Queued,
        identities: &mut Identities,
        limits: &mut Limits,
        state: &State,
        local: &Local,
    ) {
        let Queued::Request(request) = request else { return self.refuse_over_budget(stream) };
        let judged = match &request {
            Request::Create(create) => self.may_watch(stream, create, identities, limits, state, local),
            Request::Cancel { .. } | Request::Progress => Ok(MayWatch::Yes),
        };
        match judged {
            Ok(MayWatch::Yes) => self.hub.request(stream, request, Ok(())),
            Ok(MayWatch::Later(index)) => {
                if let Some(open) = self.streams.get_mut(&stream) {
                    open.held.push_front(Queued::Request(request));
                    identities.wait(index, Unidentified::Watch(stream), local.deadline());
                }
            }
            Err(Error::QuotaExceeded(exceeded)) => {
                let reason = format!("rpc error: code = FailedPrecondition desc = mainstay: {exceeded}");
                self.hub.request(stream, request, Err(&reason));
            }
            Err(error) => self.hub.request(stream, request, Err(refusal(&error))),
        }
    }

    fn may_watch(
        &mut self,
        stream: StreamId,
        create: &watch::Create,
        identities: &mut Identities,
        limits: &mut Limits,
        state: &State,
        local: &Local,
    ) -> Result<MayWatch, Error> {
        if !state.auth().is_enabled() {
            return Ok(MayWatch::Yes);
        }
        let Some(open) = self.streams.get(&stream) else { return Ok(MayWatch::Yes) };
        match identities.identify(&open.caller, state, local)? {
            Identity::Later(_) if open.has_timed_out => Err(Error::InvalidToken),
            Identity::Later(index) => Ok(MayWatch::Later(index)),
            Identity::Known(subject) => {
                let range = create.range_wanted();
                let wanted = WatchCreateRequest {
                    key: range.key,
                    range_end: range.end,
                    ..WatchCreateRequest::default()
                };
                judge(state, &subject, &wanted)?;
                let user = subject.user;
                let admitted = limits.quotas.admit_watch(&user, || self.count_of(&user));
                admitted.map_err(|exceeded| limits.refuse(Refusal::Exceeded(exceeded), &user, local.now))?;
                if let Some(open) = self.streams.get_mut(&stream) {
                    if open.login.is_none() {
                        self.by_user.entry(user.clone()).or_default().insert(stream);
                    }
                    open.login = Some(Login::new(user, state));
                }
                Ok(MayWatch::Yes)
            }
        }
    }

    /// The token of a stream can be checked now: runs the waiting requests.
    pub(super) fn resume(
        &mut self,
        stream: StreamId,
        identities: &mut Identities,
        limits: &mut Limits,
        state: &State,
        local: &Local,
    ) {
        let Some(open) = self.streams.get_mut(&stream) else { return };
        for request in std::mem::take(&mut open.held) {
            match self.streams.get_mut(&stream) {
                // An earlier request had to wait again.
                Some(open) if !open.held.is_empty() => open.held.push_back(request),
                Some(_) => self.run(stream, request, identities, limits, state, local),
                None => return,
            }
        }
    }

    /// The token of a stream was not found in time: refuses the requests that waited for it.
    pub(super) fn refuse(&mut self, stream: StreamId) {
        let Some(open) = self.streams.get_mut(&stream) else { return };
        open.has_timed_out |= !open.held.is_empty();
        for request in std::mem::take(&mut open.held) {
            match request {
                Queued::Request(request) => {
                    self.hub.request(stream, request, Err(refusal(&Error::InvalidToken)));
                }
                Queued::OverBudget => self.refuse_over_budget(stream),
            }
        }
    }

    fn refuse_over_budget(&mut self, stream: StreamId) {
        let reason = "rpc error: code = ResourceExhausted desc = etcdserver: too many requests";
        self.hub.request(stream, Request::Create(watch::Create::default()), Err(reason));
    }

    /// Records the changes of an entry, for [`Watches::notify`]. `effect` is the entry's effect.
    ///
    /// # Errors
    /// When a row that watchers need cannot be read.
    pub(super) fn record(
        &mut self,
        changes: &[Change],
        effect: Option<&state::Effect>,
        state: &State,
    ) -> Result<(), MvccError> {
        match effect {
            Some(state::Effect::ChangedBetween(keys)) if self.hub.is_large(changes.len()) => {
                self.hub.record_large(changes[0].revision.main, (&keys.0, &keys.1), state.store())
            }
            _ => self.hub.record(changes, state.store()),
        }
    }

    /// Notifies watchers of the changes recorded since the last call.
    ///
    /// # Errors
    /// As [`Watches::record`].
    pub(super) fn notify(&mut self, state: &State) -> Result<(), MvccError> {
        self.hub.notify(state.store())
    }

    /// Sends the batched events, then cancels the watchers that need compacted revisions.
    ///
    /// # Errors
    /// As [`Watches::record`].
    pub(super) fn compacted(&mut self, state: &State) -> Result<(), MvccError> {
        let compacted = state.store().compacted();
        let released = self.hub.release_all(compacted, state.store());
        self.hub.compacted(compacted);
        released
    }

    /// Updates the header of replies, which contains the term of the last applied entry.
    pub(super) fn refresh_header(&mut self, state: &State, local: &Local) {
        self.hub.set_header_facts(HeaderFacts {
            cluster_id: local.cluster_id,
            member_id: local.member_id,
            raft_term: state.term(),
        });
    }

    /// Sends progress notifications and batched events that are due.
    pub(super) fn tick(&mut self, local: &Local) {
        self.hub.release_due(local.now);
        if self.hub.next_tick().is_some_and(|due| due <= local.now) {
            let begun = local.clock.now();
            self.hub.tick(local.now);
            let secs = local.clock.now().since(begun).as_secs_f64();
            telemetry::metrics().debugging_server_watch_send_loop_progress_duration_seconds.observe(secs);
        }
    }

    /// The watchers that are furthest behind, with their users.
    pub(super) fn slowest(&self) -> Vec<SlowWatcher> {
        let named = |behind: Behind| {
            let OpenStream { caller, login, .. } = self.streams.get(&behind.stream)?;
            let caller = caller.as_deref();
            Some(SlowWatcher {
                range: behind.range,
                behind: behind.revisions,
                user: login
                    .as_ref()
                    .map(|login| &login.user)
                    .or_else(|| caller?.common_name.as_ref())
                    .cloned(),
                remote: caller.and_then(|caller| caller.remote.clone()).unwrap_or_default(),
            })
        };
        self.hub.furthest_behind(SLOW_MAX).into_iter().filter_map(named).collect()
    }

    /// When [`Watches::tick`] must be called next.
    pub(super) fn next_tick(&self) -> Option<Moment> {
        [self.hub.next_tick(), self.hub.next_release()].into_iter().flatten().min()
    }

    /// Lets the hub catch up, and carries out its effects.
    ///
    /// # Errors
    /// As [`Watches::record`].
    pub(super) fn carry_out(
        &mut self,
        state: &State,
        large_reads: &LargeReads,
        outbox: &mut Outbox,
    ) -> Result<(), MvccError> {
        let caught_up = self.hub.catch_up(state.store());
        let mut effects = std::mem::take(&mut self.effects);
        self.hub.take_effects(&mut effects);
        for effect in effects.drain(..) {
            match effect {
                Effect::Send { stream, frame } => {
                    if let Some(open) = self.streams.get(&stream) {
                        outbox.watch(open.port, stream, frame);
                    }
                }
                Effect::FanOut(all) => {
                    let parts = all.split(|stream| Some(self.streams.get(&stream)?.port));
                    parts.for_each(|(port, part)| outbox.fan_out(port, part));
                }
                Effect::ReadHistory(query) => match query.view(state.store()) {
                    Ok(view) => large_reads.send(ReadJob::History { query, view }),
                    Err(_) => self.hub.read_refused(query.job),
                },
                Effect::ReadRows { job, rows } => {
                    large_reads.send(ReadJob::Rows { job, rows: state.store().detach(&rows) });
                }
            }
        }
        // Kept, to reuse its memory.
        self.effects = effects;
        while let Some(stream) = self.ending.pop_first() {
            if let Some(open) = self.streams.get(&stream) {
                outbox.end_watch(open.port, stream, Error::WatchNeedsLogin);
            }
        }
        caught_up
    }

    pub(super) fn history_read(&mut self, job: JobId, chunk: HistoryChunk, state: &State) {
        self.hub.history_read(job, chunk, state.store());
    }

    pub(super) fn rows_read(&mut self, job: JobId, values: Vec<bytes::Bytes>, state: &State) {
        self.hub.rows_read(job, values, state.store());
    }
}

/// The cancel reason for a refused watcher.
pub(super) fn refusal(error: &Error) -> &'static str {
    match error {
        Error::InvalidToken => "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token",
        Error::Rejected(Rejection::Auth(auth::Rejection::UserEmpty)) => {
            "rpc error: code = InvalidArgument desc = etcdserver: user name is empty"
        }
        Error::Rejected(Rejection::Auth(auth::Rejection::OldRevision)) => {
            "rpc error: code = InvalidArgument desc = etcdserver: revision of auth store is old"
        }
        _ => "rpc error: code = PermissionDenied desc = etcdserver: permission denied",
    }
}
