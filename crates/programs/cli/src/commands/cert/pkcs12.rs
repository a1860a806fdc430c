//! Packs a certificate and its key into a PKCS#12 file (RFC 7292), which browsers import.
//!
//! The key is encrypted by PBES2 (RFC 8018) with PBKDF2-HMAC-SHA256 and AES-256-CBC, and the file is authenticated by
//! HMAC-SHA256. The certificates are public, and are not encrypted.

use std::num::NonZeroU32;

use aes::{
    Aes256,
    cipher::{BlockModeEncrypt, KeyIvInit, block_padding::Pkcs7},
};
use crypto::{
    digest, hmac, pbkdf2,
    rand::{SecureRandom, SystemRandom},
};
use pkcs12::{
    CertBag, DigestInfo, MacData, PKCS_12_CERT_BAG_OID, PKCS_12_PKCS8_KEY_BAG_OID, PKCS_12_X509_CERT_OID,
    cms::content_info::ContentInfo,
    kdf::{Pkcs12KeyType, derive_key_utf8},
    pbe_params::{EncryptedPrivateKeyInfo, Pbes2Params, Pbkdf2Params},
    pfx::{Pfx, Version},
    safe_bag::SafeBag,
};
use x509_cert::{
    attr::{Attribute, Attributes},
    der::{
        self, Any, Encode,
        asn1::{BmpString, ObjectIdentifier, OctetString, SetOfVec},
        oid::db::{rfc2985, rfc5911, rfc5912, rfc6268},
    },
    spki::AlgorithmIdentifierOwned,
};

use crate::fail::{Done, Failed};

/// Few iterations are enough, because the password is random and too long to be guessed.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(2048).expect("it is not zero");
/// The characters of a password, without look-alikes. There are 32, so each carries five random bits.
const LETTERS: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";
const PASSWORD_LETTERS: usize = 24;
const BLOCK: usize = 16;
const PBES2: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.5.13");

/// A PKCS#12 file, and the password that opens it.
pub(super) struct Bundle {
    pub(super) bytes: Vec<u8>,
    pub(super) password: String,
}

/// Packs a key in PKCS#8 and its chain under a new random password. Browsers list it as `name`.
///
/// # Errors
/// When the system provides no randomness.
pub(super) fn bundle(name: &str, chain: &[impl AsRef<[u8]>], key: &[u8]) -> Done<Bundle> {
    let letters =
        random::<PASSWORD_LETTERS>()?.map(|byte| char::from(LETTERS[usize::from(byte) % LETTERS.len()]));
    let password = letters.chunks(6).map(String::from_iter).collect::<Vec<_>>().join("-");
    let key_salt = random()?;
    let vector = random()?;
    let mac_salt = random()?;
    let encode = || {
        let content = content(name, chain, &encrypt(key, &password, key_salt, vector)?)?;
        let mac_data = Some(mac(&content, &password, mac_salt)?);
        Pfx { version: Version::V3, auth_safe: data(content)?, mac_data }.to_der()
    };
    let bytes =
        encode().map_err(|error| Failed::new(format!("the PKCS#12 file cannot be encoded: {error}")))?;
    Ok(Bundle { bytes, password })
}

fn random<const N: usize>() -> Done<[u8; N]> {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).map_err(|_| Failed::new("cannot get random numbers"))?;
    Ok(bytes)
}

/// The `AuthenticatedSafe`: one part with the certificates, and one with the key.
fn content(name: &str, chain: &[impl AsRef<[u8]>], key: &EncryptedPrivateKeyInfo) -> der::Result<Vec<u8>> {
    let own = chain.first().map(|leaf| attributes(name, leaf.as_ref())).transpose()?;
    let mut certificates = Vec::new();
    for (index, certificate) in chain.iter().enumerate() {
        let bag =
            CertBag { cert_id: PKCS_12_X509_CERT_OID, cert_value: OctetString::new(certificate.as_ref())? };
        let bag_attributes = own.clone().filter(|_| index == 0);
        certificates.push(SafeBag { bag_id: PKCS_12_CERT_BAG_OID, bag_value: bag.to_der()?, bag_attributes });
    }
    let keys =
        vec![SafeBag { bag_id: PKCS_12_PKCS8_KEY_BAG_OID, bag_value: key.to_der()?, bag_attributes: own }];
    vec![data(certificates.to_der()?)?, data(keys.to_der()?)?].to_der()
}

/// The name, and the id by which importers match the key with its certificate.
fn attributes(name: &str, certificate: &[u8]) -> der::Result<Attributes> {
    let attribute =
        |oid, value: Any| Ok::<_, der::Error>(Attribute { oid, values: SetOfVec::try_from([value])? });
    // The name is a BMP string, with 16 bits per character.
    let name: String = name.chars().map(|c| if c < '\u{ffff}' { c } else { '?' }).collect();
    let id = OctetString::new(digest::digest(&digest::SHA256, certificate).as_ref())?;
    SetOfVec::try_from([
        attribute(rfc2985::PKCS_9_AT_FRIENDLY_NAME, Any::encode_from(&BmpString::from_utf8(&name)?)?)?,
        attribute(rfc2985::PKCS_9_AT_LOCAL_KEY_ID, Any::encode_from(&id)?)?,
    ])
}

fn data(bytes: Vec<u8>) -> der::Result<ContentInfo> {
    Ok(ContentInfo { content_type: rfc5911::ID_DATA, content: Any::encode_from(&OctetString::new(bytes)?)? })
}

fn algorithm(oid: ObjectIdentifier, parameters: Any) -> AlgorithmIdentifierOwned {
    AlgorithmIdentifierOwned { oid, parameters: Some(parameters) }
}

fn encrypt(
    key: &[u8],
    password: &str,
    salt: [u8; 16],
    vector: [u8; BLOCK],
) -> der::Result<EncryptedPrivateKeyInfo> {
    let mut secret = [0; 32];
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, ITERATIONS, &salt, password.as_bytes(), &mut secret);
    let text = cbc::Encryptor::<Aes256>::new(&secret.into(), &vector.into()).encrypt_padded_vec::<Pkcs7>(key);
    let derivation = Pbkdf2Params {
        salt: OctetString::new(salt)?,
        iteration_count: ITERATIONS.get(),
        key_length: None,
        prf: algorithm(rfc6268::ID_HMAC_WITH_SHA_256, Any::null()),
    };
    let scheme = Pbes2Params {
        kdf: algorithm(rfc5911::ID_PBKDF_2, Any::encode_from(&derivation)?),
        encryption: algorithm(rfc5911::ID_AES_256_CBC, Any::encode_from(&OctetString::new(vector)?)?),
    };
    Ok(EncryptedPrivateKeyInfo {
        encryption_algorithm: algorithm(PBES2, Any::encode_from(&scheme)?),
        encrypted_data: OctetString::new(text)?,
    })
}

fn mac(content: &[u8], password: &str, salt: [u8; 16]) -> der::Result<MacData> {
    let iterations = ITERATIONS.get().cast_signed();
    let key = derive_key_utf8::<sha2::Sha256>(
        password,
        &salt,
        Pkcs12KeyType::Mac,
        iterations,
        digest::SHA256_OUTPUT_LEN,
    )?;
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), content);
    let mac = DigestInfo {
        algorithm: algorithm(rfc5912::ID_SHA_256, Any::null()),
        digest: OctetString::new(tag.as_ref())?,
    };
    Ok(MacData { mac, mac_salt: OctetString::new(salt)?, iterations })
}
