//! The Kubernetes API on an etcd v3 store. `kubectl`, client-go and controllers can use it as they would
//! kube-apiserver.
//!
//! The built-in kinds are tables in `kube_model`, which one generic engine reads. Objects are stored in the format
//! of kube-apiserver. [`start`] serves the API with the [`Settings`] of a command line.
//!
//! # Paths
//!
//! - **an object of Kubernetes**: `apiserver::handler` → `engine::pipeline` → compare-and-put through
//!   `kube-storage` (`crates/kubernetes/README.md`). Lists and watches come from its watch cache. `background` has the
//!   controllers, such as garbage collection. With `--data-dir`, `mainstay::apiserver` starts a member in its own
//!   process, and uses it as the store.

mod aggregated;
mod backend_tls;
mod background;
mod cells;
mod cluster;
mod discovery;
mod documents;
mod encryption;
mod engine;
mod expiry;
mod findings;
mod flow_control;
mod followed;
mod handler;
mod health;
mod in_flight;
mod list_options;
mod list_writer;
mod media;
mod memory;
mod metrics;
mod node_index;
mod offline;
mod openapi_cache;
mod past;
mod proxy;
mod quota;
mod ranges;
mod readiness;
mod registry;
mod roles;
mod runtime_config;
mod server;
mod settings;
mod survey;
mod tag;
#[cfg(test)]
mod testing;
mod view;
mod workers;

pub use kube_model::release::Release;
pub use kube_storage::Frozen;
pub use server::{
    ApiServer, StartError,
    check::{Report, check},
    start,
};
pub use settings::{Authorization, CONTROLLERS_VARIABLE, Command, Program, Settings, VERSION_VARIABLE};

/// Reads the tables of the built-in kinds. [`start`] does this, too. To start faster, a program can call this on another
/// thread while it does other work.
pub fn read_tables() {
    std::sync::LazyLock::force(&kube_model::types::TYPES);
}
