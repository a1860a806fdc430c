//! The addresses of another member, and which of them to use.

use std::{
    fmt,
    sync::{Mutex, MutexGuard},
};

use os::IgnorePoison;

/// A parsed peer URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Url {
    /// Whether it uses TLS.
    pub(crate) secure: bool,
    pub(crate) address: Address,
    text: String,
}

/// The address to connect to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Address {
    /// `host:port`.
    Tcp { host: String, port: u16 },
    /// A socket file.
    Unix(String),
}

impl Url {
    /// Parses a URL without a path; `None` when it is not a valid peer URL.
    pub(crate) fn parse(text: &str) -> Option<Url> {
        let url = golang::url::Url::parse_address(text).ok()?;
        let rest = text.strip_prefix(&url.scheme)?.strip_prefix("://")?;
        let (secure, is_file) = match url.scheme.as_str() {
            "http" => (false, false),
            "https" => (true, false),
            "unix" => (false, true),
            "unixs" => (true, true),
            _ => return None,
        };
        let address = if is_file {
            Address::Unix(rest.to_owned())
        } else {
            let port = url.port()?;
            let host = url.host.strip_suffix(port)?.strip_suffix(':')?.trim_matches(['[', ']']);
            // Everything after the scheme is copied into the `Host` header.
            let is_plain = !host.is_empty() && host.is_ascii() && rest.trim_end_matches('/') == url.host;
            is_plain.then_some(Address::Tcp { host: host.to_owned(), port: port.parse().ok()? })?
        };
        Some(Url { secure, address, text: text.trim_end_matches('/').to_owned() })
    }

    /// The value of the `Host` header.
    pub(crate) fn authority(&self) -> &str {
        match &self.address {
            Address::Tcp { .. } => self.text.split_once("://").map_or("", |(_, rest)| rest),
            Address::Unix(_) => "localhost",
        }
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// The addresses of one member, and the one in use. Invariant: never empty; `picked` is a valid position.
#[derive(Debug)]
pub(crate) struct Picker {
    state: Mutex<(Vec<Url>, usize)>,
}

impl Picker {
    /// `None` when no address is valid.
    pub(crate) fn new(urls: &[String]) -> Option<Picker> {
        Some(Picker { state: Mutex::new((parse_all(urls)?, 0)) })
    }

    fn state(&self) -> MutexGuard<'_, (Vec<Url>, usize)> {
        self.state.lock().ignore_poison()
    }

    /// Replaces the addresses. Returns `false`, and changes nothing, when they are the same or none is valid.
    pub(crate) fn update(&self, urls: &[String]) -> bool {
        let mut state = self.state();
        match parse_all(urls) {
            Some(urls) if urls != state.0 => {
                *state = (urls, 0);
                true
            }
            _ => false,
        }
    }

    pub(crate) fn pick(&self) -> Url {
        let state = self.state();
        state.0[state.1].clone()
    }

    /// All addresses.
    pub(crate) fn pick_all(&self) -> Vec<Url> {
        self.state().0.clone()
    }

    pub(crate) fn has(&self, url: &Url) -> bool {
        self.state().0.contains(url)
    }

    /// Switches to the next address after `url` has failed, unless another caller has already done so.
    pub(crate) fn unreachable(&self, url: &Url) {
        let (urls, picked) = &mut *self.state();
        if urls[*picked] == *url {
            *picked = (*picked + 1) % urls.len();
        }
    }
}

fn parse_all(urls: &[String]) -> Option<Vec<Url>> {
    let urls: Vec<Url> = urls.iter().filter_map(|url| Url::parse(url)).collect();
    (!urls.is_empty()).then_some(urls)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_taken_apart() {
        let tcp = |host: &str, port| Some(Address::Tcp { host: host.into(), port });
        for (text, secure, address) in [
            ("http://127.0.0.1:2380", false, tcp("127.0.0.1", 2380)),
            ("https://[::1]:1", true, tcp("::1", 1)),
            ("https://a.b:65535/", true, tcp("a.b", 65535)),
            ("unix://m0", false, Some(Address::Unix("m0".into()))),
            ("unixs:///run/m0", true, Some(Address::Unix("/run/m0".into()))),
            ("ftp://a:1", false, None),
            ("http://a", false, None),
            ("http://a\r\nx:1", false, None),
            ("http://a:70000", false, None),
            ("http://:1", false, None),
            ("", false, None),
        ] {
            let url = Url::parse(text);
            assert_eq!(url.as_ref().map(|url| url.address.clone()), address, "{text}");
            assert!(url.is_none_or(|url| url.secure == secure));
        }
        assert_eq!(Url::parse("https://[::1]:1").unwrap().authority(), "[::1]:1");
    }

    #[test]
    fn the_next_address_is_tried_after_a_failure() {
        let urls = ["http://a:1".to_owned(), "nonsense".to_owned(), "http://b:1".to_owned()];
        let picker = Picker::new(&urls).unwrap();
        let first = picker.pick();
        picker.unreachable(&first);
        picker.unreachable(&first);
        assert_eq!(picker.pick().to_string(), "http://b:1");
        picker.unreachable(&picker.pick());
        assert_eq!(picker.pick(), first);
        assert!(!picker.update(&urls));
        assert!(picker.update(&urls[2..]));
        assert_eq!(picker.pick().to_string(), "http://b:1");
        assert!(!picker.update(&[]));
        assert!(Picker::new(&["x".to_owned()]).is_none());
    }
}
