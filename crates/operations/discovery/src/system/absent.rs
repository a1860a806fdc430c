//! Takes the place of the resolver in a build without the feature `dns`.

use std::{io, net::IpAddr};

use crate::srv::{Names, Service};

/// A resolver that cannot be created.
pub enum SystemNames {}

impl SystemNames {
    /// # Errors
    /// Always fails, with the name of the binary's feature.
    pub fn new() -> io::Result<SystemNames> {
        Err(io::Error::new(
            io::ErrorKind::Unsupported,
            usertext::needs_feature("--discovery-srv", "discovery"),
        ))
    }
}

impl Names for SystemNames {
    async fn services(&self, _: &str) -> io::Result<Vec<Service>> {
        match *self {}
    }

    async fn address(&self, _: &str) -> io::Result<IpAddr> {
        match *self {}
    }
}
