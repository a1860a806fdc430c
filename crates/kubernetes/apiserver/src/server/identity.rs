//! The server's certificate and the administrator's kubeconfig: their creation, and their renewal before they expire.

use std::{
    net::IpAddr,
    path::PathBuf,
    time::{Duration, SystemTime},
};

use kube_access::{
    certificates::{self, Authority, BACKDATING, CertificateError, LIFETIME},
    kubeconfig::{self, Occasion, Server, Written},
};
use telemetry::log;

use crate::settings::Settings;

/// The directory in which kube-apiserver keeps generated certificates.
const CERT_DIR: &str = "/var/run/kubernetes";
/// How long before their end the certificates are renewed.
const RENEWAL_LEAD: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// How often the calendar is checked. A timer alone would miss the time that a machine is suspended.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// The directory for keys and certificates.
pub(super) fn directory(settings: &Settings) -> PathBuf {
    let own_dir = settings.data_dir.as_ref().map(|dir| dir.join("kubernetes"));
    settings.cert_dir.clone().or(own_dir).unwrap_or_else(|| PathBuf::from(CERT_DIR))
}

/// The TLS settings, and the certificate authority if the server has its own.
pub(super) fn create(settings: &Settings) -> Result<(serve::Tls, Option<Authority>), CertificateError> {
    let dir = directory(settings);
    // Tools such as envtest put certificates into the directory, and kubeadm also the key of its CA.
    let given = settings.identity.clone().or_else(|| {
        let pair = (dir.join("apiserver.crt"), dir.join("apiserver.key"));
        let is_given = !dir.join("ca.key").exists() || certificates::is_of_others(&pair.0);
        (pair.0.exists() && pair.1.exists() && is_given).then_some(pair)
    });
    let needs_authority = given.is_none() || settings.client_ca.is_none();
    // The server recreates its own certificate files at each start, and recognizes them by the presence of `ca.key`.
    // Files from other programs are kept.
    let is_foreign = !dir.join("ca.key").exists()
        && ["ca.crt", "apiserver.crt", "apiserver.key"].iter().any(|name| dir.join(name).exists());
    let own_dir = if is_foreign { dir.join("own") } else { dir };
    let authority = if needs_authority { Some(Authority::open(&own_dir)?) } else { None };
    let host = external_host(settings).filter(|host| host.is_ascii() && host.parse::<IpAddr>().is_err());
    let (cert, key) = match given {
        Some(pair) => pair,
        None => certificates::of_server(&own_dir, authority.as_ref(), &addresses(settings), host)?,
    };
    let trusted_ca = settings.client_ca.clone().or_else(|| authority.as_ref().map(|own| own.path.clone()));
    Ok((serve::Tls { cert, key, trusted_ca, cert_optional: true, ..serve::Tls::default() }, authority))
}

/// `--external-hostname`, without its port.
fn external_host(settings: &Settings) -> Option<&str> {
    let host = settings.external_host.as_deref()?;
    let has_port = host.parse::<IpAddr>().is_err() && !host.ends_with(']');
    let name = host.rsplit_once(':').filter(|_| has_port).map_or(host, |(name, _)| name);
    Some(name.trim_matches(['[', ']']))
}

/// The addresses in the server's certificate.
fn addresses(settings: &Settings) -> Vec<IpAddr> {
    let mut addresses = vec![IpAddr::from([127, 0, 0, 1]), IpAddr::from([0, 0, 0, 0, 0, 0, 0, 1])];
    let external = external_host(settings).and_then(|host| host.parse().ok());
    let others =
        [Some(settings.bind_address), settings.advertise_address, external, Some(settings.addresses.first())];
    for address in others.into_iter().flatten() {
        if !address.is_unspecified() && !addresses.contains(&address) {
            addresses.push(address);
        }
    }
    addresses
}

/// Writes the server's entry into the file of `--write-kubeconfig`, if that is given.
pub(super) fn write_kubeconfig(
    settings: &Settings,
    authority: Option<&Authority>,
    url: &str,
    occasion: Occasion,
) -> Result<Option<Written>, CertificateError> {
    let (Some(path), Some(authority)) = (&settings.write_kubeconfig, authority) else { return Ok(None) };
    kubeconfig::write(path, Server { url, authority, is_past: settings.past.is_some() }, occasion).map(Some)
}

/// Never returns. Renews the certificates that were created at `created`. The listener notices the new files.
pub(super) async fn renew(settings: &Settings, url: &str, mut created: SystemTime) {
    while settings.own_ca.is_some() {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let now = SystemTime::now();
        if !is_due(created, now) {
            continue;
        }
        let settings = settings.clone();
        let url = url.to_owned();
        let renewal =
            move || write_kubeconfig(&settings, create(&settings)?.1.as_ref(), &url, Occasion::Renewal);
        match tokio::task::spawn_blocking(renewal).await {
            Ok(Ok(_)) => {
                created = now;
                log!(Warn, "renewed the generated certificates; replace any copies of the kubeconfig");
            }
            Ok(Err(error)) => {
                log!(Error, "cannot renew the generated certificates", "error" => error.to_string());
            }
            // A panic was already reported by its thread.
            Err(_) => {}
        }
    }
    std::future::pending::<()>().await;
}

/// Certificates are also of no use if the clock was set back to before their start.
fn is_due(created: SystemTime, now: SystemTime) -> bool {
    !(created - BACKDATING..created + LIFETIME - RENEWAL_LEAD).contains(&now)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::settings::{Command, Program};

    fn settings(flags: &[&str]) -> Settings {
        let words: Vec<String> =
            ["--etcd-servers=127.0.0.1:1"].iter().chain(flags).map(|word| (*word).to_owned()).collect();
        let Command::Serve(settings) = Settings::parse(Program::Kubernetes, &words).unwrap() else {
            panic!("these are settings")
        };
        *settings
    }

    #[test]
    fn certificates_of_others_are_kept() {
        let dir = tempfile::tempdir().unwrap();
        let settings = settings(&["--cert-dir", dir.path().to_str().unwrap()]);
        for name in ["ca.crt", "apiserver.crt", "apiserver.key"] {
            fs::write(dir.path().join(name), "theirs").unwrap();
            // The second start finds the files from the first start.
            for _ in 0..2 {
                assert!(create(&settings).unwrap().1.is_some());
                assert_eq!(fs::read_to_string(dir.path().join(name)).unwrap(), "theirs");
            }
        }
    }

    #[test]
    fn a_certificate_of_others_is_used_even_beside_the_key_of_a_ca() {
        let dir = tempfile::tempdir().unwrap();
        let settings = settings(&["--cert-dir", dir.path().to_str().unwrap()]);
        let served = || fs::read(create(&settings).unwrap().0.cert).unwrap();
        assert_ne!(served(), served(), "its own is renewed at each start");
        let theirs = fs::read(dir.path().join("ca.crt")).unwrap();
        fs::write(dir.path().join("apiserver.crt"), &theirs).unwrap();
        assert_eq!(served(), theirs);
    }

    #[test]
    fn the_certificate_names_the_external_host_and_the_service() {
        for (given, host) in [
            ("a.example", "a.example"),
            ("a.example:443", "a.example"),
            ("[fd00::1]:443", "fd00::1"),
            ("fd00::1", "fd00::1"),
        ] {
            assert_eq!(external_host(&settings(&["--external-hostname", given])), Some(host));
        }
        let all = addresses(&settings(&["--external-hostname=192.0.2.1:443"]));
        assert_eq!(all[2..], [IpAddr::from([192, 0, 2, 1]), IpAddr::from([10, 0, 0, 1])]);
    }

    #[test]
    fn renewal_is_due_a_month_ahead_and_after_the_clock_was_set_back() {
        let created = SystemTime::now();
        let days = |count: u64| Duration::from_secs(count * 24 * 60 * 60);
        let times = [created - days(1), created, created + days(334), created + days(335)];
        assert_eq!(times.map(|now| is_due(created, now)), [true, false, false, true]);
    }
}
