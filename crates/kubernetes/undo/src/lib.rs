//! Writes earlier objects of Kubernetes back into the store, below a running API server.
//!
//! `backup::undo` finds the earlier versions, with [`Object::links`] for the cascade of a deletion, and with a
//! [`Selection`] for a namespace. [`States::gather`] reads what they meet in the cluster. [`Plan::new`] decides what is
//! written and in which order, and [`Plan::write`] does it.

mod error;
mod gather;
mod objects;
mod plan;
mod selection;
mod write;

pub use self::{
    error::Error,
    gather::{Reader, States, Wanted},
    objects::{DEFINITIONS, Object, encode, split},
    plan::{Obstacle, Outcome, Plan, Request, Step},
    selection::Selection,
};
