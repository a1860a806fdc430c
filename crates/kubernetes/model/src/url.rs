//! Splits URLs as Go does, with its errors. It accepts much that RFC 3986 does not, such as spaces in a path.

use crate::status::quoted;

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Url<'a> {
    /// In lower case.
    pub scheme: String,
    pub user: Option<&'a str>,
    /// With the port.
    pub host: &'a str,
    /// Still escaped. Empty for a URL such as `mailto:a`.
    pub path: &'a str,
    pub query: &'a str,
    pub fragment: &'a str,
}

impl<'a> Url<'a> {
    /// Parses an absolute or a relative URL.
    pub fn parse(text: &'a str) -> Result<Url<'a>, String> {
        let (rest, fragment) = text.split_once('#').unwrap_or((text, ""));
        let url = Url::split(rest).map_err(|why| format!("parse {}: {why}", quoted(rest)))?;
        check_escapes(fragment).map_err(|why| format!("parse {}: {why}", quoted(text)))?;
        Ok(Url { fragment, ..url })
    }

    /// Whether a text can be the target of an HTTP request: an absolute URL, an absolute path, or `*`.
    pub fn is_request_target(text: &str) -> bool {
        text == "*" || Url::split(text).is_ok_and(|url| !url.scheme.is_empty() || text.starts_with('/'))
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
        let path = match rest.strip_prefix("//") {
            Some(rest) => {
                let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
                (url.user, url.host) =
                    authority.rsplit_once('@').map_or((None, authority), |(user, host)| (Some(user), host));
                check_host(url.host)?;
                path
            }
            None if !scheme.is_empty() && !rest.starts_with('/') => "",
            None if rest.split('/').next().is_some_and(|first| first.contains(':')) => {
                return Err("first path segment in URL cannot contain colon".to_owned());
            }
            None => rest,
        };
        check_escapes(path).map(|()| Url { path, ..url })
    }
}

fn check_host(host: &str) -> Result<(), String> {
    let port = match host.strip_prefix('[') {
        Some(rest) => rest.rsplit_once(']').ok_or("missing ']' in host")?.1,
        None => host.rfind(':').map_or("", |at| &host[at..]),
    };
    if !port.is_empty()
        && !port.strip_prefix(':').is_some_and(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()))
    {
        return Err(format!("invalid port {} after host", quoted(port)));
    }
    check_escapes(host)?;
    let wrong = host.chars().find(|letter| " #\\^`{|}".contains(*letter));
    wrong.map_or(Ok(()), |letter| {
        Err(format!("invalid character {} in host name", quoted(&letter.to_string())))
    })
}

fn check_escapes(text: &str) -> Result<(), String> {
    let escapes = text.match_indices('%').map(|(at, _)| text[at..].chars().take(3).collect::<String>());
    let is_wrong =
        |escape: &String| escape.len() != 3 || !escape.bytes().skip(1).all(|byte| byte.is_ascii_hexdigit());
    escapes
        .into_iter()
        .find(is_wrong)
        .map_or(Ok(()), |escape| Err(format!("invalid URL escape {}", quoted(&escape))))
}
