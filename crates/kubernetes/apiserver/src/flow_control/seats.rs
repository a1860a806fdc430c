//! Decides which request is served next. It has no clock and no threads.
//!
//! A level can always use its nominal seats. Beyond them, it borrows the idle seats that other levels lend. Within a
//! level, the flow that holds the fewest seats goes first, and tied flows take turns. Each flow has a dedicated queue,
//! so flows never collide as they can with shuffle sharding.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use tokio::sync::oneshot;

use crate::workers::Lane;

/// The spacing between the retry times of a level's rejected requests. The total delay is capped as in Kubernetes.
const RETRY_GAP: Duration = Duration::from_millis(5);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(32);

/// The seat and queue limits of a priority level.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Limits {
    /// Its requests never wait.
    pub(super) is_exempt: bool,
    pub(super) nominal: u32,
    /// The nominal seats that other levels may borrow while they are idle.
    pub(super) lendable: u32,
    pub(super) borrowable: u32,
    /// Maximum number of waiting requests, per flow and in total. Zero if requests are rejected immediately.
    pub(super) flow_queue_max: usize,
    pub(super) queue_max: usize,
}

/// Why a request gets no seat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    ConcurrencyLimit,
    QueueFull,
}

/// A request that waits for its seats, or holds them. It must be given back to [`Seats::leave`].
#[derive(Debug)]
pub(super) struct Ticket {
    level: Arc<str>,
    flow: Arc<str>,
    number: u64,
    seats: u32,
    /// The lanes of its flow and its level.
    pub(super) lanes: [Lane; 2],
}

#[derive(Debug, Default)]
pub(super) struct Seats {
    levels: BTreeMap<Arc<str>, Level>,
    /// Source of the sequence numbers for tickets and turns.
    counter: u64,
}

#[derive(Debug, Default)]
struct Level {
    limits: Limits,
    /// The level is no longer configured, and is draining its last requests.
    is_retired: bool,
    used: u32,
    waiting: usize,
    /// The flows that have requests.
    flows: BTreeMap<Arc<str>, Flow>,
    /// Flows with waiting requests, ordered by the seats they use and then by their turn.
    order: BTreeSet<(u32, u64, Arc<str>)>,
    lane: Lane,
    /// The time at which the last rejected request was told to retry.
    last_retry: Option<Instant>,
}

#[derive(Debug, Default)]
struct Flow {
    used: u32,
    /// When the flow was last served, or first appeared.
    sequence: u64,
    /// The seats that each ticket wants, and the channel that signals the grant.
    queue: BTreeMap<u64, (u32, oneshot::Sender<()>)>,
    lane: Lane,
}

impl Level {
    /// Changes a flow, and keeps the totals and the order up to date.
    fn change<T>(&mut self, name: &Arc<str>, sequence: u64, change: impl FnOnce(&mut Flow) -> T) -> T {
        let flow = self.flows.entry(Arc::clone(name)).or_insert_with(|| Flow { sequence, ..Flow::default() });
        self.order.remove(&(flow.used, flow.sequence, Arc::clone(name)));
        (self.used, self.waiting) = (self.used - flow.used, self.waiting - flow.queue.len());
        let result = change(flow);
        (self.used, self.waiting) = (self.used + flow.used, self.waiting + flow.queue.len());
        if !flow.queue.is_empty() {
            self.order.insert((flow.used, flow.sequence, Arc::clone(name)));
        } else if flow.used == 0 {
            self.flows.remove(name);
        }
        result
    }

    /// The seats that the next request wants.
    fn next(&self) -> Option<u32> {
        let (.., name) = self.order.first()?;
        Some(self.flows[name].queue.first_key_value()?.1.0)
    }

    /// The seats that this level lends to other levels; negative if it borrows.
    fn lent(&self, more: u32) -> i64 {
        let used = if self.limits.is_exempt { self.used.min(self.limits.nominal) } else { self.used + more };
        (i64::from(self.limits.nominal) - i64::from(used)).min(self.limits.lendable.into())
    }

    /// `spare` is the total number of seats that the levels have available to lend.
    fn has_room(&self, seats: u32, spare: i64) -> bool {
        let Limits { is_exempt, nominal, borrowable, .. } = self.limits;
        // After the limits change, a request may want more seats than exist.
        let wanted = if self.used == 0 { 1 } else { seats };
        is_exempt
            || self.used + wanted <= nominal
            || (self.used + wanted <= nominal.saturating_add(borrowable)
                && spare - self.lent(0) + self.lent(wanted) >= 0)
    }
}

impl Seats {
    /// Sets the levels. Requests keep their seats and their places in the queues.
    pub(super) fn configure(&mut self, levels: &BTreeMap<Arc<str>, Limits>) {
        for level in self.levels.values_mut() {
            (level.is_retired, level.limits.lendable) = (true, 0);
        }
        for (name, limits) in levels {
            let level = self.levels.entry(Arc::clone(name)).or_default();
            (level.is_retired, level.limits) = (false, *limits);
        }
        self.levels.retain(|_, level| !level.is_retired || !level.flows.is_empty());
        self.dispatch();
    }

    /// Requests seats. `granted` is signalled when the request has them, possibly immediately.
    pub(super) fn ask(
        &mut self,
        level_name: &Arc<str>,
        flow: Arc<str>,
        seats: u32,
        granted: oneshot::Sender<()>,
    ) -> Result<Ticket, Refusal> {
        self.counter += 1;
        let number = self.counter;
        // The level may have been removed since the request was classified.
        let limits = Limits { nominal: 1, ..Limits::default() };
        let removed = || Level { limits, is_retired: true, ..Level::default() };
        let level = self.levels.entry(Arc::clone(level_name)).or_insert_with(removed);
        let own = level.change(&flow, number, |flow| {
            flow.queue.insert(number, (seats, granted));
            flow.lane.clone()
        });
        let lanes = [own, level.lane.clone()];
        let ticket = Ticket { level: Arc::clone(level_name), flow, number, seats, lanes };
        self.dispatch();
        let level = &self.levels[level_name];
        let queue = &level.flows[&ticket.flow].queue;
        let refusal = match level.limits {
            _ if !queue.contains_key(&number) => return Ok(ticket),
            Limits { queue_max: 0, .. } => Refusal::ConcurrencyLimit,
            own if queue.len() > own.flow_queue_max || level.waiting > own.queue_max => Refusal::QueueFull,
            _ => return Ok(ticket),
        };
        self.leave(&ticket);
        Err(refusal)
    }

    /// How many seconds a rejected request should wait. If thousands retried every second, rejecting them would take
    /// all the server's time.
    pub(super) fn retry_after(&mut self, level: &str, now: Instant) -> u8 {
        let Some(level) = self.levels.get_mut(level) else { return 1 };
        let delay =
            (level.last_retry.unwrap_or(now).saturating_duration_since(now) + RETRY_GAP).min(RETRY_DELAY_MAX);
        level.last_retry = Some(now + delay);
        delay.as_secs().max(1) as u8
    }

    /// Frees the seats of a request, or its place in the queue.
    pub(super) fn leave(&mut self, ticket: &Ticket) {
        let Some(level) = self.levels.get_mut(&ticket.level) else { return };
        level.change(&ticket.flow, 0, |flow| {
            if flow.queue.remove(&ticket.number).is_none() {
                flow.used -= ticket.seats;
            }
        });
        if level.is_retired && level.flows.is_empty() {
            self.levels.remove(&ticket.level);
        }
        self.dispatch();
    }

    /// Serves requests while there is room. The level that uses the smallest share of its seats borrows first.
    fn dispatch(&mut self) {
        loop {
            let spare = self.levels.values().map(|level| level.lent(0)).sum();
            let ready = self
                .levels
                .values_mut()
                .filter(|level| level.next().is_some_and(|seats| level.has_room(seats, spare)));
            let part = |level: &Level| (u64::from(level.used) << 20) / u64::from(level.limits.nominal.max(1));
            let Some(level) = ready.min_by_key(|level| part(level)) else { return };
            let Some((.., name)) = level.order.first().cloned() else { return };
            self.counter += 1;
            level.change(&name, 0, |flow| {
                let Some((_, (seats, granted))) = flow.queue.pop_first() else { return };
                (flow.used, flow.sequence) = (flow.used + seats, self.counter);
                // A request that has given up still calls `leave`, which frees the seats.
                let _ = granted.send(());
            });
        }
    }
}

#[cfg(test)]
mod tests;
