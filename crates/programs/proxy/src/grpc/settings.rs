//! Reads the settings from the flags, with the same checks as etcd.

use std::{path::PathBuf, time::Duration};

use cmdline::{Flags, typed};
use serve::{Address, Keepalive, Limits, Listen, Listener, Tls, TlsVersion, Traffic};
use telemetry::log;

use crate::{Process, failure::Failure, flag};

/// An interval for timers that should never fire.
const NEVER: Duration = Duration::from_secs(u32::MAX as u64);
/// Minimum ping interval in Go's library, which raises shorter intervals to this value.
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
    let prefix = flags.get(flag::RESOLVER_PREFIX);
    let ttl = flags.get(flag::RESOLVER_TTL);
    if !prefix.is_empty() && ttl < 1 {
        return refuse(format!("invalid resolver-ttl {ttl}"));
    }
    if prefix.is_empty() && ttl > 0 {
        return refuse(format!("invalid resolver-prefix {prefix:?}"));
    }
    if !prefix.is_empty() && flags.get(flag::ADVERTISE_CLIENT_URL).is_empty() {
        return refuse("invalid advertise-client-url \"\"".to_owned());
    }
    if flags.get(flag::AUTO_TLS) && flags.get(flag::SELF_SIGNED_CERT_VALIDITY) == 0 {
        return refuse("selfSignedCertValidity is invalid,it should be greater than 0".to_owned());
    }
    let min = version(flags, flag::TLS_MIN_VERSION)?;
    let max = version(flags, flag::TLS_MAX_VERSION)?;
    if max.is_some() && min > max {
        let min = flags.get(flag::TLS_MIN_VERSION);
        let max = flags.get(flag::TLS_MAX_VERSION);
        return refuse(format!("min version ({min}) is greater than max version ({max})"));
    }
    if min == Some(TlsVersion::Tls13) && !flags.get(flag::LISTEN_CIPHER_SUITES).is_empty() {
        return refuse("cipher suites cannot be configured when only TLS1.3 is enabled".to_owned());
    }
    for name in [flag::DIAL_KEEPALIVE_TIME, flag::DIAL_KEEPALIVE_TIMEOUT, flag::ENDPOINTS_AUTO_SYNC_INTERVAL]
        .into_iter()
        .chain([flag::GRPC_KEEPALIVE_MIN_TIME, flag::GRPC_KEEPALIVE_INTERVAL, flag::GRPC_KEEPALIVE_TIMEOUT])
    {
        if flags.get(name) < 0 {
            let given = golang::duration::format(flags.get(name));
            return refuse(format!("invalid {name} {given}: it must not be negative"));
        }
    }
    Ok(())
}

fn version(flags: &Flags, name: typed::Text) -> Result<Option<TlsVersion>, Failure> {
    match flags.get(name) {
        "" => Ok(None),
        "TLS1.2" => Ok(Some(TlsVersion::Tls12)),
        "TLS1.3" => Ok(Some(TlsVersion::Tls13)),
        other => Err(Failure::stderr(format!(
            "{name} is invalid: unexpected TLS version {other:?} (must be one of: TLS1.2, TLS1.3)"
        ))),
    }
}

/// Returns a duration. [`check`] has already rejected negative values.
pub(super) fn time(flags: &Flags, name: typed::Nanos) -> Duration {
    Duration::from_nanos(flags.get(name).max(0).unsigned_abs())
}

fn file(flags: &Flags, name: typed::Text) -> Option<PathBuf> {
    let path = flags.get(name);
    (!path.is_empty()).then(|| path.into())
}

/// The address and the TLS settings for clients.
///
/// # Errors
/// When the address is invalid, or a certificate lacks its key.
pub(super) fn listen(flags: &Flags, process: Process) -> Result<Listen, Failure> {
    let tls = tls(flags, process)?;
    let address = Address::Tcp(flags.get(flag::LISTEN_ADDR).to_owned());
    let mut listeners = vec![Listener { address, secure: tls.is_some(), traffic: Traffic::All }];
    let metrics = flags.get(flag::METRICS_ADDR);
    if !metrics.is_empty() {
        listeners.push(Listener::parse(metrics, Traffic::Metrics).map_err(Failure::stderr)?);
    }
    Ok(Listen { listeners, client_tls: tls, ..Listen::default() })
}

/// TLS settings for clients, or `None` without TLS.
fn tls(flags: &Flags, process: Process) -> Result<Option<Tls>, Failure> {
    let trusted_ca = file(flags, flag::TRUSTED_CA_FILE);
    let (cert, key) = match (file(flags, flag::CERT_FILE), file(flags, flag::KEY_FILE)) {
        (Some(cert), Some(key)) => (cert, key),
        (None, None) if trusted_ca.is_none() => {
            if !flags.get(flag::AUTO_TLS) {
                return Ok(None);
            }
            let dir = PathBuf::from(flags.get(flag::DATA_DIR)).join("fixtures").join("proxy");
            let years = u32::try_from(flags.get(flag::SELF_SIGNED_CERT_VALIDITY)).unwrap_or(u32::MAX);
            (process.certificate)(&dir, flags.get(flag::LISTEN_ADDR), years).map_err(Failure::stderr)?
        }
        (cert, key) => {
            let shown = |path: Option<PathBuf>| path.unwrap_or_default().display().to_string();
            let key = shown(key);
            let cert = shown(cert);
            let text = format!("KeyFile and CertFile must both be present[key: {key}, cert: {cert}]");
            return Err(Failure::stderr(text));
        }
    };
    log!(Info, "gRPC proxy server TLS", "cert" => cert.display().to_string(), "key" => key.display().to_string(),
        "trusted-ca" => flags.get(flag::TRUSTED_CA_FILE), "crl-file" => flags.get(flag::CLIENT_CRL_FILE));
    Ok(Some(Tls {
        cert,
        key,
        trusted_ca,
        crl: file(flags, flag::CLIENT_CRL_FILE),
        cipher_suites: flags.get(flag::LISTEN_CIPHER_SUITES).to_vec(),
        version_min: version(flags, flag::TLS_MIN_VERSION)?,
        version_max: version(flags, flag::TLS_MAX_VERSION)?,
        ..Tls::default()
    }))
}

/// Limits for clients.
pub(super) fn limits(flags: &Flags) -> Limits {
    // In gRPC, zero means no limit.
    let streams_max = u32::try_from(flags.get(flag::MAX_CONCURRENT_STREAMS)).unwrap_or(u32::MAX);
    Limits {
        streams_max: if streams_max == 0 { u32::MAX } else { streams_max },
        message_bytes_max: REQUEST_BYTES_MAX,
        ..Limits::default()
    }
}

/// Keepalive pings between clients and this proxy.
pub(super) fn keepalive(flags: &Flags) -> Keepalive {
    Keepalive {
        min_time: time(flags, flag::GRPC_KEEPALIVE_MIN_TIME),
        interval: time(flags, flag::GRPC_KEEPALIVE_INTERVAL),
        timeout: time(flags, flag::GRPC_KEEPALIVE_TIMEOUT),
    }
}

/// The settings for connections to the members.
///
/// # Errors
/// When the certificate of the proxy has a common name: with `--client-cert-auth`, etcd would treat every
/// client as the user with this name.
pub(super) fn upstream(flags: &Flags, endpoints: Vec<String>) -> Result<client::Settings, Failure> {
    let tls = client::Tls {
        ca: file(flags, flag::CACERT),
        cert: file(flags, flag::CERT),
        key: file(flags, flag::KEY),
        skip_verify: flags.get(flag::INSECURE_SKIP_TLS_VERIFY),
        server_name: None,
    };
    let secure = tls.ca.is_some() || tls.cert.is_some() || tls.key.is_some() || tls.skip_verify;
    if tls.cert.is_some() != tls.key.is_some() {
        let key = flags.get(flag::KEY);
        let cert = flags.get(flag::CERT);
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
    let keepalive = time(flags, flag::DIAL_KEEPALIVE_TIME);
    let defaults = client::Settings::default();
    let limit = |name: typed::Size, default| match usize::try_from(flags.get(name)) {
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
        keepalive_timeout: time(flags, flag::DIAL_KEEPALIVE_TIMEOUT),
        keepalive_while_idle: flags.get(flag::PERMIT_WITHOUT_STREAM),
        request_bytes_max: limit(flag::MAX_SEND_BYTES, defaults.request_bytes_max),
        reply_bytes_max: limit(flag::MAX_RECV_BYTES, defaults.reply_bytes_max),
        ..defaults
    })
}

/// The settings with which this proxy connects to itself for health checks. `None` if it advertises no
/// address.
pub(super) fn itself(flags: &Flags) -> Option<client::Settings> {
    let advertised = flags.get(flag::ADVERTISE_CLIENT_URL);
    let given = file(flags, flag::CERT_FILE).is_some();
    let made = !given && flags.get(flag::AUTO_TLS);
    (!advertised.is_empty()).then(|| client::Settings {
        endpoints: vec![advertised.to_owned()],
        secure: given || made,
        tls: client::Tls {
            ca: file(flags, flag::TRUSTED_CA_FILE),
            cert: file(flags, flag::CERT_FILE),
            key: file(flags, flag::KEY_FILE),
            skip_verify: made,
            server_name: None,
        },
        dial_timeout: DIAL_TIMEOUT,
        ..client::Settings::default()
    })
}
