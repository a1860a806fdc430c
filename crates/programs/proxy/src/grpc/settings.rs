//! Reads the settings from the flags, with the same checks as etcd.

use std::{path::PathBuf, time::Duration};

use cmdline::Flags;
use serve::{Address, Keepalive, Limits, Listen, Listener, Tls, TlsVersion, Traffic};
use telemetry::log;

use crate::{Process, failure::Failure};

/// An interval for timers that should never fire.
const NEVER: Duration = Duration::from_secs(u32::MAX as u64);
/// Minimum ping interval in Go's library, which raises shorter ones to this value.
const PING_MIN: Duration = Duration::from_secs(10);
/// Timeout for connecting to a member.
const DIAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a message from a client, in bytes. This is the default of Go's server, which etcd does not
/// change.
const REQUEST_BYTES_MAX: usize = 4 << 20;

/// Refuses flags that contradict each other.
///
/// # Errors
/// Names the invalid flags.
pub(super) fn check(flags: &Flags) -> Result<(), Failure> {
    let refuse = |text: String| Err(Failure::stderr(text));
    let (prefix, ttl) = (flags.text("resolver-prefix"), flags.int("resolver-ttl"));
    if !prefix.is_empty() && ttl < 1 {
        return refuse(format!("invalid resolver-ttl {ttl}"));
    }
    if prefix.is_empty() && ttl > 0 {
        return refuse(format!("invalid resolver-prefix {prefix:?}"));
    }
    if !prefix.is_empty() && flags.text("advertise-client-url").is_empty() {
        return refuse("invalid advertise-client-url \"\"".to_owned());
    }
    if flags.bool("auto-tls") && flags.uint("self-signed-cert-validity") == 0 {
        return refuse("selfSignedCertValidity is invalid,it should be greater than 0".to_owned());
    }
    let (min, max) = (version(flags, "tls-min-version")?, version(flags, "tls-max-version")?);
    if max.is_some() && min > max {
        let (min, max) = (flags.text("tls-min-version"), flags.text("tls-max-version"));
        return refuse(format!("min version ({min}) is greater than max version ({max})"));
    }
    if min == Some(TlsVersion::Tls13) && !flags.list("listen-cipher-suites").is_empty() {
        return refuse("cipher suites cannot be configured when only TLS1.3 is enabled".to_owned());
    }
    for name in ["dial-keepalive-time", "dial-keepalive-timeout", "endpoints-auto-sync-interval"]
        .into_iter()
        .chain(["grpc-keepalive-min-time", "grpc-keepalive-interval", "grpc-keepalive-timeout"])
    {
        if flags.nanos(name) < 0 {
            let given = golang::duration::format(flags.nanos(name));
            return refuse(format!("invalid {name} {given}: it must not be negative"));
        }
    }
    Ok(())
}

fn version(flags: &Flags, name: &str) -> Result<Option<TlsVersion>, Failure> {
    match flags.text(name) {
        "" => Ok(None),
        "TLS1.2" => Ok(Some(TlsVersion::Tls12)),
        "TLS1.3" => Ok(Some(TlsVersion::Tls13)),
        other => Err(Failure::stderr(format!(
            "{name} is invalid: unexpected TLS version {other:?} (must be one of: TLS1.2, TLS1.3)"
        ))),
    }
}

/// Returns a duration. [`check`] has refused negative ones.
pub(super) fn time(flags: &Flags, name: &str) -> Duration {
    Duration::from_nanos(flags.nanos(name).max(0).unsigned_abs())
}

fn file(flags: &Flags, name: &str) -> Option<PathBuf> {
    let path = flags.text(name);
    (!path.is_empty()).then(|| path.into())
}

/// The address and the TLS settings for clients.
///
/// # Errors
/// When the address is invalid, or a certificate lacks its key.
pub(super) fn listen(flags: &Flags, process: Process) -> Result<Listen, Failure> {
    let tls = tls(flags, process)?;
    let address = Address::Tcp(flags.text("listen-addr").to_owned());
    let mut listeners = vec![Listener { address, secure: tls.is_some(), traffic: Traffic::All }];
    let metrics = flags.text("metrics-addr");
    if !metrics.is_empty() {
        listeners.push(Listener::parse(metrics, Traffic::Metrics).map_err(Failure::stderr)?);
    }
    Ok(Listen { listeners, client_tls: tls, ..Listen::default() })
}

/// TLS settings for clients, or `None` without TLS.
fn tls(flags: &Flags, process: Process) -> Result<Option<Tls>, Failure> {
    let trusted_ca = file(flags, "trusted-ca-file");
    let (cert, key) = match (file(flags, "cert-file"), file(flags, "key-file")) {
        (Some(cert), Some(key)) => (cert, key),
        (None, None) if trusted_ca.is_none() => {
            if !flags.bool("auto-tls") {
                return Ok(None);
            }
            let dir = PathBuf::from(flags.text("data-dir")).join("fixtures").join("proxy");
            let years = u32::try_from(flags.uint("self-signed-cert-validity")).unwrap_or(u32::MAX);
            (process.certificate)(&dir, flags.text("listen-addr"), years).map_err(Failure::stderr)?
        }
        (cert, key) => {
            let shown = |path: Option<PathBuf>| path.unwrap_or_default().display().to_string();
            let (key, cert) = (shown(key), shown(cert));
            let text = format!("KeyFile and CertFile must both be present[key: {key}, cert: {cert}]");
            return Err(Failure::stderr(text));
        }
    };
    log!(Info, "gRPC proxy server TLS", "cert" => cert.display().to_string(), "key" => key.display().to_string(),
        "trusted-ca" => flags.text("trusted-ca-file"), "crl-file" => flags.text("client-crl-file"));
    Ok(Some(Tls {
        cert,
        key,
        trusted_ca,
        crl: file(flags, "client-crl-file"),
        cipher_suites: flags.list("listen-cipher-suites").to_vec(),
        version_min: version(flags, "tls-min-version")?,
        version_max: version(flags, "tls-max-version")?,
        ..Tls::default()
    }))
}

/// Limits for clients.
pub(super) fn limits(flags: &Flags) -> Limits {
    // In gRPC, zero means no limit.
    let streams_max = u32::try_from(flags.uint("max-concurrent-streams")).unwrap_or(u32::MAX);
    Limits {
        streams_max: if streams_max == 0 { u32::MAX } else { streams_max },
        message_bytes_max: REQUEST_BYTES_MAX,
        ..Limits::default()
    }
}

/// Keepalive pings between clients and this proxy.
pub(super) fn keepalive(flags: &Flags) -> Keepalive {
    Keepalive {
        min_time: time(flags, "grpc-keepalive-min-time"),
        interval: time(flags, "grpc-keepalive-interval"),
        timeout: time(flags, "grpc-keepalive-timeout"),
    }
}

/// The settings for connections to the members.
///
/// # Errors
/// When the certificate of the proxy has a common name: with `--client-cert-auth`, etcd would treat every
/// client as the user with this name.
pub(super) fn upstream(flags: &Flags, endpoints: Vec<String>) -> Result<client::Settings, Failure> {
    let tls = client::Tls {
        ca: file(flags, "cacert"),
        cert: file(flags, "cert"),
        key: file(flags, "key"),
        skip_verify: flags.bool("insecure-skip-tls-verify"),
        server_name: None,
    };
    let secure = tls.ca.is_some() || tls.cert.is_some() || tls.key.is_some() || tls.skip_verify;
    if tls.cert.is_some() != tls.key.is_some() {
        let (key, cert) = (flags.text("key"), flags.text("cert"));
        let text = format!("KeyFile and CertFile must both be present[key: {key}, cert: {cert}]");
        return Err(Failure::stderr(text));
    }
    if let (Some(cert), Some(key)) = (&tls.cert, &tls.key) {
        let (chain, _) = client::certificate(cert, key).map_err(Failure::stderr)?;
        let names = chain.first().and_then(|certificate| tls::der::names(certificate));
        if let Some(name) = names.and_then(|names| names.common_name).filter(|name| !name.is_empty()) {
            let text = format!("cert has non empty Common Name ({name}): {}", cert.display());
            return Err(Failure::stderr(text));
        }
    }
    if tls.skip_verify {
        log!(
            Warn,
            "--insecure-skip-tls-verify was given, so the certificates of etcd's members are not checked: an attacker on the network can read and change everything"
        );
    }
    let keepalive = time(flags, "dial-keepalive-time");
    let defaults = client::Settings::default();
    let limit = |name: &str, default| match usize::try_from(flags.int(name)) {
        Ok(0) | Err(_) => default,
        Ok(limit) => limit,
    };
    Ok(client::Settings {
        endpoints,
        secure,
        tls,
        dial_timeout: DIAL_TIMEOUT,
        request_timeout: None,
        wait: true,
        keepalive_time: if keepalive.is_zero() { NEVER } else { keepalive.max(PING_MIN) },
        keepalive_timeout: time(flags, "dial-keepalive-timeout"),
        keepalive_while_idle: flags.bool("permit-without-stream"),
        request_bytes_max: limit("max-send-bytes", defaults.request_bytes_max),
        reply_bytes_max: limit("max-recv-bytes", defaults.reply_bytes_max),
        ..defaults
    })
}

/// The settings with which this proxy connects to itself for health checks. `None` if it advertises no
/// address.
pub(super) fn itself(flags: &Flags) -> Option<client::Settings> {
    let advertised = flags.text("advertise-client-url");
    let given = file(flags, "cert-file").is_some();
    let made = !given && flags.bool("auto-tls");
    (!advertised.is_empty()).then(|| client::Settings {
        endpoints: vec![advertised.to_owned()],
        secure: given || made,
        tls: client::Tls {
            ca: file(flags, "trusted-ca-file"),
            cert: file(flags, "cert-file"),
            key: file(flags, "key-file"),
            skip_verify: made,
            server_name: None,
        },
        dial_timeout: DIAL_TIMEOUT,
        ..client::Settings::default()
    })
}
