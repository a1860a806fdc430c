//! `HTTPS_PROXY` and `NO_PROXY`, as gRPC for Go reads them: the proxy serves endpoints with and without TLS, and is itself
//! reached without TLS, whatever its scheme.

use base64::{Engine, engine::general_purpose::STANDARD};
use dial::NoProxy;
use golang::url::Url;
use mainstay_client::raw::{Proxy, host_of, use_proxies};
use percent_encoding::percent_decode_str;

/// The port of a proxy whose URL names none.
const PORT: u16 = 443;

/// Applies the variables to all connections of this process.
pub(crate) fn follow_environment() {
    let read = |names: [&str; 2]| {
        names
            .iter()
            .find_map(|name| std::env::var(name).ok().filter(|value| !value.is_empty()))
            .unwrap_or_default()
    };
    let Some(proxy) = parse(&read(["HTTPS_PROXY", "https_proxy"])) else { return };
    let exempt = NoProxy::parse(&read(["NO_PROXY", "no_proxy"]));
    use_proxies(move |host, port| (!exempt.covers(host, port)).then(|| proxy.clone()));
}

/// `None` for a value that is empty or malformed, which Go ignores too.
fn parse(value: &str) -> Option<Proxy> {
    let with_scheme = format!("http://{value}");
    let mut urls = [value, with_scheme.as_str()].into_iter().filter_map(|text| Url::parse(text).ok());
    let url = urls.find(|url| !url.scheme.is_empty() && !url.host.is_empty())?;
    let login = url.user.map(|user| {
        let (name, password) = user.split_once(':').unwrap_or((user, ""));
        let pair: Vec<u8> = percent_decode_str(&format!("{name}:{password}")).collect();
        format!("Basic {}", STANDARD.encode(pair))
    });
    let (host, port) = match url.port() {
        Some(port) => (host_of(url.host), port.parse().ok()?),
        None => (url.host.trim_matches(['[', ']']), PORT),
    };
    Some(Proxy { host: host.to_owned(), port, login })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_forms_that_go_reads() {
        for (value, expected) in [
            ("", None),
            ("http://proxy:3128/", Some(("proxy", 3128, None))),
            ("proxy:3128", Some(("proxy", 3128, None))),
            ("10.0.0.1:8080", Some(("10.0.0.1", 8080, None))),
            ("http://[::1]", Some(("::1", 443, None))),
            ("http://a:b%40@[::1]:1", Some(("::1", 1, Some("Basic YTpiQA==")))),
            ("a@proxy", Some(("proxy", 443, Some("Basic YTo=")))),
        ] {
            let proxy = parse(value);
            let parts = proxy.as_ref().map(|proxy| (proxy.host.as_str(), proxy.port, proxy.login.as_deref()));
            assert_eq!(parts, expected, "{value}");
        }
    }
}
