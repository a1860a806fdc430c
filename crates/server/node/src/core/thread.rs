//! The core thread. While it sleeps, a thread with only a few inputs runs the core's turn itself.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "this is the shell that reads the clock"
)]

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Instant,
};

use super::{Core, persist};
use crate::{api::input::Input, inbox::Inbox, space::Space};

impl Core {
    /// Runs until it is asked to stop, was removed, or cannot continue; the error is the reason.
    pub(crate) fn run(mut self, inbox: &Inbox<Input>, space: &Space) -> Result<(), String> {
        self.begin();
        let shared = Arc::new(Mutex::new(self));
        let lent = Arc::downgrade(&shared);
        inbox.lend(move |inputs| {
            let shared = lent.upgrade()?;
            let mut core = lock(&shared);
            core.turn(inputs);
            core.goes_on().then(|| core.next_due())
        });
        let mut inputs = Vec::new();
        let mut core = lock(&shared);
        while core.goes_on() {
            let due = core.next_due();
            drop(core);
            inbox.receive_until(&mut inputs, due);
            core = lock(&shared);
            if core.goes_on() {
                core.turn(&mut inputs);
            }
        }
        drop(core);
        let shared =
            Arc::into_inner(shared).expect("no other thread runs a turn while the core thread is awake");
        shared.into_inner().expect("it was just locked").end(inputs, inbox, space)
    }

    fn next_due(&self) -> Instant {
        self.local.clock.instant(self.next_wake())
    }

    fn end(mut self, mut inputs: Vec<Input>, inbox: &Inbox<Input>, space: &Space) -> Result<(), String> {
        // A removed member may stop without a stop request.
        space.stop();
        self.refuse_waiting();
        while self.last_turn(&mut inputs) {
            inbox.receive(&mut inputs, Some(persist::SEAL_POLL));
        }
        // Ports that were opened after a failure are closed too.
        for input in inputs {
            let _ = inbox.send(input);
        }
        self.finish(inbox)
    }
}

/// If a turn panicked on another thread, the core thread fails as if it had run that turn itself.
fn lock(core: &Mutex<Core>) -> MutexGuard<'_, Core> {
    core.lock().expect("a turn of the core has panicked")
}
