//! The settings for finding the initial members.

use std::{path::PathBuf, time::Duration};

use crate::values::Values;

/// How the members of a new cluster find each other. Only matters for a member without data.
#[derive(Clone, Debug)]
pub enum Discovery {
    /// The members are listed.
    None,
    /// From a cluster with the v3 API.
    Service(Box<DiscoveryService>),
    /// From DNS.
    Dns {
        /// The domain of the SRV records.
        domain: String,
        /// The suffix of the service name in the records.
        suffix: String,
    },
}

/// A cluster that stores the members of new clusters.
#[derive(Clone, Debug)]
pub struct DiscoveryService {
    /// Identifies the new cluster.
    pub token: String,
    /// The endpoints of the service.
    pub endpoints: Vec<String>,
    /// The timeout for connecting.
    pub dial_timeout: Duration,
    /// The timeout for a request.
    pub request_timeout: Duration,
    /// Time without data before a ping.
    pub keepalive_time: Duration,
    /// The timeout for the response to a ping.
    pub keepalive_timeout: Duration,
    /// Whether to connect without TLS if the address has no scheme.
    pub insecure: bool,
    /// Whether to accept any certificate of the service.
    pub skip_verify: bool,
    /// The client certificate (PEM).
    pub cert: Option<PathBuf>,
    /// Its key (PEM).
    pub key: Option<PathBuf>,
    /// The CA that verifies the service's certificate (PEM).
    pub ca: Option<PathBuf>,
    /// User name and password.
    pub login: Option<(String, usertext::secret::Secret)>,
}

impl Discovery {
    /// Must be called after validation has ruled out conflicting bootstrap flags.
    pub(super) fn build(values: &Values) -> Discovery {
        let endpoints = values.list("discovery-endpoints");
        let domain = values.text("discovery-srv");
        if !endpoints.is_empty() {
            return Discovery::Service(Box::new(DiscoveryService::build(values, endpoints)));
        }
        if domain.is_empty() {
            return Discovery::None;
        }
        Discovery::Dns { domain, suffix: values.text("discovery-srv-name") }
    }
}

impl DiscoveryService {
    fn build(values: &Values, endpoints: Vec<String>) -> DiscoveryService {
        let path = |name| values.text_option(name).map(PathBuf::from);
        // `--discovery-password` takes precedence over a password in `--discovery-user`. As in etcd, there is no login
        // without a password.
        let login = values.text_option("discovery-user").and_then(|user| {
            match (values.text_option("discovery-password"), user.split_once(':')) {
                (Some(password), _) => Some((user, password.into())),
                (None, Some((name, password))) => Some((name.to_owned(), password.to_owned().into())),
                (None, None) => None,
            }
        });
        DiscoveryService {
            token: values.text("discovery-token"),
            endpoints,
            dial_timeout: values.wait("discovery-dial-timeout"),
            request_timeout: values.wait("discovery-request-timeout"),
            keepalive_time: values.wait("discovery-keepalive-time"),
            keepalive_timeout: values.wait("discovery-keepalive-timeout"),
            insecure: values.bool("discovery-insecure-transport"),
            skip_verify: values.bool("discovery-insecure-skip-tls-verify"),
            cert: path("discovery-cert"),
            key: path("discovery-key"),
            ca: path("discovery-cacert"),
            login,
        }
    }
}
