//! Handles to a running member for the rest of the process.

use std::{
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use os::IgnorePoison;
use proto::etcdserverpb::AlarmMember;
use types::{ClusterId, MemberId};

use super::{Outages, Port, Signal, SlowWatcher, holders::Holders};
use crate::{
    api::{events::Events, input::Input, peers::PeerInput},
    inbox::{FEW, IfAsleep, Inbox},
    release::Release,
};

/// Status and statistics that every thread may read at any time without asking the core.
#[derive(Debug, Default)]
pub struct Summary {
    /// Fixed at start.
    pub member_id: MemberId,
    /// Fixed at start.
    pub cluster_id: ClusterId,
    /// The member's name.
    pub name: String,
    /// The release that this member reports to others.
    pub release: Release,
    leader: AtomicU64,
    has_leader: Signal<bool>,
    handing_over: AtomicBool,
    term: AtomicU64,
    committed: AtomicU64,
    applied: AtomicU64,
    learner: AtomicBool,
    damaged: AtomicBool,
    lost_log: AtomicBool,
    auth_enabled: AtomicBool,
    /// Milliseconds; 0 = not stalled.
    disk_stalled: AtomicU64,
    /// Seconds, rounded up.
    leadership_held: AtomicU64,
    outages: Outages,
    events: Events,
    texts: Mutex<Texts>,
    holders: Holders,
}

/// Facts that change rarely.
#[derive(Debug, Default)]
struct Texts {
    cluster_version: Option<String>,
    storage_version: Option<String>,
    alarms: Vec<AlarmMember>,
    learners: Vec<MemberId>,
    slow_watchers: Vec<SlowWatcher>,
    outrun: Vec<MemberId>,
    quotas: Arc<quota::Report>,
}

impl Summary {
    pub(crate) fn new(member_id: MemberId, cluster_id: ClusterId, name: String, release: Release) -> Summary {
        Summary { member_id, cluster_id, name, release, ..Summary::default() }
    }

    /// The leader this member knows; `None` when it knows none.
    pub fn leader(&self) -> Option<MemberId> {
        Some(MemberId(self.leader.load(Ordering::Relaxed))).filter(|id| id.0 != 0)
    }

    /// Whether this member knows a leader, for tasks that wait for a change.
    pub fn has_leader(&self) -> &Signal<bool> {
        &self.has_leader
    }

    /// Whether a leader has handed over within the last election timeout. Its successor is then known after a few round
    /// trips, so the lack of a leader is no reason to refuse a request.
    pub fn is_handing_over(&self) -> bool {
        self.handing_over.load(Ordering::Relaxed)
    }

    pub(crate) fn set_handing_over(&self, is_handing_over: bool) {
        self.handing_over.store(is_handing_over, Ordering::Relaxed);
    }

    /// Raft's term.
    pub fn term(&self) -> u64 {
        self.term.load(Ordering::Relaxed)
    }

    /// Highest committed index, inclusive.
    pub fn committed(&self) -> u64 {
        self.committed.load(Ordering::Relaxed)
    }

    /// Highest applied index, inclusive.
    pub fn applied(&self) -> u64 {
        self.applied.load(Ordering::Relaxed)
    }

    /// Whether this member is a learner.
    pub fn is_learner(&self) -> bool {
        self.learner.load(Ordering::Relaxed)
    }

    /// The user of a simple token, as far as this member knows. Does not check whether the token is still
    /// valid.
    pub fn user_of_token(&self, token: &str) -> Option<String> {
        self.holders.user_of(token).map(|user| user.to_string())
    }

    pub(crate) fn holders(&self) -> &Holders {
        &self.holders
    }

    /// Whether authentication is enabled.
    pub fn auth_enabled(&self) -> bool {
        self.auth_enabled.load(Ordering::Relaxed)
    }

    /// How long a write of the log or a commit of the database has been pending, if its disk counts as stalled.
    pub fn disk_stalled(&self) -> Option<Duration> {
        let millis = self.disk_stalled.load(Ordering::Relaxed);
        (millis > 0).then(|| Duration::from_millis(millis))
    }

    /// How much longer this leader keeps the leadership because an operator has asked for that; zero otherwise.
    pub fn leadership_held(&self) -> Duration {
        Duration::from_secs(self.leadership_held.load(Ordering::Relaxed))
    }

    pub(crate) fn set_leadership_held(&self, left: Duration) {
        self.leadership_held.store(left.as_secs() + u64::from(left.subsec_nanos() > 0), Ordering::Relaxed);
    }

    /// Whether this member can serve writes and linearizable reads.
    pub fn outages(&self) -> &Outages {
        &self.outages
    }

    /// The recent events.
    pub fn events(&self) -> &Events {
        &self.events
    }

    /// The cluster version `X.Y.0`; `None` until it is decided.
    pub fn cluster_version(&self) -> Option<String> {
        self.texts().cluster_version.clone()
    }

    /// The storage version `X.Y.0`; `None` when unknown.
    pub fn storage_version(&self) -> Option<String> {
        self.texts().storage_version.clone()
    }

    /// The learners of the cluster.
    pub fn learners(&self) -> Vec<MemberId> {
        self.texts().learners.clone()
    }

    /// The active alarms.
    pub fn alarms(&self) -> Vec<AlarmMember> {
        self.texts().alarms.clone()
    }

    /// Up to 20 watchers that are catching up, starting with the one furthest behind.
    pub fn slow_watchers(&self) -> Vec<SlowWatcher> {
        self.texts().slow_watchers.clone()
    }

    /// The members to which this leader sends one database after another, because it cannot keep the entries in between.
    pub fn outrun(&self) -> Vec<MemberId> {
        self.texts().outrun.clone()
    }

    pub(crate) fn set_outrun(&self, members: Vec<MemberId>) {
        self.texts().outrun = members;
    }

    /// All limits with their use, some seconds ago.
    pub fn quotas(&self) -> Arc<quota::Report> {
        Arc::clone(&self.texts().quotas)
    }

    pub(crate) fn set_quotas(&self, report: Arc<quota::Report>) {
        self.texts().quotas = report;
    }

    fn texts(&self) -> MutexGuard<'_, Texts> {
        self.texts.lock().ignore_poison()
    }

    pub(crate) fn set_versions(&self, cluster: Option<String>, storage: Option<String>) {
        let mut texts = self.texts();
        texts.cluster_version = cluster;
        texts.storage_version = storage;
    }

    /// Whether the member has stopped, or is about to, because its database is damaged. Its next start
    /// repairs the database.
    pub fn is_damaged(&self) -> bool {
        self.damaged.load(Ordering::Relaxed)
    }

    pub(crate) fn set_damaged(&self) {
        self.damaged.store(true, Ordering::Relaxed);
    }

    /// Whether the member has stopped, or is about to, because the leader has revealed that its log is
    /// incomplete. It must be replaced ([`crate::replace`]).
    pub fn has_lost_log(&self) -> bool {
        self.lost_log.load(Ordering::Relaxed)
    }

    pub(crate) fn set_lost_log(&self) {
        self.lost_log.store(true, Ordering::Relaxed);
    }

    pub(crate) fn set_learners(&self, learners: Vec<MemberId>) {
        self.learner.store(learners.contains(&self.member_id), Ordering::Relaxed);
        self.texts().learners = learners;
    }

    pub(crate) fn set_auth_enabled(&self, enabled: bool) {
        self.auth_enabled.store(enabled, Ordering::Relaxed);
    }

    pub(crate) fn set_disk_stalled(&self, stalled: Option<Duration>) {
        let millis = stalled.map_or(0, |stalled| u64::try_from(stalled.as_millis()).unwrap_or(u64::MAX));
        self.disk_stalled.store(millis, Ordering::Relaxed);
    }

    pub(crate) fn set_alarms(&self, alarms: Vec<AlarmMember>) {
        self.texts().alarms = alarms;
    }

    pub(crate) fn set_slow_watchers(&self, slow: Vec<SlowWatcher>) {
        self.texts().slow_watchers = slow;
    }

    pub(crate) fn update(&self, leader: u64, term: u64, committed: u64, applied: u64) {
        if self.leader.load(Ordering::Relaxed) != leader {
            self.leader.store(leader, Ordering::Relaxed);
            self.has_leader.set(leader != 0);
        }
        self.term.store(term, Ordering::Relaxed);
        self.committed.store(committed, Ordering::Relaxed);
        self.applied.store(applied, Ordering::Relaxed);
    }
}

/// A running member.
#[derive(Clone, Debug)]
pub struct NodeHandle {
    pub(crate) inbox: Arc<Inbox<Input>>,
    pub(crate) summary: Arc<Summary>,
    /// The last id assigned to a port or a watch stream.
    last_number: Arc<AtomicU64>,
}

impl NodeHandle {
    pub(crate) fn new(inbox: Arc<Inbox<Input>>, summary: Arc<Summary>) -> NodeHandle {
        NodeHandle { inbox, summary, last_number: Arc::default() }
    }

    /// A port for the calling network thread.
    pub fn port(&self) -> Port {
        Port::new(Arc::clone(&self.inbox), Arc::clone(&self.last_number))
    }

    /// Passes messages and events of the network to the core. Returns `false` when the member has stopped.
    ///
    /// The transport limits the number of messages in transit: it passes one batch per connection at a time. While the
    /// core is idle, the calling thread runs the core's turn for a small batch, so that thread needs a stack of
    /// [`proto::STACK_BYTES`].
    pub fn peer_input(&self, input: PeerInput) -> bool {
        let is_small = matches!(&input, PeerInput::Batch(messages, _)
            if messages.iter().map(|message| message.entries.len().max(1)).sum::<usize>() <= FEW);
        let if_asleep = if is_small { IfAsleep::RunTurn } else { IfAsleep::Wake };
        self.inbox.send_one(Input::Peer(input), if_asleep).is_ok()
    }

    /// Reports that, according to a peer, this member was removed from the cluster permanently. The member then stops.
    pub fn removed(&self) {
        // Fails if the member has already stopped.
        let _ = self.inbox.send(Input::Removed);
    }

    /// Keeps this leader from handing over to a better member for `duration`; zero ends a hold. A follower ignores it.
    pub fn hold_leadership(&self, duration: Duration) {
        // Fails if the member has already stopped.
        let _ = self.inbox.send(Input::HoldLeadership(duration));
    }

    /// Blocks the core thread on a send to `gate`, until the receiver is dropped. Tests use this to simulate a frozen
    /// process.
    pub fn pause(&self, gate: std::sync::mpsc::SyncSender<()>) {
        // Fails if the member has already stopped. `gate` is then dropped.
        let _ = self.inbox.send(Input::Pause(gate));
    }

    /// Status and statistics that can be read without asking the core.
    pub fn summary(&self) -> Arc<Summary> {
        Arc::clone(&self.summary)
    }
}
