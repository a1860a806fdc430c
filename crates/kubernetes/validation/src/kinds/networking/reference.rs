//! References to objects of any kind, from ingresses, ingress classes and IP addresses.

use crate::prelude::*;

/// `kind` is a kind or a resource. Both `kind` and `name` become parts of a URL.
pub(super) fn validate(group: Text<'_>, kind: Text<'_>, name: Text<'_>, e: &mut Errors) {
    e.check(group).optional().format(Format::DnsSubdomain);
    e.check(kind).required().format(Format::PathSegment);
    e.check(name).required().format(Format::PathSegment);
}
