//! Splits URLs as Go does, with the same errors. The parser accepts many things that RFC 3986 forbids, such as spaces
//! in a path.
//!
//! Unlike Go, it does not check that an address in brackets is valid IPv6, or which bytes the escapes in a
//! host decode to.

use std::fmt;

use crate::text::{quote, quote_bytes};

/// The parts of a URL, still escaped.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Url<'a> {
    /// In lower case.
    pub scheme: String,
    /// With the password.
    pub user: Option<&'a str>,
    /// With the port.
    pub host: &'a str,
    /// Empty for a URL such as `mailto:a`.
    pub path: &'a str,
    /// Without the question mark.
    pub query: &'a str,
    /// Without the number sign.
    pub fragment: &'a str,
}

/// Why a text is not a URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    text: String,
    reason: String,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "parse {}: {}", quote(&self.text), self.reason)
    }
}

impl std::error::Error for Error {}

impl<'a> Url<'a> {
    /// Parses an absolute or a relative URL.
    ///
    /// # Errors
    /// Returns Go's error if the text is not a URL.
    pub fn parse(text: &'a str) -> Result<Url<'a>, Error> {
        let url = Url::parse_address(text)?;
        let front = text.split('#').next().unwrap_or_default();
        for (part, shown) in [(url.host, front), (url.path, front), (url.fragment, text)] {
            check_escapes(part).map_err(|reason| Error { text: shown.to_owned(), reason })?;
        }
        Ok(url)
    }

    /// Parses the address of a server. A percent sign in a socket path, or before the zone of an IPv6
    /// address, is taken literally.
    ///
    /// # Errors
    /// As for [`Url::parse`].
    pub fn parse_address(text: &'a str) -> Result<Url<'a>, Error> {
        let (front, fragment) = text.split_once('#').unwrap_or((text, ""));
        let url = Url::split(front).map_err(|reason| Error { text: front.to_owned(), reason })?;
        Ok(Url { fragment, ..url })
    }

    /// Whether a text can be the target of an HTTP request: an absolute URL, an absolute path, or `*`.
    pub fn is_request_target(text: &str) -> bool {
        let are_escapes_valid = |url: &Url<'_>| check_escapes(url.host).and(check_escapes(url.path)).is_ok();
        match text.strip_prefix('/') {
            // In a request, two slashes do not introduce a host.
            Some(rest) => Url::split(&format!("/.{rest}")).is_ok_and(|url| are_escapes_valid(&url)),
            None => {
                text == "*"
                    || Url::split(text).is_ok_and(|url| !url.scheme.is_empty() && are_escapes_valid(&url))
            }
        }
    }

    /// The digits after the host's colon, possibly empty. `None` if there is no such colon.
    pub fn port(&self) -> Option<&'a str> {
        self.host.rsplit_once(':').map(|(_, port)| port).filter(|port| !port.ends_with(']'))
    }

    fn split(text: &'a str) -> Result<Url<'a>, String> {
        if text.bytes().any(|byte| byte.is_ascii_control()) {
            return Err("net/url: invalid control character in URL".to_owned());
        }
        let is_scheme = |name: &str| {
            name.starts_with(|letter: char| letter.is_ascii_alphabetic())
                && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte))
        };
        let (scheme, rest) = match text.split_once(':') {
            Some(("", _)) => return Err("missing protocol scheme".to_owned()),
            Some((scheme, rest)) if is_scheme(scheme) => (scheme, rest),
            _ => ("", text),
        };
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let mut url = Url { scheme: scheme.to_ascii_lowercase(), query, ..Url::default() };
        url.path = match rest.strip_prefix("//").filter(|rest| !scheme.is_empty() || !rest.starts_with('/')) {
            Some(rest) => {
                let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
                (url.user, url.host) =
                    authority.rsplit_once('@').map_or((None, authority), |(user, host)| (Some(user), host));
                check_host(&url.scheme, url.host)?;
                url.user.map(check_user).transpose()?;
                path
            }
            None if !scheme.is_empty() && !rest.starts_with('/') => "",
            None if rest.split('/').next().is_some_and(|first| first.contains(':')) => {
                return Err("first path segment in URL cannot contain colon".to_owned());
            }
            None => rest,
        };
        Ok(url)
    }
}

fn check_host(scheme: &str, host: &str) -> Result<(), String> {
    let port = match host.rfind('[') {
        Some(0) => host.rsplit_once(']').ok_or("missing ']' in host")?.1,
        Some(_) => return Err("invalid IP-literal".to_owned()),
        None if matches!(scheme, "http" | "https") => host.find(':').map_or("", |at| &host[at..]),
        // Other schemes may list several hosts and ports, as database URLs do. Only the last port is checked.
        None => host.rfind(':').map_or("", |at| &host[at..]),
    };
    if !port.is_empty()
        && !port.strip_prefix(':').is_some_and(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()))
    {
        return Err(format!("invalid port {} after host", quote(port)));
    }
    host.char_indices().try_for_each(|(at, letter)| match letter {
        '%' if !host.starts_with('[') => check_escape(&host[at..]),
        ' ' | '#' | '\\' | '^' | '`' | '{' | '|' | '}' => {
            Err(format!("invalid character {} in host name", quote(&host[at..=at])))
        }
        _ => Ok(()),
    })
}

fn check_user(user: &str) -> Result<(), String> {
    // The characters of RFC 3986, 3.2.1, are allowed, plus `@`.
    if !user.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._~!$&'()*+,;=:%@".contains(&byte)) {
        return Err("net/url: invalid userinfo".to_owned());
    }
    user.splitn(2, ':').try_for_each(check_escapes)
}

fn check_escapes(text: &str) -> Result<(), String> {
    text.match_indices('%').try_for_each(|(at, _)| check_escape(&text[at..]))
}

/// `text` begins with the percent sign.
fn check_escape(text: &str) -> Result<(), String> {
    match text.as_bytes() {
        [_, high, low, ..] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() => Ok(()),
        bytes => Err(format!("invalid URL escape {}", quote_bytes(&bytes[..bytes.len().min(3)]))),
    }
}
