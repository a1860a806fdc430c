//! The thread on which a member does its own chores, such as looking for problems, comparing hashes and reclaiming space.
//!
//! Chores share one runtime and one port to the core, so they must not block. The thread begins with the first chore,
//! and ends with the member. Backups have a thread of their own, because they end before the member does.

use std::{
    cell::RefCell,
    io,
    pin::Pin,
    thread::{self, JoinHandle},
};

use node::{NodeHandle, Port};
use tokio::{runtime, sync::mpsc, task::LocalSet};

type Chore = Box<dyn FnOnce(Port) -> Pin<Box<dyn Future<Output = ()>>> + Send>;

/// Runs the chores of one member.
pub(crate) struct Housekeeping {
    handle: NodeHandle,
    thread: RefCell<Option<(mpsc::UnboundedSender<Chore>, JoinHandle<()>)>>,
}

impl Housekeeping {
    pub(crate) fn new(handle: NodeHandle) -> Housekeeping {
        Housekeeping { handle, thread: RefCell::default() }
    }

    /// Runs `chore` until it ends, or the member stops.
    ///
    /// # Errors
    /// Fails if the thread cannot be started.
    pub(crate) fn spawn(&self, chore: impl AsyncFnOnce(Port) + Send + 'static) -> io::Result<()> {
        let mut thread = self.thread.borrow_mut();
        let (chores, _) = match &mut *thread {
            Some(running) => running,
            None => thread.insert(start(self.handle.clone())?),
        };
        // This fails only if the member has stopped.
        let _ = chores.send(Box::new(move |port| Box::pin(async move { chore(port).await })));
        Ok(())
    }

    /// Waits for the thread, after the member has stopped.
    pub(crate) fn join(self) {
        if let Some((_, thread)) = self.thread.into_inner() {
            // A panic was already logged.
            let _ = thread.join();
        }
    }
}

fn start(handle: NodeHandle) -> io::Result<(mpsc::UnboundedSender<Chore>, JoinHandle<()>)> {
    let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
    let (sender, mut chores) = mpsc::unbounded_channel::<Chore>();
    let work = move || {
        let port = handle.port();
        let for_chores = port.clone();
        let tasks = LocalSet::new();
        tasks.spawn_local(async move {
            while let Some(chore) = chores.recv().await {
                tokio::task::spawn_local(chore(for_chores.clone()));
            }
        });
        tasks.block_on(&runtime, port.drive());
        drop(tasks);
        // A DNS lookup may still be running.
        runtime.shutdown_background();
    };
    let thread = thread::Builder::new().name("housekeeping".into()).spawn(telemetry::scope::inherit(work))?;
    Ok((sender, thread))
}
