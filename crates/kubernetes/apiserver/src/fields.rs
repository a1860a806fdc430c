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
pub(crate) mod node;
mod overlay;
mod set;

pub(crate) use manage::{Applied, apply, nothing, update};
pub(crate) use node::Node;
pub(crate) use overlay::overlay;

#[cfg(test)]
mod tests;
