//! The properties derived from a seed: size and settings of the cluster, load, faults. Each seed disables
//! random features (swarm testing), so that rare events are frequent in some runs.

use std::time::Duration;

use crate::{encryption::Encryption, fault_kind::FaultKind, load::OpKind, random::Random};

pub(crate) const MILLIS: u64 = 1_000_000;
pub(crate) const SECOND: u64 = 1_000 * MILLIS;

/// Everything that a seed determines before the first event.
#[derive(Clone, Debug)]
pub struct Options {
    /// Number of members.
    pub members: usize,
    /// Length of a raft tick.
    pub tick: Duration,
    /// Ticks without a leader before a campaign.
    pub election_ticks: u32,
    /// Whether a member asks before a campaign whether it could succeed.
    pub pre_vote: bool,
    /// Whether about half of the members do not announce fast failover, like etcd members.
    pub mixed: bool,
    /// Priorities and distances; `None` if the members exchange no standings.
    pub sites: Option<Sites>,
    /// Applied entries between raft snapshots.
    pub snapshot_count: u64,
    /// Entries that are kept in memory after a raft snapshot.
    pub catchup_entries: u64,
    /// Size of a segment of the log in bytes.
    pub segment_bytes: u64,
    /// Number of segments that are kept although they are not needed.
    pub wals_max: usize,
    /// Number of clients, each of which makes one call at a time.
    pub clients: usize,
    /// A client's mean pause between two calls, in nanoseconds.
    pub think: u64,
    /// The mean pause outside of busy periods, in nanoseconds; 0 when the activity does not vary.
    pub lull: u64,
    /// Number of different keys.
    pub keys: u64,
    /// Maximum size of a value in bytes.
    pub value_bytes_max: u64,
    /// Number of watchers.
    pub watchers: usize,
    /// Number of clients that use locks.
    pub lockers: usize,
    /// Whether a process keeps a backup.
    pub backup: bool,
    /// Which members encrypt their data.
    pub encryption: Encryption,
    /// Whether root sets, changes and removes limits of prefixes.
    pub quotas: bool,
    /// Whether an operator adds, promotes and removes members.
    pub membership: bool,
    /// How often each kind of call is made, relative to the others.
    pub ops: Vec<(OpKind, u64)>,
    /// Longest normal delay of a message, in nanoseconds.
    pub delay: u64,
    /// Lost messages per million, in the absence of other faults.
    pub loss: u64,
    /// Duplicated messages per million.
    pub duplication: u64,
    /// Messages per million that are delayed much longer, so that later messages overtake them.
    pub reordering: u64,
    /// Whether other messages keep their order, as on a single connection.
    pub ordered: bool,
    /// Longest normal duration of a disk operation, in nanoseconds.
    pub disk_delay: u64,
    /// Maximum error of a member's clock, in parts per million.
    pub drift: u64,
    /// Mean time between two faults, in nanoseconds.
    pub fault_gap: u64,
    /// The kinds of faults that occur.
    pub faults: Vec<FaultKind>,
    /// Whether related events come in quick succession: a compaction right after a deletion, and faults and watches of
    /// compacted revisions right after a compaction.
    pub close: bool,
    /// Size of the members' reserve for a full disk, in bytes; 0 when disks never become full.
    pub reserve_bytes: u64,
    /// Maximum size of append messages between members, in bytes.
    pub append_bytes_max: u64,
    /// Whether lost members replace themselves; otherwise an operator adds others.
    pub replaces: bool,
    /// Whether members handle requests in very small steps, with different limits for each member and each start.
    /// Nearly all transactions, lists and deletions then take the code paths for large requests.
    pub small_steps: bool,
    /// Whether members have very little memory for waiting proposals, sorting, the log, slow readers and deletions.
    pub small_memory: bool,
    /// Whether clients sometimes wait long before they read the rows of a large reply.
    pub slow_readers: bool,
    /// Whether clients sometimes stop waiting for a write.
    pub hasty_clients: bool,
    /// The lasting trouble at the end of the run.
    pub trial: Trial,
    /// Enables an incorrect method to find a cache's latest state: asking a single member. Never set by a
    /// seed; a test checks that it is detected.
    pub asks_one_member: bool,
}

/// A lasting trouble in which the cluster must serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trial {
    /// Most links are cut, but one member reaches a quorum.
    PartialLinks,
    /// A member catches up with a client that has a write rate.
    CatchingUp,
    /// Most members are down for some seconds.
    NoQuorum,
    /// No member has the identity of its founding.
    Upgrade,
    /// A list is read late, while more than the quota is written.
    SlowReader,
    /// The same with many lists of different revisions.
    StalledReaders,
}

impl Trial {
    /// All of them.
    pub const ALL: [Trial; 6] = [
        Trial::PartialLinks,
        Trial::CatchingUp,
        Trial::NoQuorum,
        Trial::Upgrade,
        Trial::SlowReader,
        Trial::StalledReaders,
    ];
}

/// Where the members run, and which of them should lead. The arrays repeat for further machines.
#[derive(Clone, Copy, Debug)]
pub struct Sites {
    /// The priority of each machine.
    pub priorities: [i64; 7],
    /// For each machine, the additional delay of all messages to and from it, in nanoseconds.
    pub remoteness: [u64; 7],
    /// Whether the member with the highest priority fails again and again.
    pub flaps: bool,
}

impl Sites {
    /// How long members keep a leadership that a client has moved to them.
    pub(crate) const HOLD: Duration = Duration::from_secs(20);

    fn of(seed: u64) -> Option<Sites> {
        let mut random = Random::stream(seed, "sites");
        let priorities: &[i64] = if random.one_in(3) { &[0] } else { &[-1, 0, 0, 1, 2] };
        let remoteness: &[u64] = if random.one_in(2) { &[0] } else { &[0, 0, 0, 4 * MILLIS, 30 * MILLIS] };
        let sites = Sites {
            priorities: std::array::from_fn(|_| *random.pick(priorities)),
            remoteness: std::array::from_fn(|_| *random.pick(remoteness)),
            flaps: random.one_in(3),
        };
        random.one_in(2).then_some(sites)
    }

    pub(crate) fn priority(self, machine_index: usize) -> i64 {
        self.priorities[machine_index % self.priorities.len()]
    }

    /// The additional delay of a message between two machines, in nanoseconds.
    pub(crate) fn distance(self, one: usize, other: usize) -> u64 {
        [one, other].iter().map(|index| self.remoteness[index % self.remoteness.len()]).sum()
    }
}

impl Options {
    /// The options for `seed`.
    pub fn of(seed: u64) -> Options {
        let mut random = Random::stream(seed, "options");
        let r = &mut random;
        let members = *r.pick(&[1, 3, 3, 3, 3, 5, 5, 7]);
        let slow = r.one_in(8);
        let lively = r.one_in(3);
        let kept = |r: &mut Random, keep: u64| r.below(100) < keep;
        let users = r.one_in(3);
        let alarms = r.one_in(4);
        let drawn = |kind: &OpKind| match kind {
            OpKind::Users => users,
            OpKind::Alarm => alarms,
            _ => true,
        };
        let kinds = OpKind::ALL.into_iter().filter(drawn);
        let ops = kinds.filter(|_| kept(r, 80)).collect::<Vec<_>>();
        let ops: Vec<_> = ops.into_iter().map(|kind| (kind, r.between(1, 4) * kind.usual_weight())).collect();
        let ops = if ops.is_empty() { vec![(OpKind::Put, 1)] } else { ops };
        let faults = if r.one_in(10) {
            Vec::new()
        } else {
            FaultKind::ALL.into_iter().filter(|kind| kind.fits(members) && kept(r, 60)).collect()
        };
        let lossy = r.one_in(2);
        let fills = faults.contains(&FaultKind::FullDisk);
        let append_bytes_max = *r.pick(&[1 << 20, 1 << 20, 1_000, 0]);
        Options {
            members,
            tick: Duration::from_millis(*r.pick(&[100, 100, 50, 250, 500])),
            election_ticks: 10,
            pre_vote: !r.one_in(4),
            mixed: Random::stream(seed, "mixed").one_in(5),
            sites: Sites::of(seed),
            snapshot_count: *r.pick(&[20, 100, 1_000, 10_000]),
            catchup_entries: *r.pick(&[5, 50, 5_000]),
            clients: r.between(1, 12) as usize,
            think: if lively { r.between(20, 200) } else { r.between(500, 4_000) } * MILLIS,
            lull: if lively { 2 * SECOND } else { 0 },
            keys: if r.one_in(200) { *r.pick(&[10_000, 100_000]) } else { *r.pick(&[1, 5, 20, 100, 1_000]) },
            value_bytes_max: if r.one_in(30) { 1 << 20 } else { *r.pick(&[16, 16, 200, 5_000]) },
            watchers: r.below(6) as usize,
            lockers: if r.one_in(3) { r.between(2, 6) as usize } else { 0 },
            backup: Random::stream(seed, "backup").one_in(4),
            encryption: *Random::stream(seed, "encryption").pick(&[
                Encryption::Off,
                Encryption::Off,
                Encryption::Off,
                Encryption::On,
                Encryption::On,
                Encryption::Mixed,
            ]),
            quotas: Random::stream(seed, "has quotas").one_in(4),
            membership: r.one_in(3),
            ops,
            delay: if slow { r.between(10, 80) * MILLIS } else { r.between(1, 20) * MILLIS / 10 },
            loss: if lossy { *r.pick(&[100, 1_000, 20_000]) } else { 0 },
            duplication: if r.one_in(2) { *r.pick(&[100, 10_000]) } else { 0 },
            reordering: if r.one_in(2) { *r.pick(&[100, 10_000, 50_000]) } else { 0 },
            disk_delay: *r.pick(&[200_000, MILLIS, 5 * MILLIS, 30 * MILLIS]),
            drift: *r.pick(&[0, 200, 10_000, 50_000]),
            fault_gap: *r.pick(&[5, 15, 30, 60]) * SECOND,
            faults,
            close: r.one_in(2),
            reserve_bytes: if fills { *r.pick(&[256 << 10, 2 << 20]) } else { 0 },
            // If appends are small and may overtake each other, replication may never finish.
            ordered: append_bytes_max < 1 << 20 || r.one_in(2),
            append_bytes_max,
            segment_bytes: *r.pick(&[8 << 10, 100 << 10, 1 << 20, 64_000_000]),
            wals_max: *r.pick(&[1, 2, 5]),
            replaces: r.one_in(2),
            small_steps: Random::stream(seed, "steps").one_in(2),
            small_memory: Random::stream(seed, "memory").one_in(4),
            slow_readers: Random::stream(seed, "readers").one_in(3),
            hasty_clients: Random::stream(seed, "hasty").one_in(2),
            // Only larger clusters have members that reach the leader, but no quorum.
            trial: if members > 3 && Random::stream(seed, "links").one_in(2) {
                Trial::PartialLinks
            } else {
                *Random::stream(seed, "trial").pick(&Trial::ALL)
            },
            asks_one_member: false,
        }
    }

    /// The options of a cluster of three members with etcd's settings and a constant load, without faults,
    /// for measurements.
    pub fn steady() -> Options {
        Options {
            members: 3,
            tick: Duration::from_millis(100),
            pre_vote: true,
            mixed: false,
            sites: None,
            snapshot_count: 10_000,
            catchup_entries: 5_000,
            clients: 5,
            think: SECOND,
            lull: 0,
            keys: 100,
            value_bytes_max: 200,
            watchers: 3,
            lockers: 0,
            backup: false,
            quotas: false,
            small_steps: false,
            small_memory: false,
            slow_readers: false,
            hasty_clients: false,
            encryption: Encryption::Off,
            membership: false,
            // Without users, because refused calls cost little.
            ops: OpKind::ALL
                .into_iter()
                .filter(|kind| !matches!(kind, OpKind::Users | OpKind::Alarm))
                .map(|kind| (kind, kind.usual_weight()))
                .collect(),
            delay: MILLIS,
            loss: 0,
            duplication: 0,
            reordering: 0,
            disk_delay: MILLIS,
            drift: 200,
            fault_gap: 30 * SECOND,
            faults: FaultKind::ALL.to_vec(),
            close: false,
            reserve_bytes: 1 << 20,
            append_bytes_max: 1 << 20,
            segment_bytes: 64_000_000,
            wals_max: 5,
            ordered: true,
            ..Options::of(0)
        }
    }

    /// Enables changes of users, roles and permissions, and clients with locks, whatever the seed has chosen.
    pub fn add_users_and_locks(&mut self) {
        self.lockers = self.lockers.max(3 + self.clients % 4);
        if !self.ops.iter().any(|(kind, _)| *kind == OpKind::Users) {
            self.ops.push((OpKind::Users, OpKind::Users.usual_weight()));
        }
    }

    /// Everything that can be disabled in these options, by name: kinds of faults, kinds of calls, and
    /// others.
    pub fn parts(&self) -> Vec<String> {
        let faults = self.faults.iter().map(|kind| format!("{kind:?}"));
        let ops = self.ops.iter().map(|(kind, _)| format!("{kind:?}"));
        let others = [
            ("membership", self.membership),
            ("watchers", self.watchers > 0),
            ("lockers", self.lockers > 0),
            ("backup", self.backup),
            ("sites", self.sites.is_some()),
            ("quotas", self.quotas),
            ("encryption", self.encryption != Encryption::Off),
            ("loss", self.loss > 0),
            ("duplication", self.duplication > 0),
            ("reordering", self.reordering > 0),
            ("drift", self.drift > 0),
            ("close", self.close),
            ("small-steps", self.small_steps),
            ("small-memory", self.small_memory),
            ("slow-readers", self.slow_readers),
            ("hasty-clients", self.hasty_clients),
        ];
        let others = others.into_iter().filter(|(_, there)| *there).map(|(name, _)| name.to_string());
        others.chain(faults).chain(ops).collect()
    }

    /// Disables the named part. The other options do not change.
    pub fn leave_out(&mut self, part: &str) {
        match part {
            "membership" => self.membership = false,
            "watchers" => self.watchers = 0,
            "lockers" => self.lockers = 0,
            "backup" => self.backup = false,
            "sites" => self.sites = None,
            "quotas" => self.quotas = false,
            "encryption" => self.encryption = Encryption::Off,
            "loss" => self.loss = 0,
            "duplication" => self.duplication = 0,
            "reordering" => self.reordering = 0,
            "drift" => self.drift = 0,
            "close" => self.close = false,
            "small-steps" => self.small_steps = false,
            "small-memory" => self.small_memory = false,
            "slow-readers" => self.slow_readers = false,
            "hasty-clients" => self.hasty_clients = false,
            _ => {
                self.faults.retain(|kind| format!("{kind:?}") != part);
                self.ops.retain(|(kind, _)| format!("{kind:?}") != part);
            }
        }
    }

    /// The shortest time without a leader before a campaign, in nanoseconds. The longest is twice that.
    pub(crate) fn election_timeout(&self) -> u64 {
        self.tick.as_nanos() as u64 * u64::from(self.election_ticks)
    }
}
