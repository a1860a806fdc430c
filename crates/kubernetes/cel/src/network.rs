//! Functions on IP addresses and networks.

use std::net::IpAddr;

use golang::quote;

use super::value::{Outcome, Val};

fn address(text: &str) -> Option<IpAddr> {
    let address: IpAddr = text.parse().ok()?;
    // IPv4-mapped IPv6 addresses are not allowed.
    match address {
        IpAddr::V6(six) if six.to_ipv4_mapped().is_some() => None,
        address => Some(address),
    }
}

fn network(text: &str) -> Option<(IpAddr, u8)> {
    let (host, length) = text.split_once('/')?;
    let host = address(host)?;
    let max = if host.is_ipv4() { 32 } else { 128 };
    // Lengths such as `+8` or `08` are invalid.
    let length = length.parse().ok().filter(|known: &u8| *known <= max && known.to_string() == length)?;
    Some((host, length))
}

/// The bits of an address as a number, and their count.
fn bits(address: IpAddr) -> (u128, u8) {
    match address {
        IpAddr::V4(four) => (u128::from(u32::from(four)), 32),
        IpAddr::V6(six) => (u128::from(six), 128),
    }
}

/// Clears all bits of the address after the prefix.
fn masked(address: IpAddr, length: u8) -> IpAddr {
    let (all, width) = bits(address);
    let dropped = u32::from(width - length);
    let cleared = if length == 0 { 0 } else { all >> dropped << dropped };
    match address {
        IpAddr::V4(_) => IpAddr::V4((cleared as u32).into()),
        IpAddr::V6(_) => IpAddr::V6(cleared.into()),
    }
}

fn contains(network: IpAddr, length: u8, address: IpAddr) -> bool {
    network.is_ipv4() == address.is_ipv4() && masked(network, length) == masked(address, length)
}

pub(super) fn call<'v>(name: &str, args: &[Val<'v>]) -> Option<Outcome<'v>> {
    let as_address = |value: &Val<'v>| match value {
        Val::Address(address) => Some(*address),
        Val::Text(text) => address(text),
        _ => None,
    };
    let as_network = |value: &Val<'v>| match value {
        Val::Network(address, length) => Some((*address, *length)),
        Val::Text(text) => network(text),
        _ => None,
    };
    Some(match (name, args) {
        ("ip", [Val::Text(text)]) => address(text).map(Val::Address).ok_or_else(|| {
            format!("IP Address {} parse error during conversion from string", quote(text)).into()
        }),
        ("isIP", [Val::Text(text)]) => Ok(Val::Bool(address(text).is_some())),
        ("ip.isCanonical", [Val::Text(text)]) => match address(text) {
            Some(address) => Ok(Val::Bool(address.to_string() == **text)),
            None => {
                Err(format!("IP Address {} parse error during conversion from string", quote(text)).into())
            }
        },
        ("cidr", [Val::Text(text)]) => {
            network(text).map(|(address, length)| Val::Network(address, length)).ok_or_else(|| {
                format!("network address parse error during conversion from string: {}", quote(text)).into()
            })
        }
        ("isCIDR", [Val::Text(text)]) => Ok(Val::Bool(network(text).is_some())),
        ("containsIP", [Val::Network(own, length), other]) => {
            let other = as_address(other);
            other
                .map(|other| Val::Bool(contains(*own, *length, other)))
                .ok_or_else(|| "IP Address parse error during conversion from string".into())
        }
        ("containsCIDR", [Val::Network(own, length), other]) => {
            let other = as_network(other);
            other
                .map(|(inner, longer)| Val::Bool(longer >= *length && contains(*own, *length, inner)))
                .ok_or_else(|| "network address parse error during conversion from string".into())
        }
        ("ip", [Val::Network(address, _)]) => Ok(Val::Address(*address)),
        ("masked", [Val::Network(address, length)]) => Ok(Val::Network(masked(*address, *length), *length)),
        ("prefixLength", [Val::Network(_, length)]) => Ok(Val::Int(i64::from(*length))),
        (_, [Val::Address(address)]) => property(name, *address)?,
        _ => return None,
    })
}

fn property<'v>(name: &str, address: IpAddr) -> Option<Outcome<'v>> {
    let is_multicast = match address {
        IpAddr::V4(four) => four.octets()[..3] == [224, 0, 0],
        IpAddr::V6(six) => six.segments()[0] & 0xff0f == 0xff02,
    };
    let is_unicast = match address {
        IpAddr::V4(four) => four.is_link_local(),
        IpAddr::V6(six) => six.is_unicast_link_local(),
    };
    let is_broadcast = matches!(address, IpAddr::V4(four) if four.is_broadcast());
    Some(Ok(match name {
        "family" => Val::Int(if address.is_ipv4() { 4 } else { 6 }),
        "isUnspecified" => Val::Bool(address.is_unspecified()),
        "isLoopback" => Val::Bool(address.is_loopback()),
        "isLinkLocalMulticast" => Val::Bool(is_multicast),
        "isLinkLocalUnicast" => Val::Bool(is_unicast),
        "isGlobalUnicast" => Val::Bool(
            !address.is_unspecified()
                && !address.is_loopback()
                && !address.is_multicast()
                && !is_unicast
                && !is_broadcast,
        ),
        _ => return None,
    }))
}
