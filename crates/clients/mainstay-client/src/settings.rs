//! The settings for connecting to a cluster.

use std::{env, path::PathBuf, time::Duration};

/// The settings for connecting to a cluster: its endpoints, and options that have defaults.
///
/// An endpoint is `http://HOST:PORT`, `https://HOST:PORT`, `HOST:PORT` (which means `http`, or `https` with
/// [`Settings::tls`]), or `unix://FILE`. A string may contain several endpoints, separated by commas as in
/// `ETCDCTL_ENDPOINTS`.
///
/// ```
/// use std::time::Duration;
/// use mainstay_client::{Settings, Tls};
///
/// let settings = Settings::new(["https://a.example:2379", "https://b.example:2379"])
///     .tls(Tls::new().ca("/etc/etcd/ca.crt").identity("/etc/etcd/client.crt", "/etc/etcd/client.key"))
///     .login("app", "password")
///     .timeout(Duration::from_secs(3));
/// ```
#[derive(Clone, Debug)]
pub struct Settings {
    pub(crate) endpoints: Vec<String>,
    pub(crate) tls: Option<Tls>,
    pub(crate) login: Option<Login>,
    pub(crate) timeout: Duration,
}

/// User name and password. The password is never shown.
#[derive(Clone)]
pub(crate) struct Login {
    pub(crate) name: String,
    pub(crate) password: String,
}

impl std::fmt::Debug for Login {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Login").field("name", &self.name).finish_non_exhaustive()
    }
}

const TIMEOUT: Duration = Duration::from_secs(10);

impl Settings {
    /// The settings for the endpoints of one cluster.
    pub fn new<T: AsRef<str>>(endpoints: impl IntoIterator<Item = T>) -> Settings {
        let mut all = Vec::new();
        for text in endpoints {
            let each = text.as_ref().split(',').map(str::trim).filter(|endpoint| !endpoint.is_empty());
            all.extend(each.map(str::to_owned));
        }
        Settings { endpoints: all, tls: None, login: None, timeout: TIMEOUT }
    }

    /// Reads the environment variables of `etcdctl`: `ETCDCTL_ENDPOINTS` (default `127.0.0.1:2379`),
    /// `ETCDCTL_CACERT`, `ETCDCTL_CERT` and `ETCDCTL_KEY`, and `ETCDCTL_USER` as `NAME:PASSWORD` or together
    /// with `ETCDCTL_PASSWORD`.
    #[must_use]
    pub fn from_env() -> Settings {
        Settings::from_variables(|name| env::var(name).ok().filter(|value| !value.is_empty()))
    }

    fn from_variables(read: impl Fn(&str) -> Option<String>) -> Settings {
        let mut settings = Settings::new([read("ETCDCTL_ENDPOINTS").as_deref().unwrap_or("127.0.0.1:2379")]);
        let ca = read("ETCDCTL_CACERT");
        let identity = read("ETCDCTL_CERT").zip(read("ETCDCTL_KEY"));
        if ca.is_some() || identity.is_some() {
            let mut tls = Tls::new();
            tls.ca = ca.map(PathBuf::from);
            tls.identity = identity.map(|(certificate, key)| (certificate.into(), key.into()));
            settings.tls = Some(tls);
        }
        if let Some(user) = read("ETCDCTL_USER") {
            let (name, password) = match (read("ETCDCTL_PASSWORD"), user.split_once(':')) {
                (Some(password), _) => (user.clone(), password),
                (None, Some((name, password))) => (name.to_owned(), password.to_owned()),
                (None, None) => (user.clone(), String::new()),
            };
            settings = settings.login(name, password);
        }
        settings
    }

    /// Logs in with user name and password. Expired tokens are renewed.
    #[must_use]
    pub fn login(mut self, name: impl Into<String>, password: impl Into<String>) -> Settings {
        self.login = Some(Login { name: name.into(), password: password.into() });
        self
    }

    /// Sets the trusted CAs and the client certificate. By default, `https` uses the operating system's CAs.
    #[must_use]
    pub fn tls(mut self, tls: Tls) -> Settings {
        self.tls = Some(tls);
        self
    }

    /// Sets the time limit for a call, including all attempts. The default is 10 seconds.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Settings {
        self.timeout = timeout;
        self
    }
}

impl From<&str> for Settings {
    fn from(endpoints: &str) -> Settings {
        Settings::new([endpoints])
    }
}

impl From<&String> for Settings {
    fn from(endpoints: &String) -> Settings {
        Settings::new([endpoints])
    }
}

impl From<String> for Settings {
    fn from(endpoints: String) -> Settings {
        Settings::new([endpoints])
    }
}

/// TLS files in PEM format. They are read for each new connection, so they can be replaced at any time. If
/// they are invalid, the last valid ones are used.
#[derive(Clone, Debug, Default)]
pub struct Tls {
    pub(crate) ca: Option<PathBuf>,
    pub(crate) identity: Option<(PathBuf, PathBuf)>,
    pub(crate) server_name: Option<String>,
    pub(crate) skip_verify: bool,
}

impl Tls {
    /// Trusts the operating system's CAs, without a client certificate.
    #[must_use]
    pub fn new() -> Tls {
        Tls::default()
    }

    /// Trusts servers whose certificates are signed by a CA in this file.
    #[must_use]
    pub fn ca(mut self, file: impl Into<PathBuf>) -> Tls {
        self.ca = Some(file.into());
        self
    }

    /// Sets the client certificate and its key.
    #[must_use]
    pub fn identity(mut self, certificate: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Tls {
        self.identity = Some((certificate.into(), key.into()));
        self
    }

    /// Sets the name that server certificates must have, instead of the endpoint's host.
    #[must_use]
    pub fn server_name(mut self, name: impl Into<String>) -> Tls {
        self.server_name = Some(name.into());
        self
    }

    /// Accepts every server certificate. Anyone on the network path can then read and change all data, so use
    /// this only for tests.
    #[must_use]
    pub fn skip_verify(mut self) -> Tls {
        self.skip_verify = true;
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_environment_is_read_like_in_etcdctl() {
        let from = |words: &str| {
            let pairs: Vec<_> = words.split_whitespace().filter_map(|word| word.split_once('=')).collect();
            let value = |name: &str| pairs.iter().find(|(key, _)| format!("ETCDCTL_{key}") == name);
            Settings::from_variables(|name| value(name).map(|(_, value)| (*value).to_owned()))
        };
        let plain = from("");
        assert_eq!(plain.endpoints, ["127.0.0.1:2379"]);
        assert!(plain.tls.is_none() && plain.login.is_none());
        let full = from("ENDPOINTS=https://a:1,https://b:2 CACERT=ca CERT=c KEY=k USER=root:p:q");
        assert_eq!(full.endpoints, ["https://a:1", "https://b:2"]);
        assert_eq!(full.tls.unwrap().identity, Some(("c".into(), "k".into())));
        let login = |settings: Settings| settings.login.map(|login| (login.name, login.password)).unwrap();
        assert_eq!(login(from("USER=root:p:q")), ("root".into(), "p:q".into()));
        assert_eq!(login(from("USER=a:b PASSWORD=c")), ("a:b".into(), "c".into()));
    }
}
