//! Keeps the metrics and logs of several members in one process apart.
//!
//! A member does all its work on its own threads, so each thread knows which member it works for, and no call
//! needs an argument for that. Code that starts a thread passes the scope on with [`inherit`]. A thread
//! without a scope uses the metrics and the log of the process.

use std::{cell::RefCell, fmt, sync::Arc};

use crate::{Metrics, level::Level, panics};

/// Receives lines of JSON, on the thread that logs them.
pub type Sink = Arc<dyn Fn(&str) + Send + Sync>;

/// The metrics and the log of one member.
#[derive(Clone)]
pub struct Scope(Arc<Parts>);

struct Parts {
    metrics: Metrics,
    log: Option<(Level, Sink)>,
}

thread_local! {
    static CURRENT: RefCell<Option<Scope>> = const { RefCell::new(None) };
}

impl Scope {
    /// A scope with new metrics. `log` is the minimum level and the sink; without it, nothing is logged.
    pub fn new(log: Option<(Level, Sink)>) -> Scope {
        Scope(Arc::new(Parts { metrics: Metrics::new(), log }))
    }

    /// The scope of this thread.
    pub fn current() -> Option<Scope> {
        CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
    }

    pub(crate) fn metrics(&self) -> &Metrics {
        &self.0.metrics
    }

    /// Where lines of this level go.
    pub(crate) fn sink(&self, level: Level) -> Option<&Sink> {
        self.0.log.as_ref().filter(|(min, _)| level >= *min).map(|(_, sink)| sink)
    }
}

impl fmt::Debug for Scope {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Scope").finish_non_exhaustive()
    }
}

/// Runs `work` in a scope, and then restores the previous scope.
pub fn within<T>(scope: Option<Scope>, work: impl FnOnce() -> T) -> T {
    struct Restore(Option<Scope>);
    impl Drop for Restore {
        fn drop(&mut self) {
            CURRENT.set(self.0.take());
        }
    }
    let _before = Restore(CURRENT.replace(scope));
    work()
}

/// Wraps the body of a new thread, so that it inherits the scope of the current thread.
pub fn inherit<T>(body: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let scope = Scope::current();
    move || {
        // The scope is never reset, so that values dropped when the thread exits still belong to it.
        CURRENT.set(scope);
        panics::watch_thread();
        body()
    }
}

/// Captures this thread's scope, and returns a function that sets it on any thread. For a runtime's thread pools.
pub fn handed_on() -> impl Fn() + Send + Sync + 'static {
    let scope = Scope::current();
    move || {
        CURRENT.set(scope.clone());
        panics::watch_thread();
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::Mutex, thread};

    use super::*;
    use crate::{log, metrics};

    #[test]
    fn only_threads_that_inherit_a_scope_count_and_log_in_it() {
        let lines = Arc::new(Mutex::new(Vec::new()));
        let kept = Arc::clone(&lines);
        let sink: Sink = Arc::new(move |line| kept.lock().unwrap().push(line.to_owned()));
        let one = Scope::new(Some((Level::Warn, sink)));
        let other = Scope::new(None);
        let work = || {
            metrics().mvcc_put_total.inc();
            log!(Info, "below the level");
            log!(Warn, "a word");
        };
        within(Some(one.clone()), || {
            thread::spawn(inherit(work)).join().unwrap();
            thread::spawn(work).join().unwrap();
            within(Some(other.clone()), work);
            work();
        });
        work();
        assert_eq!([one, other].map(|scope| scope.metrics().mvcc_put_total.value()), [2, 1]);
        let lines = lines.lock().unwrap();
        assert!(lines.len() == 2 && lines.iter().all(|line| line.contains("a word")), "{lines:?}");
    }
}
