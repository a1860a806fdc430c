//! Types that all crates share: revisions, ids, key ranges, moments and raft records.
//!
//! This crate has no I/O and no wire formats, with one exception: [`Revision`] has a storage encoding, which defines
//! the sort order of revisions.
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod bucket;
pub mod defaults;
mod id;
mod moment;
pub mod mutant;
pub mod raft;
mod range;
mod revision;
mod write;

pub use id::{ClusterId, LeaseId, MemberId};
pub use moment::Moment;
pub use range::KeyRange;
pub use revision::{REVISION_KEY_LEN, Revision, TOMBSTONE_KEY_LEN};
pub use write::Write;
