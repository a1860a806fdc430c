//! Complete handshakes with common kinds of certificates in both directions. The results must equal those of
//! Go's library. `files` contains certificates that `rcgen` cannot create; they were made with OpenSSL, and
//! their keys protect nothing.

#![allow(clippy::unwrap_used, reason = "a failed test panics")]

mod chains;
mod generated;
mod lists;

use std::{fs, io, path::PathBuf, sync::Arc};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType, ExtendedKeyUsagePurpose,
    IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, RevokedCertParams, date_time_ymd,
};
use rustls::{ClientConnection, ConnectionCommon, ServerConnection, SideData};
use tempfile::TempDir;
use tls::{ClientTls, ServerTls, TlsSide, TlsVersion};

/// A certificate and its key, the file with its authority, and the revocation lists.
#[derive(Clone)]
struct Case {
    cert: PathBuf,
    key: PathBuf,
    ca: PathBuf,
    crl: Option<PathBuf>,
}

fn file(name: &str) -> PathBuf {
    [env!("CARGO_MANIFEST_DIR"), "tests/files", name].iter().collect()
}

fn of_openssl(cert: &str, key: &str, ca: &str) -> Case {
    Case { cert: file(cert), key: file(key), ca: file(ca), crl: None }
}

/// Transfers the data that one side has written to the other.
fn pass<A: SideData, B: SideData>(
    from: &mut ConnectionCommon<A>,
    to: &mut ConnectionCommon<B>,
) -> Result<(), String> {
    let mut bytes = Vec::new();
    while from.wants_write() {
        from.write_tls(&mut bytes).unwrap();
    }
    let mut rest = &bytes[..];
    while !rest.is_empty() {
        to.read_tls(&mut rest).unwrap();
        to.process_new_packets().map_err(|error| tls::explain(&io::Error::other(error)))?;
    }
    Ok(())
}

/// Performs a handshake in which both sides have the same certificate.
fn shake_at(case: &Case, version: TlsVersion) -> Result<(), String> {
    let server = ServerTls {
        cert: case.cert.clone(),
        key: case.key.clone(),
        trusted_ca: Some(case.ca.clone()),
        crl: case.crl.clone(),
        version_min: Some(version),
        version_max: Some(version),
        ..ServerTls::default()
    };
    let client = ClientTls {
        ca: Some(case.ca.clone()),
        identity: Some((case.cert.clone(), case.key.clone())),
        ..ClientTls::default()
    };
    let server = server.config(TlsSide::Client).map_err(|error| error.to_string())?;
    let mut server = ServerConnection::new(server).unwrap();
    let mut client =
        ClientConnection::new(Arc::new(client.config()?), "localhost".try_into().unwrap()).unwrap();
    for _ in 0..4 {
        pass(&mut client, &mut server).map_err(|error| format!("server: {error}"))?;
        pass(&mut server, &mut client).map_err(|error| format!("client: {error}"))?;
    }
    assert!(!client.is_handshaking() && !server.is_handshaking());
    Ok(())
}

fn shake(case: &Case) -> Result<(), String> {
    shake_at(case, TlsVersion::Tls12)?;
    shake_at(case, TlsVersion::Tls13)
}

/// Issues certificates from a CA.
struct Maker {
    dir: TempDir,
    root: Issuer<'static, KeyPair>,
}

fn authority(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
}

fn leaf() -> CertificateParams {
    CertificateParams::new(vec!["localhost".to_owned()]).unwrap()
}

impl Maker {
    fn new() -> Maker {
        let dir = tempfile::tempdir().unwrap();
        let key = KeyPair::generate().unwrap();
        let params = authority("root");
        fs::write(dir.path().join("ca"), params.self_signed(&key).unwrap().pem()).unwrap();
        Maker { dir, root: Issuer::new(params, key) }
    }

    /// Issues a leaf certificate, and appends the chain in `behind` to it.
    fn below(&self, params: &CertificateParams, issuer: &Issuer<'_, KeyPair>, behind: &str) -> Case {
        let key = KeyPair::generate().unwrap();
        let cert = params.signed_by(&key, issuer).unwrap().pem() + behind;
        self.write(&cert, &key)
    }

    fn write(&self, cert: &str, key: &KeyPair) -> Case {
        let path = |name: &str| self.dir.path().join(name);
        fs::write(path("cert"), cert).unwrap();
        fs::write(path("key"), key.serialize_pem()).unwrap();
        Case { cert: path("cert"), key: path("key"), ca: path("ca"), crl: None }
    }

    fn with(&self, change: impl FnOnce(&mut CertificateParams)) -> Case {
        let mut params = leaf();
        change(&mut params);
        self.below(&params, &self.root, "")
    }
}

#[test]
fn certificates_of_plain_openssl_work() {
    for case in [
        of_openssl("plain.pem", "plain.key", "plain.pem"),
        of_openssl("plain.pem", "plain.key", "trusted.pem"),
        of_openssl("p521.pem", "p521.key", "ca521.pem"),
        of_openssl("p521.pem", "p521.pkcs8.key", "ca521.pem"),
        of_openssl("p521.pem", "p521.key", "p521.pem"),
    ] {
        assert_eq!(shake(&case), Ok(()), "{} by {}", case.cert.display(), case.ca.display());
    }
}

#[test]
fn extended_key_usages_must_allow_both_directions() {
    use ExtendedKeyUsagePurpose::{Any, ClientAuth, CodeSigning, ServerAuth};
    let maker = Maker::new();
    for (usages, fault) in [
        (vec![], None),
        (vec![Any], None),
        (vec![CodeSigning, Any], None),
        (vec![ServerAuth, ClientAuth], None),
        (vec![ServerAuth], Some("server: ")),
        (vec![ClientAuth], Some("client: ")),
        (vec![CodeSigning], Some("client: ")),
    ] {
        for is_authority in [false, true] {
            let case = maker.with(|params| {
                params.extended_key_usages = usages.clone();
                if is_authority {
                    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
                }
            });
            // The certificate is trusted through its authority, and trusted directly.
            for ca in [case.ca.clone(), case.cert.clone()] {
                let shaken = shake(&Case { ca, ..case.clone() });
                match fault {
                    None => assert_eq!(shaken, Ok(()), "{usages:?}"),
                    Some(who) => {
                        let error = shaken.expect_err("another use");
                        assert!(error.starts_with(who) && error.contains("extended key usage"), "{error}");
                    }
                }
            }
        }
    }
    let mut params = authority("between");
    params.extended_key_usages = vec![Any];
    let key = KeyPair::generate().unwrap();
    let behind = params.signed_by(&key, &maker.root).unwrap().pem();
    assert_eq!(shake(&maker.below(&leaf(), &Issuer::new(params, key), &behind)), Ok(()));
}

#[test]
fn authorities_sent_by_the_peer_are_checked_like_other_certificates() {
    let maker = Maker::new();
    let as_authority =
        |params: &mut CertificateParams| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let expired = maker.with(|params| {
        as_authority(params);
        params.not_after = date_time_ymd(2021, 1, 1);
    });
    for ca in [expired.ca.clone(), expired.cert.clone()] {
        let error = shake(&Case { ca, ..expired.clone() }).unwrap_err();
        assert!(error.contains("expired"), "{error}");
    }
    // Self-signed certificates: one with the name of the trusted authority, and one with another name.
    for name in ["root", "stranger"] {
        let mut params = leaf();
        as_authority(&mut params);
        params.distinguished_name.push(DnType::CommonName, name);
        let key = KeyPair::generate().unwrap();
        let own = maker.write(&params.self_signed(&key).unwrap().pem(), &key);
        let error = shake(&own).unwrap_err();
        assert!(error.contains("UnknownIssuer"), "{error}");
        assert_eq!(shake(&Case { ca: own.cert.clone(), ..own }), Ok(()), "trusted by itself");
    }
    // Issued by an unknown authority that has the trusted name and is part of the chain.
    let params = authority("root");
    let key = KeyPair::generate().unwrap();
    let behind = params.self_signed(&key).unwrap().pem();
    let mut below = leaf();
    as_authority(&mut below);
    shake(&maker.below(&below, &Issuer::new(params, key), &behind)).unwrap_err();
    // For another host.
    let mut elsewhere = CertificateParams::new(vec!["elsewhere.example".to_owned()]).unwrap();
    as_authority(&mut elsewhere);
    let error = shake(&maker.below(&elsewhere, &maker.root, "")).unwrap_err();
    assert!(error.contains("not valid for name"), "{error}");
}

type Change = fn(&mut CertificateParams);

#[test]
fn only_valid_authorities_sign_others() {
    let maker = Maker::new();
    let cases: [(Change, Option<&str>); 9] = [
        (|_| {}, None),
        (|params| params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)), None),
        (|params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::Any], None),
        (
            |params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::CodeSigning],
            Some("extended key usage"),
        ),
        (|params| params.key_usages = vec![KeyUsagePurpose::KeyCertSign], None),
        // These certificates can be trusted directly, but cannot act as issuers.
        (|params| params.is_ca = IsCa::NoCa, Some("not an authority")),
        (|params| params.is_ca = IsCa::ExplicitNoCa, Some("not an authority")),
        (|params| params.key_usages = vec![KeyUsagePurpose::DigitalSignature], Some("not an authority")),
        (|params| params.not_after = date_time_ymd(2021, 1, 1), Some("expired")),
    ];
    for (change, fault) in cases {
        let mut params = authority("trusted");
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        let trusted = params.self_signed(&key).unwrap().pem();
        let case = maker.below(&leaf(), &Issuer::new(params, key), "");
        fs::write(&case.ca, trusted).unwrap();
        match (shake(&case), fault) {
            (shaken, None) => assert_eq!(shaken, Ok(())),
            (shaken, Some(fault)) => assert!(shaken.as_ref().is_err_and(|e| e.contains(fault)), "{shaken:?}"),
        }
    }
}

#[test]
fn the_path_length_of_a_trusted_authority_applies() {
    let maker = Maker::new();
    let mut root = authority("trusted");
    root.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    let key = KeyPair::generate().unwrap();
    let trusted = root.self_signed(&key).unwrap().pem();
    let root = Issuer::new(root, key);
    let between = authority("between");
    let key = KeyPair::generate().unwrap();
    let behind = between.signed_by(&key, &root).unwrap().pem();
    let case = maker.below(&leaf(), &Issuer::new(between, key), &behind);
    fs::write(&case.ca, &trusted).unwrap();
    let error = shake(&case).unwrap_err();
    assert!(error.contains("pathlen"), "{error}");
    // A leaf that is itself an authority does not count as an intermediate certificate.
    let mut end = leaf();
    end.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    assert_eq!(shake(&maker.below(&end, &root, "")), Ok(()));
}

#[test]
fn a_revocation_list_does_not_revoke_its_own_authority() {
    let maker = Maker::new();
    let mut params = leaf();
    params.distinguished_name.push(DnType::CommonName, "shown");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::CrlSign, KeyUsagePurpose::KeyCertSign];
    params.serial_number = Some(77.into());
    let key = KeyPair::generate().unwrap();
    let shown = maker.write(&params.signed_by(&key, &maker.root).unwrap().pem(), &key);
    let list = |serial: u64, issuer: &Issuer<'_, KeyPair>| {
        let revoked = RevokedCertParams {
            serial_number: serial.into(),
            revocation_time: date_time_ymd(2026, 1, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let params = CertificateRevocationListParams {
            this_update: date_time_ymd(2026, 1, 1),
            next_update: date_time_ymd(2099, 1, 1),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: vec![revoked],
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let path = maker.dir.path().join("crl");
        fs::write(&path, params.signed_by(issuer).unwrap().pem().unwrap()).unwrap();
        shake(&Case { crl: Some(path), ..shown.clone() })
    };
    assert_eq!(list(1, &Issuer::new(params, key)), Ok(()));
    let error = list(77, &maker.root).unwrap_err();
    assert!(error.to_lowercase().contains("revoked"), "{error}");
}

#[test]
fn errors_in_files_are_reported() {
    let plain = || of_openssl("plain.pem", "plain.key", "plain.pem");
    let key = |name: &str| Case { key: file(name), ..plain() };
    let cert = |name: &str| Case { cert: file(name), ..plain() };
    for (case, expected) in [
        (key("plain.pem"), "plain.pem: this is a certificate, not a private key"),
        (key("encrypted.key"), "encrypted.key: the private key is encrypted"),
        (key("encrypted-old.key"), "encrypted-old.key: the private key is encrypted"),
        (key("plain.der"), "plain.der: this is DER, and a private key has to be PEM"),
        (key("p521.key"), "the key does not belong to the certificate"),
        (key("short.key"), "short.key: the RSA key has 1024 bits, and at least 2048 are needed"),
        (key("none"), "cannot read "),
        (cert("plain.key"), "plain.key: this is a private key, not a certificate"),
        (cert("version1.pem"), "version1.pem: the certificate is X.509 version 1"),
        (cert("short.pem"), "short.pem: the RSA key has 1024 bits"),
    ] {
        let error = shake(&case).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn text_around_keys_is_skipped() {
    let maker = Maker::new();
    let [cert, key] = ["plain.pem", "plain.key"].map(|name| fs::read_to_string(file(name)).unwrap());
    let both = format!("\u{feff}a remark\r\n{}\r\n{}", key.replace('\n', "\r\n"), cert.replace('\n', "\r\n"));
    let utf16 = both.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (name, content) in [("both", both.into_bytes()), ("utf16", utf16)] {
        let path = maker.dir.path().join(name);
        fs::write(&path, content).unwrap();
        assert_eq!(shake(&Case { cert: path.clone(), key: path.clone(), ca: path, crl: None }), Ok(()));
    }
}
