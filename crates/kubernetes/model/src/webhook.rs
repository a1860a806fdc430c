//! The address of a webhook, from the `clientConfig` of an object.

use http::Uri;
use kube_json::Value;

use crate::{
    api::{admissionregistration_v1::WebhookClientConfig, apiextensions_v1::CustomResourceDefinition},
    view::View,
};

const PORT: u16 = 443;

/// Supported versions of reviews, which are the requests to webhooks.
pub const REVIEWS: [&str; 2] = ["v1", "v1beta1"];

/// The review version for a webhook: the first one in its list that is supported.
pub fn review(versions: &[Value]) -> Option<&'static str> {
    versions.iter().find_map(|own| REVIEWS.into_iter().find(|known| own == known))
}

/// The conversion webhook of a definition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Converter {
    pub address: Address,
    pub review: &'static str,
}

impl Converter {
    /// `None` for definitions without a webhook: their versions differ only in name.
    pub fn of(definition: &Value) -> Option<Converter> {
        let conversion = CustomResourceDefinition::of(definition).spec().conversion();
        let config =
            conversion.webhook().client_config().given().filter(|_| conversion.strategy() == "Webhook")?;
        let address = Address::read(config.json());
        let review =
            conversion.webhook().conversion_review_versions().json().as_array().and_then(|own| review(own));
        Some(Converter { address, review: review.unwrap_or(REVIEWS[0]) })
    }
}

/// A `clientConfig`. The bytes are the certificate authorities of the webhook, as PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Address {
    Url(String, Vec<u8>),
    Service(Wanted, Vec<u8>),
}

/// A service in the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    pub namespace: String,
    pub name: String,
    pub port: u16,
    pub path: String,
}

/// A URL that can be called.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Url {
    /// The host, without the brackets of an IPv6 address.
    pub host: String,
    pub port: u16,
    pub path: String,
}

impl Url {
    /// Parses `https://host[:port][/path]`.
    ///
    /// # Errors
    /// When the text is not such a URL.
    pub fn read(text: &str) -> Result<Url, String> {
        let uri: Uri = text.parse().map_err(|error| format!("{text:?} is not a URL: {error}"))?;
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        if uri.scheme_str() != Some("https") || host.is_empty() {
            return Err(format!("{text:?} does not begin with https:// and a host"));
        }
        Ok(Url { host: host.to_owned(), port: uri.port_u16().unwrap_or(PORT), path: clean(uri.path()) })
    }

    /// The host and port for the request, such as `example.com:8443`.
    pub fn authority(&self) -> String {
        let host = if self.host.contains(':') { format!("[{}]", self.host) } else { self.host.clone() };
        if self.port == PORT { host } else { format!("{host}:{}", self.port) }
    }
}

/// Normalizes a path as Go's client does. Some servers redirect requests with other paths.
fn clean(path: &str) -> String {
    let mut steps = Vec::new();
    for step in path.split('/') {
        match step {
            "" | "." => {}
            ".." => drop(steps.pop()),
            step => steps.push(step),
        }
    }
    format!("/{}", steps.join("/"))
}

impl Address {
    pub fn read(config: &Value) -> Address {
        let config = WebhookClientConfig::of(config);
        let Some(service) = config.service().given() else {
            return Address::Url(config.url().to_string(), config.ca_bundle().get());
        };
        let wanted = Wanted {
            namespace: service.namespace().to_string(),
            name: service.name().to_string(),
            port: service.port().opt().and_then(|port| u16::try_from(port).ok()).unwrap_or(PORT),
            path: service.path().to_string(),
        };
        Address::Service(wanted, config.ca_bundle().get())
    }

    /// The certificate authorities to trust. Empty for the system's CAs.
    pub fn authorities(&self) -> &[u8] {
        let (Address::Url(_, authorities) | Address::Service(_, authorities)) = self;
        authorities
    }

    /// # Errors
    /// When the address is invalid.
    pub fn url(&self) -> Result<Url, String> {
        match self {
            Address::Url(text, _) => Url::read(text),
            Address::Service(wanted, _) => Ok(Url {
                host: format!("{}.{}.svc", wanted.name, wanted.namespace),
                port: wanted.port,
                path: clean(&wanted.path),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;

    #[test]
    fn addresses() {
        let url = |text: &str| Url::read(text).map(|url| format!("{}{}", url.authority(), url.path));
        for (text, expected) in [
            ("https://a.b", "a.b/"),
            ("https://127.0.0.1:8443//failing", "127.0.0.1:8443/failing"),
            ("https://[::1]:9/a/../b/./c/", "[::1]:9/b/c"),
            ("https://a:443/x", "a/x"),
        ] {
            assert_eq!(url(text).unwrap(), expected);
        }
        assert!(
            ["http://a", "a", "", "https://", "https:///x", "ftp://a"].iter().all(|text| url(text).is_err())
        );
        let service = json!({"service": {"name": "s", "namespace": "n", "path": "convert", "port": 9443}, "caBundle": "YQ=="});
        let address = Address::read(&service);
        assert_eq!(address.authorities(), b"a");
        let url = address.url().unwrap();
        assert_eq!((url.authority().as_str(), url.path.as_str()), ("s.n.svc:9443", "/convert"));
    }
}
