//! The last part of a run: one lasting trouble, in which a client that keeps to its limits must be served. Random faults
//! are too short for these, and random clients keep to no limits. `service` checks its rules meanwhile.

use std::rc::Rc;

use node::{Error, FoundingClaim, Rejection};
use proto::etcdserverpb as pb;
use vfs::Disk;

use crate::{
    call::{Answer, Ask, Outcome, SlowReader},
    check::{Checked, Violation, space::LIMITS, violation},
    faults::pairs,
    options::{MILLIS, SECOND, Trial},
    world::World,
};

/// The client number of the slow readers.
pub(crate) const READER: usize = usize::MAX - 3;
/// With a larger database, filling its quota would take most of the run's time.
const DATABASE_BYTES_MAX: u64 = 1 << 20;
/// The id of a lease that no client has.
const LEASE: i64 = 0x00d4_1110_0001;

fn put(key: impl ToString, value: impl Into<Vec<u8>>) -> Ask {
    Ask::Put(pb::PutRequest { key: key.to_string().into(), value: value.into().into(), ..Default::default() })
}

impl World {
    /// Runs the trial of the seed, or one with readers if that does not fit the cluster.
    pub(crate) fn trial(&mut self) -> Checked {
        let is_whole = self.has_first_members();
        let has_majority = is_whole && self.machines.len() >= 3 && self.options.pre_vote;
        match self.options.trial {
            Trial::PartialLinks if has_majority => self.cut_links(),
            Trial::CatchingUp if has_majority => self.catch_up_under_rate(),
            Trial::NoQuorum if has_majority => self.lose_quorum(),
            Trial::Upgrade if is_whole => self.upgrade(),
            trial => self.read_slowly(trial == Trial::StalledReaders),
        }
    }

    fn ask(&mut self, machine_index: usize, ask: Ask) -> Result<Outcome, Violation> {
        self.probe(machine_index, ask);
        self.await_probe(machine_index)
    }

    fn await_probe(&mut self, machine_index: usize) -> Result<Outcome, Violation> {
        let deadline = self.now + 30 * SECOND;
        while self.is_probed(machine_index) && self.now < deadline {
            self.run_until(self.now + MILLIS)?;
        }
        self.probed
            .remove(&machine_index)
            .ok_or_else(|| Violation(format!("m{machine_index} does not answer")))
    }

    /// A call that no limit may refuse. It is repeated after other errors, which `service` judges.
    fn within_limits(&mut self, machine_index: usize, ask: Ask) -> Result<Answer, Violation> {
        match self.ask(machine_index, ask.clone())? {
            Ok(answer) => Ok(answer),
            Err(error @ (Error::QuotaExceeded(_) | Error::Rejected(Rejection::NoSpace))) => {
                Err(Violation(format!("a client keeps to its limits, and is refused: {error}")))
            }
            Err(_) => self.insist(machine_index, ask),
        }
    }

    /// One member keeps its links to a quorum. Most others are cut.
    fn cut_links(&mut self) -> Checked {
        self.count("trial with partial links");
        let count = self.machines.len();
        // Its neighbours are then the better leaders, if only they reached a quorum.
        let first = self.chance.below(count as u64) as usize;
        let members = (0..count).map(|index| (first + index) % count);
        let hub = members.min_by_key(|index| self.machines[*index].config.leader_priority).unwrap_or(first);
        self.insist(hub, Ask::Grant(pb::LeaseGrantRequest { id: LEASE, ttl: 5 }))?;
        let spokes = self.chance.between(count as u64 / 2, count as u64 - 1) as usize;
        for (one, other) in pairs(count).filter(|(one, other)| one < other) {
            if (one > 0 || other > spokes) && !self.chance.one_in(6) {
                self.network.cut((hub + one) % count, (hub + other) % count);
                self.network.cut((hub + other) % count, (hub + one) % count);
            }
        }
        self.reach_changed();
        for round in 0..(2 * self.recovery_time() / SECOND) as usize {
            self.probe(round % count, put("linked", round.to_string()));
            self.run_until(self.now + SECOND)?;
        }
        Ok(())
    }

    /// A client writes below its rate, and moves to a member that has just applied half a minute of its writes.
    fn catch_up_under_rate(&mut self) -> Checked {
        self.count("trial with a member that catches up");
        let absent = self.chance.below(self.machines.len() as u64) as usize;
        let present = (absent + 1) % self.machines.len();
        self.insist(absent, put(format!("{LIMITS}prefix/paced/"), "write-rate=300"))?;
        let back_at = self.now + 30 * SECOND;
        match self.chance.below(3) {
            0 => self.isolate(absent, back_at - self.now),
            1 => self.machines[absent].paused_until = back_at,
            _ => self.keep_down(absent, back_at),
        }
        self.end_calm();
        for round in 0..40 {
            let applied = self.raft.applied_by(self.machines[absent].id.0);
            let is_back = self.now > back_at && applied + 1 >= self.raft.committed();
            self.within_limits(
                if is_back { absent } else { present },
                put(format!("paced/{round}"), [b'p'; 200]),
            )?;
            self.run_until(self.now + SECOND)?;
        }
        Ok(())
    }

    fn keep_down(&mut self, machine_index: usize, until: u64) {
        self.machines[machine_index].down_until = until;
        self.kill(machine_index);
    }

    /// A write at a member that is cut off, or has survived alone, waits for the others to return.
    fn lose_quorum(&mut self) -> Checked {
        self.count("trial without a quorum");
        let count = self.machines.len();
        let survivor = self.chance.below(count as u64) as usize;
        let asked_at = self.now + 2 * SECOND + 3 * self.options.election_timeout();
        if self.chance.one_in(2) {
            self.isolate(survivor, asked_at + SECOND - self.now);
        } else {
            for other in 1..=count.div_ceil(2) {
                self.keep_down((survivor + other) % count, asked_at + SECOND);
            }
        }
        self.run_until(asked_at)?;
        match self.ask(survivor, put("waited", "yes"))? {
            Err(error @ Error::NoLeader) => violation(format!("a write does not wait for a leader: {error}")),
            _ => Ok(()),
        }
    }

    /// All members start without the identity of their founding, as after an upgrade, and must agree on one.
    fn upgrade(&mut self) -> Checked {
        self.count("trial of an upgrade");
        for index in 0..self.machines.len() {
            let back_at = self.now + self.chance.below(5 * SECOND);
            self.keep_down(index, back_at);
            // A failed write may have left the member without the file.
            let _ = self.machines[index].disk.remove_file("/data/member/mainstay/founding".as_ref());
        }
        let crash_at = self.now + self.chance.between(12 * SECOND, 22 * SECOND);
        self.run_until(crash_at)?;
        let victim = self.chance.below(self.machines.len() as u64) as usize;
        self.lose_power(victim);
        self.wait("all members know their founding", 30 * SECOND + 2 * self.recovery_time(), |world| {
            world.machines.iter().all(|machine| {
                machine.life.is_some() && machine.endpoint.claimed().and_then(FoundingClaim::id).is_some()
            })
        })?;
        self.run_until(self.now + SECOND)
    }

    /// A client writes more than the quota, and compacts in time. One reader waits meanwhile, and must then get its
    /// whole list. Or `many` readers stop, each with other pages, and must give way.
    fn read_slowly(&mut self, many: bool) -> Checked {
        let staying = self.staying();
        let member = *self.chance.pick(&staying);
        let figures = self.machines[member].life.as_ref().and_then(|life| life.stepped.figures());
        let Some(size) =
            figures.map(|figures| figures.database_bytes).filter(|size| *size <= DATABASE_BYTES_MAX)
        else {
            return Ok(());
        };
        self.count(if many { "trial with stalled readers" } else { "trial with a slow reader" });
        let quota = 4 * size + (1 << 20);
        let machine = &mut self.machines[member];
        machine.config.quota_bytes = Some(quota);
        machine.config.work_limits.slice_rows = 2;
        machine.small_steps = false;
        machine.small_memory &= many;
        self.kill(member);
        self.recover()?;
        for round in 0..24 {
            let mut revision = 0;
            for key in 0..4 {
                revision = self
                    .within_limits(member, put(format!("read/{key}"), vec![round; quota as usize / 80]))?
                    .revision();
            }
            // An earlier attempt may have done it.
            let _ = self.ask(member, Ask::Compact(pb::CompactionRequest { revision, physical: false }))?;
            self.run_until(self.now + 400 * MILLIS)?;
            if many || round == 0 {
                let list = pb::RangeRequest {
                    key: "read/".into(),
                    range_end: "read0".into(),
                    serializable: true,
                    ..Default::default()
                };
                let reader = SlowReader { reads_at: u64::MAX, reads: Rc::default(), may_be_ended: many };
                self.call_with(READER, member, Ask::Range(list), Some(reader));
            }
        }
        self.recover()
    }
}
