//! A member, or a cluster for tests, inside another program's process: the interface of this library.

pub(crate) mod builder;
pub(crate) mod error;
pub(crate) mod member;
pub(crate) mod port;
pub(crate) mod sockets;
pub(crate) mod temporary;
pub(crate) mod test_cluster;
