//! The other members: how this one finds them, joins them, and talks to them.

#[cfg(feature = "discovery")]
pub(crate) mod discover;
pub(crate) mod donor;
pub(crate) mod join;
pub(crate) mod lookout;
pub(crate) mod others;
pub(crate) mod peer_port;
pub(crate) mod peers;
pub(crate) mod replace;
