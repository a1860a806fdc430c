//! Reads the issuer and the serial numbers of a revocation list (RFC 5280, 5.1).
//!
//! etcd uses only the serial numbers, so extensions are skipped. `webpki` refuses lists that common tools write: those
//! without extensions, delta lists, and some distribution points.

use super::{GENERALIZED_TIME, INTEGER, SEQUENCE, UTC_TIME, element, elements};

/// The tag of the list's own extensions.
const EXTENSIONS: u8 = 0xa0;

/// Nothing in it is verified.
pub(crate) struct RevocationList<'a> {
    pub(crate) issuer: &'a [u8],
    pub(crate) serials: Vec<&'a [u8]>,
}

impl<'a> RevocationList<'a> {
    /// Returns `None` if these bytes do not begin with a revocation list.
    pub(crate) fn parse(bytes: &'a [u8]) -> Option<RevocationList<'a>> {
        let (SEQUENCE, content, _) = element(bytes)? else { return None };
        let (SEQUENCE, fields, _) = element(content)? else { return None };
        let fields = elements(fields)?;
        let ([(INTEGER, _), fields @ ..] | fields) = &fields[..];
        let [(SEQUENCE, _), (SEQUENCE, issuer), (UTC_TIME | GENERALIZED_TIME, _), rest @ ..] = fields else {
            return None;
        };
        let ([(UTC_TIME | GENERALIZED_TIME, _), rest @ ..] | rest) = rest;
        let ([rest @ .., (EXTENSIONS, _)] | rest) = rest;
        let entries = match rest {
            [] => Vec::new(),
            [(SEQUENCE, entries)] => elements(entries)?,
            _ => return None,
        };
        let serial = |(tag, entry)| match (tag, element(entry)?) {
            (SEQUENCE, (INTEGER, serial, _)) => Some(serial),
            _ => None,
        };
        Some(RevocationList { issuer, serials: entries.into_iter().map(serial).collect::<Option<_>>()? })
    }
}
