//! Freezes a member, as SIGSTOP would freeze its process.

use std::sync::{
    Arc, Mutex,
    mpsc::{Receiver, sync_channel},
};

use os::IgnorePoison;
use tokio::runtime::Handle;

/// The threads on which a member makes decisions and communicates. All other threads only act on their instructions.
#[derive(Clone, Debug)]
pub(crate) struct Threads {
    core: node::NodeHandle,
    /// Each runtime is single-threaded.
    runtimes: Arc<Mutex<Vec<Handle>>>,
}

/// The threads resume when this is dropped.
#[derive(Debug)]
pub(crate) struct Paused {
    _gates: Mutex<Vec<Receiver<()>>>,
}

impl Threads {
    pub(crate) fn new(core: node::NodeHandle, transport: Option<Handle>) -> Threads {
        Threads { core, runtimes: Arc::new(Mutex::new(transport.into_iter().collect())) }
    }

    /// Adds the network thread that calls this.
    pub(crate) fn add_current(&self) {
        self.runtimes.lock().ignore_poison().push(Handle::current());
    }

    /// Returns when all threads are paused.
    pub(crate) fn pause(&self) -> Paused {
        // A zero-capacity channel blocks its sender: we receive the first message, and the thread blocks on the second.
        let (gate, core) = sync_channel(0);
        self.core.pause(gate);
        let mut gates = vec![core];
        for runtime in self.runtimes.lock().ignore_poison().iter() {
            let (gate, thread) = sync_channel(0);
            runtime.spawn(async move { while gate.send(()).is_ok() {} });
            gates.push(thread);
        }
        // A thread that has exited has dropped its sender.
        gates.retain(|gate| gate.recv().is_ok());
        Paused { _gates: Mutex::new(gates) }
    }
}
