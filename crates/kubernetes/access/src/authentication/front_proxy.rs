//! Users whom a trusted proxy names in the headers of a request.

use std::{collections::BTreeMap, path::PathBuf};

use http::{HeaderMap, HeaderName};
use kube_model::{query::decode, user::User};
use tls::der::Names;

/// The flags that begin with `--requestheader-`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FrontProxy {
    /// The CAs for proxy certificates. Without them, no proxy is trusted.
    pub ca: Option<PathBuf>,
    /// The common names of proxies; empty for any.
    pub allowed_names: Vec<String>,
    /// The first of these headers that has a value names the user.
    pub name_headers: Vec<String>,
    /// The same for the UID.
    pub uid_headers: Vec<String>,
    /// Each value of these headers is a group.
    pub group_headers: Vec<String>,
    /// Header name prefixes. The rest of the name is a key in the user's `extra`.
    pub extra_prefixes: Vec<String>,
}

impl FrontProxy {
    /// `proxy` has the names from a certificate that one of the CAs has signed.
    pub(super) fn user(&self, proxy: &Names, headers: &HeaderMap) -> Option<User> {
        if !self.allowed_names.is_empty() && !self.allowed_names.contains(proxy.common_name.as_ref()?) {
            return None;
        }
        let text = |value: &http::HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
        let first = |names: &[String]| {
            names.iter().filter_map(|name| headers.get(name)).map(text).find(|own| !own.is_empty())
        };
        let groups = self.group_headers.iter().flat_map(|name| headers.get_all(name)).map(text);
        let mut extra: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (name, value) in headers {
            for key in self.extra_keys(name) {
                extra.entry(decode(key, false)).or_default().push(text(value));
            }
        }
        Some(User {
            name: first(&self.name_headers)?,
            uid: first(&self.uid_headers).unwrap_or_default(),
            groups: groups.filter(|group| !group.is_empty()).collect(),
            extra,
        })
    }

    fn extra_keys<'a>(&'a self, header: &'a HeaderName) -> impl Iterator<Item = &'a str> {
        self.extra_prefixes
            .iter()
            .filter_map(|prefix| header.as_str().strip_prefix(&prefix.to_ascii_lowercase()))
    }

    /// Whether a header can name a user, here or at a server that trusts this one. Such headers from a client must not
    /// be forwarded.
    pub fn names_user(&self, header: &HeaderName) -> bool {
        let mut names = self.name_headers.iter().chain(&self.uid_headers).chain(&self.group_headers);
        header.as_str().starts_with("x-remote-")
            || names.any(|name| name.eq_ignore_ascii_case(header.as_str()))
            || self.extra_keys(header).next().is_some()
    }
}
