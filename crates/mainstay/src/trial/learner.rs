//! The thread of the trial's member.

use std::{
    sync::{Arc, Mutex},
    thread::{self, JoinHandle},
};

use anyhow::Result;
use config::Settings;
use mainstay_server::program::{Host, Prepared, Running, Stop, text_of};
use node::NodeHandle;
use os::IgnorePoison;

/// Dropping it stops the member.
pub(super) struct Learner {
    shared: Shared,
    stop: Stop,
    thread: Option<JoinHandle<()>>,
}

#[derive(Clone, Default)]
struct Shared(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    handle: Option<NodeHandle>,
    error: Option<String>,
}

impl Learner {
    pub(super) fn start(settings: Settings) -> Result<Learner> {
        crate::memory::use_small_pages();
        crate::server::use_all_files();
        let (shared, stop) = (Shared::default(), Stop::default());
        let (mut host, stops) = (shared.clone(), stop.clone());
        let life = move || {
            // The command line is not shown, since it may have a password.
            let ended =
                Prepared::new(settings, Vec::new()).and_then(|member| member.run_trial(&stops, &mut host));
            host.0.lock().ignore_poison().error = ended.err().map(|error| text_of(&error));
        };
        let thread =
            thread::Builder::new().name("member".into()).stack_size(proto::STACK_BYTES).spawn(life)?;
        Ok(Learner { shared, stop, thread: Some(thread) })
    }

    /// `None` until the member has caught up.
    pub(super) fn handle(&self) -> Option<NodeHandle> {
        self.shared.0.lock().ignore_poison().handle.clone()
    }

    /// Whether the member runs, and is no longer a learner. That is also so for a moment after its removal.
    pub(super) fn votes(&self) -> bool {
        self.failure().is_none() && self.handle().is_some_and(|handle| !handle.summary().is_learner())
    }

    /// Why the member has ended by itself.
    pub(super) fn failure(&self) -> Option<String> {
        self.thread.as_ref().filter(|thread| thread.is_finished())?;
        Some(
            self.shared
                .0
                .lock()
                .ignore_poison()
                .error
                .clone()
                .unwrap_or_else(|| "its member has ended".into()),
        )
    }
}

impl Drop for Learner {
    fn drop(&mut self) {
        self.stop.request();
        // A panic was already logged.
        let _ = self.thread.take().map(JoinHandle::join);
        self.shared.0.lock().ignore_poison().handle = None;
    }
}

impl Host for Shared {
    fn ready(&mut self, running: &Running, _: &Settings) -> Result<()> {
        self.0.lock().ignore_poison().handle = Some(running.handle());
        crate::systemd::notify_ready();
        Ok(())
    }

    fn idle(&mut self) {
        crate::allocator::return_memory();
    }
}
