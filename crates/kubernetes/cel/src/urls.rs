//! URLs.

use golang::quote;
use kube_model::query::{Query, decode};

use super::{
    meter::Effort,
    value::{Outcome, Url, Val},
};

/// Parses an absolute URL or an absolute path.
fn link(text: &str) -> Option<Url> {
    let url = golang::url::Url::parse(text).ok().filter(|_| golang::url::Url::is_request_target(text))?;
    Some(Url {
        text: text.to_owned(),
        scheme: url.scheme,
        host: url.host.to_owned(),
        path: escaped(url.path),
        query: url.query.to_owned(),
    })
}

/// A path keeps its original escaping, unless some characters still need escaping.
fn escaped(path: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.~$&+,/:;=@".contains(&byte);
    if path.bytes().all(|byte| is_plain(byte) || b"%!'()*[]".contains(&byte)) {
        return path.to_owned();
    }
    let written = |byte| if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") };
    decode(path, false).bytes().map(written).collect()
}

pub(super) fn call<'v>(effort: &Effort, name: &str, args: &[Val<'v>]) -> Option<Outcome<'v>> {
    let link = match (name, args) {
        ("isURL", [Val::Text(text)]) => return Some(Ok(Val::Bool(link(text).is_some()))),
        ("url", [Val::Text(text)]) => {
            let made = link(text).map(|link| Val::Url(link.into()));
            return Some(made.ok_or_else(|| {
                format!(
                    "URL parse error during conversion from string: parse {}: invalid URI for request",
                    quote(text)
                )
                .into()
            }));
        }
        (_, [Val::Url(link)]) => link,
        _ => return None,
    };
    // The port follows the brackets of an IPv6 address.
    let bracket = link.host.rfind(']').map_or(0, |at| at + 1);
    let colon = link.host[bracket..].find(':').map(|at| bracket + at);
    let (name_of_host, port) =
        colon.map_or((link.host.as_str(), ""), |at| (&link.host[..at], &link.host[at + 1..]));
    let own = |text: &str| Val::text(text.to_owned());
    Some(Ok(match name {
        "getScheme" => own(&link.scheme),
        "getHost" => own(&link.host),
        "getHostname" => own(name_of_host.trim_matches(['[', ']'])),
        "getPort" => own(port),
        "getEscapedPath" => own(&link.path),
        "getQuery" => {
            let query = Query::parse(&link.query);
            let mut names: Vec<&str> = query.names().collect();
            // The whole query is searched for each name, so the cost is quadratic.
            if let Err(trouble) = effort.charge(names.len() * names.len()) {
                return Some(Err(trouble));
            }
            names.sort_unstable();
            names.dedup();
            let values = |name: &str| Val::list(query.all(name).map(own).collect());
            Val::map(names.into_iter().map(|name| (own(name), values(name))).collect())
        }
        _ => return None,
    }))
}
