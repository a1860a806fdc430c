//! Metrics with etcd's names, and logs in the format of zap.
//!
//! Metrics are atomic numbers in [`metrics()`]. One table contains their names, types, labels and buckets,
//! and a test compares it with contract/metrics.tsv. Logs are lines of JSON (`level, ts, caller, msg, ...`),
//! written by a separate thread, so that requests never wait for them.
//! Other programs have their own metrics, which are [`Declared`].
//! Members that share a process have a [`scope`] each. [`panics`] counts panics, and makes them fail tests.
//!
//! The spans of traces have their own queue ([`span`]), and the crate `traces` sends them.

mod declared;
mod level;
pub mod log;
mod metric;
mod metrics;
pub mod panics;
mod process;
pub mod profile;
mod render;
pub mod scope;
pub mod span;
mod thread_metrics;

pub use declared::Declared;
pub use metric::{Counter, Family, Gauge, Histogram, OTHER};
pub use metrics::{Described, Metrics};
pub use process::{fd_limit, open_fds};
pub use thread_metrics::{ThreadMetrics, metrics, page};
