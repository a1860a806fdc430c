//! Sums up a history: one entry for each object that was created, changed or deleted. Memory holds the last stored version
//! of each selected object.

use std::collections::{BTreeMap, BTreeSet};

use backup::history::{Change, Version, When};
use bytes::Bytes;
use kube_model::{
    catalog::Catalog,
    object::{list, text},
};
use proto::mvccpb::KeyValue;

use crate::{
    difference::{self, Field},
    objects::{Object, RECORDS},
    selection::Selection,
    server::ApiServer,
};

/// Reads versions in their order.
pub struct Summary {
    server: ApiServer,
    selection: Selection,
    shows_secrets: bool,
    catalog: Catalog,
    values: BTreeMap<Bytes, Bytes>,
    entries: BTreeMap<Bytes, ObjectChange>,
}

/// What has happened to an object.
#[derive(Debug)]
pub struct ObjectChange {
    /// Its key.
    pub key: Bytes,
    /// Its kind, or else the path of its resource.
    pub kind: String,
    /// Empty if it is in none.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// The revision of its first change.
    pub revision: i64,
    /// The time of that change.
    pub when: When,
    /// The sum of its changes.
    pub event: ObjectEvent,
    /// The fields that were changed, by their paths, each with its first and its last value.
    pub fields: BTreeMap<String, Field>,
    /// The field managers that have created it.
    pub managers: BTreeSet<String>,
    /// Whether a change could not be looked into: a version is encrypted, or compacted.
    pub is_unread: bool,
}

/// The sum of an object's changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectEvent {
    /// It did not exist before.
    Created,
    /// It has existed all the time.
    Changed,
    /// It does not exist afterwards.
    Deleted,
    /// It was deleted, and created again.
    Recreated,
    /// It was created, and deleted again.
    Temporary,
}

impl Summary {
    /// For the objects of a selection.
    #[must_use]
    pub fn new(server: ApiServer, selection: Selection, shows_secrets: bool) -> Summary {
        let (values, entries) = (BTreeMap::new(), BTreeMap::new());
        Summary { server, selection, shows_secrets, catalog: Catalog::built_in(), values, entries }
    }

    /// Takes the next version. One that is not `wanted` only serves to compare the next with.
    pub fn add(&mut self, Version { pair, change, when }: &Version, is_wanted: bool) {
        if !self.selection.names(&pair.key) {
            return;
        }
        // These would keep the whole buffer of the reader in memory.
        let (key, value) = (Bytes::copy_from_slice(&pair.key), Bytes::copy_from_slice(&pair.value));
        let before = match change {
            Change::Written => self.values.insert(key.clone(), value.clone()),
            Change::Deleted | Change::Vanished => self.values.remove(&key),
        };
        if !is_wanted {
            return;
        }
        let decode = |value| {
            self.server.object(&self.server.root, KeyValue { key: key.clone(), value, ..pair.clone() })
        };
        let (before, after) = (before.map(decode), decode(value));
        if RECORDS.contains(&after.path()) && self.selection.items.is_empty() {
            return;
        }
        let event = match (change, pair.version) {
            (Change::Written, 1) => ObjectEvent::Created,
            (Change::Written, _) => ObjectEvent::Changed,
            (Change::Deleted | Change::Vanished, _) => ObjectEvent::Deleted,
        };
        let before = before.filter(Object::is_readable);
        let fields =
            before.as_ref().filter(|_| after.is_readable() && event == ObjectEvent::Changed).map(|before| {
                let mut fields = difference::between(&before.tree, &after.tree, self.shows_secrets);
                fields.retain(|field| !field.is_in("status") || self.selection.only_object().is_some());
                fields
            });
        if fields.as_ref().is_some_and(Vec::is_empty) {
            return;
        }
        let entry = self.entries.entry(key.clone()).or_insert_with(|| ObjectChange {
            key: key.clone(),
            kind: before.as_ref().unwrap_or(&after).kind(&self.catalog).to_owned(),
            namespace: after.namespace().to_owned(),
            name: after.name().to_owned(),
            revision: pair.mod_revision,
            when: *when,
            event,
            fields: BTreeMap::new(),
            managers: BTreeSet::new(),
            is_unread: false,
        });
        entry.add(event, fields, &after);
    }

    /// The changes, the oldest first.
    #[must_use]
    pub fn finish(self) -> Vec<ObjectChange> {
        let mut entries = Vec::from_iter(self.entries.into_values());
        entries.sort_by_key(|entry| entry.revision);
        entries
    }
}

impl ObjectChange {
    /// `fields` is `None` if they are not known.
    fn add(&mut self, event: ObjectEvent, fields: Option<Vec<Field>>, after: &Object) {
        use ObjectEvent::{Changed, Created, Deleted, Recreated, Temporary};
        self.event = match (self.event, event) {
            (Created | Temporary, Deleted) => Temporary,
            (_, Deleted) => Deleted,
            (Created | Temporary, _) => Created,
            (Changed, Changed) => Changed,
            (Changed | Deleted | Recreated, _) => Recreated,
        };
        if event == Created {
            let entries = list(&after.tree, "metadata.managedFields").iter();
            self.managers = entries.map(|entry| text(entry, "manager").to_owned()).collect();
        }
        self.is_unread = self.event == Changed && (self.is_unread || fields.is_none());
        if self.event != Changed {
            return self.fields.clear();
        }
        for field in fields.into_iter().flatten() {
            let sum = self.fields.entry(field.path.clone()).or_insert_with(|| field.clone());
            sum.after = field.after;
            sum.managers.extend(field.managers);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each version is a key, its `version`, and its fields; 0 for a deletion. The first two are before the period.
    fn lines(namespace: Option<&str>, resources: &[&str]) -> Vec<String> {
        let versions = [
            ("deployments/a/web", 1, r#""spec":{"replicas":1}"#),
            ("configmaps/a/old", 1, r#""data":{}"#),
            ("deployments/a/web", 2, r#""spec":{"replicas":1},"status":{"ready":1}"#),
            ("leases/a/l", 1, r#""spec":{}"#),
            ("events/a/e", 1, r#""spec":{}"#),
            ("configmaps/a/old", 0, ""),
            ("deployments/a/web", 3, r#""spec":{"replicas":2},"status":{"ready":1}"#),
            ("deployments/a/web", 4, r#""spec":{"replicas":3},"status":{"ready":1}"#),
            ("clusterroles/r", 1, r#""rules":[]"#),
            ("clusterroles/r", 0, ""),
            ("secrets/b/s", 7, r#""data":{}"#),
        ];
        let resources = Vec::from_iter(resources.iter().map(|text| (*text).to_owned()));
        let selection = Selection::parse("/r/", namespace, &resources).unwrap();
        let mut summary = Summary::new(ApiServer::new("/r"), selection, false);
        for (mod_revision, (id, version, fields)) in (1..).zip(versions) {
            let (key, value) = (format!("/r/{id}").into(), format!("{{{fields}}}").into());
            let change = if version == 0 { Change::Deleted } else { Change::Written };
            let pair = KeyValue { key, value, version, mod_revision, ..KeyValue::default() };
            summary.add(&Version { pair, change, when: When::Unknown }, mod_revision > 2);
        }
        let line = |own: &ObjectChange| {
            let fields = Vec::from_iter(own.fields.values().map(Field::to_string)).join(", ");
            let fields = if own.is_unread { "?" } else { &fields };
            format!("{} {:?} {} {} {fields}", own.revision, own.event, own.kind, own.name).trim().to_owned()
        };
        summary.finish().iter().map(line).collect()
    }

    #[test]
    fn each_object_has_one_line_and_routine_changes_have_none() {
        let all = [
            "6 Deleted ConfigMap old",
            "7 Changed Deployment web spec.replicas: 1 -> 3",
            "9 Temporary ClusterRole r",
            "11 Changed Secret s ?",
        ];
        assert_eq!(lines(None, &[]), all);
        assert_eq!(lines(Some("a"), &[]), all[..2]);
        assert_eq!(lines(None, &["leases", "events"]), ["4 Created Lease l", "5 Created Event e"]);
        let with_status = "3 Changed Deployment web spec.replicas: 1 -> 3, status.ready: <none> -> 1";
        assert_eq!(lines(Some("a"), &["deploy/web"]), [with_status]);
    }
}
