//! The names of drivers, pools and attributes.
//!
//! Kubernetes words the same error differently for older and newer fields, so some names have two rules.

use golang::quote;

use crate::prelude::*;

const DRIVER_LETTERS_MAX: usize = 63;
const POOL_BYTES_MAX: usize = 253;
const IDENTIFIER_BYTES_MAX: usize = 32;

/// Validates a driver name in a slice, a device status or a device selector.
pub(super) fn driver(name: Text<'_>, e: &mut Errors) {
    if e.check(name).not_empty().ok() {
        domain(&name.field_path(), name.get(), e);
    }
}

/// Capitals are tolerated.
fn domain(at: &Path, name: &str, e: &mut Errors) {
    if name.len() > DRIVER_LETTERS_MAX {
        e.too_long(at, DRIVER_LETTERS_MAX);
    }
    Format::DnsSubdomain
        .problems(&name.to_lowercase())
        .into_iter()
        .for_each(|why| e.invalid_value(at, name, why));
}

/// A driver in a configuration or an allocation.
pub(super) fn configured_driver(name: Text<'_>, e: &mut Errors) {
    if !e.check(name).required().ok() {
        return;
    }
    for why in Format::DnsSubdomain.problems(&name.get().to_ascii_lowercase()) {
        let why = why
            .replace("a lowercase RFC", "an RFC")
            .replace("lower case ", "")
            .replace("'example", "'Example");
        e.invalid(name, why);
    }
    if name.get().chars().count() > DRIVER_LETTERS_MAX {
        let message = format!("Too long: may not be more than {DRIVER_LETTERS_MAX} characters");
        e.push(Cause { message, ..Cause::too_long(name.field_path(), DRIVER_LETTERS_MAX) });
    }
}

pub(super) fn warn_of_capitals(driver: Text<'_>, w: &mut Warnings) {
    if driver.get().chars().any(char::is_uppercase) {
        w.at(
            driver,
            format!(
                "driver names should be lowercase; {} contains uppercase characters",
                quote(driver.get())
            ),
        );
    }
}

/// Subdomains with slashes between them.
pub(super) fn pool(name: Text<'_>, e: &mut Errors) {
    if e.check(name).not_empty().ok() {
        e.check(name).max_bytes(POOL_BYTES_MAX);
        name.get().split('/').for_each(|part| e.format(name, part, Format::DnsSubdomain));
    }
}

/// A pool in an allocation.
pub(super) fn allocated_pool(name: Text<'_>, e: &mut Errors) {
    e.check(name).required().max_bytes(POOL_BYTES_MAX);
    for (index, part) in name.get().split('/').enumerate().filter(|_| name.is_set()) {
        if part.is_empty() {
            e.invalid(name, format!("segment {index}: must not be empty"));
            continue;
        }
        for why in Format::DnsSubdomain.problems(part) {
            e.invalid_value(name, part, format!("segment {index}: {why}"));
        }
    }
}

fn identifier(at: &Path, name: &str, e: &mut Errors) {
    if name.len() > IDENTIFIER_BYTES_MAX {
        e.too_long(at, IDENTIFIER_BYTES_MAX);
    }
    e.format(at, name, Format::CIdentifier);
}

/// The key of an attribute or a capacity: an identifier, optionally prefixed with a domain. Kubernetes does not
/// validate a name with several slashes.
pub(super) fn attribute(at: &Path, name: &str, e: &mut Errors) {
    match name.split_once('/') {
        None => identifier(at, name, e),
        Some((_, rest)) if rest.contains('/') => {}
        Some((first, rest)) => {
            match first {
                "" => e.invalid_value(at, "", "the domain must not be empty"),
                _ => domain(at, first, e),
            }
            match rest {
                "" => e.invalid_value(at, "", "the name must not be empty"),
                _ => identifier(at, rest, e),
            }
        }
    }
}

/// An attribute in a constraint, where it needs its domain.
pub(super) fn attribute_with_domain(name: Text<'_>, e: &mut Errors) {
    let at = &name.field_path();
    match name.get().split_once('/') {
        _ if !name.is_set() => {}
        None => {
            identifier(at, name.get(), e);
            e.invalid(name, "a fully qualified name must be a domain and a name separated by a slash");
        }
        Some((_, rest)) if rest.contains('/') => {}
        Some((first, rest)) => {
            if first.len() > DRIVER_LETTERS_MAX {
                e.too_long(at, DRIVER_LETTERS_MAX);
            }
            let problems = match first {
                "" => vec!["prefix must not be empty".to_owned()],
                _ => {
                    Format::DnsSubdomain.problems(first).iter().map(|why| format!("prefix: {why}")).collect()
                }
            };
            problems.into_iter().for_each(|why| e.invalid_value(at, first, why));
            match rest {
                "" => e.invalid_value(at, "", "name must not be empty"),
                _ => identifier(at, rest, e),
            }
        }
    }
}

/// The identifier of one share of a device.
pub(super) fn share(id: Text<'_>, e: &mut Errors) {
    let is_uuid = id.get().split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && id.get().bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f' | b'-'));
    e.check(id).that(is_uuid, "must be a lowercase UUID in 8-4-4-4-12 format");
}
