//! An index of owners and dependents, from `ownerReferences`.

use std::collections::{BTreeMap, BTreeSet};

use kube_json::Value;

use kube_model::object::meta;

/// Objects are identified by key, and owners by UID.
#[derive(Debug, Default)]
pub(super) struct Owners {
    /// The owners of an object, and whether each of them has to wait for the deletion of this object.
    of: BTreeMap<String, Vec<(String, bool)>>,
    dependents: BTreeMap<String, BTreeSet<String>>,
}

impl Owners {
    /// Stores the owners of an object. Returns its previous owners.
    pub(super) fn set(&mut self, key: &str, object: &Value) -> Vec<String> {
        let before = self.remove(key);
        let owners: Vec<(String, bool)> = meta(object)
            .owner_references()
            .iter()
            .map(|owner| (owner.uid().get().to_owned(), owner.block_owner_deletion().get()))
            .collect();
        for (uid, _) in &owners {
            self.dependents.entry(uid.clone()).or_default().insert(key.to_owned());
        }
        if !owners.is_empty() {
            self.of.insert(key.to_owned(), owners);
        }
        before
    }

    /// Removes an object. Returns its owners.
    pub(super) fn remove(&mut self, key: &str) -> Vec<String> {
        let owners = self.of.remove(key).unwrap_or_default();
        for (uid, _) in &owners {
            if let Some(keys) = self.dependents.get_mut(uid) {
                keys.remove(key);
                if keys.is_empty() {
                    self.dependents.remove(uid);
                }
            }
        }
        owners.into_iter().map(|(uid, _)| uid).collect()
    }

    /// The UIDs of an object's owners.
    pub(super) fn owners(&self, key: &str) -> impl Iterator<Item = &String> {
        self.of.get(key).into_iter().flatten().map(|(uid, _)| uid)
    }

    /// The keys of all objects that have owners.
    pub(super) fn keys_of_dependents(&self) -> Vec<String> {
        self.of.keys().cloned().collect()
    }

    pub(super) fn has_dependents(&self, uid: &str) -> bool {
        self.dependents.contains_key(uid)
    }

    /// The keys of an owner's dependents, and whether the owner has to wait for their deletion.
    pub(super) fn dependents(&self, uid: &str) -> Vec<(String, bool)> {
        let keys = self.dependents.get(uid).into_iter().flatten();
        let blocks = |key: &String| {
            self.of.get(key).is_some_and(|owners| owners.iter().any(|(own, blocks)| own == uid && *blocks))
        };
        keys.map(|key| (key.clone(), blocks(key))).collect()
    }
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;

    #[test]
    fn owners_and_dependents_are_found() {
        let mut owners = Owners::default();
        let object = |uids: &[&str]| {
            let owners: Vec<Value> =
                uids.iter().map(|uid| json!({"uid": uid, "blockOwnerDeletion": *uid == "a"})).collect();
            json!({"metadata": {"ownerReferences": owners}})
        };
        owners.set("x", &object(&["a", "b"]));
        owners.set("y", &object(&["a"]));
        assert_eq!(owners.dependents("a"), [("x".to_owned(), true), ("y".to_owned(), true)]);
        assert_eq!(owners.dependents("b"), [("x".to_owned(), false)]);
        assert_eq!(owners.set("x", &object(&["b"])), ["a", "b"]);
        assert_eq!(owners.dependents("a").len(), 1);
        assert!(owners.owners("x").eq(["b"]) && owners.has_dependents("a"));
        assert_eq!(owners.remove("y"), ["a"]);
        assert!(!owners.has_dependents("a"));
        owners.set("x", &json!({}));
        assert!(owners.of.is_empty() && owners.dependents.is_empty());
    }
}
