//! The format of addresses in the store.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The address of a server that offers a service.
///
/// ```
/// use mainstay_registry::Endpoint;
/// let plain = Endpoint::from("10.0.0.7:80");
/// let heavy = Endpoint { metadata: serde_json::json!({ "weight": 10 }), ..plain };
/// ```
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
pub struct Endpoint {
    /// The address, such as `10.0.0.7:80`.
    #[serde(rename = "Addr", alias = "addr", default)]
    pub address: String,
    /// Additional information for clients; `null` if there is none.
    #[serde(rename = "Metadata", alias = "metadata", default)]
    pub metadata: Value,
}

impl From<&str> for Endpoint {
    fn from(address: &str) -> Endpoint {
        Endpoint { address: address.to_owned(), metadata: Value::Null }
    }
}

impl From<String> for Endpoint {
    fn from(address: String) -> Endpoint {
        Endpoint { address, metadata: Value::Null }
    }
}

/// The JSON object that the Go package uses. It has an extra field, `Op`, where 0 means that the address was added.
#[derive(Serialize)]
struct Added<'a> {
    #[serde(rename = "Op")]
    op: u8,
    #[serde(flatten)]
    endpoint: &'a Endpoint,
}

impl Endpoint {
    pub(crate) fn to_json(&self) -> String {
        // This cannot fail, because all keys of the metadata are strings.
        serde_json::to_string(&Added { op: 0, endpoint: self }).unwrap_or_default()
    }

    /// `None` if the value is not a valid endpoint.
    pub(crate) fn from_json(value: &[u8]) -> Option<Endpoint> {
        let endpoint: Endpoint = serde_json::from_slice(value).ok()?;
        (!endpoint.address.is_empty()).then_some(endpoint)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_json_equals_that_of_go() {
        let plain = Endpoint::from("10.0.0.7:80");
        assert_eq!(plain.to_json(), r#"{"Op":0,"Addr":"10.0.0.7:80","Metadata":null}"#);
        let heavy = Endpoint { metadata: serde_json::json!({"weight": 10}), ..plain.clone() };
        for endpoint in [plain.clone(), heavy] {
            assert_eq!(Endpoint::from_json(endpoint.to_json().as_bytes()), Some(endpoint));
        }
        // This was written by hand or by an older version.
        assert_eq!(Endpoint::from_json(br#"{"addr": "10.0.0.7:80", "Weight": 1}"#), Some(plain));
        for wrong in ["", "10.0.0.7:80", "{}", r#"{"Addr":""}"#, r#"{"Addr":7}"#] {
            assert_eq!(Endpoint::from_json(wrong.as_bytes()), None, "{wrong}");
        }
    }
}
