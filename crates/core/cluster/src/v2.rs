//! The membership as a JSON v2 store, which etcd 3.7 and older expect in `.snap` files and raft snapshots
//! (contract/semantics.md 14.25). etcd 3.6 reads the membership from it and panics if it is outdated.

mod request;
mod tree;

use std::collections::BTreeMap;

use golang::json::{Object, quote};
pub use request::{V2Metadata, V2Request};
pub use tree::V2Tree;

use crate::Cluster;

/// Size of the store's event history. The history must have this size even if it is empty, because readers access it by
/// index.
const HISTORY_SLOTS: usize = 1000;
/// The version of the v2 store's format.
const STORE_VERSION: u64 = 2;
/// Go's zero time, which means that the node never expires.
const PERMANENT: &str = "0001-01-01T00:00:00Z";
/// The store's counters, which are reset to 0 in each snapshot.
const STATS: [&str; 16] = [
    "getsSuccess",
    "getsFail",
    "setsSuccess",
    "setsFail",
    "deleteSuccess",
    "deleteFail",
    "updateSuccess",
    "updateFail",
    "createSuccess",
    "createFail",
    "compareAndSwapSuccess",
    "compareAndSwapFail",
    "compareAndDeleteSuccess",
    "compareAndDeleteFail",
    "expireCount",
    "watchers",
];

impl Cluster {
    /// The v2 tree of this membership.
    pub fn v2_snapshot(&self) -> String {
        let mut store = Store::default();
        for member in self.members.values() {
            let path = |leaf: &str| format!("0/members/{}/{leaf}", member.id);
            store.put(&path("raftAttributes"), member.raft_attributes_json());
            if !member.client_urls.is_empty() {
                store.put(&path("attributes"), member.attributes_json());
            }
        }
        for id in &self.removed {
            store.put(&format!("0/removed_members/{id}"), String::new());
        }
        if let Some(version) = self.version {
            store.put("0/version", version.to_string());
        }
        store.to_json()
    }
}

/// A v2 store that only supports additions.
struct Store {
    root: Node,
    /// Number of puts so far. Each node contains the number of the put that created it.
    index: u64,
}

#[derive(Default)]
struct Node {
    created: u64,
    /// A file has a value, and a directory has children.
    kind: Kind,
}

enum Kind {
    File(String),
    Dir(BTreeMap<String, Node>),
}

impl Default for Kind {
    fn default() -> Kind {
        Kind::Dir(BTreeMap::new())
    }
}

impl Default for Store {
    /// Creates the two directories of every store.
    fn default() -> Store {
        let children = ["0", "1"].map(|name| (name.to_owned(), Node::default()));
        Store { root: Node { created: 0, kind: Kind::Dir(children.into()) }, index: 0 }
    }
}

impl Store {
    fn put(&mut self, path: &str, value: String) {
        self.index += 1;
        let mut node = &mut self.root;
        for name in path.split('/') {
            let Kind::Dir(children) = &mut node.kind else { unreachable!("no path leads through a file") };
            node = children
                .entry(name.to_owned())
                .or_insert_with(|| Node { created: self.index, kind: Kind::default() });
        }
        node.kind = Kind::File(value);
    }

    fn to_json(&self) -> String {
        let slots = vec!["null"; HISTORY_SLOTS].join(",");
        let stats = STATS.iter().fold(Object::new(), |object, name| object.number(name, 0)).finish();
        let mut text = String::with_capacity(2 * slots.len());
        let index = self.index;
        text.push_str(r#"{"Root":"#);
        self.root.write("/", &mut text);
        let rest = [
            format!(
                r#","WatcherHub":{{"EventHistory":{{"Queue":{{"Events":[{slots}],"Size":0,"Front":0,"Back":0,"#
            ),
            format!(
                r#""Capacity":{HISTORY_SLOTS}}},"StartIndex":0,"LastIndex":0}}}},"CurrentIndex":{index},"#
            ),
            format!(r#""Stats":{stats},"CurrentVersion":{STORE_VERSION}}}"#),
        ];
        text.extend(rest);
        text
    }
}

impl Node {
    /// Writes the node and everything below it to `text`.
    fn write(&self, path: &str, text: &mut String) {
        let (value, children) = match &self.kind {
            Kind::File(value) => (value.as_str(), None),
            Kind::Dir(children) => ("", Some(children)),
        };
        let quoted = quote(path);
        let value = quote(value);
        let created = self.created;
        text.push_str(&format!(r#"{{"Path":{quoted},"CreatedIndex":{created},"ModifiedIndex":{created},"#));
        text.push_str(&format!(r#""ExpireTime":"{PERMANENT}","Value":{value},"Children":"#));
        match children {
            None => text.push_str("null"),
            Some(children) => {
                text.push('{');
                for (position, (name, node)) in children.iter().enumerate() {
                    text.push_str(if position == 0 { "" } else { "," });
                    text.push_str(&quote(name));
                    text.push(':');
                    node.write(&format!("{}/{name}", path.trim_end_matches('/')), text);
                }
                text.push('}');
            }
        }
        text.push('}');
    }
}

#[cfg(test)]
mod tests {
    use types::MemberId;

    use super::*;
    use crate::{Member, Version};

    /// Recorded from etcd 3.7.1, except the event history and the counters, which are empty here.
    #[test]
    fn tree_is_upstreams() {
        let mut cluster = Cluster::new(1);
        let member = Member {
            id: MemberId(0x10),
            peer_urls: vec!["http://a:1".into()],
            name: "n1".into(),
            client_urls: vec!["http://c:1".into()],
            is_learner: false,
        };
        cluster.members.insert(member.id, member);
        let dir = |path: &str, index: u64, children: &str| {
            format!(
                r#"{{"Path":"{path}","CreatedIndex":{index},"ModifiedIndex":{index},"ExpireTime":"0001-01-01T00:00:00Z","Value":"","Children":{{{children}}}}}"#
            )
        };
        let attributes = concat!(
            r#""attributes":{"Path":"/0/members/10/attributes","CreatedIndex":2,"ModifiedIndex":2,"#,
            r#""ExpireTime":"0001-01-01T00:00:00Z","#,
            r#""Value":"{\"name\":\"n1\",\"clientURLs\":[\"http://c:1\"]}","Children":null},"#,
            r#""raftAttributes":{"Path":"/0/members/10/raftAttributes","CreatedIndex":1,"ModifiedIndex":1,"#,
            r#""ExpireTime":"0001-01-01T00:00:00Z","Value":"{\"peerURLs\":[\"http://a:1\"]}","Children":null}"#
        );
        let member = dir("/0/members/10", 1, attributes);
        let members = dir("/0/members", 1, &format!("\"10\":{member}"));
        let zero = dir("/0", 0, &format!("\"members\":{members}"));
        let one = dir("/1", 0, "");
        let root = dir("/", 0, &format!("\"0\":{zero},\"1\":{one}"));
        let json = cluster.v2_snapshot();
        assert!(json.starts_with(&format!("{{\"Root\":{root},\"WatcherHub\":")), "{json}");
        assert!(json.ends_with(r#""expireCount":0,"watchers":0},"CurrentVersion":2}"#));
    }

    #[test]
    fn parses_and_has_every_part() {
        let mut cluster = Cluster::new(1);
        for (id, is_learner) in [(1, false), (0xfeed, true)] {
            let member = Member {
                id: MemberId(id),
                peer_urls: vec![format!("http://{id}:1")],
                is_learner,
                ..Member::default()
            };
            cluster.members.insert(member.id, member);
        }
        cluster.removed.insert(MemberId(0xdead));
        cluster.version = Some(Version::new(3, 7, 0));
        let json: serde_json::Value = serde_json::from_str(&cluster.v2_snapshot()).unwrap();
        let tree = &json["Root"]["Children"]["0"]["Children"];
        let learner = &tree["members"]["Children"]["feed"]["Children"];
        assert_eq!(learner["raftAttributes"]["Value"], r#"{"peerURLs":["http://65261:1"],"isLearner":true}"#);
        assert!(learner.get("attributes").is_none());
        assert_eq!(tree["removed_members"]["Children"]["dead"]["Value"], "");
        assert_eq!(tree["removed_members"]["Children"]["dead"]["Path"], "/0/removed_members/dead");
        assert_eq!(tree["version"]["Value"], "3.7.0");
        assert_eq!(json["CurrentIndex"], 4);
        let queue = &json["WatcherHub"]["EventHistory"]["Queue"];
        assert_eq!(queue["Events"].as_array().unwrap().len(), 1000);
        assert_eq!(queue["Capacity"], 1000);
        assert_eq!(json["Stats"].as_object().unwrap().len(), 16);
    }
}
