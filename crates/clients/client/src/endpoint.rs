//! Addresses of servers in the format of command lines.

use std::{fmt, path::PathBuf};

use mainstay_client::raw;

use crate::Error;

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
    /// Returns `Endpoint` if the scheme is unknown, or if the host or port is missing.
    pub fn parse(text: &str, secure: bool) -> Result<Endpoint, Error> {
        match raw::Endpoint::parse(text, secure) {
            Ok(raw::Endpoint { secure, authority, socket }) => Ok(Endpoint { secure, authority, socket }),
            Err(reason) => Err(Error::Endpoint { endpoint: raw::without_login(text), reason }),
        }
    }

    /// The name that the certificate must have: the host, without brackets for an IPv6 address, or the file
    /// name of a unix socket up to a colon.
    pub fn host(&self) -> &str {
        raw::host_of(&self.authority)
    }

    pub(crate) fn to_raw(&self) -> raw::Endpoint {
        let Endpoint { secure, authority, socket } = self.clone();
        raw::Endpoint { secure, authority, socket }
    }
}

/// Normalizes a list of endpoints from a command line: removes spaces, empty entries, and brackets around the
/// list.
pub fn endpoint_entries(list: &[String]) -> Vec<String> {
    let mut texts: Vec<&str> = list.iter().map(|text| text.trim()).filter(|text| !text.is_empty()).collect();
    let surplus =
        |text: &str, more: char, less: char| text.matches(more).count() > text.matches(less).count();
    match texts.as_mut_slice() {
        [one] => {
            let inner = one.strip_prefix('[').and_then(|text| text.strip_suffix(']'));
            // `[::1]` is an address, not a list.
            *one = inner.filter(|inner| inner.parse::<std::net::Ipv6Addr>().is_err()).unwrap_or(one);
        }
        [first, .., last] if surplus(first, '[', ']') && surplus(last, ']', '[') => {
            (*first, *last) = (&first[1..], &last[..last.len() - 1]);
        }
        _ => {}
    }
    texts.into_iter().map(str::trim).filter(|text| !text.is_empty()).map(str::to_owned).collect()
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_raw().fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_lists_may_contain_spaces_and_empty_items() {
        for (list, entries) in [
            ("a:1,b:1,", "a:1 b:1"),
            (",a:1,, b:1 ", "a:1 b:1"),
            ("[a:1,b:1,c:1]", "a:1 b:1 c:1"),
            ("[http://a:1, http://b:1]", "http://a:1 http://b:1"),
            ("[a:1]", "a:1"),
            ("[::1]", "[::1]"),
            ("[::1]:1,[::2]:1", "[::1]:1 [::2]:1"),
            ("[[::1]:1,[::2]:1]", "[::1]:1 [::2]:1"),
            (" , ", ""),
            ("[", "["),
        ] {
            let list: Vec<String> = list.split(',').map(str::to_owned).collect();
            assert_eq!(endpoint_entries(&list).join(" "), entries, "{list:?}");
        }
    }
}
