//! The URLs of members.
//!
//! Member ids are hashes of the URL strings, so URLs must be normalized exactly as in etcd: only the scheme is changed,
//! to lower case. Go's URL parser also changes percent signs in host names and empty fragments, but addresses never
//! contain these.

/// The reason why a URL is invalid for members, with etcd's messages.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// The list is empty.
    #[error("no valid URLs given")]
    Empty,
    /// The text is not a URL.
    #[error(transparent)]
    Syntax(#[from] golang::url::Error),
    /// The scheme is missing or not supported.
    #[error("URL scheme must be http, https, unix, or unixs: {0}")]
    Scheme(String),
    /// The port is missing.
    #[error("URL address does not have the form \"host:port\": {0}")]
    HostPort(String),
    /// There is text after the port.
    #[error("URL must not contain a path: {0}")]
    Path(String),
}

/// Checks a list of URLs. Returns them sorted, without surrounding spaces, and with schemes in lower case.
///
/// # Errors
/// Returns the error for the first invalid URL, or `Empty`.
pub fn parse_urls<T: AsRef<str>>(texts: &[T]) -> Result<Vec<String>, UrlError> {
    if texts.is_empty() {
        return Err(UrlError::Empty);
    }
    let mut urls = texts.iter().map(|text| parse_url(text.as_ref().trim())).collect::<Result<Vec<_>, _>>()?;
    urls.sort_unstable();
    Ok(urls)
}

fn parse_url(text: &str) -> Result<String, UrlError> {
    let url = golang::url::Url::parse_address(text)?;
    match url.scheme.as_str() {
        "http" | "https" if url.port().is_none() => Err(UrlError::HostPort(text.to_owned())),
        "http" | "https" if !url.path.is_empty() => Err(UrlError::Path(text.to_owned())),
        scheme @ ("http" | "https" | "unix" | "unixs") => Ok([scheme, &text[scheme.len()..]].concat()),
        _ => Err(UrlError::Scheme(text.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Recorded from types.NewURLs in etcd 3.7.1.
    #[test]
    fn urls_are_checked_like_upstream() {
        let form = |url: &str| format!("URL address does not have the form \"host:port\": {url}");
        let scheme = |url: &str| format!("URL scheme must be http, https, unix, or unixs: {url}");
        let path = |url: &str| format!("URL must not contain a path: {url}");
        let syntax = |url: &str, reason: &str| format!("parse {url:?}: {reason}");
        for (text, expected) in [
            ("http://a:1", Ok("http://a:1")),
            (" http://a:1 ", Ok("http://a:1")),
            ("HTTP://A:1", Ok("http://A:1")),
            ("http://a:", Ok("http://a:")),
            ("http://:1", Ok("http://:1")),
            ("http://[::1]:1", Ok("http://[::1]:1")),
            ("http://a:1?x=1", Ok("http://a:1?x=1")),
            ("http://u:p@h:1", Ok("http://u:p@h:1")),
            ("http://a:99999", Ok("http://a:99999")),
            ("unix://x/y", Ok("unix://x/y")),
            ("unix:x", Ok("unix:x")),
            ("unixs://a:1", Ok("unixs://a:1")),
            ("unix:///tmp/x.sock", Ok("unix:///tmp/x.sock")),
            ("", Err(scheme(""))),
            ("http://a", Err(form("http://a"))),
            ("http://[::1]", Err(form("http://[::1]"))),
            ("http:/a:1", Err(form("http:/a:1"))),
            ("http:a:1", Err(form("http:a:1"))),
            ("http://a:1/", Err(path("http://a:1/"))),
            ("http://a:1/p", Err(path("http://a:1/p"))),
            ("localhost:1", Err(scheme("localhost:1"))),
            ("ftp://a:1", Err(scheme("ftp://a:1"))),
            ("127.0.0.1:1", Err(syntax("127.0.0.1:1", "first path segment in URL cannot contain colon"))),
            ("1http://a:1", Err(syntax("1http://a:1", "first path segment in URL cannot contain colon"))),
            (":foo", Err(syntax(":foo", "missing protocol scheme"))),
            ("http://a:x", Err(syntax("http://a:x", "invalid port \":x\" after host"))),
            ("http://::1:1", Err(syntax("http://::1:1", "invalid port \"::1:1\" after host"))),
            ("http://%zz:1", Err(syntax("http://%zz:1", "invalid URL escape \"%zz\""))),
            ("http://a b:1", Err(syntax("http://a b:1", "invalid character \" \" in host name"))),
            ("http://[::1:1", Err(syntax("http://[::1:1", "missing ']' in host"))),
        ] {
            let parsed = parse_urls(&[text]).map(|urls| urls[0].clone()).map_err(|error| error.to_string());
            assert_eq!(parsed, expected.map(str::to_owned), "{text:?}");
        }
        assert!(parse_urls(&["http://a\u{1}:1"]).is_err());
        assert_eq!(parse_urls::<&str>(&[]).unwrap_err().to_string(), "no valid URLs given");
        assert_eq!(parse_urls(&["http://b:1", "http://a:1"]).unwrap(), ["http://a:1", "http://b:1"]);
    }
}
