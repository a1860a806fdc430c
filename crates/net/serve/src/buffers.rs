//! Limits the memory in the buffers of a thread's connections: long headers, unread bodies and unwritten replies.
//!
//! Any client can fill these, without a request that could be refused. So the connection that has been full for the
//! longest time is closed. A client that keeps up is full only for moments, and outlasts those that have stalled.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    rc::Rc,
    task::{Context, Waker},
};

/// A connection with at most this many bytes is not counted, and is never closed.
const FREE_BYTES: usize = 32 << 10;

/// The full connections of one thread.
#[derive(Debug, Default)]
pub(crate) struct Buffers {
    /// Keyed by the order in which they became full.
    full: BTreeMap<u64, Full>,
    bytes: usize,
    last_id: u64,
}

#[derive(Debug)]
struct Full {
    bytes: usize,
    waker: Waker,
}

impl Buffers {
    fn remove(&mut self, id: u64) -> Option<Full> {
        self.full.remove(&id).inspect(|full| self.bytes -= full.bytes)
    }
}

/// The connection must close, to make room for others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Evicted;

/// The share of one connection.
#[derive(Debug)]
pub(crate) struct Buffered {
    buffers: Rc<RefCell<Buffers>>,
    bytes_max: usize,
    /// Set while the connection is full.
    id: Option<u64>,
}

impl Buffered {
    /// `bytes_max` is the limit for all connections in `buffers`.
    pub(crate) fn new(buffers: &Rc<RefCell<Buffers>>, bytes_max: usize) -> Buffered {
        Buffered { buffers: Rc::clone(buffers), bytes_max, id: None }
    }

    /// Records the size of the connection's buffers. Its task is woken if it is evicted later.
    pub(crate) fn update(&mut self, cx: &Context<'_>, bytes: usize) -> Result<(), Evicted> {
        let buffers = &mut *self.buffers.borrow_mut();
        let known = self.id.take();
        let was_evicted = known.is_some_and(|id| buffers.remove(id).is_none());
        if bytes <= FREE_BYTES {
            return Ok(());
        }
        if was_evicted {
            return Err(Evicted);
        }
        buffers.last_id += 1;
        let id = known.unwrap_or(buffers.last_id);
        self.id = Some(id);
        buffers.full.insert(id, Full { bytes, waker: cx.waker().clone() });
        buffers.bytes += bytes;
        while buffers.bytes > self.bytes_max
            && let Some((_, oldest)) = buffers.full.pop_first()
        {
            buffers.bytes -= oldest.bytes;
            oldest.waker.wake();
        }
        Ok(())
    }
}

impl Drop for Buffered {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            self.buffers.borrow_mut().remove(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_connection_that_is_full_for_the_longest_time_is_evicted() {
        const FULL: usize = 100_000;
        let buffers = Rc::default();
        let cx = Context::from_waker(Waker::noop());
        let [mut quick, mut stalled, mut late, mut idle] =
            [(); 4].map(|()| Buffered::new(&buffers, 2 * FULL));
        quick.update(&cx, FULL).unwrap();
        stalled.update(&cx, FULL).unwrap();
        quick.update(&cx, 0).unwrap();
        quick.update(&cx, FULL).unwrap();
        idle.update(&cx, FREE_BYTES).unwrap();
        stalled.update(&cx, FULL).unwrap();
        late.update(&cx, FULL).unwrap();
        assert_eq!(stalled.update(&cx, FULL), Err(Evicted));
        assert_eq!((quick.update(&cx, FULL), late.update(&cx, FULL)), (Ok(()), Ok(())));
        drop((quick, stalled, late, idle));
        assert_eq!(buffers.borrow().bytes, 0);
    }
}
