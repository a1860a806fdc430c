//! Server addresses in the format that users write.

use std::{
    fmt,
    path::{Path, PathBuf},
};

use http::uri::{Authority, Scheme};

/// The address of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// Whether to use TLS.
    pub secure: bool,
    /// `HOST:PORT`, or the name of the file for a unix socket.
    pub authority: String,
    /// The path of the unix socket.
    pub socket: Option<PathBuf>,
}

impl Endpoint {
    /// Parses `http://HOST:PORT`, `https://HOST:PORT`, `unixs://FILE`, `HOST:PORT` or `unix://FILE`. The last two use
    /// TLS if `secure` is set. As in etcd's client, the path, user name and password of a URL are ignored.
    ///
    /// # Errors
    /// Fails if the scheme is unknown, or if the host or port is missing.
    pub fn parse(text: &str, secure: bool) -> Result<Endpoint, &'static str> {
        for (scheme, secure) in [("unix:", secure), ("unixs:", true)] {
            let Some(rest) = text.strip_prefix(scheme) else { continue };
            let path = Path::new(rest.strip_prefix("//").unwrap_or(rest));
            let Some(name) = path.file_name() else { return Err("the socket path is missing") };
            let authority = name.to_string_lossy().into_owned();
            return Ok(Endpoint { secure, authority, socket: Some(path.to_owned()) });
        }
        let (scheme, authority) = split(text);
        let secure = match scheme.map(str::to_ascii_lowercase).as_deref() {
            None => secure,
            Some("http") => false,
            Some("https") => true,
            Some(_) => return Err("the scheme must be http, https, unix or unixs"),
        };
        let Some((host, port)) = host_and_port(authority) else {
            return Err("the port is missing; etcd's usual one is 2379");
        };
        let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        match (host, bare) {
            ("", _) | (_, Some("")) => return Err("the host is missing"),
            (host, None) if host.contains(':') => {
                return Err("an IPv6 address needs brackets, as in [::1]:2379");
            }
            _ => {}
        }
        // Brackets are only valid around IPv6 addresses.
        let host = bare.filter(|bare| !bare.contains(':')).unwrap_or(host);
        match port.parse::<u16>() {
            Ok(1..) => Ok(Endpoint { secure, authority: format!("{host}:{port}"), socket: None }),
            _ => Err("the port must be a number from 1 to 65535"),
        }
    }

    /// The name that the certificate must have: the host, without brackets for an IPv6 address, or the file
    /// name of a unix socket up to a colon.
    #[must_use]
    pub fn host(&self) -> &str {
        host_of(&self.authority)
    }

    /// The port; 0 for a unix socket.
    pub(crate) fn port(&self) -> u16 {
        let port = host_and_port(&self.authority).and_then(|(_, port)| port.parse().ok());
        port.filter(|_| self.socket.is_none()).unwrap_or(0)
    }

    /// The URL for requests. File names and addresses with a zone may be invalid in a URL, and are replaced.
    fn url(&self) -> String {
        let (scheme, authority) = self.target();
        format!("{scheme}://{authority}")
    }

    /// Scheme and authority of request URLs.
    pub(crate) fn target(&self) -> (Scheme, Authority) {
        let scheme = if self.secure { Scheme::HTTPS } else { Scheme::HTTP };
        let authority = self.authority.parse().unwrap_or_else(|_| Authority::from_static("localhost"));
        (scheme, authority)
    }
}

/// The host of an authority, without brackets for an IPv6 address.
#[must_use]
pub fn host_of(authority: &str) -> &str {
    let host = host_and_port(authority).map_or(authority, |(host, _)| host);
    host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host)
}

/// Splits an address into scheme and authority.
fn split(text: &str) -> (Option<&str>, &str) {
    let (scheme, rest) = text.split_once("://").map_or((None, text), |(scheme, rest)| (Some(scheme), rest));
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    (scheme, authority.rsplit_once('@').map_or(authority, |(_, address)| address))
}

/// Splits off the port. A colon within the brackets of an IPv6 address does not count.
fn host_and_port(authority: &str) -> Option<(&str, &str)> {
    authority.rsplit_once(':').filter(|(_, port)| !port.contains(']'))
}

/// Adds etcd's default port, unless the address has a port or is a unix socket.
#[must_use]
pub fn with_usual_port(text: &str) -> String {
    let (_, authority) = split(text);
    if authority.is_empty() || text.starts_with("unix") || host_and_port(authority).is_some() {
        return text.to_owned();
    }
    let end = text.rfind(authority).map_or(text.len(), |at| at + authority.len());
    format!("{}:2379{}", &text[..end], &text[end..])
}

/// Removes the user name and password of an invalid URL, so that an error can show the URL.
#[must_use]
pub fn without_login(text: &str) -> String {
    let (scheme, rest) = text.split_at(text.find("://").map_or(0, |at| at + 3));
    rest.rsplit_once('@').map_or_else(|| text.to_owned(), |(_, address)| format!("{scheme}{address}"))
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.socket {
            None => f.write_str(&self.url()),
            Some(path) => write!(f, "{}://{}", if self.secure { "unixs" } else { "unix" }, path.display()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scheme_determines_tls() {
        for (text, secure, shown) in [
            ("127.0.0.1:2379", false, "http://127.0.0.1:2379"),
            ("127.0.0.1:2379", true, "https://127.0.0.1:2379"),
            ("http://a.example:1/", true, "http://a.example:1"),
            ("HTTP://a:1/v3?x", true, "http://a:1"),
            ("https://user:word@a:1", false, "https://a:1"),
            ("[127.0.0.1]:1", false, "http://127.0.0.1:1"),
            ("https://[::1]:65535", false, "https://[::1]:65535"),
            ("unix:///run/m1", false, "unix:///run/m1"),
            ("unix://m1:2379", true, "unixs://m1:2379"),
            ("unixs:m1", false, "unixs://m1"),
        ] {
            let endpoint = Endpoint::parse(text, secure).map(|endpoint| endpoint.to_string());
            assert_eq!(endpoint.ok().as_deref(), Some(shown));
        }
    }

    #[test]
    fn requests_and_certificates_name_the_host() {
        for (text, host, port, url) in [
            ("https://[::1]:2", "::1", 2, "https://[::1]:2"),
            ("unix:///run/m1", "m1", 0, "http://m1"),
            ("unixs://localhost:20000", "localhost", 0, "https://localhost:20000"),
            ("unix:///run/m 1", "m 1", 0, "http://localhost"),
        ] {
            let endpoint = Endpoint::parse(text, false).unwrap();
            let named = (endpoint.host(), endpoint.port(), endpoint.url());
            assert_eq!(named, (host, port, url.to_owned()), "{text}");
        }
    }

    #[test]
    fn invalid_addresses_are_refused() {
        for text in [
            "",
            "a",
            ":1",
            "a:0",
            "a:x",
            "a:70000",
            "ftp://x:1",
            "unix://",
            "http://",
            "a/b:1",
            "::1:2",
            "[]:1",
        ] {
            assert!(Endpoint::parse(text, false).is_err(), "{text}");
        }
    }

    #[test]
    fn errors_show_no_passwords() {
        for (text, shown) in [
            ("https://me:secret@a", "https://a"),
            ("me:p@ss/word@a:x", "a:x"),
            ("http://a/v3", "http://a/v3"),
            ("", ""),
        ] {
            assert_eq!(without_login(text), shown);
        }
    }

    #[test]
    fn a_missing_port_is_added() {
        for (text, with) in [
            ("localhost", "localhost:2379"),
            ("http://a/v3", "http://a:2379/v3"),
            ("[::1]", "[::1]:2379"),
            ("a:1", "a:1"),
            ("unix:///run/m1", "unix:///run/m1"),
            ("", ""),
        ] {
            assert_eq!(with_usual_port(text), with);
        }
    }
}
