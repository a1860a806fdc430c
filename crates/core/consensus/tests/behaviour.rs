//! Rules of the algorithm, one per test, with small groups or with single nodes and constructed messages.

mod elections;
mod group;
mod reads;
mod replication;
mod storage;
