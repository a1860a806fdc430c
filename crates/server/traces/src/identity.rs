//! Who sends the spans, by etcd's flags and OpenTelemetry's variables. As in Go's library, an invalid pair in a
//! variable is skipped.

use std::collections::BTreeMap;

use http::{HeaderMap, HeaderName, HeaderValue};
use percent_encoding::percent_decode_str;

/// The identity of the sender.
#[derive(Clone, Debug)]
pub struct Identity {
    /// Those of the resource.
    pub(crate) attributes: BTreeMap<String, String>,
    /// For each request, such as a tenant or a token.
    pub(crate) headers: HeaderMap,
}

impl Identity {
    /// The name is the same on all members. The id is unique to each, or empty. Both take precedence over the environment,
    /// which `variable` reads.
    pub fn new(service_name: &str, instance_id: &str, variable: impl Fn(&str) -> Option<String>) -> Identity {
        let list = |name| variable(name).filter(|list| !list.trim().is_empty());
        let mut attributes = pairs(list("OTEL_RESOURCE_ATTRIBUTES").as_deref());
        attributes.insert("service.name".into(), service_name.into());
        if !instance_id.is_empty() {
            attributes.insert("service.instance.id".into(), instance_id.into());
        }
        let headers =
            list("OTEL_EXPORTER_OTLP_TRACES_HEADERS").or_else(|| list("OTEL_EXPORTER_OTLP_HEADERS"));
        let header = |(name, value): (String, String)| {
            let mut value = HeaderValue::try_from(value.trim()).ok()?;
            value.set_sensitive(true);
            Some((HeaderName::try_from(name).ok()?, value))
        };
        Identity { attributes, headers: pairs(headers.as_deref()).into_iter().filter_map(header).collect() }
    }
}

/// Reads `NAME=VALUE,...`, with percent-encoded values.
fn pairs(list: Option<&str>) -> BTreeMap<String, String> {
    let all = list.unwrap_or_default().split(',').filter_map(|pair| pair.split_once('='));
    all.map(|(name, value)| {
        (name.trim().to_owned(), percent_decode_str(value.trim()).decode_utf8_lossy().into())
    })
    .filter(|(name, _)| !name.is_empty())
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity(variables: &[(&str, &str)]) -> Identity {
        Identity::new("etcd", "", |name| Some(variables.iter().find(|(own, _)| *own == name)?.1.to_owned()))
    }

    #[test]
    fn flags_override_attributes() {
        let found = identity(&[("OTEL_RESOURCE_ATTRIBUTES", " zone = a%2Cb=c ,none,=x,service.name=other")]);
        let found = Vec::from_iter(found.attributes.iter().map(|(name, value)| format!("{name}:{value}")));
        assert_eq!(found, ["service.name:etcd", "zone:a,b=c"]);
    }

    #[test]
    fn the_headers_for_traces_replace_the_general_ones() {
        let general = ("OTEL_EXPORTER_OTLP_HEADERS", "X-Org=team,no name=1,line=a%0Ab");
        let found = identity(&[general, ("OTEL_EXPORTER_OTLP_TRACES_HEADERS", " ")]);
        assert_eq!((found.headers.len(), found.headers["x-org"].as_bytes()), (1, &b"team"[..]));
        let found =
            identity(&[general, ("OTEL_EXPORTER_OTLP_TRACES_HEADERS", "authorization=Bearer%20s3cret")]);
        assert_eq!(
            (found.headers.len(), found.headers["authorization"].as_bytes()),
            (1, &b"Bearer s3cret"[..])
        );
        assert!(!format!("{found:?}").contains("s3cret"));
    }
}
