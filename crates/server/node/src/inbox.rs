//! The queue of inputs for the core thread, which has many senders and one receiver.
//!
//! The receiver takes all items in one batch, so a burst costs one lock and at most one wake-up. A sender makes no
//! system call while the core is awake. While the core sleeps, a sender may run the core's turn instead of waking
//! it ([`lending`]).

mod lending;

use std::{
    sync::{OnceLock, PoisonError, atomic::Ordering},
    time::{Duration, Instant},
};

use self::lending::LentTurn;
use crate::sync::{AtomicBool, Condvar, Mutex, MutexGuard};

pub(crate) use self::lending::FEW;

/// A sender's action if the receiver is asleep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IfAsleep {
    /// The receiver finds the items when it wakes for another reason.
    Leave,
    Wake,
    /// Runs the receiver's turn on this thread, which needs a stack of [`proto::STACK_BYTES`] and must hold no
    /// lock that the turn takes.
    RunTurn,
}

/// Moves all items to the end of `into`. If `into` is empty, the vectors are swapped, so that no item is copied.
pub(crate) fn move_all<T>(from: &mut Vec<T>, into: &mut Vec<T>) {
    if into.is_empty() {
        std::mem::swap(from, into);
    } else {
        into.append(from);
    }
}

/// A queue that is received in batches.
#[derive(Debug)]
pub(crate) struct Inbox<T> {
    queue: Mutex<Queue<T>>,
    arrived: Condvar,
    /// Whether the queue has items. Changed under its lock, but readable without it.
    filled: AtomicBool,
    lent_turn: OnceLock<LentTurn<T>>,
}

#[derive(Debug)]
struct Queue<T> {
    items: Vec<T>,
    /// Whether the receiver is waiting on `arrived`.
    asleep: bool,
    /// When the receiver's wait times out.
    wakes_at: Option<Instant>,
    /// Whether a sender is running the receiver's turn.
    lent: bool,
    /// An empty vector to reuse when a sender next runs a turn.
    spare: Vec<T>,
    closed: bool,
}

impl<T> Default for Inbox<T> {
    fn default() -> Self {
        let items = Vec::new();
        let spare = Vec::new();
        Inbox {
            queue: Mutex::new(Queue {
                items,
                asleep: false,
                wakes_at: None,
                lent: false,
                spare,
                closed: false,
            }),
            arrived: Condvar::new(),
            filled: AtomicBool::new(false),
            lent_turn: OnceLock::new(),
        }
    }
}

impl<T> Inbox<T> {
    /// The queue stays consistent if a sender panics, because every change is a single push or swap.
    fn lock(&self) -> MutexGuard<'_, Queue<T>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues one item. Returns it as `Err` when the receiver is gone.
    pub(crate) fn send(&self, item: T) -> Result<(), T> {
        self.send_one(item, IfAsleep::Wake)
    }

    /// Like [`Inbox::send`], with a choice of who handles the item.
    pub(crate) fn send_one(&self, item: T, if_asleep: IfAsleep) -> Result<(), T> {
        let mut queue = self.lock();
        if queue.closed {
            return Err(item);
        }
        queue.items.push(item);
        self.sent(queue, if_asleep);
        Ok(())
    }

    /// Queues all of `items` and leaves the vector empty. Returns `false`, and keeps the items, when the
    /// receiver is gone.
    pub(crate) fn send_all(&self, items: &mut Vec<T>, if_asleep: IfAsleep) -> bool {
        let mut queue = self.lock();
        if queue.closed {
            return false;
        }
        // A network thread also calls this with no items, when it was only woken to receive answers. Such a call must
        // not wake the core.
        if !items.is_empty() {
            move_all(items, &mut queue.items);
            self.sent(queue, if_asleep);
        }
        true
    }

    fn sent(&self, queue: MutexGuard<'_, Queue<T>>, if_asleep: IfAsleep) {
        self.filled.store(true, Ordering::Release);
        match if_asleep {
            IfAsleep::Leave => {}
            IfAsleep::Wake => self.wake(queue),
            IfAsleep::RunTurn => self.run_turns(queue),
        }
    }

    fn wake(&self, mut queue: MutexGuard<'_, Queue<T>>) {
        // A sender that runs a turn notifies the receiver afterwards.
        if std::mem::take(&mut queue.asleep) && !queue.lent {
            drop(queue);
            self.arrived.notify_one();
        }
    }

    /// Moves all queued items into `into`. Waits up to `timeout` for the first one; `None` waits forever.
    pub(crate) fn receive(&self, into: &mut Vec<T>, timeout: Option<Duration>) {
        self.wait_and_take(into, timeout, None);
    }

    /// Like [`Inbox::receive`], but waits until `due`. The receiver stays asleep while senders run its turns.
    pub(crate) fn receive_until(&self, into: &mut Vec<T>, due: Instant) {
        self.wait_and_take(into, Some(due.saturating_duration_since(Instant::now())), Some(due));
    }

    fn wait_and_take(&self, into: &mut Vec<T>, timeout: Option<Duration>, due: Option<Instant>) {
        if timeout == Some(Duration::ZERO) && self.is_empty() {
            return;
        }
        let mut queue = self.lock();
        if queue.items.is_empty() && timeout != Some(Duration::ZERO) && !queue.closed {
            queue.asleep = true;
            queue.wakes_at = due;
            queue = match timeout {
                None => self.arrived.wait_while(queue, |q| q.asleep).unwrap_or_else(PoisonError::into_inner),
                Some(limit) => {
                    self.arrived
                        .wait_timeout_while(queue, limit, |q| q.asleep)
                        .unwrap_or_else(PoisonError::into_inner)
                        .0
                }
            };
            queue.asleep = false;
            // The items of a sender's turn come before those that are queued.
            queue = self.arrived.wait_while(queue, |q| q.lent).unwrap_or_else(PoisonError::into_inner);
        }
        move_all(&mut queue.items, into);
        self.filled.store(false, Ordering::Release);
    }

    /// The number of queued items.
    pub(crate) fn len(&self) -> usize {
        self.lock().items.len()
    }

    /// Whether no item is queued.
    pub(crate) fn is_empty(&self) -> bool {
        !self.filled.load(Ordering::Acquire)
    }

    /// Refuses all later items, and returns those that were not received.
    pub(crate) fn close(&self) -> Vec<T> {
        let mut queue = self.lock();
        queue.closed = true;
        let left = std::mem::take(&mut queue.items);
        self.filled.store(false, Ordering::Release);
        self.wake(queue);
        left
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::Arc, thread};

    use super::*;

    #[test]
    fn items_of_each_sender_keep_their_order() {
        let inbox = Arc::new(Inbox::default());
        let senders: Vec<_> = (0..4u32)
            .map(|sender| {
                let inbox = Arc::clone(&inbox);
                thread::spawn(move || {
                    for n in 0..1000u32 {
                        inbox.send((sender, n)).unwrap();
                    }
                })
            })
            .collect();
        let mut seen = [0u32; 4];
        let mut batch = Vec::new();
        while seen.iter().sum::<u32>() < 4000 {
            inbox.receive(&mut batch, None);
            for (sender, n) in batch.drain(..) {
                assert_eq!(seen[sender as usize], n);
                seen[sender as usize] += 1;
            }
        }
        for sender in senders {
            sender.join().unwrap();
        }
    }

    #[test]
    fn only_urgent_items_wake_the_receiver() {
        let inbox: Inbox<u8> = Inbox::default();
        inbox.lock().asleep = true;
        assert!(
            inbox.send_all(&mut Vec::new(), IfAsleep::Wake) && inbox.send_all(&mut vec![1], IfAsleep::Leave)
        );
        assert!(inbox.lock().asleep);
        assert!(inbox.send_all(&mut vec![2], IfAsleep::Wake));
        assert!(!inbox.lock().asleep);
        assert_eq!(inbox.close(), [1, 2]);
        assert!(!inbox.send_all(&mut Vec::new(), IfAsleep::Leave), "the receiver is gone");
    }

    #[test]
    fn closing_returns_items_and_wakes_the_receiver() {
        let inbox: Inbox<u8> = Inbox::default();
        inbox.send(1).unwrap();
        assert_eq!(inbox.close(), [1]);
        assert_eq!(inbox.send(2), Err(2));
        let mut batch = Vec::new();
        inbox.receive(&mut batch, None);
        assert!(batch.is_empty());
    }
}
