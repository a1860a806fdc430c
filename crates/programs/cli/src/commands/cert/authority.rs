//! Signs certificates.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use advice::{advice, mainstay};
use config::certs_dir::{AUTHORITY, MEMBERS};
use crypto::rand::{SecureRandom, SystemRandom};
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, CertificateRevocationListParams, CustomExtension,
    DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose,
    RevokedCertParams, SerialNumber,
};
use rustls_pki_types::ServerName;
use tls::{
    der::{ALTERNATIVE_NAMES, EXTENDED_KEY_USAGE, extension},
    issued,
    revocation::{Entries, List},
};

use super::{
    facts::{key_id, subject, subject_bytes},
    folder::Folder,
};
use crate::fail::{Done, Failed};

/// Certificates are valid from this long before their creation, because clocks differ.
const BACKDATED: Duration = Duration::from_secs(300);

/// The organization in a certificate that names no user.
const ANONYMOUS: &str = "mainstay:anonymous";

/// The subject of a certificate.
#[derive(Clone, Debug)]
pub(super) struct Subject {
    /// The common name, which etcd takes as the user name; empty for none.
    pub(super) name: String,
    /// Host names and addresses of a member; empty for a user.
    pub(super) hosts: Vec<String>,
}

/// An authority with its key.
pub(super) struct Authority {
    issuer: Issuer<'static, KeyPair>,
    params: CertificateParams,
    /// The DER bytes of its certificate, as in the file.
    pub(super) certificate: Vec<u8>,
    ends: i64,
}

fn failed(error: rcgen::Error) -> Failed {
    Failed::new(format!("cannot create the certificate: {error}"))
}

/// Creates a key on P-256, which every TLS library supports.
///
/// # Errors
/// When the system provides no randomness.
pub(super) fn new_key() -> Done<KeyPair> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(failed)
}

/// A serial number that says since when the key is certified: since now, unless the certificate renews `old`.
fn new_serial(old: Option<&[u8]>) -> Done<SerialNumber> {
    let mut random = [0; 10];
    SystemRandom::new().fill(&mut random).map_err(|_| Failed::new("cannot get random numbers"))?;
    Ok(issued::dated_serial(old.and_then(issued::key_since).unwrap_or(backup::clock().0), random).into())
}

/// The parameters of a certificate for these hosts that expires at `ends`, in seconds since 1970.
fn params(hosts: &[String], ends: i64) -> Done<CertificateParams> {
    // The first label may be a wildcard.
    let is_host = |host: &&String| ServerName::try_from(host.strip_prefix("*.").unwrap_or(host)).is_ok();
    if let Some(wrong) = hosts.iter().find(|host| !is_host(host)) {
        return Err(Failed::misused(format!("{wrong:?} is neither a host name nor an address")));
    }
    let mut params = CertificateParams::new(hosts).map_err(failed)?;
    params.serial_number = Some(new_serial(None)?);
    params.not_before = (SystemTime::now() - BACKDATED).into();
    params.not_after = (UNIX_EPOCH + Duration::from_secs(u64::try_from(ends).unwrap_or(0))).into();
    Ok(params)
}

fn authority_params(name: DistinguishedName, ends: i64) -> Done<CertificateParams> {
    let mut params = params(&[], ends)?;
    params.distinguished_name = name;
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

/// The names and purposes of a certificate, as extensions that reproduce them byte for byte. They can include kinds
/// that this command does not create, such as SPIFFE URIs.
fn names_and_purposes(certificate: &[u8]) -> Vec<CustomExtension> {
    let kinds: [(&[u8], &[u64]); 2] =
        [(ALTERNATIVE_NAMES, &[2, 5, 29, 17]), (EXTENDED_KEY_USAGE, &[2, 5, 29, 37])];
    let mut copies = Vec::new();
    for (kind, number) in kinds {
        let Some(Some(content)) = extension(certificate, kind) else { continue };
        let mut copy = CustomExtension::from_oid_content(number, content.to_vec());
        // Without a subject, the names must be critical (RFC 5280, 4.2.1.6).
        let is_nameless = subject_bytes(certificate).is_some_and(<[u8]>::is_empty);
        copy.set_criticality(kind == ALTERNATIVE_NAMES && is_nameless);
        copies.push(copy);
    }
    copies
}

/// Creates a new authority: its certificate and its key.
///
/// # Errors
/// When the certificate cannot be created.
pub(super) fn own(name: &str, ends: i64) -> Done<(Certificate, KeyPair)> {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::CommonName, name);
    let key = new_key()?;
    let certificate = authority_params(subject, ends)?.self_signed(&key).map_err(failed)?;
    Ok((certificate, key))
}

impl Authority {
    /// Opens the authority in a directory.
    ///
    /// # Errors
    /// When the directory has no authority, or its key cannot sign.
    pub(super) fn open(folder: &Folder) -> Done<Authority> {
        Authority::open_named(folder, AUTHORITY)
    }

    /// Like [`Authority::open`], for files with another name than `ca`.
    pub(super) fn open_named(folder: &Folder, name: &str) -> Done<Authority> {
        let pair = folder.pair(name)?;
        if !pair.certificate.exists() {
            return Err(Failed::new(format!("there is no authority in {folder}"))
                .next(advice!("`{}` creates one; --dir selects another directory", mainstay!("cert init"))));
        }
        // This also detects a key that belongs to another certificate.
        tls::identity(&pair.certificate, &pair.key).map_err(|error| Failed::new(error.to_string()))?;
        let certificate = folder.certificate(&pair.certificate)?;
        let facts = folder.facts(&pair.certificate)?;
        let name = subject(&certificate).ok_or_else(|| {
            let path = pair.certificate.display();
            Failed::new(format!("the name of the authority in {path} has parts that cannot be re-encoded"))
                .next("sign with the tool that made it")
        })?;
        let mut params = authority_params(name, facts.ends)?;
        if let Some(id) = key_id(&certificate) {
            params.key_identifier_method = KeyIdMethod::PreSpecified(id.to_vec());
        }
        let issuer = Issuer::new(params.clone(), folder.key(&pair.key)?);
        Ok(Authority { issuer, params, certificate, ends: facts.ends })
    }

    /// Whether this authority's key has signed a certificate.
    pub(super) fn has_signed(&self, certificate: &[u8]) -> bool {
        issued::has_signed(&self.certificate, certificate)
    }

    /// Signs a certificate for a key. The certificate expires no later than the authority.
    ///
    /// # Errors
    /// When a host is invalid, or the authority has expired.
    pub(super) fn sign(&self, subject: &Subject, key: &KeyPair, ends: i64) -> Done<Certificate> {
        let mut name = DistinguishedName::new();
        if !subject.hosts.is_empty() {
            name.push(DnType::OrganizationName, MEMBERS);
        }
        match subject.name.as_str() {
            // A subject must not be empty.
            "" => name.push(DnType::OrganizationName, ANONYMOUS),
            common_name => name.push(DnType::CommonName, common_name),
        }
        self.sign_as(name, &subject.hosts, key, ends, None)
    }

    /// Signs a certificate with the same subject, names and purposes as `old`.
    ///
    /// # Errors
    /// Like [`Authority::sign`], and when the subject cannot be reproduced.
    pub(super) fn sign_again(&self, old: &[u8], key: &KeyPair, ends: i64) -> Done<Certificate> {
        let name = subject(old).ok_or_else(|| {
            Failed::new("its subject has parts that cannot be re-encoded")
                .next("sign with the tool that made it")
        })?;
        self.sign_as(name, &[], key, ends, Some(old))
    }

    fn sign_as(
        &self,
        name: DistinguishedName,
        hosts: &[String],
        key: &KeyPair,
        ends: i64,
        old: Option<&[u8]>,
    ) -> Done<Certificate> {
        if self.ends <= super::now() {
            return Err(Failed::new("the authority has expired, and its new certificates would be invalid")
                .next(advice!("`{}`", mainstay!("cert renew ca"))));
        }
        let mut params = params(hosts, ends.min(self.ends))?;
        params.distinguished_name = name;
        params.serial_number = Some(new_serial(old)?);
        // Python 3.13 and later refuses certificates without the identifier of the authority's key.
        params.use_authority_key_identifier_extension = key_id(&self.certificate).is_some();
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        let server = ExtendedKeyUsagePurpose::ServerAuth;
        let client = ExtendedKeyUsagePurpose::ClientAuth;
        match old {
            Some(old) => params.custom_extensions = names_and_purposes(old),
            None if hosts.is_empty() => params.extended_key_usages = vec![client],
            None => params.extended_key_usages = vec![server, client],
        }
        let signed = params.signed_by(key, &self.issuer).map_err(failed)?;
        // Clients find the authority by comparing these names byte by byte.
        if self.has_signed(signed.der()) {
            Ok(signed)
        } else {
            Err(Failed::new("the authority's name has an encoding that cannot be reproduced")
                .next("sign with the tool that made it"))
        }
    }

    /// A certificate that names no user and lasts for minutes, to try whether a member accepts this authority, or `serial`.
    ///
    /// # Errors
    /// When the certificate cannot be created.
    pub(super) fn sign_probe(&self, key: &KeyPair, serial: Option<&[u8]>) -> Done<Certificate> {
        let mut params = params(&[], super::now() + BACKDATED.as_secs().cast_signed())?;
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, ANONYMOUS);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        params.serial_number = serial.map(SerialNumber::from_slice).or(params.serial_number);
        params.signed_by(key, &self.issuer).map_err(failed)
    }

    /// The list with these entries. It is valid for as long as the authority.
    ///
    /// # Errors
    /// When the authority has expired.
    pub(super) fn revocations(&self, entries: &Entries) -> Done<List> {
        let now = SystemTime::now() - BACKDATED;
        let revoked = |serial: &Vec<u8>| RevokedCertParams {
            serial_number: SerialNumber::from_slice(serial),
            revocation_time: now.into(),
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: now.into(),
            next_update: self.params.not_after,
            // Each list must have a higher number than the one before.
            crl_number: backup::clock().0.into(),
            issuing_distribution_point: None,
            revoked_certs: entries.iter().map(revoked).collect(),
            key_identifier_method: self.params.key_identifier_method.clone(),
        };
        List::verify(list.signed_by(&self.issuer).map_err(failed)?.der(), &[&self.certificate]).ok_or_else(
            || {
                Failed::new("members would not accept a list of this authority")
                    .next("revoke with the tool that made it")
            },
        )
    }

    /// Renews the authority. Its name and key do not change, so all certificates that it has signed stay
    /// valid.
    ///
    /// # Errors
    /// When the certificate cannot be created.
    pub(super) fn renewed(&self, ends: i64) -> Done<Certificate> {
        let mut params = authority_params(self.params.distinguished_name.clone(), ends)?;
        params.serial_number = Some(new_serial(Some(&self.certificate))?);
        // The key identifier must not change: OpenSSL compares it with the one in previously signed certificates.
        params.key_identifier_method = self.params.key_identifier_method.clone();
        params.self_signed(self.issuer.key()).map_err(failed)
    }
}

#[cfg(test)]
mod tests {
    use rcgen::SanType;

    use super::{super::facts::Facts, *};

    /// The library's default is P-384, whose handshakes cost many times as much.
    #[test]
    fn keys_are_on_p256() {
        assert_eq!(new_key().unwrap().algorithm(), &rcgen::PKCS_ECDSA_P256_SHA256);
    }

    #[test]
    fn certificates_lead_to_their_authority() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::new(dir.path().join("certs"));
        assert!(Authority::open(&folder).map(drop).unwrap_err().text().contains("mainstay cert init"));
        let (certificate, key) = own("shop ca", 4_000_000_000).unwrap();
        let pair = folder.pair(AUTHORITY).unwrap();
        folder.write(&pair, &certificate.pem(), &key.serialize_pem(), false).unwrap();
        let authority = Authority::open(&folder).unwrap();
        let hosts = vec!["db1.example".to_owned(), "10.0.0.1".to_owned()];
        let member = Subject { name: "db1".into(), hosts: hosts.clone() };
        let signed = authority.sign(&member, &new_key().unwrap(), 5_000_000_000).unwrap();
        let facts = Facts::of(signed.der()).unwrap();
        assert_eq!((facts.kind(), facts.hosts(), facts.ends), ("member", hosts, 4_000_000_000));
        assert_eq!(facts.names.organizations, [MEMBERS]);
        let user = Subject { name: "ann".into(), hosts: Vec::new() };
        let signed = authority.sign(&user, &new_key().unwrap(), 3_900_000_000).unwrap();
        let facts = Facts::of(signed.der()).unwrap();
        assert_eq!((facts.kind(), facts.names.common_name.as_deref()), ("user", Some("ann")));
        assert!(facts.names.organizations.is_empty());
        let id = key_id(certificate.der()).unwrap();
        assert!(id.len() == 20 && signed.der().windows(20).any(|part| part == id), "it names the key");
        assert_eq!(key_id(authority.renewed(4_100_000_000).unwrap().der()), Some(id));
        let renewed = Facts::of(authority.renewed(4_100_000_000).unwrap().der()).unwrap();
        assert_eq!((renewed.kind(), renewed.ends), ("authority", 4_100_000_000));
        let mut name = DistinguishedName::new();
        name.push(DnType::OrganizationName, "readers");
        name.push(DnType::CommonName, "ann");
        let old = authority.sign_as(name, &[], &key, 3_900_000_000, None).unwrap();
        let again = authority.sign_again(old.der(), &key, 3_950_000_000).unwrap();
        assert_eq!(issued::key_since(again.der()), issued::key_since(old.der()));
        assert_eq!(Facts::of(again.der()).unwrap().names.organizations, ["readers"]);
        let (other, _) = own("shop ca", 4_000_000_000).unwrap();
        assert!(authority.has_signed(again.der()) && !authority.has_signed(other.der()));
        let bundle = format!("{}{}", certificate.pem(), other.pem());
        std::fs::write(&pair.certificate, bundle).unwrap();
        let renewed = authority.renewed(4_100_000_000).unwrap();
        folder.replace(&pair.certificate, &renewed.pem()).unwrap();
        let left = tls::certificates(&pair.certificate).unwrap();
        assert_eq!(left, [renewed.der().clone(), other.der().clone()], "the other authority stays");
        for (host, is_good) in
            [("a b", false), ("ä", false), ("", false), ("*.db.example", true), ("::1", true)]
        {
            let subject = Subject { name: "x".into(), hosts: vec![host.into()] };
            assert_eq!(authority.sign(&subject, &key, 4_000_000_000).is_ok(), is_good, "{host}");
        }
    }

    #[test]
    fn a_renewed_certificate_keeps_all_names_and_purposes() {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::new(dir.path().join("certs"));
        let (certificate, key) = own("shop ca", 4_000_000_000).unwrap();
        folder
            .write(&folder.pair(AUTHORITY).unwrap(), &certificate.pem(), &key.serialize_pem(), false)
            .unwrap();
        let authority = Authority::open(&folder).unwrap();
        let mut params = params(&["db1.example".to_owned()], 3_900_000_000).unwrap();
        params.distinguished_name = DistinguishedName::new();
        params.subject_alt_names.push(SanType::URI("spiffe://shop/db1".try_into().unwrap()));
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        let old = params.signed_by(&key, &authority.issuer).unwrap();
        let again = authority.sign_again(old.der(), &key, 3_950_000_000).unwrap();
        let kept = names_and_purposes(again.der());
        assert_eq!((kept.len(), &kept), (2, &names_and_purposes(old.der())));
        assert!(again.der().windows(17).any(|part| part == b"spiffe://shop/db1"));
        assert_eq!(Facts::of(again.der()).unwrap().hosts(), ["db1.example"]);
    }
}
