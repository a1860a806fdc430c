//! The settings for connecting to a cluster.

use std::{fmt, path::PathBuf, time::Duration};

use mainstay_client::raw::{Options, Silence};

use crate::Reused;

/// The TLS settings.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tls {
    /// The file with trusted authorities (PEM); `None` for those of the operating system.
    pub ca: Option<PathBuf>,
    /// The client certificate (PEM). It is read for each connection, together with its key.
    pub cert: Option<PathBuf>,
    /// Its key (PEM).
    pub key: Option<PathBuf>,
    /// Whether to accept all certificates.
    pub skip_verify: bool,
    /// The name that server certificates must have; `None` for the endpoint's host.
    pub server_name: Option<String>,
}

impl Tls {
    #[doc(hidden)]
    pub fn to_raw(&self) -> mainstay_client::Tls {
        let mut tls = mainstay_client::Tls::new();
        if let Some(ca) = &self.ca {
            tls = tls.ca(ca);
        }
        if let (Some(cert), Some(key)) = (&self.cert, &self.key) {
            tls = tls.identity(cert, key);
        }
        if let Some(name) = &self.server_name {
            tls = tls.server_name(name);
        }
        if self.skip_verify { tls.skip_verify() } else { tls }
    }
}

/// The settings for connecting to a cluster. Their `{:?}` output contains no password and no token.
#[derive(Clone, PartialEq)]
pub struct Settings {
    /// `http://HOST:PORT`, `https://HOST:PORT`, `HOST:PORT`, `unix://FILE` or `unixs://FILE`.
    pub endpoints: Vec<String>,
    /// Whether endpoints without a scheme use TLS.
    pub secure: bool,
    /// The TLS settings of endpoints.
    pub tls: Tls,
    /// User name and password; `None` without a login.
    pub login: Option<(String, String)>,
    /// An existing token, instead of a login. It is not renewed.
    pub token: Option<String>,
    /// Timeout for connecting and logging in.
    pub dial_timeout: Duration,
    /// Timeout for a call, including all attempts; `None` for no limit.
    pub request_timeout: Option<Duration>,
    /// Whether calls wait until an endpoint is reachable, as in etcd's own client. Otherwise a call fails
    /// after all endpoints were tried.
    pub wait: bool,
    /// Idle time before a keepalive ping is sent.
    pub keepalive_time: Duration,
    /// Timeout for the response to a ping.
    pub keepalive_timeout: Duration,
    /// Whether to send pings on connections without calls.
    pub keepalive_while_idle: bool,
    /// Maximum size of requests in bytes. Servers have their own limits.
    pub request_bytes_max: usize,
    /// Maximum size of replies in bytes.
    pub reply_bytes_max: usize,
    /// See [`Reuse`](crate::Reuse).
    pub reused: Reused<Settings>,
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let user = self.login.as_ref().map(|(name, _)| name);
        let mut shown = f.debug_struct("Settings");
        shown.field("endpoints", &self.endpoints).field("tls", &self.tls).field("user", &user);
        shown.finish_non_exhaustive()
    }
}

impl Default for Settings {
    /// The defaults of etcd's own tools, except for the maximum size of requests: the tools' limit would refuse
    /// requests that a server with a higher limit accepts.
    fn default() -> Settings {
        Settings {
            endpoints: vec!["127.0.0.1:2379".to_owned()],
            secure: false,
            tls: Tls::default(),
            login: None,
            token: None,
            dial_timeout: Duration::from_secs(2),
            request_timeout: Some(Duration::from_secs(5)),
            wait: false,
            keepalive_time: Duration::from_secs(2),
            keepalive_timeout: Duration::from_secs(6),
            keepalive_while_idle: false,
            request_bytes_max: i32::MAX as usize,
            reply_bytes_max: i32::MAX as usize,
            reused: Reused::default(),
        }
    }
}

impl Settings {
    /// The settings for each endpoint separately, because some requests concern a single member.
    pub fn each(&self) -> impl Iterator<Item = Settings> {
        self.endpoints.iter().map(|endpoint| self.only(endpoint))
    }

    /// The settings for a single endpoint.
    #[must_use]
    pub fn only(&self, endpoint: &str) -> Settings {
        Settings { endpoints: vec![endpoint.to_owned()], ..self.clone() }
    }

    pub(crate) fn to_raw(&self) -> Options {
        let ping = self.keepalive_time;
        Options {
            endpoints: self.endpoints.clone(),
            secure: self.secure,
            tls: self.tls.to_raw(),
            login: self.login.clone(),
            token: self.token.clone(),
            timeout: self.request_timeout,
            wait: self.wait,
            silence: Silence {
                first: self.dial_timeout,
                due: ping,
                open: ping,
                unused: self.keepalive_while_idle.then_some(ping),
                pinged: self.keepalive_timeout,
            },
            request_bytes_max: self.request_bytes_max,
            reply_bytes_max: self.reply_bytes_max,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_and_tokens_are_not_shown() {
        let login = Some(("root".to_owned(), "secret".to_owned()));
        let settings = Settings { login, token: Some("secret.7".to_owned()), ..Settings::default() };
        let shown = format!("{settings:?}");
        assert!(shown.contains("root") && !shown.contains("secret"), "{shown}");
    }
}
