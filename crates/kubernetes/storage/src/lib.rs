//! Where the objects of the Kubernetes API are kept.
//!
//! A [`Store`] reads and writes keys in a cluster of etcd's v3 API, or in memory for tests. Its [`Cache`] follows all
//! of them with one watch, and keeps the objects, the history and the watchers of each resource apart. Objects stay
//! in their stored form. Some resources can be in [other stores](Store::with_overrides). This crate knows no rules of kinds.

mod backend;
mod cache;
mod cluster;
mod error;
mod event;
mod gate;
mod history;
mod keys;
mod memory;
mod object;
mod snapshot;
mod store;
#[cfg(test)]
mod suite;
mod tree;
mod watchers;

// The suite is also compiled into the tests that have a cluster, so it names this crate as they do.
#[cfg(test)]
extern crate self as kube_storage;

pub use backend::{Outcome, Seen, Write};
pub use cache::{Cache, Follower, Statistics, Watcher};
pub use error::Error;
pub use event::{Encoding, Event};
pub use gate::{Gate, Passage};
pub use mainstay_client::{Entry, LeaseId, Revision, Value};
pub use object::{Object, Selection};
pub use snapshot::{Objects, Snapshot};
pub use store::{At, Followers, Observer, Options, Store};
pub use watchers::{NODE, Scope};

/// An entry as the decoders take it.
pub fn raw(entry: &Entry) -> kube_model::codec::Raw<'_> {
    kube_model::codec::Raw { key: &entry.key, bytes: &entry.value, revision: entry.mod_revision.0 }
}
