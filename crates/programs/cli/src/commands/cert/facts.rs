//! Reads the subject, the purpose and the expiry of a certificate.

use rcgen::{DistinguishedName, DnType, DnValue, string::PrintableString};
use tls::der::{Certificate, Names, SUBJECT_KEY_ID, element, names};
use x509_cert::{
    der::{Any, Tag, Tagged},
    name::Name,
};

/// The object identifiers of the supported attributes in a subject.
static KINDS: [(&[u8], DnType); 6] = [
    (&[0x55, 0x04, 0x03], DnType::CommonName),
    (&[0x55, 0x04, 0x06], DnType::CountryName),
    (&[0x55, 0x04, 0x07], DnType::LocalityName),
    (&[0x55, 0x04, 0x08], DnType::StateOrProvinceName),
    (&[0x55, 0x04, 0x0a], DnType::OrganizationName),
    (&[0x55, 0x04, 0x0b], DnType::OrganizationalUnitName),
];

/// The contents of a certificate that commands show.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Facts {
    pub(super) names: Names,
    /// The end of its validity, in seconds since 1970.
    pub(super) ends: i64,
    /// Whether it is self-signed, like the certificate of an authority.
    pub(super) own: bool,
    /// Its serial number, in hex.
    pub(super) serial: String,
}

impl Facts {
    /// Reads a certificate; `None` if it is invalid.
    pub(super) fn of(certificate: &[u8]) -> Option<Facts> {
        let fields = Certificate::parse(certificate)?;
        Some(Facts {
            names: names(certificate)?,
            ends: fields.not_after()?,
            own: fields.issuer == fields.subject,
            serial: golang::hex(tls::issued::serial(certificate)?),
        })
    }

    /// Host names and addresses.
    pub(super) fn hosts(&self) -> Vec<String> {
        let addresses = self.names.addresses.iter().map(ToString::to_string);
        self.names.hosts.iter().cloned().chain(addresses).collect()
    }

    /// The purpose. Member certificates have hosts; user certificates only have a name.
    pub(super) fn kind(&self) -> &'static str {
        match (self.own, self.names.hosts.is_empty() && self.names.addresses.is_empty()) {
            (true, true) => "authority",
            (_, true) => "user",
            (_, false) => "member",
        }
    }
}

/// The subject, without its tag and length.
pub(super) fn subject_bytes(certificate: &[u8]) -> Option<&[u8]> {
    Some(Certificate::parse(certificate)?.subject)
}

/// The subject key identifier of a certificate (RFC 5280, 4.2.1.2), if it has one.
pub(super) fn key_id(certificate: &[u8]) -> Option<&[u8]> {
    Some(element(Certificate::parse(certificate)?.extension(SUBJECT_KEY_ID)?)?.1)
}

/// The subject of a certificate, in a form that reproduces it byte for byte. `None` if it has parts that are not
/// supported.
pub(super) fn subject(certificate: &[u8]) -> Option<DistinguishedName> {
    let name: Name = Any::new(Tag::Sequence, subject_bytes(certificate)?).ok()?.decode_as().ok()?;
    let mut subject = DistinguishedName::new();
    for set in name.iter_rdn() {
        let attribute = set.iter().next().filter(|_| set.len() == 1)?;
        let text = std::str::from_utf8(attribute.value.value()).ok()?;
        let value = match attribute.value.tag() {
            Tag::Utf8String => DnValue::Utf8String(text.to_owned()),
            Tag::PrintableString => DnValue::PrintableString(PrintableString::try_from(text).ok()?),
            _ => return None,
        };
        let (_, kind) = KINDS.iter().find(|(known, _)| *known == attribute.oid.as_bytes())?;
        if subject.get(kind).is_some() {
            return None;
        }
        subject.push(kind.clone(), value);
    }
    Some(subject)
}
