//! Where the objects of the Kubernetes API are kept.
//!
//! A [`Store`] reads and writes keys in a cluster that serves etcd's v3 API, or in memory for tests. Its [`Cache`]
//! follows all keys with one watch, and keeps separate objects, history and watchers for each resource. Objects stay in
//! their stored form. Some resources can be in [other stores](Store::with_overrides). This crate has no kind-specific
//! rules.

mod backend;
mod cache;
mod cluster;
mod error;
mod event;
mod frozen;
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

// The suite is also compiled into the tests that have a cluster, so it must refer to this crate by its external name.
#[cfg(test)]
extern crate self as kube_storage;

pub use backend::{Outcome, Seen, Write};
pub use cache::{Cache, Follower, Statistics, Watcher, cached_bytes};
pub use error::Error;
pub use event::{Encoding, Event};
pub use frozen::Frozen;
pub use gate::{Gate, Passage};
pub use mainstay_client::{Entry, LeaseId, Revision, Value};
pub use object::{Object, Selection};
pub use snapshot::{Objects, Snapshot};
pub use store::{At, Followers, Likely, Observer, Options, Store};
pub use watchers::{NODE, Scope};

/// An entry in the form that the decoders accept.
pub fn raw(entry: &Entry) -> kube_model::codec::Raw<'_> {
    kube_model::codec::Raw { key: &entry.key, bytes: &entry.value, revision: entry.mod_revision.0 }
}
