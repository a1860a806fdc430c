//! The thread that drives kept connections. It starts with the first call, so a server that makes none has no such thread.

use std::{
    future::pending,
    sync::{LazyLock, mpsc},
    thread,
};

use tokio::{
    runtime::{Builder, Handle},
    task::JoinHandle,
};

const FAILED: &str = "the call has failed: see the server's log";

static RUNTIME: LazyLock<Result<Handle, String>> = LazyLock::new(|| {
    let start = || {
        let runtime = Builder::new_current_thread().thread_name("outbound").enable_all().build()?;
        let handle = runtime.handle().clone();
        thread::Builder::new().name("outbound".into()).spawn(move || {
            telemetry::panics::watch_thread();
            runtime.block_on(pending::<()>());
        })?;
        Ok::<_, std::io::Error>(handle)
    };
    start().map_err(|error| format!("no thread for calls can be started: {error}"))
});

/// Starts a task there.
pub(crate) fn spawn<T: Send + 'static>(
    task: impl Future<Output = T> + Send + 'static,
) -> Result<JoinHandle<T>, String> {
    Ok(RUNTIME.as_ref()?.spawn(task))
}

/// Runs a call there. It ends if the caller stops waiting.
pub(super) async fn run<T: Send + 'static>(
    call: impl Future<Output = T> + Send + 'static,
) -> Result<T, String> {
    struct AbortOnDrop<T>(JoinHandle<T>);

    impl<T> Drop for AbortOnDrop<T> {
        fn drop(&mut self) {
            self.0.abort();
        }
    }

    let mut task = AbortOnDrop(spawn(call)?);
    (&mut task.0).await.map_err(|_| FAILED.to_owned())
}

/// Runs a call there, and blocks this thread until it ends.
pub(crate) fn block_on<T: Send + 'static>(
    call: impl Future<Output = T> + Send + 'static,
) -> Result<T, String> {
    let (sender, receiver) = mpsc::sync_channel(1);
    spawn(async move { sender.send(call.await).is_ok() })?;
    receiver.recv().map_err(|_| FAILED.to_owned())
}
