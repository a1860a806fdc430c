//! Self-signed certificates for `--auto-tls` and `--peer-auto-tls`. They provide encryption but no
//! authentication, because clients accept any certificate.

use std::{
    fs,
    io::{self, Write},
    net::IpAddr,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use anyhow::{Context, Result, bail};
use config::{Settings, Tls, Url};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
    KeyUsagePurpose, SanType,
};
use telemetry::log;
use vfs::{Disk, RealDisk};

const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// Creates the certificates that the settings require, unless they exist from an earlier start, and
/// adds their paths to the settings.
///
/// # Errors
/// Fails if they cannot be created or written to the data directory.
pub(crate) fn make(settings: &mut Settings) -> Result<()> {
    let fixtures = settings.member.data_dir.join("fixtures");
    let years = settings.tls_policy.self_signed_years;
    let listeners = &settings.listeners;
    let for_clients: Vec<&Url> = listeners.client.iter().chain(&listeners.client_http).collect();
    let for_peers: Vec<&Url> = listeners.peer.iter().collect();
    make_for(&mut settings.peer_tls, "peer", &fixtures.join("peer"), &for_peers, years)?;
    make_for(&mut settings.client_tls, "client", &fixtures.join("client"), &for_clients, years)
}

/// The certificate and the key for `etcd grpc-proxy --auto-tls`, which are stored in `dir`. `address` is the listener's
/// address.
///
/// # Errors
/// Fails if the certificate cannot be created, or its files cannot be written.
pub fn for_proxy(dir: &Path, address: &str, years: u32) -> Result<(PathBuf, PathBuf), String> {
    let url = Url::parse(&format!("https://{address}")).map_err(|error| error.to_string())?;
    let mut tls = Tls { auto: true, ..Tls::default() };
    make_for(&mut tls, "proxy", dir, &[&url], years)
        .map_err(|error| crate::support::causes::text_of(&error))?;
    tls.cert.zip(tls.key).ok_or_else(|| "no certificate was created".to_owned())
}

fn make_for(tls: &mut Tls, whom: &str, dir: &Path, urls: &[&Url], years: u32) -> Result<()> {
    if !tls.auto {
        return Ok(());
    }
    if !tls.is_empty() {
        log!(Warn, &format!("ignoring {whom} auto TLS since certs given"));
        tls.auto = false;
        return Ok(());
    }
    if years == 0 {
        bail!("selfSignedCertValidity is invalid,it should be greater than 0");
    }
    let cert = dir.join("cert.pem");
    let key = dir.join("key.pem");
    if !(cert.exists() && key.exists()) {
        let hosts: Vec<&str> = urls.iter().map(|url| url.host()).collect();
        write_pair(dir, &cert, &key, &hosts, years)
            .with_context(|| format!("cannot create a certificate in {}", dir.display()))?;
    }
    (tls.client_cert, tls.client_key) = (Some(cert.clone()), Some(key.clone()));
    (tls.cert, tls.key) = (Some(cert), Some(key));
    Ok(())
}

fn write_pair(dir: &Path, cert_path: &Path, key_path: &Path, hosts: &[&str], years: u32) -> Result<()> {
    // This may create the data directory, which other users must not read.
    RealDisk.create_dir_all(dir)?;
    let mut params = CertificateParams::default();
    let mut name = DistinguishedName::new();
    name.push(DnType::OrganizationName, "etcd");
    params.distinguished_name = name;
    let now = SystemTime::now();
    params.not_before = now.into();
    params.not_after = (now + YEAR * years).into();
    log!(Warn, "automatically generate certificates",
        "certificate-validity-bound-not-after" => params.not_after.to_string());
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::CrlSign];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    for host in hosts {
        params.subject_alt_names.push(match host.parse::<IpAddr>() {
            Ok(address) => SanType::IpAddress(address),
            Err(_) => SanType::DnsName((*host).try_into()?),
        });
    }
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let cert = params.self_signed(&key)?;
    // The key is written first, so that a certificate never exists without its key.
    write_new(key_path, key.serialize_pem().as_bytes(), 0o600)?;
    log!(Info, "created key file", "path" => key_path.display().to_string());
    write_new(cert_path, cert.pem().as_bytes(), 0o644)?;
    log!(Info, "created cert file", "path" => cert_path.display().to_string());
    Ok(())
}

/// Writes a file atomically, because later starts reuse any file that exists.
fn write_new(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let part = path.with_added_extension("tmp");
    let mut file = fs::OpenOptions::new().write(true).create(true).truncate(true).mode(mode).open(&part)?;
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(&part, path)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn url(text: &str) -> Url {
        Url::parse(text).expect("a URL")
    }

    #[test]
    fn a_certificate_is_created_once_and_reused() {
        let dir = tempfile::tempdir().expect("a directory");
        let data = dir.path().join("data");
        let fixtures = dir.path().join("data/fixtures/client");
        let one = url("https://127.0.0.1:2379");
        let two = url("https://a.example:2379");
        let mut tls = Tls { auto: true, ..Tls::default() };
        make_for(&mut tls, "client", &fixtures, &[&one, &two], 1).expect("a certificate");
        let cert = tls.cert.clone().expect("a certificate");
        let key = tls.key.clone().expect("a key");
        for (path, mode) in [(&data, 0o700), (&key, 0o600)] {
            let found = fs::metadata(path).expect("it is there").permissions().mode();
            assert_eq!(found & 0o777, mode, "others must not read {}", path.display());
        }
        let first = fs::read(&cert).expect("the certificate is there");

        let mut again = Tls { auto: true, ..Tls::default() };
        make_for(&mut again, "client", &fixtures, &[&one], 1).expect("the same certificate");
        assert_eq!((again.cert.as_ref(), again.client_key.as_ref()), (Some(&cert), Some(&key)));
        assert_eq!(fs::read(&cert).expect("it is there"), first);
    }

    #[test]
    fn given_certificates_take_precedence_and_zero_years_are_refused() {
        let dir = tempfile::tempdir().expect("a directory");
        let given = Tls { auto: true, cert: Some("c".into()), key: Some("k".into()), ..Tls::default() };
        let mut tls = given.clone();
        make_for(&mut tls, "peer", dir.path(), &[], 1).expect("nothing to do");
        assert_eq!(tls, Tls { auto: false, ..given });
        let mut tls = Tls { auto: true, ..Tls::default() };
        let error = make_for(&mut tls, "peer", dir.path(), &[], 0).expect_err("no years");
        assert_eq!(error.to_string(), "selfSignedCertValidity is invalid,it should be greater than 0");
    }
}
