//! What a write may contain: the rules of the built-in kinds, and the schemas of custom resources.

pub mod definitions;
pub mod expressions;
pub mod kinds;
mod schema;
