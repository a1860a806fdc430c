use super::*;

const QUEUED: Limits =
    Limits { is_exempt: false, nominal: 2, lendable: 0, borrowable: 0, flow_queue_max: 50, queue_max: 100 };

/// A `Seats` together with the requests that it has not rejected.
#[derive(Default)]
struct Hall {
    seats: Seats,
    waiting: Vec<(Ticket, oneshot::Receiver<()>)>,
    served: Vec<Ticket>,
}

impl Hall {
    fn with(levels: &[(&str, Limits)]) -> Hall {
        let mut hall = Hall::default();
        hall.configure(levels);
        hall
    }

    fn configure(&mut self, levels: &[(&str, Limits)]) {
        self.seats.configure(&levels.iter().map(|(name, limits)| ((*name).into(), *limits)).collect());
        self.collect();
    }

    fn ask(&mut self, level: &str, flow: &str, seats: u32) -> Result<(), Refusal> {
        let (granted, receiver) = oneshot::channel();
        self.waiting.push((self.seats.ask(&level.into(), flow.into(), seats, granted)?, receiver));
        self.collect();
        Ok(())
    }

    fn flood(&mut self, level: &str, flow: &str, count: usize) {
        (0..count).for_each(|_| self.ask(level, flow, 1).unwrap());
    }

    fn collect(&mut self) {
        let granted = self.waiting.extract_if(.., |(_, receiver)| receiver.try_recv().is_ok());
        self.served.extend(granted.map(|(ticket, _)| ticket));
    }

    fn end(&mut self, index: usize) {
        self.seats.leave(&self.served.remove(index));
        self.collect();
    }

    /// The flows that are being served, the oldest request first.
    fn flows(&self) -> String {
        self.served.iter().map(|ticket| &*ticket.flow).collect()
    }

    fn used(&self, level: &str) -> u32 {
        self.served.iter().filter(|ticket| &*ticket.level == level).map(|ticket| ticket.seats).sum()
    }
}

#[test]
fn a_flood_delays_other_flows_by_one_request() {
    for (nominal, expected) in [(1, ["a", "b", "c", "a", "b"]), (3, ["aab", "abc", "bca", "cab", "aba"])] {
        let mut hall = Hall::with(&[("l", Limits { nominal, ..QUEUED })]);
        hall.flood("l", "a", 40);
        hall.flood("l", "b", 10);
        hall.flood("l", "c", 1);
        let mut next = || (hall.end(0), hall.flows()).1;
        assert_eq!([(); 5].map(|()| next()), expected);
    }
}

#[test]
fn full_queues_refuse_only_their_own_flow_or_level() {
    let rejecting = Limits { flow_queue_max: 0, queue_max: 0, ..QUEUED };
    let mut hall =
        Hall::with(&[("l", QUEUED), ("r", rejecting), ("e", Limits { is_exempt: true, ..rejecting })]);
    hall.flood("l", "a", 52);
    assert_eq!(hall.ask("l", "a", 1), Err(Refusal::QueueFull));
    hall.flood("l", "b", 50);
    assert_eq!(hall.ask("l", "c", 1), Err(Refusal::QueueFull));
    hall.flood("r", "a", 2);
    assert_eq!(hall.ask("r", "b", 1), Err(Refusal::ConcurrencyLimit));
    hall.flood("e", "a", 100);
    assert_eq!(["l", "r", "e"].map(|level| hall.used(level)), [2, 2, 100]);
}

#[test]
fn free_seats_are_lent_and_return_to_their_level() {
    let lender = Limits { nominal: 10, lendable: 4, ..QUEUED };
    let borrower = |borrowable| Limits { borrowable, ..QUEUED };
    let mut hall = Hall::with(&[("lender", lender), ("a", borrower(100)), ("b", borrower(1))]);
    hall.flood("b", "b", 10);
    hall.flood("a", "a", 10);
    assert_eq!(["a", "b"].map(|level| hall.used(level)), [5, 3]);
    // The lender does not wait, and the borrowers get no more seats until they are back within their nominal seats.
    hall.flood("lender", "l", 11);
    assert_eq!(hall.used("lender"), 10);
    (0..8).for_each(|_| hall.end(0));
    assert_eq!(["a", "b", "lender"].map(|level| hall.used(level)), [2, 2, 10]);
}

#[test]
fn a_level_without_seats_serves_nothing() {
    let mut hall =
        Hall::with(&[("jail", Limits { nominal: 0, ..QUEUED }), ("l", Limits { lendable: 2, ..QUEUED })]);
    hall.flood("jail", "a", 1);
    assert_eq!(hall.flows(), "");
    hall.configure(&[("jail", QUEUED)]);
    assert_eq!(hall.flows(), "a");
}

#[test]
fn a_wide_request_is_not_overtaken_for_ever() {
    let mut hall = Hall::with(&[("l", QUEUED)]);
    hall.flood("l", "a", 20);
    hall.ask("l", "w", 5).unwrap();
    (0..3).for_each(|_| {
        if hall.flows() != "w" {
            hall.end(0);
        }
    });
    assert_eq!(hall.flows(), "w");
}

/// Whatever happens, no level exceeds its limit, no level waits while below its nominal seats, and nothing is left at
/// the end.
#[test]
fn random_requests_and_changes_keep_the_rules() {
    const NAMES: [&str; 3] = ["a", "b", "c"];
    for seed in 1..200_u64 {
        let mut state = seed;
        let mut below = |end: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) as usize % end
        };
        let mut hall = Hall::default();
        for step in 0..300 {
            match below(if step == 0 { 1 } else { 30 }) {
                0 => {
                    let levels = NAMES.map(|name| {
                        let nominal = 1 + below(5);
                        let [lendable, borrowable] = [below(nominal + 1) as u32, below(4) as u32];
                        (
                            name,
                            Limits {
                                nominal: nominal as u32,
                                lendable,
                                borrowable,
                                queue_max: below(9),
                                ..QUEUED
                            },
                        )
                    });
                    hall.configure(&levels[below(2)..]);
                }
                1..4 if !hall.waiting.is_empty() => {
                    hall.seats.leave(&hall.waiting.remove(below(hall.waiting.len())).0);
                    hall.collect();
                }
                4..15 if !hall.served.is_empty() => hall.end(below(hall.served.len())),
                _ => {
                    let level = NAMES[below(3)];
                    let before = hall.used(level);
                    let _ = hall.ask(level, NAMES[below(3)], 1);
                    let max = hall
                        .seats
                        .levels
                        .get(level)
                        .map_or(0, |own| own.limits.nominal + own.limits.borrowable);
                    assert!(hall.used(level) <= max.max(before), "seed {seed}");
                }
            }
            for (name, level) in &hall.seats.levels {
                assert_eq!(level.used, hall.used(name), "seed {seed}");
                assert!(level.waiting == 0 || level.used >= level.limits.nominal, "seed {seed}");
            }
        }
        while !hall.served.is_empty() {
            hall.end(0);
        }
        hall.configure(&[]);
        assert!(hall.waiting.is_empty() && hall.seats.levels.is_empty(), "seed {seed}");
    }
}

#[test]
fn many_refused_requests_are_asked_to_come_back_at_different_times() {
    let mut seats = Seats::default();
    let now = Instant::now();
    seats.configure(&["busy", "other"].map(|name| (name.into(), Limits::default())).into());
    let delays: Vec<u8> = (0..10_000).map(|_| seats.retry_after("busy", now)).collect();
    assert_eq!([delays[0], delays[1000], delays[9999]], [1, 5, 32]);
    assert_eq!([seats.retry_after("other", now), seats.retry_after("busy", now + RETRY_DELAY_MAX)], [1, 1]);
}
