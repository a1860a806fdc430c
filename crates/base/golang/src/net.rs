//! Chooses among the addresses of a host.

use std::net::IpAddr;

/// Picks the same address as Go's `net.ResolveTCPAddr`: the first IPv4 address, or else the first address. Members
/// are identified by this address.
pub fn preferred_address(addresses: impl Iterator<Item = IpAddr>) -> Option<IpAddr> {
    let addresses: Vec<IpAddr> = addresses.collect();
    addresses.iter().find(|address| address.is_ipv4()).or(addresses.first()).copied()
}
