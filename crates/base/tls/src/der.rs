//! A minimal DER parser for the contents of certificates. Keys are parsed by libraries.
//!
//! `x509-cert` cannot replace it: its decoder refuses dates before 1970, which Go accepts in a trusted certificate.
//! Also, [`element`] is part of the released API and accepts any tag, which that decoder does not.

mod certificate;
mod revocation_list;

use std::net::IpAddr;

use pkcs1::{RsaPrivateKeyRef, RsaPublicKeyRef, UintRef};
use pkcs8::{
    AlgorithmIdentifierRef, ObjectIdentifier, PrivateKeyInfoRef,
    der::{Decode, SliceReader, asn1::BitStringRef},
};
use rustls_pki_types::PrivateKeyDer;
use sha2::{Digest, Sha256};

pub use self::certificate::Certificate;
pub(crate) use self::{certificate::Extension, revocation_list::RevocationList};

/// Tags (X.690, 8.1.2).
pub(crate) const SEQUENCE: u8 = 0x30;
const SET: u8 = 0x31;
pub(crate) const BOOLEAN: u8 = 0x01;
pub(crate) const INTEGER: u8 = 0x02;
pub(crate) const OID: u8 = 0x06;
const OCTET_STRING: u8 = 0x04;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
const VERSION: u8 = 0xa0;
const EXTENSIONS: u8 = 0xa3;
const UTF8_STRING: u8 = 0x0c;
const NUMERIC_STRING: u8 = 0x12;
const PRINTABLE_STRING: u8 = 0x13;
const T61_STRING: u8 = 0x14;
const IA5_STRING: u8 = 0x16;
const BMP_STRING: u8 = 0x1e;
/// Tags of alternative names (RFC 5280, 4.2.1.6).
pub(crate) const EMAIL: u8 = 0x81;
pub(crate) const URI: u8 = 0x86;
pub(crate) const DNS_NAME: u8 = 0x82;
pub(crate) const IP_ADDRESS: u8 = 0x87;
/// 2.5.4.3
const COMMON_NAME: &[u8] = &[0x55, 0x04, 0x03];
/// 2.5.4.10
const ORGANIZATION: &[u8] = &[0x55, 0x04, 0x0a];
/// The extension that identifies the key: 2.5.29.14
pub const SUBJECT_KEY_ID: &[u8] = &[0x55, 0x1d, 0x0e];
/// 2.5.29.15
pub(crate) const KEY_USAGE: &[u8] = &[0x55, 0x1d, 0x0f];
/// The extension with the alternative names: 2.5.29.17
pub const ALTERNATIVE_NAMES: &[u8] = &[0x55, 0x1d, 0x11];
/// 2.5.29.19
pub(crate) const BASIC_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 0x13];
/// The extension with the purposes: 2.5.29.37
pub const EXTENDED_KEY_USAGE: &[u8] = &[0x55, 0x1d, 0x25];
/// More extensions below 2.5.29.
pub(crate) const NAME_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 30];
pub(crate) const CRL_DISTRIBUTION_POINTS: &[u8] = &[0x55, 0x1d, 31];
pub(crate) const POLICIES: &[u8] = &[0x55, 0x1d, 32];
pub(crate) const POLICY_MAPPINGS: &[u8] = &[0x55, 0x1d, 33];
pub(crate) const POLICY_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 36];
pub(crate) const INHIBIT_ANY_POLICY: &[u8] = &[0x55, 0x1d, 54];
const RSA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.1");

/// The alternative names of a certificate.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct AlternativeNames {
    pub(crate) addresses: Vec<IpAddr>,
    pub(crate) hosts: Vec<String>,
}

/// All names in a certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names {
    /// The common name of the subject.
    pub common_name: Option<String>,
    /// The organizations of the subject, in order.
    pub organizations: Vec<String>,
    /// Hosts in the alternative names.
    pub hosts: Vec<String>,
    /// Addresses in the alternative names.
    pub addresses: Vec<IpAddr>,
    /// The SHA-256 of the certificate, which distinguishes it from others with the same names.
    pub hash: [u8; 32],
}

/// The names in a certificate; `None` if it is invalid.
pub fn names(certificate: &[u8]) -> Option<Names> {
    let AlternativeNames { addresses, hosts } = alternative_names(certificate)?;
    let organizations = subject_texts(certificate, ORGANIZATION).unwrap_or_default();
    let hash = Sha256::digest(certificate).into();
    Some(Names { common_name: common_name(certificate), organizations, hosts, addresses, hash })
}

/// The part of a certificate that starts with the subject.
pub fn from_subject(certificate: &[u8]) -> Option<&[u8]> {
    let (tag, certificate, _) = element(certificate)?;
    let (tbs_tag, mut rest, _) = element((tag == SEQUENCE).then_some(certificate)?)?;
    if tbs_tag != SEQUENCE {
        return None;
    }
    if element(rest)?.0 == VERSION {
        rest = element(rest)?.2;
    }
    // Skips the serial number, the signature algorithm, the issuer and the validity period.
    for _ in 0..4 {
        rest = element(rest)?.2;
    }
    Some(rest)
}

/// The alternative names. Empty if there are none, and `None` if the certificate is invalid.
pub(crate) fn alternative_names(certificate: &[u8]) -> Option<AlternativeNames> {
    let mut names = AlternativeNames::default();
    for (tag, content) in Certificate::parse(certificate)?.items(ALTERNATIVE_NAMES)? {
        match tag {
            DNS_NAME => names.hosts.push(std::str::from_utf8(content).ok()?.to_owned()),
            IP_ADDRESS => names.addresses.push(address(content)?.to_canonical()),
            _ => {}
        }
    }
    Some(names)
}

/// The value of an extension: `None` if the certificate is invalid, and `Some(None)` if it does not have the
/// extension.
pub fn extension<'a>(certificate: &'a [u8], wanted: &[u8]) -> Option<Option<&'a [u8]>> {
    Some(Certificate::parse(certificate)?.extension(wanted))
}

/// The length of an RSA key in a certificate, in bits.
pub(crate) fn rsa_bits(certificate: &Certificate<'_>) -> Option<usize> {
    decode::<AlgorithmIdentifierRef<'_>>(certificate.public_key).filter(|algorithm| algorithm.oid == RSA)?;
    let key: BitStringRef<'_> = decode(element(certificate.public_key)?.2)?;
    bits(decode::<RsaPublicKeyRef<'_>>(key.as_bytes()?)?.modulus)
}

/// The length of a private RSA key, in bits.
pub(crate) fn rsa_bits_of_key(key: &PrivateKeyDer<'_>) -> Option<usize> {
    let info = decode::<PrivateKeyInfoRef<'_>>(key.secret_der());
    let pkcs1 = info.map_or(key.secret_der(), |info| info.private_key.as_bytes());
    bits(decode::<RsaPrivateKeyRef<'_>>(pkcs1)?.modulus)
}

fn bits(number: UintRef<'_>) -> Option<usize> {
    Some(number.as_bytes().len() * 8 - number.as_bytes().first()?.leading_zeros() as usize)
}

/// Decodes the first element, and ignores what follows it.
pub(crate) fn decode<'a, T: Decode<'a>>(bytes: &'a [u8]) -> Option<T> {
    T::decode(&mut SliceReader::new(bytes).ok()?).ok()
}

/// The value of an integer, capped at `usize::MAX`; `None` if it is negative.
pub(crate) fn unsigned(digits: &[u8]) -> Option<usize> {
    let push = |number: usize, digit: &u8| number.saturating_mul(256).saturating_add(usize::from(*digit));
    (*digits.first()? < 0x80).then(|| digits.iter().fold(0, push))
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    match bytes.len() {
        4 => <[u8; 4]>::try_from(bytes).ok().map(IpAddr::from),
        16 => <[u8; 16]>::try_from(bytes).ok().map(IpAddr::from),
        _ => None,
    }
}

/// The last common name of the subject, as in Go; `None` if it is missing or empty.
pub fn common_name(certificate: &[u8]) -> Option<String> {
    subject_texts(certificate, COMMON_NAME)?.pop().filter(|name| !name.is_empty())
}

/// All values of one type in the subject, in order; `None` if the subject is invalid.
fn subject_texts(certificate: &[u8], wanted: &[u8]) -> Option<Vec<String>> {
    let attributes = attributes(Certificate::parse(certificate)?.subject)?;
    attributes.iter().filter(|attribute| attribute.kind == wanted).map(Attribute::text).collect()
}

/// A part of a subject or an issuer, such as the common name.
pub(crate) struct Attribute<'a> {
    kind: &'a [u8],
    tag: u8,
    value: &'a [u8],
}

impl Attribute<'_> {
    /// Decodes the value according to its string type; `None` if Go does not accept it. The type matters: in a BMP
    /// string, the bytes of "root" are two Chinese characters, a name that an authority may sign for anybody.
    pub(crate) fn text(&self) -> Option<String> {
        let latin1 = |is_valid: fn(&u8) -> bool| {
            self.value.iter().map(|byte| is_valid(byte).then_some(char::from(*byte))).collect()
        };
        match self.tag {
            UTF8_STRING => String::from_utf8(self.value.to_vec()).ok(),
            NUMERIC_STRING => latin1(|byte| byte.is_ascii_digit() || *byte == b' '),
            PRINTABLE_STRING => {
                latin1(|byte| byte.is_ascii_alphanumeric() || b" '()+,-./:=?*&".contains(byte))
            }
            T61_STRING => latin1(|_| true),
            IA5_STRING => latin1(u8::is_ascii),
            BMP_STRING => {
                let units = self.value.strip_suffix(&[0, 0]).unwrap_or(self.value).chunks(2);
                let decode = |unit: &[u8]| char::from_u32(u16::from_be_bytes(unit.try_into().ok()?).into());
                let is_character = |unit: &char| !matches!(unit, '\u{fdd0}'..='\u{fdef}' | '\u{fffe}'..);
                units.map(|unit| decode(unit).filter(is_character)).collect()
            }
            _ => None,
        }
    }
}

/// The texts in a subject or an issuer, in order. As in Go, values of other types name nobody. `None` if `name` is invalid.
pub(crate) fn attributes(name: &[u8]) -> Option<Vec<Attribute<'_>>> {
    let mut found = Vec::new();
    for set in elements(name)? {
        let (SET, set) = set else { return None };
        for attribute in elements(set)? {
            let (SEQUENCE, attribute) = attribute else { return None };
            let [(OID, kind), (tag, value), ..] = elements(attribute)?[..] else { return None };
            if [UTF8_STRING, NUMERIC_STRING, PRINTABLE_STRING, T61_STRING, IA5_STRING, BMP_STRING]
                .contains(&tag)
            {
                found.push(Attribute { kind, tag, value });
            }
        }
    }
    Some(found)
}

/// The tags and contents of consecutive elements; `None` if one is incomplete.
pub(crate) fn elements(mut bytes: &[u8]) -> Option<Vec<(u8, &[u8])>> {
    let mut found = Vec::new();
    while !bytes.is_empty() {
        let (tag, content, after) = element(bytes)?;
        found.push((tag, content));
        bytes = after;
    }
    Some(found)
}

/// The first element: its tag, its content, and the data after it.
pub fn element(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&tag, rest) = bytes.split_first()?;
    let (&first, mut rest) = rest.split_first()?;
    let len = match first {
        0..=0x7f => usize::from(first),
        0x81..=0x84 => {
            let (digits, after) = rest.split_at_checked(usize::from(first & 0x7f))?;
            rest = after;
            digits.iter().fold(0, |len, &digit| len << 8 | usize::from(digit))
        }
        _ => return None,
    };
    let (content, after) = rest.split_at_checked(len)?;
    Some((tag, content, after))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};

    use super::*;

    fn certificate(names: &[(DnType, &str)]) -> Vec<u8> {
        let mut params = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        params.distinguished_name = DistinguishedName::new();
        for (kind, name) in names {
            params.distinguished_name.push(kind.clone(), *name);
        }
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec()
    }

    #[test]
    fn finds_the_common_name() {
        let der = certificate(&[(DnType::OrganizationName, "org"), (DnType::CommonName, "alice")]);
        assert_eq!(common_name(&der).as_deref(), Some("alice"));
        assert_eq!(common_name(&certificate(&[(DnType::OrganizationName, "org")])), None);
        for cut in 0..der.len() {
            assert_eq!(common_name(&der[..cut]), None);
        }
    }

    #[test]
    fn finds_alternative_names() {
        let names = |list: &[&str]| {
            let list = list.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
            let params = CertificateParams::new(list).unwrap();
            params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec()
        };
        let der = names(&["a.example", "192.0.2.7", "*.b.example", "2001:db8::1"]);
        let found = alternative_names(&der).unwrap();
        assert_eq!(found.hosts, ["a.example", "*.b.example"]);
        assert_eq!(found.addresses, ["192.0.2.7", "2001:db8::1"].map(|text| text.parse::<IpAddr>().unwrap()));
        assert_eq!(alternative_names(&names(&[])), Some(AlternativeNames::default()));
        for cut in 0..der.len() {
            assert_eq!(alternative_names(&der[..cut]), None);
        }
    }

    proptest! {
        #[test]
        fn noise_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..100)) {
            let _ = common_name(&bytes);
            let _ = alternative_names(&bytes);
        }
    }
}
