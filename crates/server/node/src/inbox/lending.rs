//! Lets a sender run the turn of a sleeping receiver.
//!
//! Waking a thread costs more than the core's work for one request, and a request passes through the core several
//! times. So at low load, the thread that has an input runs the turn. At high load the receiver is awake, or the
//! batches are large, and the threads work in parallel.

use std::{
    fmt,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::atomic::Ordering,
    time::Instant,
};

use super::{Inbox, Queue};
use crate::sync::MutexGuard;

/// Maximum number of items, or of entries in one item, for which a sender runs the turn.
pub(crate) const FEW: usize = 8;
/// Maximum number of turns in a row, because the sender has work of its own.
const TURNS_MAX: usize = 3;

type Turn<T> = dyn Fn(&mut Vec<T>) -> Option<Instant> + Send + Sync;

pub(super) struct LentTurn<T>(Box<Turn<T>>);

impl<T> fmt::Debug for LentTurn<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LentTurn")
    }
}

impl<T> Inbox<T> {
    /// Lets senders call `turn` while the receiver waits in [`Inbox::receive_until`]. `turn` handles all
    /// items, and returns the time at which the next turn is due. If it returns `None` or panics, the
    /// receiver is woken, and gets the items that are left. Only the first call to `lend` has an effect.
    pub(crate) fn lend(&self, turn: impl Fn(&mut Vec<T>) -> Option<Instant> + Send + Sync + 'static) {
        let _ = self.lent_turn.set(LentTurn(Box::new(turn)));
    }

    /// Handles the queued items on this thread, or leaves them for another thread to handle.
    pub(super) fn run_turns<'a>(&'a self, mut queue: MutexGuard<'a, Queue<T>>) {
        if queue.lent || !queue.asleep {
            return;
        }
        let Some(LentTurn(turn)) = self.lent_turn.get().filter(|_| queue.items.len() <= FEW) else {
            return self.wake(queue);
        };
        queue.lent = true;
        let mut batch = std::mem::take(&mut queue.spare);
        for turns in 1.. {
            std::mem::swap(&mut batch, &mut queue.items);
            self.filled.store(false, Ordering::Release);
            drop(queue);
            let due = catch_unwind(AssertUnwindSafe(|| turn(&mut batch))).ok().flatten();
            queue = self.lock();
            if !batch.is_empty() {
                queue.items.splice(..0, batch.drain(..));
                self.filled.store(true, Ordering::Release);
            }
            let may_sleep_on = due.is_some() && queue.wakes_at.is_some() && due >= queue.wakes_at;
            let items_max = if turns < TURNS_MAX { FEW } else { 0 };
            let is_too_much = queue.items.len() > items_max;
            queue.asleep &= may_sleep_on && !is_too_much;
            if !queue.asleep || queue.items.is_empty() {
                break;
            }
        }
        queue.spare = batch;
        queue.lent = false;
        if !queue.asleep {
            drop(queue);
            self.arrived.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{
        sync::{Arc, Mutex},
        thread,
        time::Duration,
    };

    use super::{super::IfAsleep, *};

    const HOUR: Duration = Duration::from_secs(3600);

    /// An inbox whose receiver seems to sleep for an hour.
    fn asleep(turn: impl Fn(&Inbox<u8>, u8) -> Option<Duration> + Send + Sync + 'static) -> Arc<Inbox<u8>> {
        let inbox = Arc::new(Inbox::default());
        let own = Arc::downgrade(&inbox);
        inbox.lend(move |items| {
            let last = items.drain(..).next_back().unwrap();
            turn(&own.upgrade().unwrap(), last).map(|pause| Instant::now() + pause)
        });
        inbox.lock().asleep = true;
        inbox.lock().wakes_at = Some(Instant::now() + HOUR);
        inbox
    }

    /// Whether the receiver still sleeps, and the items that are left for it.
    fn after(inbox: &Inbox<u8>, mut items: Vec<u8>) -> (bool, Vec<u8>) {
        assert!(inbox.send_all(&mut items, IfAsleep::RunTurn));
        let queue = inbox.lock();
        assert!(!queue.lent);
        (queue.asleep, queue.items.clone())
    }

    #[test]
    fn the_receiver_sleeps_on_only_if_nothing_needs_it() {
        let many = vec![1; FEW + 1];
        assert_eq!(after(&asleep(|_, _| Some(HOUR)), vec![1]), (true, vec![]));
        assert_eq!(after(&asleep(|_, _| Some(HOUR)), many.clone()), (false, many));
        assert_eq!(after(&asleep(|_, _| Some(Duration::ZERO)), vec![1]), (false, vec![]), "due earlier");
        assert_eq!(after(&asleep(|_, _| None), vec![1]), (false, vec![]), "it stops");
        assert_eq!(after(&asleep(|_, _| panic!("a part of the test")), vec![1]), (false, vec![]));
    }

    #[test]
    fn the_receiver_gets_the_items_that_a_turn_has_left() {
        let inbox = Inbox::default();
        inbox.lend(|_| None);
        inbox.lock().asleep = true;
        assert_eq!(after(&inbox, vec![1, 2]), (false, vec![1, 2]));
        assert!(!inbox.is_empty());
    }

    #[test]
    fn items_that_arrive_during_a_turn_are_not_forgotten() {
        let sending = |if_asleep| {
            asleep(move |inbox, last| {
                inbox.send_one(last + 1, if_asleep).unwrap();
                Some(HOUR)
            })
        };
        assert_eq!(after(&sending(IfAsleep::Wake), vec![1]), (false, vec![2]));
        assert_eq!(after(&sending(IfAsleep::RunTurn), vec![1]), (false, vec![1 + TURNS_MAX as u8]));
    }

    #[test]
    fn items_keep_their_order_whoever_handles_them() {
        const ITEMS: u32 = 2000;
        let inbox = Arc::new(Inbox::default());
        let seen = Arc::new(Mutex::new([0; 3]));
        let handle = {
            let seen = Arc::clone(&seen);
            move |items: &mut Vec<(usize, u32)>| {
                for (sender, number) in items.drain(..) {
                    thread::yield_now();
                    let mut seen = seen.lock().unwrap();
                    assert_eq!(seen[sender], number);
                    seen[sender] += 1;
                }
                Some(Instant::now() + HOUR)
            }
        };
        inbox.lend(handle.clone());
        thread::scope(|scope| {
            for sender in 0..3 {
                let inbox = &inbox;
                scope.spawn(move || {
                    for number in 0..ITEMS {
                        let if_asleep = if number % 7 == 0 { IfAsleep::Wake } else { IfAsleep::RunTurn };
                        inbox.send_one((sender, number), if_asleep).unwrap();
                        thread::yield_now();
                    }
                });
            }
            let mut items = Vec::new();
            while *seen.lock().unwrap() != [ITEMS; 3] {
                inbox.receive_until(&mut items, Instant::now() + Duration::from_micros(50));
                handle(&mut items);
            }
        });
    }
}
