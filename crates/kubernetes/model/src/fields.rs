//! The field manager: tracks which manager owns which fields of an object, and implements server-side apply.
//!
//! - `manager`: the two writes, [`FieldManager::update`] and [`FieldManager::apply`]
//! - `owners`: the entries of `metadata.managedFields`
//! - `set`: sets of fields, in the format of these entries
//! - `node`: how the parts of an object are merged
//! - `check`: whether a configuration fits its schema
//! - `compare`: the fields that have changed, and the fields that a configuration sets
//! - `merge`: merges a configuration into an object
//! - `prune`: removes the fields that a manager no longer applies
//! - `conflicts`: the error for fields of other managers
//! - `last_applied`: the upgrade from client-side apply
//! - `scale`: maps the owners of the replica count between an object and its `Scale`
//! - `overlay`: merges a configuration without owners

mod check;
mod compare;
mod conflicts;
mod last_applied;
mod manager;
mod merge;
mod node;
mod overlay;
mod owners;
mod prune;
mod scale;
mod set;

pub use manager::{Conversion, FieldManager, OneVersion, Version, Versions};
pub use node::Node;
pub use overlay::overlay;
pub use owners::unreadable_owners;
pub use scale::Replicas;

use crate::catalog::Resource;

/// Calls `work` with the schema of the resource.
pub fn with_node<T>(resource: &Resource, work: impl FnOnce(Node<'_>) -> T) -> T {
    work(Node::of_schema(&resource.schema))
}

#[cfg(test)]
mod tests;
