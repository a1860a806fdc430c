//! The end of a run: all faults end, and then the cluster must recover. All members must agree, accept
//! writes, and have all acknowledged data. Watchers must get all their events, and abandoned leases must
//! expire.

use bytes::Bytes;
use proto::etcdserverpb::{self as pb, alarm_request::AlarmAction};

use crate::{
    call::{Answer, Ask},
    check::{Checked, violation},
    machine::Life,
    options::{MILLIS, SECOND},
    world::World,
};

/// Time between two checks.
const LOOK: u64 = 250 * MILLIS;

impl World {
    /// Ends all faults and checks that the cluster recovers.
    pub(crate) fn settle(&mut self) -> Checked {
        self.settling = true;
        self.network.calm();
        self.end_hogs();
        self.end_damage();
        if self.over {
            return Ok(());
        }
        self.recover()?;
        let timeout = self.time_to_agree();
        self.clear_alarms()?;
        for machine_index in self.staying() {
            self.write(machine_index)?;
        }
        self.repeat_failed_rotations();
        self.wait("rotations finish", 2 * timeout, World::has_rotated)?;
        self.compare_keys()?;
        self.wait("all members agree again", timeout, World::agrees)?;
        self.compare_members()?;
        self.wait("watchers have everything", timeout, World::watchers_are_served)?;
        self.compare_caches()?;
        self.wait("the backup has everything", timeout, World::is_backed_up)?;
        self.compare_backup()?;
        self.settle_leadership()?;
        self.wait_for_leases()?;
        self.wait("all members agree at the end", timeout, World::agrees)?;
        self.drill()?;
        self.recover()?;
        self.trial()
    }

    /// Mends the network and the machines, and waits until all members agree.
    pub(crate) fn recover(&mut self) -> Checked {
        self.network.mend();
        self.disturbances += 1;
        self.reach_changed();
        for machine_index in 0..self.machines.len() {
            let machine = &mut self.machines[machine_index];
            machine.paused_until = 0;
            machine.stalled_until = 0;
            machine.slow_disk = (0, 0);
            machine.disk.clear_faults();
            // Slow watchers and slow clients read at normal speed now.
            self.release_readers(machine_index);
        }
        self.wait("all members agree", self.time_to_agree(), World::agrees)
    }

    /// Calls may wait until their timeout, and then leaders may have to be elected.
    fn time_to_agree(&self) -> u64 {
        40 * SECOND + 30 * self.options.election_timeout()
    }

    /// Runs the simulation until `done` returns `true`. Fails after `timeout`.
    pub(crate) fn wait(&mut self, what: &str, timeout: u64, done: impl Fn(&World) -> bool) -> Checked {
        let deadline = self.now + timeout;
        while !done(self) {
            if self.now > deadline {
                return violation(format!("in vain: {what}; {}", self.describe()));
            }
            let next = self.now + LOOK;
            self.run_until(next)?;
        }
        Ok(())
    }

    fn describe(&self) -> String {
        let figures = self.machines.iter().map(|machine| {
            let waiting =
                |life: &Life| life.calls.iter().map(|open| open.ask.name()).collect::<Vec<_>>().join(", ");
            let life = machine.life.as_ref();
            life.map(|life| (machine.id, waiting(life), life.stepped.queue_lengths(), life.stepped.figures()))
        });
        let owed = self.watchers.iter().map(|watcher| watcher.watched.owed(&self.history.model));
        let figures = figures.collect::<Vec<_>>();
        let owed = owed.collect::<Vec<_>>();
        format!("{figures:?}, owed {owed:?}, alarms {:?}", self.history.model.alarms.now())
    }

    /// Whether all members run and are not stopping, agree on a leader, and have applied all entries, and no call is waiting.
    fn agrees(&self) -> bool {
        let mut leaders = std::collections::BTreeSet::new();
        let committed = self.raft.committed();
        let mut staying = self.machines.iter().filter(|machine| !machine.leaving && !machine.broken);
        let whole = staying.all(|machine| {
            let Some(life) = machine.life.as_ref().filter(|_| !machine.stops) else { return false };
            let Some(figures) = life.stepped.figures() else { return false };
            leaders.insert(figures.leader);
            figures.leader != 0 && figures.applied == committed && life.calls.is_empty()
        });
        whole && leaders.len() == 1
    }

    /// Machines whose members are not being removed.
    pub(crate) fn staying(&self) -> Vec<usize> {
        let stays = |machine_index: &usize| {
            !self.machines[*machine_index].leaving && !self.machines[*machine_index].broken
        };
        (0..self.machines.len()).filter(stays).collect()
    }

    fn watchers_are_served(&self) -> bool {
        // A removed member that does not know of its removal still serves its old data to watchers.
        let counts = |machine_index: usize| {
            !self.machines[machine_index].leaving && !self.machines[machine_index].broken
        };
        let mut watchers = self.watchers.iter().filter(|watcher| watcher.at.is_none_or(counts));
        // A cache that has its first list but no stream yet has no missing events, so also require an open stream.
        watchers.all(|watcher| {
            watcher.watched.owed(&self.history.model).is_none()
                && (watcher.cache.is_none() || watcher.at.is_some())
        })
    }

    /// Calls a member until it answers.
    pub(crate) fn insist(
        &mut self,
        machine_index: usize,
        ask: Ask,
    ) -> Result<Answer, crate::check::Violation> {
        let deadline = self.now + 30 * SECOND;
        loop {
            self.probe(machine_index, ask.clone());
            while !self.probed.contains_key(&machine_index) {
                let next = self.now + LOOK / 10;
                self.run_until(next)?;
                if self.now > deadline {
                    return violation(format!(
                        "{machine_index} does not answer {ask:?}; {}",
                        self.describe()
                    ));
                }
                if !self.is_probed(machine_index) {
                    // The member has exited or not started yet, so the call is retried.
                    break;
                }
            }
            match self.probed.remove(&machine_index) {
                Some(Ok(answer)) => return Ok(answer),
                Some(Err(error)) if self.now > deadline => {
                    return violation(format!("{machine_index} answers {ask:?} with {error}"));
                }
                // An alarm that a member had proposed earlier may have been raised only now.
                Some(Err(_)) if !matches!(ask, Ask::Alarm(_)) => self.clear_alarms()?,
                _ => {}
            }
        }
    }

    /// Most writes are refused while an alarm is active.
    fn clear_alarms(&mut self) -> Checked {
        let Some(machine_index) = self.staying().first().copied() else { return Ok(()) };
        while let Some((alarm, member_id)) = self.history.model.alarms.now().first().copied() {
            let action = AlarmAction::Deactivate as i32;
            self.insist(machine_index, Ask::Alarm(pb::AlarmRequest { action, member_id, alarm }))?;
        }
        Ok(())
    }

    fn write(&mut self, machine_index: usize) -> Checked {
        let put = pb::PutRequest {
            key: format!("last-{machine_index}").into(),
            value: self.seed.to_string().into(),
            ..pb::PutRequest::default()
        };
        self.insist(machine_index, Ask::Put(put)).map(drop)
    }

    /// Checks that every member has all pairs of the model (the history checks their values), with equal
    /// hashes.
    fn compare_members(&mut self) -> Checked {
        let revision = self.history.model.revision;
        for machine_index in self.staying() {
            let everything = pb::RangeRequest {
                key: Bytes::from_static(b"\0"),
                range_end: Bytes::from_static(b"\0"),
                serializable: true,
                ..pb::RangeRequest::default()
            };
            let answer = self.insist(machine_index, Ask::Range(everything))?;
            if answer.revision() < revision {
                return violation(format!(
                    "{machine_index} is at revision {}, not {revision}",
                    answer.revision()
                ));
            }
            self.insist(machine_index, Ask::HashKv(pb::HashKvRequest { revision }))?;
        }
        if self.history.acked() > self.history.model.revision {
            return violation("an acknowledged revision is gone");
        }
        Ok(())
    }

    /// Checks that abandoned leases expire.
    fn wait_for_leases(&mut self) -> Checked {
        let ttl = self.leases.ttl_max();
        let drift = ttl / 1_000_000 * self.options.drift;
        // A new leader restarts the TTLs of the leases. It checks for expiry twice a second, and committing the
        // revocation takes time.
        let grace = drift + 2 * self.options.election_timeout() + 5 * SECOND + 20 * self.options.disk_delay;
        let begun = self.now;
        let until = self.now + ttl + grace;
        self.run_until(until)?;
        let overdue: Vec<i64> = self.leases.overdue(begun + ttl + grace, grace).collect();
        if !overdue.is_empty() {
            return violation(format!("leases {overdue:x?} do not expire; {}", self.describe()));
        }
        Ok(())
    }
}
