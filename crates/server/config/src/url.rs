//! URLs for listeners and members, with the rules and error texts of Go's `net/url` and of etcd.

use std::{cmp::Ordering, fmt, net::IpAddr};

/// The protocol of a URL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scheme {
    /// Plain TCP.
    Http,
    /// TLS over TCP.
    Https,
    /// A unix socket without TLS.
    Unix,
    /// A unix socket with TLS.
    Unixs,
}

/// A URL without a path, as etcd accepts it for members and listeners. Compared by its text.
#[derive(Clone, Debug)]
pub struct Url {
    scheme: Scheme,
    address: String,
    /// The text with the scheme in lower case.
    text: String,
}

/// The reason why a URL is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// The text is not a URL.
    #[error(transparent)]
    Syntax(#[from] golang::url::Error),
    /// The scheme is not one of the four.
    #[error("URL scheme must be http, https, unix, or unixs: {0}")]
    Scheme(String),
    /// The host or the port is missing.
    #[error("URL address does not have the form \"host:port\": {0}")]
    Address(String),
    /// There is more than a scheme and an address.
    #[error("URL must not contain a path: {0}")]
    Path(String),
}

impl Scheme {
    fn parse(text: &str) -> Option<Scheme> {
        Some(match text {
            "http" => Scheme::Http,
            "https" => Scheme::Https,
            "unix" => Scheme::Unix,
            "unixs" => Scheme::Unixs,
            _ => return None,
        })
    }

    /// Whether it uses TLS.
    pub fn is_tls(self) -> bool {
        matches!(self, Scheme::Https | Scheme::Unixs)
    }

    /// Whether it is a unix socket.
    pub fn is_unix(self) -> bool {
        matches!(self, Scheme::Unix | Scheme::Unixs)
    }
}

impl fmt::Display for Scheme {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Scheme::Http => "http",
            Scheme::Https => "https",
            Scheme::Unix => "unix",
            Scheme::Unixs => "unixs",
        })
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl PartialEq for Url {
    fn eq(&self, other: &Url) -> bool {
        self.text == other.text
    }
}

impl Eq for Url {}

impl Ord for Url {
    fn cmp(&self, other: &Url) -> Ordering {
        self.text.cmp(&other.text)
    }
}

impl PartialOrd for Url {
    fn partial_cmp(&self, other: &Url) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Url {
    /// Parses a URL. Surrounding spaces are ignored.
    ///
    /// # Errors
    /// See [`UrlError`].
    pub fn parse(text: &str) -> Result<Url, UrlError> {
        let text = text.trim();
        let url = golang::url::Url::parse_address(text)?;
        let scheme = Scheme::parse(&url.scheme).ok_or_else(|| UrlError::Scheme(text.into()))?;
        let rest = &text[url.scheme.len() + 1..];
        let address = rest.strip_prefix("//").unwrap_or(rest);
        if !scheme.is_unix() {
            if url.user.is_some() || url.port().is_none_or(str::is_empty) {
                return Err(UrlError::Address(text.into()));
            }
            if address != url.host {
                return Err(UrlError::Path(text.into()));
            }
        }
        Ok(Url { scheme, address: address.into(), text: format!("{scheme}:{rest}") })
    }

    /// The protocol.
    pub fn scheme(&self) -> Scheme {
        self.scheme
    }

    /// `host:port`, or the path of the socket.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// The host without brackets; empty for unix sockets.
    pub fn host(&self) -> &str {
        let host = self.host_port().0;
        host.strip_prefix('[').and_then(|h| h.strip_suffix(']')).unwrap_or(host)
    }

    /// The port; empty for unix sockets.
    pub fn port(&self) -> &str {
        self.host_port().1
    }

    fn host_port(&self) -> (&str, &str) {
        if self.scheme.is_unix() { ("", "") } else { self.address.rsplit_once(':').unwrap_or_default() }
    }

    /// The URL with the same scheme but another address.
    pub(crate) fn with_address(&self, host: &str, port: &str) -> Url {
        let host = if host.contains(':') { format!("[{host}]") } else { host.to_string() };
        let address = format!("{host}:{port}");
        Url { scheme: self.scheme, text: format!("{}://{address}", self.scheme), address }
    }

    /// Whether a listener can use it: the host is an IP address or `localhost`, or it is a unix socket.
    pub fn is_bindable(&self) -> bool {
        let host = self.host();
        self.scheme.is_unix() || host == "localhost" || host.parse::<IpAddr>().is_ok()
    }

    /// Whether the URL points to the local machine: the host is a loopback address or `localhost`.
    pub fn is_local(&self) -> bool {
        let host = self.host();
        host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
    }
}

/// Parses URLs separated by commas. Returns them sorted and without duplicates.
///
/// # Errors
/// See [`UrlError`].
pub fn parse_list(text: &str) -> Result<Vec<Url>, UrlError> {
    let mut urls: Vec<Url> = text.split(',').map(Url::parse).collect::<Result<_, _>>()?;
    urls.sort();
    urls.dedup();
    Ok(urls)
}

/// Joins URLs with commas.
pub fn join(urls: &[Url]) -> String {
    urls.iter().map(|url| url.text.as_str()).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_and_prints() {
        for (text, host, port, bindable) in [
            ("http://127.0.0.1:2379", "127.0.0.1", "2379", true),
            ("https://[::1]:2379", "::1", "2379", true),
            ("http://localhost:0", "localhost", "0", true),
            ("http://:2379", "", "2379", false),
            ("https://example.com:2379", "example.com", "2379", false),
            ("unix:///run/etcd.sock", "", "", true),
            ("unix:/run/etcd.sock", "", "", true),
        ] {
            let url = Url::parse(text).unwrap();
            assert_eq!(
                (url.to_string().as_str(), url.host(), url.port(), url.is_bindable()),
                (text, host, port, bindable)
            );
        }
        for (text, address) in [
            ("unix:/run/x", "/run/x"),
            ("unix:///run/x", "/run/x"),
            ("unixs://a.sock", "a.sock"),
            ("unix:a", "a"),
            ("unix:///run/100%", "/run/100%"),
            ("http://[fe80::1%eth0]:1", "[fe80::1%eth0]:1"),
        ] {
            assert_eq!(Url::parse(text).unwrap().address(), address, "{text}");
        }
        assert_eq!(Url::parse(" HTTP://x:1 ").unwrap().to_string(), "http://x:1");
        assert_eq!(Url::parse("http://x:1").unwrap().with_address("::1", "9").to_string(), "http://[::1]:9");
    }

    /// The expected texts were recorded from etcd 3.7.1.
    #[test]
    fn invalid_values_give_the_reason() {
        for (text, reason) in [
            ("", "URL scheme must be http, https, unix, or unixs: "),
            ("foo", "URL scheme must be http, https, unix, or unixs: foo"),
            ("ftp://x", "URL scheme must be http, https, unix, or unixs: ftp://x"),
            ("localhost:2379", "URL scheme must be http, https, unix, or unixs: localhost:2379"),
            ("127.0.0.1:2379", r#"parse "127.0.0.1:2379": first path segment in URL cannot contain colon"#),
            ("http://localhost", r#"URL address does not have the form "host:port": http://localhost"#),
            ("http://localhost:abc", r#"parse "http://localhost:abc": invalid port ":abc" after host"#),
            ("http://::1:80", r#"parse "http://::1:80": invalid port "::1:80" after host"#),
            ("http://[::1:80", r#"parse "http://[::1:80": missing ']' in host"#),
            ("http://a b:1", r#"parse "http://a b:1": invalid character " " in host name"#),
            ("http://a:1/x", "URL must not contain a path: http://a:1/x"),
            (":1", r#"parse ":1": missing protocol scheme"#),
        ] {
            assert_eq!(Url::parse(text).map_err(|e| e.to_string()), Err(reason.to_string()), "{text}");
        }
    }

    #[test]
    fn lists_are_sorted_and_unique() {
        let list = parse_list("http://b:2,http://a:1,http://b:2").unwrap();
        assert_eq!(join(&list), "http://a:1,http://b:2");
    }
}
