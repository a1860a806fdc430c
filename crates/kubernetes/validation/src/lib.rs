//! Validation of writes: a strategy for each built-in kind, and the schemas of custom resources.
//!
//! [`Write`] applies the strategy of a resource. The strategies are in `kinds/`, one file or directory for each kind,
//! and are written with the rules in `errors/`.

mod custom;
pub mod definitions;
mod errors;
pub mod kinds;
mod metadata;
mod prelude;
mod schema;
mod strategy;
#[cfg(test)]
mod testing;
mod write;
mod x509;

pub use strategy::{Context, Options, Rules};
pub use write::Write;
pub use x509::weak_key;
