//! Reads certificates, signing requests and PEM text. Error messages match those of Go's library.

mod signature;

use pem::Pem;
use x509_cert::{
    SubjectPublicKeyInfo,
    certificate::Raw,
    der::{
        Decode, Encode,
        asn1::{AnyRef, UintRef},
        oid::{
            AssociatedOid,
            db::{rfc5912 as oid, rfc8410::ID_ED_25519},
        },
    },
    ext::{
        Extension,
        pkix::{BasicConstraints, SubjectAltName, name::GeneralName},
    },
    request::CertReq,
    serial_number::SerialNumber,
    spki::ObjectIdentifier,
    time::Time,
};

/// The PEM blocks in a text. As in Go, other text and damaged blocks are skipped.
pub(crate) fn blocks(text: &[u8]) -> Vec<Pem> {
    let mut blocks = Vec::new();
    let mut open = None::<Vec<u8>>;
    for line in text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii_end) {
        if line.starts_with(b"-----BEGIN ") {
            open = Some(Vec::new());
        }
        if let Some(block) = &mut open {
            block.extend_from_slice(line);
            block.push(b'\n');
        }
        if line.starts_with(b"-----END ") {
            blocks.extend(open.take().and_then(|block| pem::parse(block).ok()));
        }
    }
    blocks
}

/// Describes the first key in a bundle of certificates that Go accepts for TLS, and that we refuse as too weak.
pub fn weak_key(bundle: &[u8]) -> Option<String> {
    blocks(bundle).iter().find_map(|block| {
        match Certificate::parse(block.contents()).ok()?.public_key.algorithm {
            Algorithm::Rsa { bits: bits @ ..2048 } => Some(format!("an RSA key of {bits} bits")),
            Algorithm::Ecdsa(Curve::P224) => Some("a key on P-224".to_owned()),
            _ => None,
        }
    })
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Curve {
    P224,
    P256,
    P384,
    P521,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Algorithm {
    Rsa { bits: usize },
    Ecdsa(Curve),
    Ed25519,
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PublicKey {
    pub(crate) algorithm: Algorithm,
    bytes: Vec<u8>,
}

impl PublicKey {
    /// Parses a `SubjectPublicKeyInfo`.
    pub(crate) fn parse(der: &[u8]) -> Option<PublicKey> {
        PublicKey::new(&SubjectPublicKeyInfo::from_der(der).ok()?).ok()
    }

    fn new(info: &SubjectPublicKeyInfo) -> Result<PublicKey, &'static str> {
        let bytes = info.subject_public_key.raw_bytes().to_vec();
        let algorithm = match info.algorithm.oid {
            oid::RSA_ENCRYPTION => {
                Algorithm::Rsa { bits: modulus_bits(&bytes).ok_or("x509: invalid RSA public key")? }
            }
            oid::ID_EC_PUBLIC_KEY => {
                let name = info
                    .algorithm
                    .parameters
                    .as_ref()
                    .and_then(|any| any.decode_as::<ObjectIdentifier>().ok());
                Algorithm::Ecdsa(match name {
                    Some(oid::SECP_224_R_1) => Curve::P224,
                    Some(oid::SECP_256_R_1) => Curve::P256,
                    Some(oid::SECP_384_R_1) => Curve::P384,
                    Some(oid::SECP_521_R_1) => Curve::P521,
                    _ => return Err("x509: unsupported elliptic curve"),
                })
            }
            ID_ED_25519 => Algorithm::Ed25519,
            _ => Algorithm::Unknown,
        };
        Ok(PublicKey { algorithm, bytes })
    }

    pub(crate) fn is_of_same_algorithm(&self, other: &PublicKey) -> bool {
        std::mem::discriminant(&self.algorithm) == std::mem::discriminant(&other.algorithm)
    }
}

fn modulus_bits(key: &[u8]) -> Option<usize> {
    let bytes = Vec::<UintRef<'_>>::from_der(key).ok()?.first()?.as_bytes();
    Some(bytes.len() * 8 - usize::try_from(bytes.first()?.leading_zeros()).ok()?)
}

/// The parts of a certificate that validation needs.
#[derive(Debug)]
pub(crate) struct Certificate {
    pub(crate) public_key: PublicKey,
    pub(crate) is_authority: bool,
    /// The start and the end of the validity period, in seconds since 1970. Earlier times become 0.
    pub(crate) not_before: i64,
    pub(crate) not_after: i64,
    pub(crate) dns_names: Vec<String>,
    pub(crate) email_addresses: Vec<String>,
}

impl Certificate {
    pub(crate) fn parse(der: &[u8]) -> Result<Certificate, &'static str> {
        const MALFORMED: &str = "x509: malformed certificate";
        let (key, [not_before, not_after], extensions) = certified(der).ok_or(MALFORMED)?;
        let extension =
            |id| extensions.iter().find(|one| one.extn_id == id).map(|one| one.extn_value.as_bytes());
        let constraints = extension(BasicConstraints::OID).map(BasicConstraints::from_der);
        let constraints = constraints.transpose().map_err(|_| MALFORMED)?;
        let names = extension(SubjectAltName::OID).and_then(|der| SubjectAltName::from_der(der).ok());
        let mut dns_names = Vec::new();
        let mut email_addresses = Vec::new();
        for name in names.into_iter().flat_map(|names| names.0) {
            match name {
                GeneralName::DnsName(name) => dns_names.push(name.to_string()),
                GeneralName::Rfc822Name(address) => email_addresses.push(address.to_string()),
                _ => {}
            }
        }
        Ok(Certificate {
            public_key: PublicKey::new(&key)?,
            is_authority: constraints.is_some_and(|constraints| constraints.ca),
            not_before,
            not_after,
            dns_names,
            email_addresses,
        })
    }
}

/// The key, the validity and the extensions of a certificate. They are decoded one by one, because the library refuses a whole
/// certificate with a time before 1970, and Go writes the year 1 for a time that is not set.
fn certified(der: &[u8]) -> Option<(SubjectPublicKeyInfo, [i64; 2], Vec<Extension>)> {
    /// The first bytes of the two optional members that matter.
    const VERSION: u8 = 0xa0;
    const EXTENSIONS: u8 = 0xa3;
    let [signed, _scheme, _signature] = <[Vec<u8>; 3]>::try_from(members(der)?).ok()?;
    let fields = members(&signed)?;
    let fields = &fields[usize::from(fields.first()?.starts_with(&[VERSION]))..];
    let [serial, _scheme, _issuer, validity, _subject, key, rest @ ..] = fields else { return None };
    SerialNumber::<Raw>::from_der(serial).ok()?;
    let validity = <[Vec<u8>; 2]>::try_from(members(validity)?).ok()?.map(|time| {
        Time::from_der(&time)
            .map_or(0, |time| i64::try_from(time.to_unix_duration().as_secs()).unwrap_or(i64::MAX))
    });
    let extensions = match rest.iter().find(|field| field.starts_with(&[EXTENSIONS])) {
        Some(field) => Vec::<Extension>::from_der(AnyRef::from_der(field).ok()?.value()).ok()?,
        None => Vec::new(),
    };
    Some((SubjectPublicKeyInfo::from_der(key).ok()?, validity, extensions))
}

/// The members of a sequence, each in DER.
fn members(der: &[u8]) -> Option<Vec<Vec<u8>>> {
    Vec::<AnyRef<'_>>::from_der(der).ok()?.iter().map(|member| member.to_der().ok()).collect()
}

/// A request for a certificate, in the form of PKCS #10.
#[derive(Debug)]
pub(crate) struct SigningRequest {
    pub(crate) public_key: PublicKey,
    parsed: CertReq,
    /// The signed part as it was sent. Encoding it again could sort its sets differently.
    signed: Vec<u8>,
}

impl SigningRequest {
    pub(crate) fn parse(der: &[u8]) -> Result<SigningRequest, String> {
        let malformed = |error: x509_cert::der::Error| format!("asn1: structure error: {error}");
        let parsed = CertReq::from_der(der).map_err(malformed)?;
        let parts = Vec::<AnyRef<'_>>::from_der(der).map_err(malformed)?;
        let signed = parts.first().map_or(Ok(Vec::new()), Encode::to_der).map_err(malformed)?;
        Ok(SigningRequest { public_key: PublicKey::new(&parsed.info.public_key)?, parsed, signed })
    }

    /// Checks that the requester has the private key.
    pub(crate) fn verify(&self) -> Result<(), &'static str> {
        signature::verify(
            &self.public_key,
            &self.parsed.algorithm,
            &self.signed,
            self.parsed.signature.raw_bytes(),
        )
    }
}
