//! Runs the core's inbox, as it is in `node`, under the schedules of two senders and a receiver.
//!
//! In each schedule every item is handled once, in its sender's order, and never by two threads at once; and the
//! receiver is woken whenever it is needed. A violation panics.

mod sync;

#[expect(dead_code, reason = "the core uses more of the inbox than lending does")]
#[path = "../../../crates/server/node/src"]
mod node {
    #[expect(unused_imports, reason = "it exports a limit for the core")]
    pub(crate) mod inbox;
}

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use loom::{cell::UnsafeCell, thread};

use crate::{
    node::inbox::{IfAsleep, Inbox},
    sync::FOREVER,
};

/// How often a schedule takes the processor from a thread that could go on. Each one more multiplies the time.
const PREEMPTIONS_MAX: usize = 4;

/// The sender, and the item's number among those of the sender.
type Item = (usize, usize);

#[derive(Clone, Copy, Debug)]
struct Case {
    senders: [&'static [IfAsleep]; 2],
    /// Whether the receiver's first wait times out.
    times_out: bool,
    /// Whether a lent turn handles only its first item, and leaves the others to the receiver.
    leaves_items: bool,
}

/// The state of the core. It has no lock, so the checker notices two turns at once.
struct Core {
    handled: UnsafeCell<[usize; 2]>,
    /// The checker does not see this counter, which therefore orders nothing.
    left: AtomicUsize,
}

// SAFETY: the checker runs one thread at a time, and panics if accesses to the cell are not ordered.
unsafe impl Sync for Core {}

impl Core {
    fn handle(&self, (sender, number): Item) {
        self.handled.with_mut(|handled| {
            // SAFETY: see above.
            let handled = unsafe { &mut *handled };
            assert_eq!(handled[sender], number, "an item is lost, repeated or out of order");
            handled[sender] += 1;
        });
        self.left.fetch_sub(1, Ordering::Relaxed);
    }

    fn is_done(&self) -> bool {
        self.left.load(Ordering::Relaxed) == 0
    }
}

/// Runs one schedule, and counts the turns that senders run in `lent_turns`.
fn run(case: Case, lent_turns: Arc<AtomicUsize>) {
    let total = case.senders.iter().map(|items| items.len()).sum();
    let core = Arc::new(Core { handled: UnsafeCell::new([0; 2]), left: AtomicUsize::new(total) });
    let inbox = Arc::new(Inbox::<Item>::default());
    let never = Instant::now() + 2 * FOREVER;
    let lent = Arc::clone(&core);
    inbox.lend(move |items| {
        lent_turns.fetch_add(1, Ordering::Relaxed);
        let count = if case.leaves_items { 1 } else { items.len() };
        items.drain(..count).for_each(|item| lent.handle(item));
        // The receiver must be woken to end, or to take what is left.
        (!lent.is_done() && items.is_empty()).then_some(never)
    });
    let senders = [0, 1].map(|sender| {
        let inbox = Arc::clone(&inbox);
        thread::spawn(move || {
            for (number, if_asleep) in case.senders[sender].iter().enumerate() {
                inbox.send_one((sender, number), *if_asleep).expect("the inbox is open");
            }
        })
    });
    let mut due = if case.times_out { Instant::now() + FOREVER - Duration::from_secs(1) } else { never };
    let mut items = Vec::new();
    while !core.is_done() {
        inbox.receive_until(&mut items, due);
        items.drain(..).for_each(|item| core.handle(item));
        due = never;
    }
    for sender in senders {
        sender.join().expect("the sender has not panicked");
    }
    assert_eq!(inbox.len(), 0);
}

fn main() {
    use IfAsleep::{Leave, RunTurn, Wake};
    let mut checker = loom::model::Builder::new();
    checker.preemption_bound = Some(PREEMPTIONS_MAX);
    let pairs: [[&'static [IfAsleep]; 2]; 3] = [
        [&[RunTurn, RunTurn], &[RunTurn, RunTurn]],
        [&[RunTurn, Wake], &[Wake, RunTurn]],
        [&[Leave, RunTurn], &[RunTurn]],
    ];
    for senders in pairs {
        for (times_out, leaves_items) in [(false, false), (false, true), (true, false), (true, true)] {
            let case = Case { senders, times_out, leaves_items };
            let schedules = Arc::new(AtomicUsize::new(0));
            let lent_turns = Arc::new(AtomicUsize::new(0));
            let counters = (Arc::clone(&schedules), Arc::clone(&lent_turns));
            checker.check(move || {
                counters.0.fetch_add(1, Ordering::Relaxed);
                run(case, Arc::clone(&counters.1));
            });
            assert!(lent_turns.load(Ordering::Relaxed) > 0, "no turn was lent, so nothing was checked");
            println!("{} schedules: {case:?}", schedules.load(Ordering::Relaxed));
        }
    }
}
