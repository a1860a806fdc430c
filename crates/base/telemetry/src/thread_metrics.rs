//! The metrics that the current thread counts in: those of its member, or else those of the process.

use std::{ops::Deref, sync::OnceLock};

use crate::Metrics;
use crate::{process, scope::Scope};

/// The metrics of this thread's scope, or those of the process if it has none.
pub fn metrics() -> ThreadMetrics {
    ThreadMetrics(Scope::current())
}

/// See [`metrics()`].
#[derive(Debug)]
pub struct ThreadMetrics(Option<Scope>);

impl Deref for ThreadMetrics {
    type Target = Metrics;

    fn deref(&self) -> &Metrics {
        static PROCESS: OnceLock<Metrics> = OnceLock::new();
        self.0.as_ref().map_or_else(|| PROCESS.get_or_init(Metrics::new), Scope::metrics)
    }
}

/// The whole page of `/metrics`: Mainstay's metrics and those of the process, sorted by name.
pub fn page() -> String {
    let mut parts = metrics().rendered();
    parts.extend(process::rendered());
    parts.sort_by_key(|(name, _)| *name);
    parts.into_iter().map(|(_, text)| text).collect()
}
