//! The implementations of the commands, one file for each family.

pub(crate) mod backup;
pub(crate) mod bench;
pub(crate) mod cert;
pub(crate) mod compact;
pub(crate) mod debug;
pub(crate) mod disk;
pub(crate) mod doctor;
pub(crate) mod du;
pub(crate) mod encryption;
mod findings;
pub(crate) mod fleet;
pub(crate) mod history;
pub(crate) mod keys;
pub(crate) mod leases;
pub(crate) mod locks;
pub(crate) mod member;
mod placement;
pub(crate) mod quota;
pub(crate) mod recover;
mod releases;
mod reports;
mod space_pages;
pub(crate) mod status;
pub(crate) mod top;
pub(crate) mod transfer;
pub(crate) mod txn;
pub(crate) mod watch;
