//! Clients: which of them calls which member, and what happens with the answers.

use std::rc::Rc;

use crate::{
    backups::BACKUP,
    caches::CACHES,
    call::{Answer, Ask, Outcome, SlowReader, Who, call},
    check::fates::WriteId,
    load::Seen,
    lockers::LOCKERS,
    machine::{Life, OpenCall},
    options::{MILLIS, SECOND},
    quotas::changes_limit,
    trials::READER,
    world::{Event, World},
};

/// The simulator's own client number.
const PROBE: usize = usize::MAX;
/// The operator's client number.
pub(crate) const OPERATOR: usize = usize::MAX - 1;
/// Bursty clients are busy for `BURST` seconds out of every `BURST_EVERY`.
const BURST: u64 = 12;
const BURST_EVERY: u64 = 100;
/// Longest mean pause while a member restarts repeatedly.
const HURRY: u64 = 200 * MILLIS;
/// A member drops the rows of a reply after a minute without a read. This allows for the fastest clock.
const READ_PAUSE_TOLERATED: u64 = 55 * SECOND;

impl World {
    /// Schedules the first call of each client and the first stream of each watcher.
    pub(crate) fn plan_clients(&mut self) {
        for client in 0..self.options.clients {
            let at = 2 * SECOND + self.load.random.below(SECOND);
            self.heap.plan(at, Event::Client { client });
        }
        self.plan_watchers();
    }

    /// Picks a running member. Usually it picks one that answers, but sometimes it allows a paused one, so that the
    /// client has to wait.
    pub(crate) fn serving(&mut self) -> Option<usize> {
        let patient = self.load.random.one_in(3);
        let ready = |machine_index: &usize| {
            let machine = &self.machines[*machine_index];
            machine.life.is_some() && (patient || machine.paused_until <= self.now)
        };
        let machine_indexes: Vec<usize> = (0..self.machines.len()).filter(ready).collect();
        if machine_indexes.is_empty() { None } else { Some(*self.load.random.pick(&machine_indexes)) }
    }

    /// A client makes its next call.
    pub(crate) fn client(&mut self, client: usize) {
        if self.settling {
            return;
        }
        if client >= LOCKERS {
            return self.locker(client);
        }
        if client >= CACHES {
            return self.cache_reader(client);
        }
        let Some(mut machine_index) = self.serving() else {
            return self.heap.plan(self.now + SECOND, Event::Client { client });
        };
        let ask = self.next_calls.remove(&client).or_else(|| self.change_of_limit()).unwrap_or_else(|| {
            let model = &self.history.model;
            let alarm = model.alarms.now().first().copied();
            let seen = Seen { revision: model.revision, compacted: model.compacted, alarm };
            let ids: Vec<u64> = self.machines.iter().map(|machine| machine.id.0).collect();
            self.load.draw(seen, &ids)
        });
        if let Ask::Range(range) = &ask
            && !range.serializable
            && let Some(near) = self.near_trouble()
            && self.load.random.one_in(2)
        {
            machine_index = near;
        }
        if let Ask::Compact(_) = &ask
            && self.options.close
        {
            // A reader requests a state that is about to be compacted.
            self.move_watcher();
        }
        if let Ask::KeepAlive(_) | Ask::MoveLeader(_) = &ask
            && let leaders = self.leaders()
            && !leaders.is_empty()
        {
            // Only a leader answers these calls. Followers forward them, but that code is outside of the core. Behind
            // a balancer, a client reaches the old and the new leader in any order.
            machine_index = *self.load.random.pick(&leaders);
        }
        if let Ask::Revoke(request) = &ask {
            self.leases.revoke_asked(request.id);
        }
        self.call(client, machine_index, ask);
    }

    /// A member that considers itself the leader.
    pub(crate) fn leader(&self) -> Option<usize> {
        (0..self.machines.len()).find(|machine_index| self.believes_to_lead(*machine_index))
    }

    /// All members that consider themselves the leader.
    pub(crate) fn leaders(&self) -> Vec<usize> {
        (0..self.machines.len()).filter(|machine_index| self.believes_to_lead(*machine_index)).collect()
    }

    fn believes_to_lead(&self, machine_index: usize) -> bool {
        let machine = &self.machines[machine_index];
        let figures = machine.life.as_ref().and_then(|life| life.stepped.figures());
        figures.is_some_and(|figures| figures.leader == machine.id.0)
    }

    /// A member that is more likely than others to return outdated data: one that still considers itself the
    /// leader, or one that restarts repeatedly.
    fn near_trouble(&self) -> Option<usize> {
        let newest = self.raft.newest_term_led();
        self.machines.iter().enumerate().position(|(machine_index, machine)| {
            let Some(life) = machine.life.as_ref().filter(|_| machine.paused_until <= self.now) else {
                return false;
            };
            let deposed = |figures: node::stepping::RaftFigures| {
                figures.leader == machine.id.0 && figures.term < newest
            };
            self.is_looping(machine_index) || life.stepped.figures().is_some_and(deposed)
        })
    }

    /// A client's current mean pause between two calls.
    fn think(&self) -> u64 {
        if self.has_loop() {
            // Clients must get many reads and writes done before the member exits.
            return self.options.think.min(HURRY);
        }
        let calm = self.now / SECOND % BURST_EVERY >= BURST;
        if calm && self.options.lull > 0 { self.options.lull } else { self.options.think }
    }

    /// A call by the simulator itself. Its answer is stored in `probed`.
    pub(crate) fn probe(&mut self, machine_index: usize, ask: Ask) {
        self.probed.remove(&machine_index);
        self.call(PROBE, machine_index, ask);
    }

    /// Whether a call by [`World::probe`] is still unanswered.
    pub(crate) fn is_probed(&self, machine_index: usize) -> bool {
        let life = self.machines[machine_index].life.as_ref();
        life.is_some_and(|life| life.calls.iter().any(|open| open.client == PROBE))
    }

    pub(crate) fn call(&mut self, client: usize, machine_index: usize, ask: Ask) {
        self.call_with(client, machine_index, ask, None);
    }

    /// Without a `reader`, it is drawn whether the client reads its reply late.
    pub(crate) fn call_with(
        &mut self,
        client: usize,
        machine_index: usize,
        ask: Ask,
        reader: Option<SlowReader>,
    ) {
        if matches!(ask, Ask::MoveLeader(_) | Ask::Add(_) | Ask::Promote(_) | Ask::Remove(_) | Ask::Alarm(_))
        {
            self.end_calm();
        }
        let who = match &ask {
            _ if client >= CACHES => Who::Internal,
            // These calls need admin rights, so they are usually made as root.
            Ask::Auth(_) | Ask::Alarm(_) if self.load.random.below(8) > 0 => {
                self.load.root(self.history.model.users.now())
            }
            _ if changes_limit(&ask) => self.load.root(self.history.model.users.now()),
            _ => self.load.who(self.history.model.users.now()),
        };
        let applied = self.raft.applied_by(self.machines[machine_index].id.0);
        let called = self.history.called(&ask, self.now, applied);
        let reader = reader.or_else(|| self.slow_reader(client, machine_index, &ask));
        if self.options.hasty_clients
            && client < self.options.clients
            && let Some(write) = WriteId::of_ask(&ask)
            && self.load.random.one_in(3)
        {
            let patience = *self.load.random.pick(&[MILLIS, 300 * MILLIS, 2 * SECOND]);
            self.heap.plan(self.now + patience, Event::Leave { machine_index, write });
        }
        let Some(life) = &mut self.machines[machine_index].life else { return };
        let caller = node::Caller { fails_fast: client == PROBE && self.probes_fail_fast, ..who.caller() };
        let pending = call(life.port.clone(), caller, ask.clone(), reader.clone());
        life.calls.push(OpenCall { client, who, ask, called, pending, reader });
        life.wake();
        self.poll(machine_index);
        self.touch(machine_index);
    }

    /// A client drops its call, and goes on with the next one.
    pub(crate) fn leave(&mut self, machine_index: usize, write: WriteId) {
        let Some(life) = &mut self.machines[machine_index].life else { return };
        let Some(position) = life.calls.iter().position(|open| WriteId::of_ask(&open.ask) == Some(write))
        else {
            return;
        };
        let client = life.calls.remove(position).client;
        life.wake();
        // A leader that runs etcd may pass a proposal on to its successor.
        let term =
            life.stepped.figures().filter(|_| !self.options.mixed).map_or(u64::MAX, |figures| figures.term);
        self.fates.left(write, term);
        self.count("client left");
        self.poll(machine_index);
        self.touch(machine_index);
        self.heap.plan(self.now + MILLIS, Event::Client { client });
    }

    /// Decides whether a client reads the reply to this call late, and when.
    fn slow_reader(&mut self, client: usize, machine_index: usize, ask: &Ask) -> Option<SlowReader> {
        let has_rows = matches!(ask, Ask::Range(_) | Ask::Txn(_) | Ask::Delete(_));
        if !(self.options.slow_readers
            && client < self.options.clients
            && has_rows
            && self.load.random.one_in(10))
        {
            return None;
        }
        let reads_at = self.now + *self.load.random.pick(&[SECOND, 10 * SECOND, 70 * SECOND]);
        self.heap.plan(reads_at, Event::Readers { machine_index });
        Some(SlowReader { reads_at, reads: Rc::default(), may_be_ended: false })
    }

    /// Lets the slow clients of a member read, if their time has come or the run is ending.
    pub(crate) fn release_readers(&mut self, machine_index: usize) {
        let Some(life) = &self.machines[machine_index].life else { return };
        for reader in life.calls.iter().filter_map(|open| open.reader.as_ref()) {
            reader.reads.set(self.settling || reader.reads_at <= self.now);
        }
        life.wake();
        self.poll(machine_index);
        self.touch(machine_index);
    }

    /// Exchanges requests and answers with a core.
    pub(crate) fn poll(&mut self, machine_index: usize) {
        while let Some(life) = self.machines[machine_index].life.as_mut().filter(|life| life.is_woken()) {
            let ended = life.poll();
            for (open, outcome) in ended {
                self.answered(machine_index, open, outcome);
            }
            self.poll_streams(machine_index, false);
        }
    }

    fn answered(&mut self, machine_index: usize, open: OpenCall, outcome: Outcome) {
        let OpenCall { client, who, ask, mut called, reader, .. } = open;
        let shown = outcome.as_ref().map_or(-1, Answer::revision);
        self.trace.note(self.now, "answer", &[machine_index as u64, client as u64, shown as u64]);
        self.count(if outcome.is_ok() { ask.name() } else { "call failed" });
        let served = self.check_served(machine_index, &ask, called.at, &outcome);
        self.judge(served);
        if let Ok(Answer::KeepAlive(renewed)) = &outcome
            && renewed.header.as_ref().is_some_and(|header| header.raft_term < self.raft.newest_term_led())
        {
            // A former leader that does not know its successor yet may not know newer leases. etcd behaves the same
            // way.
            called.had_lease = false;
        }
        if let Err(node::Error::Storage(_)) = &outcome
            && self.machines[machine_index].may_give_up()
        {
            self.count("hurt member refused to answer");
        } else if let Err(node::Error::Rejected(node::Rejection::NoSpace)) = &outcome
            && self.was_full(called.at)
        {
            self.count("refused for lack of space");
        } else if let Err(node::Error::Rejected(node::Rejection::Compacted)) = &outcome
            && ask.is_read()
            && reader.is_some_and(|reader| {
                reader.may_be_ended
                    || self.was_full(called.at)
                    || self.now - called.at >= READ_PAUSE_TOLERATED
            })
        {
            self.count("slow read dropped");
        } else {
            let checked = self.history.answered(&who, &ask, called, &outcome);
            self.judge(checked);
        }
        match (&ask, &outcome) {
            (Ask::Grant(_), Ok(Answer::Grant(grant))) => {
                if client < LOCKERS {
                    self.load.granted(grant.id);
                }
                // The answer may arrive after the lease is gone.
                if self.history.model.leases.contains_key(&grant.id) {
                    self.leases.promised(grant.id, grant.ttl, called.at);
                }
            }
            (Ask::KeepAlive(_), Ok(Answer::KeepAlive(renewed)))
                if renewed.ttl > 0 && self.history.model.leases.contains_key(&renewed.id) =>
            {
                self.leases.promised(renewed.id, renewed.ttl, called.at);
            }
            (Ask::KeepAlive(_), Ok(Answer::KeepAlive(renewed))) if renewed.ttl > 0 => {
                let checked = self.leases.promised_after_end(renewed.id, renewed.ttl, called.at);
                self.judge(checked);
            }
            (_, Err(error)) if client < self.options.clients => self.write_failed(&ask, error),
            _ => {}
        }
        if client == PROBE {
            self.probed.insert(machine_index, outcome);
        } else if client == READER {
            self.count(if outcome.is_ok() { "slow list finished" } else { "slow list ended" });
        } else if client == OPERATOR {
            self.on_operator_reply(machine_index, &outcome);
        } else if client == BACKUP {
            self.on_backup_reply(&ask, &outcome);
        } else if client >= LOCKERS {
            self.on_locker_reply(client, &ask, called, &outcome);
        } else if client >= CACHES {
            self.on_cache_reply(client, &ask, &outcome);
        } else {
            let think = self.think();
            let think = self.load.random.around(think);
            let think = if self.follow_up(client, &ask, &outcome) { think.min(MILLIS) } else { think };
            self.heap.plan(self.now + think, Event::Client { client });
        }
    }

    fn write_failed(&mut self, ask: &Ask, error: &node::Error) {
        match error {
            node::Error::Unproposed => self.count("write found no leader"),
            node::Error::QuotaExceeded(_) => self.count("refused by a limit"),
            node::Error::TooManyRequests => self.count("refused for lack of memory"),
            node::Error::AppliedButRowsGone | node::Error::AppliedButSortTooLarge => {
                self.count("reply of a write lost");
            }
            _ => {}
        }
        if let Some(id) = WriteId::of_ask(ask).filter(|_| error.has_no_effect()) {
            let checked = self.fates.refused(id, error);
            self.judge(checked);
        }
    }

    /// Whether the client should make its next call immediately. A fault may also follow directly after a compaction.
    fn follow_up(&mut self, client: usize, ask: &Ask, outcome: &Outcome) -> bool {
        let Ok(answer) = outcome else { return false };
        if !self.options.close || self.settling {
            return false;
        }
        if let Ask::Compact(_) = ask
            && !self.options.faults.is_empty()
            && self.chance.one_in(4)
        {
            let soon = self.chance.below(300 * MILLIS);
            self.heap.plan(self.now + soon, Event::Accident);
        }
        let next = self.load.follow(ask, answer.revision());
        let any = next.is_some();
        self.next_calls.extend(next.map(|next| (client, next)));
        any
    }

    /// The member has exited: the outcome of its calls is unknown, and all its streams are closed.
    pub(crate) fn abandon(&mut self, life: Life) {
        for open in &life.calls {
            self.count("call lost");
            if open.client == OPERATOR {
                self.operator_lost();
            } else if open.client == BACKUP {
                self.backup_lost();
            } else if open.client != PROBE && open.client != READER && !self.cache_lost_list(open) {
                let think = self.think();
                let think = self.load.random.around(think);
                self.heap.plan(self.now + think, Event::Client { client: open.client });
            }
        }
        for stream in &life.streams {
            self.watchers[stream.watcher].at = None;
            let pause = self.load.random.around(SECOND);
            self.heap.plan(self.now + pause, Event::Watcher { watcher: stream.watcher });
        }
    }
}
