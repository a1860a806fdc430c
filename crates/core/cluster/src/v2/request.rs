//! Requests of the v2 API in the log. etcd 3.5 and older write two kinds of such requests themselves: each member
//! publishes its name and client URLs at startup, and the first leader sets the cluster version (contract/semantics.md
//! 14.18). All other requests came from v2 clients, for keys below `/1`.

use bytes::Bytes;
use prost::Message;
use proto::membershippb::{Attributes, ClusterMemberAttrSetRequest, ClusterVersionSetRequest};
use types::raft::{Entry, EntryKind};

use crate::{Version, member::MemberJson};

/// A request of the v2 API.
#[derive(Clone, PartialEq, Message)]
pub struct V2Request {
    /// The id of the request; 0 if there is no waiting proposer.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(bytes = "bytes", tag = "2")]
    method: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    path: Bytes,
    #[prost(bytes = "bytes", tag = "4")]
    value: Bytes,
}

/// Before 3.5, a v2 request could be wrapped in the current API's message type, in a field that was later removed.
#[derive(Clone, PartialEq, Message)]
struct Wrapped {
    #[prost(message, optional, tag = "2")]
    request: Option<V2Request>,
}

/// Data about members in requests of the v2 API.
#[derive(Clone, Debug, PartialEq)]
pub enum V2Metadata {
    /// The name and client URLs of a member.
    Attributes(ClusterMemberAttrSetRequest),
    /// The cluster version.
    Version(ClusterVersionSetRequest),
    /// Unusable data, which has no effect.
    Unusable,
}

impl V2Request {
    /// Decodes an entry that is not a request of the current API as a v2 request.
    pub fn parse(data: &Bytes) -> Option<V2Request> {
        let request = V2Request::decode(data.clone()).ok()?;
        (!request.method.is_empty() && request.path.starts_with(b"/")).then_some(request)
    }

    /// Decodes a v2 client's request from an entry. The request may be wrapped in a message of the current API.
    pub fn of_client(entry: &Entry) -> Option<V2Request> {
        if entry.kind != EntryKind::Normal {
            return None;
        }
        let is_clients = |request: &V2Request| request.path.starts_with(b"/1");
        V2Request::decode(entry.data.clone())
            .ok()
            .filter(is_clients)
            .or_else(|| Wrapped::decode(entry.data.clone()).ok()?.request.filter(is_clients))
    }

    /// The membership data in this request; `None` for requests of clients.
    pub fn metadata(&self) -> Option<V2Metadata> {
        let path = std::str::from_utf8(&self.path).ok().filter(|_| self.method == "PUT")?;
        let of_member = path.contains("/members/");
        if path.ends_with("/version") && !of_member {
            let text = std::str::from_utf8(&self.value).ok();
            let version = text.filter(|text| path == "/0/version" && text.parse::<Version>().is_ok());
            let set = version.map(|text| ClusterVersionSetRequest { ver: text.to_owned() });
            return Some(set.map_or(V2Metadata::Unusable, V2Metadata::Version));
        }
        (of_member && path.ends_with("/attributes"))
            .then(|| self.attributes(path).map_or(V2Metadata::Unusable, V2Metadata::Attributes))
    }

    fn attributes(&self, path: &str) -> Option<ClusterMemberAttrSetRequest> {
        let id = path.strip_prefix("/0/members/")?.strip_suffix("/attributes")?;
        let member_id = u64::from_str_radix(id, 16).ok()?;
        let member = MemberJson::parse(&self.value).ok()?.member(types::MemberId(member_id));
        let attributes = Attributes { name: member.name, client_urls: member.client_urls };
        Some(ClusterMemberAttrSetRequest { member_id, member_attributes: Some(attributes) })
    }
}

/// Writes `PUT /1/a`, without the client's value.
impl std::fmt::Display for V2Request {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", String::from_utf8_lossy(&self.method), String::from_utf8_lossy(&self.path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(data: &'static [u8]) -> Entry {
        Entry { data: Bytes::from_static(data), ..Entry::default() }
    }

    fn put(path: &'static str, value: &'static str) -> V2Request {
        V2Request { id: 7, method: "PUT".into(), path: path.into(), value: value.into() }
    }

    #[test]
    fn v2_entries_about_members_are_parsed() {
        let published =
            put("/0/members/8e9e05c52164694d/attributes", r#"{"name":"m1","clientURLs":["http://a:1"]}"#);
        let attributes = Attributes { name: "m1".into(), client_urls: vec!["http://a:1".into()] };
        let set = ClusterMemberAttrSetRequest {
            member_id: 0x8e9e_05c5_2164_694d,
            member_attributes: Some(attributes),
        };
        assert_eq!(published.metadata(), Some(V2Metadata::Attributes(set)));
        let version = V2Metadata::Version(ClusterVersionSetRequest { ver: "3.5.0".into() });
        assert_eq!(put("/0/version", "3.5.0").metadata(), Some(version));
    }

    /// etcd 3.7.4 ignores these entries, whatever they contain.
    #[test]
    fn similar_v2_entries_have_no_effect() {
        for (path, value) in [
            ("/0/version", "new"),
            ("/1/app/version", "3.5.0"),
            ("/0/members/xyz/attributes", "{}"),
            ("/0/members/1/attributes", "no json"),
            ("/1/members/1/attributes", "{}"),
        ] {
            assert_eq!(put(path, value).metadata(), Some(V2Metadata::Unusable), "{path} {value}");
        }
        for other in [put("/1/a", "1"), put("/0/members/1/raftAttributes", "{}")] {
            assert_eq!(other.metadata(), None, "{other}");
        }
        assert_eq!(V2Request { method: "DELETE".into(), ..put("/0/version", "") }.metadata(), None);
    }

    #[test]
    fn v2_requests_of_clients_are_detected() {
        let seen = |data| V2Request::of_client(&entry(data)).map(|request| request.to_string());
        assert_eq!(seen(b"\x08\x05\x12\x03PUT\x1a\x04/1/a").as_deref(), Some("PUT /1/a"));
        assert!(seen(b"\x12\x06\x1a\x04/1/a").is_some(), "in a request of today's");
        assert_eq!(seen(b"\x08\x05\x12\x03PUT\x1a\x04/0/a"), None, "a member tells its name");
        assert!(seen(b"\x08\x05\x1a\x00").is_none() && seen(b"").is_none() && seen(b"\xff").is_none());
        assert_eq!(seen(b"\x1a\x09/1"), None, "it breaks off");
    }
}
