//! Rules for IP addresses, shared by services, endpoints, nodes and the `networking.k8s.io` kinds.

use std::net::IpAddr;

use crate::prelude::*;

/// Refuses an address whose meaning differs from machine to machine, such as a loopback address.
pub(crate) fn routable(text: Text<'_>, e: &mut Errors) {
    let why = match parse_ip(text.get()) {
        None => return,
        Some(address) if address.is_unspecified() => &format!("may not be unspecified ({text})"),
        Some(address) if address.is_loopback() => "may not be in the loopback range (127.0.0.0/8, ::1/128)",
        Some(address) if is_link_local(address) => {
            "may not be in the link-local range (169.254.0.0/16, fe80::/10)"
        }
        Some(address) if is_link_local_multicast(address) => {
            "may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)"
        }
        Some(_) => return,
    };
    e.invalid(text, why);
}

fn is_link_local(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    }
}

fn is_link_local_multicast(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => address.octets().starts_with(&[224, 0, 0]),
        IpAddr::V6(address) => address.segments()[0] & 0xff0f == 0xff02,
    }
}

/// Refuses an IP address where a host name is expected.
pub(crate) fn not_an_address(host: Text<'_>, e: &mut Errors) {
    e.check(host).that(parse_ip(host.get()).is_none(), "must be a DNS name, not an IP address");
}

/// Validates the address and the name under which a load balancer is reached.
pub(crate) fn balancer(ip: Text<'_>, hostname: Text<'_>, e: &mut Errors) {
    e.check(ip).optional().format(Format::LegacyIp);
    e.check(hostname).optional().format(Format::DnsSubdomain);
    not_an_address(hostname, e);
}

/// Warns about an address that is not in canonical form.
pub(crate) fn warn_ip(text: Text<'_>, w: &mut Warnings) {
    let given = text.get();
    let Some(address) = parse_ip(given).filter(|address| address.to_string() != given) else { return };
    let why = match address {
        IpAddr::V4(_) => format!("non-standard IP address {given:?} is invalid: use \"{address}\""),
        IpAddr::V6(_) => {
            format!("IPv6 address {given:?} should be in RFC 5952 canonical format (\"{address}\")")
        }
    };
    w.at(text, why);
}

/// Warns about an IPv6 network that is not in canonical form. Other unusual ways to write a network are errors.
pub(crate) fn warn_cidr(text: Text<'_>, w: &mut Warnings) {
    let given = text.get();
    if let Some(cidr) = Cidr::parse(given).filter(|cidr| !cidr.is_ipv4() && cidr.to_string() != given) {
        w.at(text, format!("IPv6 CIDR value {given:?} should be in RFC 5952 canonical format (\"{cidr}\")"));
    }
}
