//! Hands calls to the thread of the store's connection in batches.
//!
//! A call first lets the other requests that are ready on its thread reach their calls. The batch then shares one thread
//! switch, one write to the socket, and one sync in the store. A lone call waits for nothing.

use std::{
    fmt,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard},
};

use os::IgnorePoison;
use tokio::{runtime::Handle, sync::oneshot, task::yield_now};

type Call = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Clones share the waiting calls.
#[derive(Clone)]
pub(super) struct Batches {
    runtime: Handle,
    waiting: Arc<Mutex<Vec<Call>>>,
}

impl Batches {
    /// The calls will run on the current runtime.
    pub(super) fn new() -> Batches {
        Batches { runtime: Handle::current(), waiting: Arc::default() }
    }

    fn waiting(&self) -> MutexGuard<'_, Vec<Call>> {
        self.waiting.lock().ignore_poison()
    }

    /// Returns `None` if the runtime has ended. If the caller stops waiting, the call is dropped.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        call: Pin<Box<dyn Future<Output = T> + Send>>,
    ) -> Option<T> {
        let (mut done, result) = oneshot::channel();
        self.waiting().push(Box::pin(async move {
            tokio::select! {
                biased;
                () = done.closed() => {}
                ended = call => drop(done.send(ended)),
            }
        }));
        yield_now().await;
        let batch = std::mem::take(&mut *self.waiting());
        if !batch.is_empty() {
            // All of them are then queued before the task of the connection.
            self.runtime.spawn(async { batch.into_iter().for_each(|call| drop(tokio::spawn(call))) });
        }
        result.await.ok()
    }
}

impl fmt::Debug for Batches {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Batches").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::{
        sync::atomic::{AtomicUsize, Ordering},
        task::{Context, Waker},
    };

    use super::*;

    #[tokio::test]
    async fn calls_begin_together_and_not_after_their_caller_has_left() {
        let batches = Batches::new();
        let begun = Arc::new(AtomicUsize::new(0));
        let call = || {
            let begun = Arc::clone(&begun);
            Box::pin(batches.run(Box::pin(async move { begun.fetch_add(1, Ordering::Relaxed) })))
        };
        let mut calls = [call(), call(), call()];
        for call in &mut calls {
            assert!(call.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        }
        assert_eq!(batches.waiting().len(), 3);
        let [abandoned, second, third] = calls;
        drop(abandoned);
        assert_eq!(third.await, Some(1));
        assert_eq!(second.await, Some(0));
        assert_eq!(begun.load(Ordering::Relaxed), 2);
    }

    #[test]
    fn a_call_fails_when_its_runtime_has_ended() {
        let runtime = || tokio::runtime::Builder::new_current_thread().build().unwrap();
        let batches = runtime().block_on(async { Batches::new() });
        assert_eq!(runtime().block_on(batches.run(Box::pin(async {}))), None);
    }
}
