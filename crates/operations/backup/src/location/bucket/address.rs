//! Parses the names of buckets and the URLs of servers.

use std::net::IpAddr;

use http::Uri;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::Provider;

/// Characters in bucket names, besides letters and digits.
const BUCKET: &str = ".-_";

/// A bucket, and a folder in it.
#[derive(Debug)]
pub(super) struct Location {
    pub(super) bucket: String,
    /// The prefix of all names. Ends with a slash unless it is empty.
    pub(super) prefix: String,
}

impl Location {
    /// Parses `BUCKET/FOLDER`.
    pub(super) fn parse(provider: Provider, name: &str) -> Result<Location, String> {
        let (bucket, prefix) = name.split_once('/').unwrap_or((name, ""));
        let is_plain = bucket.chars().all(|c| c.is_ascii_alphanumeric() || BUCKET.contains(c));
        if !is_plain || bucket.trim_matches('.').is_empty() {
            let scheme = provider.scheme();
            let noun = provider.noun();
            return Err(format!(
                "a {noun}'s name may contain letters, digits, dots and dashes: write {scheme}://{}/FOLDER",
                noun.to_uppercase()
            ));
        }
        let folders: Vec<&str> = prefix.split('/').filter(|folder| !folder.is_empty()).collect();
        if prefix.contains(|c: char| "?#".contains(c) || c.is_ascii_control())
            || folders.iter().any(|folder| [".", ".."].contains(folder))
        {
            let settings = match provider {
                Provider::S3 => "set region and endpoint in AWS_REGION and AWS_ENDPOINT_URL",
                Provider::Azure => "set a SAS token in AZURE_STORAGE_SAS_TOKEN",
                Provider::Gcs => "set credentials in GOOGLE_APPLICATION_CREDENTIALS",
            };
            return Err(format!("a folder must be a plain name; {settings}"));
        }
        let prefix = folders.iter().map(|folder| format!("{folder}/")).collect();
        Ok(Location { bucket: bucket.to_owned(), prefix })
    }
}

/// The URL of a server.
#[derive(Clone, Debug)]
pub(super) struct Endpoint {
    pub(super) scheme: &'static str,
    /// The host, with its port unless that is the scheme's default.
    pub(super) authority: String,
    /// The prefix of all paths, without a slash at its end.
    pub(super) path: String,
    /// Whether the host is an IP address.
    pub(super) is_address: bool,
}

impl Endpoint {
    pub(super) fn parse(url: &str) -> Result<Endpoint, String> {
        let parsed = || {
            // `object_store` expects both URL parsers to accept the URL.
            reqwest::Url::parse(url).ok()?;
            let uri = url.parse::<Uri>().ok()?;
            let (scheme, usual) = match uri.scheme_str()? {
                "http" => ("http", 80),
                "https" => ("https", 443),
                _ => return None,
            };
            let host = uri.host()?;
            let port = uri.port_u16().unwrap_or(usual);
            let authority = if port == usual { host.to_owned() } else { format!("{host}:{port}") };
            let path = uri.path().trim_end_matches('/').to_owned();
            let is_plain = uri.query().is_none() && !uri.authority()?.as_str().contains('@');
            is_plain.then(|| Endpoint { scheme, authority, path, is_address: address(host).is_some() })
        };
        parsed().ok_or_else(|| {
            // Removes an access key before the host, and a token after the path.
            let shown = url.rsplit('@').next().and_then(|rest| rest.split('?').next()).unwrap_or_default();
            format!("{shown:?} is not an endpoint: write it as http://HOST:PORT or https://HOST")
        })
    }

    /// The URL, without a slash at its end.
    pub(super) fn url(&self) -> String {
        format!("{}://{}{}", self.scheme, self.authority, self.path)
    }
}

/// Encodes a segment of a path, or a value of a query.
pub(super) fn encode(text: &str) -> String {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, ENCODED).to_string()
}

/// The host of a URL as an IP address; `None` for a name.
pub(super) fn address(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}

/// Whether the host of a URL is this machine.
pub(super) fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost") || address(host).is_some_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_plain() {
        assert_eq!(Location::parse(Provider::S3, "b/a//c/").unwrap().prefix, "a/c/");
        assert_eq!(Location::parse(Provider::S3, "b").unwrap().prefix, "");
        for wrong in ["", "/a", "a b", "..", "b/../c", "b/c?region=x", "b/c\n"] {
            assert!(Location::parse(Provider::S3, wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn endpoints_are_urls() {
        assert_eq!(Endpoint::parse("http://[::1]:9000/s3/").unwrap().url(), "http://[::1]:9000/s3");
        for wrong in
            ["127.0.0.1:9000", "ftp://a", "http://me:secret@a", "http://a/?sig=secret", "http://a:99999"]
        {
            let error = Endpoint::parse(wrong).unwrap_err();
            assert!(error.contains("is not an endpoint") && !error.contains("secret"), "{error}");
        }
    }
}
