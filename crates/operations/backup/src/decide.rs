//! All decision logic of backups, without files, sockets or clocks: the names and the list of stored objects, which
//! objects a restore needs, what can be restored, what can be removed, and when a full backup is due.
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub(crate) mod catalogue;
pub(crate) mod chain;
pub(crate) mod checksum;
pub(crate) mod coverage;
pub(crate) mod delta;
pub(crate) mod feed;
pub(crate) mod follow;
pub(crate) mod fork;
pub(crate) mod fulls;
pub(crate) mod jobs;
pub(crate) mod jump;
pub(crate) mod later;
pub(crate) mod leases;
pub(crate) mod memory;
pub(crate) mod names;
pub(crate) mod obstacle;
pub(crate) mod retention;
pub(crate) mod rival;
pub(crate) mod schedule;
pub(crate) mod stamp;
pub(crate) mod thin;
pub(crate) mod time;
pub(crate) mod users;
pub(crate) mod writer;
