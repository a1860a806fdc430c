//! Calls whose callers are gone, but whose requests the core still holds.
//!
//! A request may wait in the core for seconds: for its token, the read barrier or the log. If its share of the memory
//! budget were released when the caller leaves, a client could fill the memory by sending requests and cancelling them.

use std::{
    any::Any,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use super::port::SlotId;

/// The abandoned calls of one port.
#[derive(Default)]
pub(super) struct Abandoned {
    /// Calls that were dropped since the last [`Abandoned::keep`].
    recent: BTreeSet<SlotId>,
    kept: BTreeMap<SlotId, Rc<dyn Any>>,
}

impl Abandoned {
    pub(super) fn add(&mut self, call: SlotId) {
        self.recent.insert(call);
    }

    #[inline]
    pub(super) fn has_recent(&self) -> bool {
        !self.recent.is_empty()
    }

    /// Keeps `value` until all recent calls are answered.
    pub(super) fn keep(&mut self, value: &Rc<dyn Any>) {
        for call in std::mem::take(&mut self.recent) {
            self.kept.insert(call, Rc::clone(value));
        }
    }

    pub(super) fn answered(&mut self, call: SlotId) {
        self.recent.remove(&call);
        self.kept.remove(&call);
    }
}
