//! Defects for which Go rejects a single certificate, although `webpki` accepts or ignores them.

use std::{
    collections::BTreeSet,
    net::{Ipv4Addr, Ipv6Addr},
};

use crate::der::{self, Certificate, DNS_NAME, EMAIL, Extension, INTEGER, IP_ADDRESS, URI};

/// Extensions that must not be critical (RFC 5280, 4.2): both key identifiers, and authority information access.
const NEVER_CRITICAL: [&[u8]; 3] =
    [der::SUBJECT_KEY_ID, &[0x55, 0x1d, 0x23], &[0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x01, 0x01]];

/// Parses a certificate.
///
/// # Errors
/// Returns what is malformed, worded to complete a sentence about the certificate.
pub(super) fn parse(bytes: &[u8]) -> Result<Certificate<'_>, &'static str> {
    let certificate = Certificate::parse(bytes).ok_or("cannot be parsed")?;
    let require = |holds: bool, fault| if holds { Ok(()) } else { Err(fault) };
    require(der::unsigned(certificate.serial).is_some(), "has a negative serial number")?;
    require(
        has_valid_texts(certificate.subject) && has_valid_texts(certificate.issuer),
        "has a subject or an issuer with an invalid string",
    )?;
    let mut ids = BTreeSet::new();
    for Extension { id, critical, .. } in &certificate.extensions {
        require(ids.insert(*id), "has an extension twice")?;
        require(
            !critical || !NEVER_CRITICAL.contains(id),
            "has a critical extension that must not be critical",
        )?;
    }
    let all = |id, is_valid: fn(u8, &[u8]) -> bool| {
        certificate.items(id).is_some_and(|items| items.into_iter().all(|(tag, item)| is_valid(tag, item)))
    };
    require(
        all(der::BASIC_CONSTRAINTS, |tag, digits| tag != INTEGER || der::unsigned(digits).is_some()),
        "has invalid basic constraints",
    )?;
    require(all(der::EXTENDED_KEY_USAGE, |tag, _| tag == der::OID), "has an invalid extended key usage")?;
    require(all(der::ALTERNATIVE_NAMES, is_valid_name), "has an invalid alternative name")?;
    require(
        all(der::ALTERNATIVE_NAMES, |tag, name| tag != IP_ADDRESS || !is_mapped(name)),
        "has an IPv4-mapped address; reissue it with the plain IPv4 address",
    )?;
    if certificate.extension(der::NAME_CONSTRAINTS).is_some() {
        let bases = constraints(&certificate).unwrap_or_default();
        let are_valid = !bases.is_empty() && bases.iter().all(|(tag, base)| is_valid_constraint(*tag, base));
        require(are_valid, "has invalid name constraints")?;
    }
    Ok(certificate)
}

/// Whether a certificate has a critical extension that is unknown, or that consists of unknown kinds of names.
pub(super) fn has_unknown_critical_extension(certificate: &Certificate<'_>) -> bool {
    let is_known = |(tag, _): &(u8, &[u8])| [EMAIL, DNS_NAME, URI, IP_ADDRESS].contains(tag);
    certificate.extensions.iter().filter(|extension| extension.critical).any(|extension| match extension.id {
        der::ALTERNATIVE_NAMES => {
            !certificate.items(extension.id).is_some_and(|names| names.iter().any(is_known))
        }
        der::NAME_CONSTRAINTS => !constraints(certificate).is_some_and(|bases| bases.iter().all(is_known)),
        der::KEY_USAGE
        | der::BASIC_CONSTRAINTS
        | der::CRL_DISTRIBUTION_POINTS
        | der::POLICIES
        | der::POLICY_MAPPINGS
        | der::POLICY_CONSTRAINTS
        | der::EXTENDED_KEY_USAGE
        | der::INHIBIT_ANY_POLICY => false,
        _ => true,
    })
}

/// Whether all alternative names have the form that name constraints need. Go requires this of every name
/// below a constraint, even if the constraint is for a different kind of name.
pub(super) fn has_comparable_names(certificate: &Certificate<'_>) -> bool {
    let is_comparable = |(tag, name): (u8, &[u8])| {
        let text = String::from_utf8_lossy(name);
        match tag {
            DNS_NAME => is_domain(name),
            EMAIL => text.split_once('@').is_some_and(|(user, domain)| {
                !user.is_empty() && is_domain(user.as_bytes()) && is_domain(domain.as_bytes())
            }),
            URI => {
                let host = host_of(&text).split(':').next().unwrap_or_default();
                !host.is_empty() && !host.starts_with('[') && host.parse::<Ipv4Addr>().is_err()
            }
            _ => true,
        }
    };
    certificate.items(der::ALTERNATIVE_NAMES).is_some_and(|names| names.into_iter().all(is_comparable))
}

/// Whether an address is like `::ffff:192.0.2.7`. It names an IPv4 host, but would escape the constraints for IPv4.
fn is_mapped(address: &[u8]) -> bool {
    <[u8; 16]>::try_from(address).is_ok_and(|bytes| Ipv6Addr::from(bytes).to_ipv4_mapped().is_some())
}

/// The host and the port of a URI; empty if it has none.
fn host_of(uri: &str) -> &str {
    let rest = uri.split_once(':').and_then(|(_, rest)| rest.strip_prefix("//")).unwrap_or_default();
    rest.split(['/', '?', '#']).next().and_then(|authority| authority.rsplit('@').next()).unwrap_or_default()
}

fn has_valid_texts(name: &[u8]) -> bool {
    der::attributes(name).is_some_and(|all| all.iter().all(|attribute| attribute.text().is_some()))
}

fn is_valid_name(tag: u8, name: &[u8]) -> bool {
    match tag {
        EMAIL | DNS_NAME => name.is_ascii(),
        URI => name.is_ascii() && is_domain(host_of(&String::from_utf8_lossy(name)).as_bytes()),
        IP_ADDRESS => matches!(name.len(), 4 | 16),
        _ => true,
    }
}

/// The permitted and the excluded names of the name constraints, with their tags.
fn constraints<'a>(certificate: &Certificate<'a>) -> Option<Vec<(u8, &'a [u8])>> {
    let mut bases = Vec::new();
    for (_, subtrees) in certificate.items(der::NAME_CONSTRAINTS)? {
        for (_, subtree) in der::elements(subtrees)? {
            let (tag, base, _) = der::element(subtree)?;
            bases.push((tag, base));
        }
    }
    Some(bases)
}

fn is_valid_constraint(tag: u8, base: &[u8]) -> bool {
    match tag {
        DNS_NAME | URI => is_domain(base.strip_prefix(b".").unwrap_or(base)),
        EMAIL => base.is_ascii(),
        // An address and a netmask, whose one bits must be contiguous.
        IP_ADDRESS => {
            let (address, mask) = base.split_at(base.len() / 2);
            let bits = mask.iter().flat_map(|byte| (0..8).map(move |bit| byte << bit < 0x80));
            matches!(base.len(), 8 | 32) && bits.is_sorted() && !is_mapped(address)
        }
        _ => true,
    }
}

/// Whether a name is empty, or has only labels of visible ASCII characters.
fn is_domain(name: &[u8]) -> bool {
    let is_label = |label: &[u8]| !label.is_empty() && label.iter().all(u8::is_ascii_graphic);
    name.is_empty() || name.split(|byte| *byte == b'.').all(is_label)
}
