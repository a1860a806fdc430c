//! Writes earlier objects of Kubernetes back into the store, below a running API server.
//!
//! `backup::undo` finds the earlier versions, with [`Object::links`] for the cascade of a deletion, and with a
//! [`Selection`] for a namespace. [`States::gather`] reads what they meet in the cluster. [`Plan::new`] decides what is
//! written and in which order, and [`Plan::write`] does it. [`ApiServer::check`] says what the API server may be unable
//! to read. [`Summary`] shows in a history what has changed.

mod difference;
mod error;
mod gather;
mod objects;
mod outcome;
mod plan;
mod readable;
mod selection;
mod server;
mod summary;
mod write;

pub use self::{
    difference::Field,
    error::Error,
    gather::{Reader, States, Wanted},
    objects::{Object, encode},
    outcome::{Obstacle, Outcome},
    plan::{Plan, Request, Step},
    readable::{Findings, Needs, Store},
    selection::Selection,
    server::ApiServer,
    summary::{ObjectChange, ObjectEvent, Summary},
};
