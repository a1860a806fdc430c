//! Tests of the whole hub, with a store that is a list of all changes.

mod backing;
mod cost;
mod gather;
mod invariants;
mod large;
mod model;
mod rules;
mod store;
mod world;
