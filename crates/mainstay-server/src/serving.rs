//! The network servers of a member, and the routes that need its findings.

pub(crate) mod network;
pub(crate) mod scrape;
pub(crate) mod site;
