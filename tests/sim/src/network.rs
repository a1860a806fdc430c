//! The network between members: collects their messages, and determines which are lost and how long the rest take.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use consensus::{Message, MessageKind};
use node::{FoundingClaim, LogSamples, PeerAddress, Peers, SnapshotImage, Standing};
use types::MemberId;

use crate::{
    options::{MILLIS, Options, Sites},
    random::Random,
};

/// A message of a member that was not sent yet.
pub(crate) enum Sent {
    Message(Message),
    /// A database with its message.
    Snapshot(Message, SnapshotImage),
}

/// The transport of one member, shared with the simulator.
#[derive(Clone, Default)]
pub(crate) struct Endpoint(Arc<Mutex<Post>>);

#[derive(Default)]
struct Post {
    sent: Vec<Sent>,
    peers: Vec<PeerAddress>,
    /// The reachable members, and since when.
    active: BTreeMap<MemberId, Instant>,
    /// The id of this member, once it has started.
    own: MemberId,
    announced: Option<Standing>,
    claimed: Option<FoundingClaim>,
    claims: BTreeMap<MemberId, Option<FoundingClaim>>,
    samples: LogSamples,
    /// The round trip to each other member, and its standing.
    learned: BTreeMap<MemberId, (Duration, Option<Standing>)>,
    /// See [`Options::mixed`].
    mixed: bool,
}

impl Endpoint {
    pub(crate) fn new(mixed: bool) -> Endpoint {
        Endpoint(Arc::new(Mutex::new(Post { mixed, ..Post::default() })))
    }

    fn post(&self) -> MutexGuard<'_, Post> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The messages since the last call.
    pub(crate) fn take_sent(&self) -> Vec<Sent> {
        std::mem::take(&mut self.post().sent)
    }

    pub(crate) fn set_own(&self, id: MemberId) {
        self.post().own = id;
    }

    /// The standing that this member has last announced.
    pub(crate) fn announced(&self) -> Option<Standing> {
        self.post().announced
    }

    /// Member `id` has answered a request for its standing.
    pub(crate) fn learn(&self, id: MemberId, round_trip: Duration, standing: Option<Standing>) {
        self.post().learned.insert(id, (round_trip, standing));
    }

    /// What this member says about its log.
    pub(crate) fn samples(&self) -> LogSamples {
        self.post().samples.clone()
    }

    /// What this member says about its founding.
    pub(crate) fn claimed(&self) -> Option<FoundingClaim> {
        self.post().claimed
    }

    pub(crate) fn hear_claim(&self, id: MemberId, claim: Option<FoundingClaim>) {
        self.post().claims.insert(id, claim);
    }

    /// Sets whether `id` is reachable, and since when.
    pub(crate) fn set_active(&self, id: MemberId, since: Option<Instant>) {
        let mut post = self.post();
        match since {
            Some(since) => _ = post.active.entry(id).or_insert(since),
            None => _ = post.active.remove(&id),
        }
    }
}

impl Peers for Endpoint {
    fn send(&mut self, messages: Vec<Message>) {
        self.post().sent.extend(messages.into_iter().map(Sent::Message));
    }

    fn send_snapshot(&mut self, message: Message, file: SnapshotImage) {
        self.post().sent.push(Sent::Snapshot(message, file));
    }

    fn set_peers(&mut self, others: Vec<PeerAddress>) {
        self.post().peers = others;
    }

    fn active_since(&self, id: MemberId) -> Option<Instant> {
        self.post().active.get(&id).copied()
    }

    fn claim_founding(&self, claim: FoundingClaim) {
        self.post().claimed = Some(claim);
    }

    fn claim_log(&self, samples: &LogSamples) {
        self.post().samples = samples.clone();
    }

    fn founding(&self, id: MemberId) -> Option<FoundingClaim> {
        *self.post().claims.get(&id)?
    }

    fn fails_over(&self, id: MemberId) -> bool {
        !self.post().mixed || id.0.is_multiple_of(2)
    }

    fn round_trip(&self, id: MemberId) -> Option<Duration> {
        self.post().learned.get(&id).map(|(round_trip, _)| *round_trip)
    }

    fn announce(&self, standing: Standing) {
        self.post().announced = Some(standing);
    }

    fn standing(&self, id: MemberId) -> Option<Standing> {
        let post = self.post();
        if id == post.own { post.announced } else { post.learned.get(&id)?.1 }
    }

    fn server_version(&self, id: MemberId) -> Option<String> {
        self.post().active.contains_key(&id).then(|| node::SERVER_VERSION.to_string())
    }
}

/// Which connections are cut, and the delays of the others. Members are identified by their positions.
#[derive(Debug)]
pub(crate) struct Network {
    random: Random,
    /// Connections, in one direction, that lose everything.
    cut: BTreeSet<(usize, usize)>,
    /// Connections that lose many messages, in parts per million.
    lossy: BTreeMap<(usize, usize), u64>,
    delay: u64,
    sites: Option<Sites>,
    loss: u64,
    duplication: u64,
    reordering: u64,
    /// Whether messages keep their order, unless they are delayed.
    ordered: bool,
    /// A member to which messages are delayed more often: how often, and until when.
    late: (usize, u64, u64),
    /// The arrival of the last message on each connection.
    last: BTreeMap<(usize, usize), u64>,
    /// A member to which all messages take longer: by how much, and until when.
    far: (usize, u64, u64),
    /// A member to which no appends are delivered, and until when. Appends have their own connection, which
    /// can be blocked while others work.
    stuck: (usize, u64),
    /// For each connection, the time until which an append is delayed.
    held: BTreeMap<(usize, usize), u64>,
    /// No forwarded proposal arrives before this time.
    proposals_held: u64,
}

impl Network {
    pub(crate) fn new(seed: u64, options: &Options) -> Network {
        Network {
            random: Random::stream(seed, "network"),
            cut: BTreeSet::new(),
            lossy: BTreeMap::new(),
            delay: options.delay,
            sites: options.sites,
            loss: options.loss,
            duplication: options.duplication,
            reordering: options.reordering,
            ordered: options.ordered,
            late: (0, 0, 0),
            last: BTreeMap::new(),
            far: (0, 0, 0),
            stuck: (0, 0),
            held: BTreeMap::new(),
            proposals_held: 0,
        }
    }

    pub(crate) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cut.contains(&(from, to))
    }

    /// Whether each link either delivers all messages in time, or is cut both ways.
    pub(crate) fn is_steady(&self, now: u64) -> bool {
        self.loss == 0
            && self.reordering == 0
            && self.lossy.is_empty()
            && self.late.2.max(self.far.2).max(self.stuck.1).max(self.proposals_held) <= now
            && self.cut.iter().all(|(from, to)| self.is_cut(*to, *from))
    }

    pub(crate) fn cut(&mut self, from: usize, to: usize) {
        self.cut.insert((from, to));
    }

    pub(crate) fn make_lossy(&mut self, from: usize, to: usize, parts_per_million: u64) {
        self.lossy.insert((from, to), parts_per_million);
    }

    /// Delays messages to member `to` with this probability, in parts per million, until the time `until`.
    pub(crate) fn make_late(&mut self, to: usize, parts_per_million: u64, until: u64) {
        self.late = (to, parts_per_million, until);
    }

    /// Delays all messages to member `to` by `more` until the time `until`, so that they may arrive after a
    /// restart.
    pub(crate) fn make_far(&mut self, to: usize, more: u64, until: u64) {
        self.far = (to, more, until);
    }

    /// Blocks appends to member `to` until the time `until`.
    pub(crate) fn hold_appends(&mut self, to: usize, until: u64) {
        self.stuck = (to, until);
    }

    /// Delays all forwarded proposals until the time `until`.
    pub(crate) fn hold_proposals(&mut self, until: u64) {
        self.proposals_held = until;
    }

    /// Restores all connections that are cut or lossy.
    pub(crate) fn mend(&mut self) {
        self.cut.clear();
        self.lossy.clear();
    }

    /// From now on, no message is lost, delayed or duplicated.
    pub(crate) fn calm(&mut self) {
        self.mend();
        (self.late, self.far, self.stuck) = ((0, 0, 0), (0, 0, 0), (0, 0));
        (self.loss, self.duplication, self.reordering, self.proposals_held) = (0, 0, 0, 0);
    }

    /// From now on, messages keep their order, as on a TCP connection.
    pub(crate) fn keep_order(&mut self) {
        self.ordered = true;
    }

    /// The arrival time of each copy of a message that is sent now; none if the message is lost. Proposals are never
    /// duplicated: a TCP transport drops messages whose delivery is uncertain, and raft relies on that, as it does in
    /// etcd.
    pub(crate) fn arrivals(
        &mut self,
        now: u64,
        from: usize,
        to: usize,
        kind: MessageKind,
    ) -> [Option<u64>; 2] {
        if self.is_lost(from, to) {
            return [None; 2];
        }
        let way = (from, to);
        let (far, more, until) = self.far;
        let more = if far == to && now < until { more } else { 0 };
        let distance = self.sites.map_or(0, |sites| sites.distance(from, to));
        let usual = now + self.random.between(self.delay / 4, self.delay) + more + distance;
        if kind == MessageKind::Append && self.stuck.0 == to && now < self.stuck.1 {
            // Later messages must not arrive earlier.
            self.stuck.1 += 1;
            return [Some(self.stuck.1.max(usual)), None];
        }
        if kind == MessageKind::Propose && now < self.proposals_held {
            return [Some(self.proposals_held.max(usual)), None];
        }
        // If appends overtake each other, each is rejected, and each rejection causes all later entries to be
        // sent again. This does not happen on a real connection, so only one append is delayed at a time.
        let may_wait = kind != MessageKind::Append || self.held.get(&way).is_none_or(|until| *until < now);
        let first = match self.held_up(now, to).filter(|_| may_wait) {
            Some(more) if kind == MessageKind::Append => {
                *self.held.entry(way).insert_entry(usual + more).get()
            }
            Some(more) => usual + more,
            None if self.ordered => {
                let last = self.last.entry(way).or_default();
                *last = usual.max(*last + 1);
                *last
            }
            None => usual,
        };
        let mut second = None;
        if self.random.chance(self.duplication) && kind != MessageKind::Propose {
            let more = self.held_up(now, to).unwrap_or_default();
            second = Some(now + self.random.between(self.delay / 4, self.delay) + more);
        }
        [Some(first), second]
    }

    /// The arrival of a database; `None` when it is lost.
    pub(crate) fn arrival_of_database(&mut self, now: u64, from: usize, to: usize) -> Option<u64> {
        if self.is_lost(from, to) {
            return None;
        }
        let more = self.held_up(now, to).unwrap_or_default();
        Some(now + 10 * (self.random.between(self.delay / 4, self.delay) + more))
    }

    fn is_lost(&mut self, from: usize, to: usize) -> bool {
        let loss = self.lossy.get(&(from, to)).copied().unwrap_or(self.loss);
        self.is_cut(from, to) || self.random.chance(loss)
    }

    /// The additional delay of a message, if there is one. It may exceed all timeouts.
    fn held_up(&mut self, now: u64, to: usize) -> Option<u64> {
        let (late, often, until) = self.late;
        let often = if late == to && now < until { often.max(self.reordering) } else { self.reordering };
        if !self.random.chance(often) {
            return None;
        }
        let longest = if self.random.one_in(4) { 3_000 * MILLIS } else { 20 * self.delay + 300 * MILLIS };
        Some(self.random.between(MILLIS, longest))
    }
}
