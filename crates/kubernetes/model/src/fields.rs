//! Server-side apply: tracks which manager owns which fields of an object.
//!
//! - `set`: sets of fields, in the format of `metadata.managedFields`
//! - `node`: how parts of an object are merged
//! - `compare`: finds the fields that have changed
//! - `merge`: merges a configuration into an object
//! - `manage`: updates the owners
//! - `overlay`: merges a configuration without owners

mod compare;
mod manage;
mod merge;
pub mod node;
mod overlay;
mod set;

pub use manage::{Applied, apply, nothing, update};
pub use node::Node;
pub use overlay::overlay;

use crate::{
    catalog::{Resource, Schema},
    types::Kind,
};

/// Calls `work` with the schema of the resource.
pub fn with_node<T>(resource: &Resource, work: impl FnOnce(Node<'_>) -> T) -> T {
    match &resource.schema {
        Schema::BuiltIn(id) => {
            let kind = Kind::Struct(*id);
            work(Node::typed(&kind))
        }
        Schema::Custom(schema) => work(Node::schema(&schema.root)),
    }
}

#[cfg(test)]
mod tests;
