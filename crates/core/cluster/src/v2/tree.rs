//! Reads a v2 tree: the members, which etcd 3.5 stores there, and the number of keys from clients of the v2
//! API.

use serde_json::Value;
use types::MemberId;

use crate::{Cluster, Member, member::MemberJson};

/// The tree in a `.snap` file.
#[derive(Clone, Debug)]
pub struct V2Tree(Value);

impl V2Tree {
    /// Parses a tree; `None` if it is invalid.
    pub fn parse(json: &[u8]) -> Option<V2Tree> {
        let mut tree: Value = serde_json::from_slice(json).ok()?;
        let root = tree.get_mut("Root")?.take();
        root.is_object().then_some(V2Tree(root))
    }

    /// The members and removed ids; `None` if the tree contains no members.
    pub fn cluster(&self) -> Option<Cluster> {
        let zero = &self.0["Children"]["0"]["Children"];
        let members = zero["members"]["Children"].as_object()?.iter().map(|(id, node)| {
            let leaf = |name: &str| {
                let value = node["Children"][name]["Value"].as_str()?;
                MemberJson::parse(value.as_bytes()).ok().map(|json| json.member(MemberId(0)))
            };
            let id = parse_id(id)?;
            let Member { peer_urls, is_learner, .. } = leaf("raftAttributes")?;
            let Member { name, client_urls, .. } = leaf("attributes").unwrap_or_default();
            Some((id, Member { id, peer_urls, is_learner, name, client_urls }))
        });
        let mut cluster = Cluster::new(usize::MAX);
        cluster.members = members.collect::<Option<_>>()?;
        let removed = zero["removed_members"]["Children"].as_object();
        cluster.removed = removed.into_iter().flatten().filter_map(|(id, _)| parse_id(id)).collect();
        Some(cluster)
    }

    /// Number of keys below `/1`, where clients of the v2 API write.
    pub fn client_keys(&self) -> u64 {
        let mut stack = vec![&self.0["Children"]["1"]];
        let mut keys = 0;
        while let Some(node) = stack.pop() {
            match node["Children"].as_object() {
                Some(children) => stack.extend(children.values()),
                None => keys += u64::from(node.is_object()),
            }
        }
        keys
    }
}

fn parse_id(hex: &str) -> Option<MemberId> {
    u64::from_str_radix(hex, 16).ok().map(MemberId)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_read_from_the_v2_tree() {
        let mut cluster = Cluster::new(usize::MAX);
        let urls = |text: &str| vec![text.to_owned()];
        for (id, name, is_learner) in [(0x10, "n1", false), (0xfeed, "", true)] {
            let client_urls = if name.is_empty() { Vec::new() } else { urls("http://c:1") };
            let peer_urls = urls(&format!("http://{id}:1"));
            let member = Member { id: MemberId(id), peer_urls, is_learner, name: name.into(), client_urls };
            cluster.members.insert(member.id, member);
        }
        cluster.removed.insert(MemberId(0xdead));
        let tree = V2Tree::parse(cluster.v2_snapshot().as_bytes()).unwrap();
        assert_eq!(tree.cluster(), Some(cluster));
        assert_eq!(tree.client_keys(), 0);
    }

    #[test]
    fn keys_of_clients_are_counted() {
        let tree = br#"{"Root":{"Children":{"0":{"Children":{"version":{"Value":"3.5.0","Children":null}}},
            "1":{"Children":{"a":{"Value":"1","Children":null},"b":{"Children":{"c":{"Children":null}}}}}}}}"#;
        let tree = V2Tree::parse(tree).unwrap();
        assert_eq!(tree.client_keys(), 2);
        assert_eq!(tree.cluster(), None, "it names no members");
        assert!(V2Tree::parse(b"no json").is_none() && V2Tree::parse(b"{}").is_none());
    }
}
