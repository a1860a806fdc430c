//! Splits a certificate into its fields (RFC 5280, 4.1).

use jiff::civil::{DateTime, datetime};

use super::{
    BOOLEAN, EXTENSIONS, GENERALIZED_TIME, INTEGER, OCTET_STRING, OID, SEQUENCE, UTC_TIME, VERSION, element,
    elements,
};

/// The fields of a certificate, without their tags and lengths. Nothing in them is verified.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Certificate<'a> {
    /// The name of the authority that signed it.
    pub issuer: &'a [u8],
    /// Its own name.
    pub subject: &'a [u8],
    /// The signed part, with its tag and length.
    pub(crate) signed: &'a [u8],
    pub(crate) is_version_1: bool,
    pub(crate) serial: &'a [u8],
    pub(crate) public_key: &'a [u8],
    pub(crate) extensions: Vec<Extension<'a>>,
    validity: &'a [u8],
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Extension<'a> {
    pub(crate) id: &'a [u8],
    pub(crate) critical: bool,
    pub(crate) value: &'a [u8],
}

impl<'a> Certificate<'a> {
    /// Returns `None` if these bytes do not begin with a certificate.
    pub fn parse(bytes: &'a [u8]) -> Option<Certificate<'a>> {
        let (SEQUENCE, content, _) = element(bytes)? else { return None };
        let (SEQUENCE, fields, after) = element(content)? else { return None };
        let fields = elements(fields)?;
        let (is_version_1, fields) = match &fields[..] {
            [(VERSION, _), rest @ ..] => (false, rest),
            all => (true, all),
        };
        let [(INTEGER, serial), _, (_, issuer), (_, validity), (_, subject), (_, public_key), rest @ ..] =
            fields
        else {
            return None;
        };
        let extensions = match rest.iter().find(|(tag, _)| *tag == EXTENSIONS) {
            Some((_, list)) => extensions(list)?,
            None => Vec::new(),
        };
        let signed = &content[..content.len() - after.len()];
        Some(Certificate { issuer, subject, signed, is_version_1, serial, public_key, extensions, validity })
    }

    /// The start of the validity period, in Unix seconds; `None` if that is malformed.
    pub fn not_before(&self) -> Option<i64> {
        seconds(self.validity)
    }

    /// The end of the validity period (inclusive), in Unix seconds; `None` if that is malformed.
    pub fn not_after(&self) -> Option<i64> {
        seconds(element(self.validity)?.2)
    }

    /// The value of an extension, if present.
    pub fn extension(&self, id: &[u8]) -> Option<&'a [u8]> {
        self.extensions.iter().find(|extension| extension.id == id).map(|extension| extension.value)
    }

    /// The items of an extension that is a sequence. Empty if the extension is missing, and `None` if it is malformed.
    pub(crate) fn items(&self, id: &[u8]) -> Option<Vec<(u8, &'a [u8])>> {
        let Some(value) = self.extension(id) else { return Some(Vec::new()) };
        let (SEQUENCE, items, _) = element(value)? else { return None };
        elements(items)
    }
}

fn extensions(list: &[u8]) -> Option<Vec<Extension<'_>>> {
    let (SEQUENCE, list, _) = element(list)? else { return None };
    let extension = |(tag, fields)| match (tag, &elements(fields)?[..]) {
        (SEQUENCE, &[(OID, id), (OCTET_STRING, value)]) => Some(Extension { id, critical: false, value }),
        (SEQUENCE, &[(OID, id), (BOOLEAN, flag), (OCTET_STRING, value)]) => {
            Some(Extension { id, critical: flag != [0], value })
        }
        _ => None,
    };
    elements(list)?.into_iter().map(extension).collect()
}

/// Parses the first element as `YYMMDDHHMMSSZ`, or the same with a year of four digits.
fn seconds(bytes: &[u8]) -> Option<i64> {
    let (tag, text, _) = element(bytes)?;
    let text = std::str::from_utf8(text).ok()?;
    let (year, rest) = match tag {
        UTC_TIME => {
            let year: i16 = text.get(..2)?.parse().ok()?;
            (if year < 50 { 2000 + year } else { 1900 + year }, text.get(2..)?)
        }
        GENERALIZED_TIME => (text.get(..4)?.parse().ok()?, text.get(4..)?),
        _ => return None,
    };
    let part = |at: usize| rest.get(at..at + 2)?.parse::<i8>().ok();
    let time = DateTime::new(year, part(0)?, part(2)?, part(4)?, part(6)?, part(8)?, 0).ok()?;
    // The library's timestamps end before 9999-12-31, which is the date of a certificate that never expires.
    Some(time.duration_since(datetime(1970, 1, 1, 0, 0, 0, 0)).as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_both_forms_of_times() {
        let parse = |tag, text: &str| seconds(&[&[tag, text.len() as u8], text.as_bytes()].concat());
        assert_eq!(parse(UTC_TIME, "700101000000Z"), Some(0));
        assert_eq!(parse(UTC_TIME, "691231235959Z"), Some(-1));
        assert_eq!(parse(UTC_TIME, "261221023300Z"), Some(1_797_820_380));
        assert_eq!(parse(GENERALIZED_TIME, "20240229235959Z"), Some(1_709_251_199));
        assert_eq!(parse(GENERALIZED_TIME, "99991231235959Z"), Some(253_402_300_799));
        assert_eq!(parse(GENERALIZED_TIME, "2024"), None);
        assert_eq!(parse(UTC_TIME, "äöü"), None);
    }
}
