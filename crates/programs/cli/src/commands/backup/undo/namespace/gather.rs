//! Reads the objects that a plan needs.

use std::collections::BTreeSet;

use backup::undo::not_in_history;
use client::prefix_end;
use kube_json::Value;
use kube_model::{
    catalog::{Catalog, split_api_version},
    object::text,
};
use proto::etcdserverpb as pb;

use super::objects::{DEFINITIONS, Layout, Object, Objects, SERVICES, States, address_id, split};
use crate::{commands::backup::past::Keys, fail::Done, kv};

/// Events tell of a time that is over, and expire.
const EVENTS: &str = "events";

/// Reads objects at one revision; 0 for the newest.
pub(super) struct Reader<'a> {
    pub(super) keys: &'a Keys,
    pub(super) revision: i64,
    pub(super) layout: &'a Layout,
}

impl Reader<'_> {
    async fn range(&self, request: pb::RangeRequest) -> Done<pb::RangeResponse> {
        match self.keys {
            Keys::Cluster(client) if self.revision > 0 => {
                let read = client.range(pb::RangeRequest { revision: self.revision, ..request }).await;
                Ok(read.map_err(|error| not_in_history(self.revision, error))?)
            }
            keys => keys.range(request).await,
        }
    }

    pub(super) async fn get(&self, id: &str) -> Done<Option<Object>> {
        let reply = self.range(pb::RangeRequest { key: self.layout.key(id), ..Default::default() }).await?;
        Ok(reply.kvs.into_iter().next().map(|pair| Object::new(id.to_owned(), pair)))
    }

    /// The objects whose ids begin with a prefix.
    pub(super) async fn list(&self, prefix: &str, keys_only: bool) -> Done<Objects> {
        let key = self.layout.key(prefix);
        let request =
            pb::RangeRequest { range_end: prefix_end(&key).into(), key, keys_only, ..Default::default() };
        let mut objects = Objects::new();
        kv::pages_of(
            async |request| self.range(request).await,
            request,
            0,
            |pairs, _| {
                for pair in pairs {
                    let id = self.layout.id(&pair.key);
                    objects.insert(id.clone(), Object::new(id, pair));
                }
                Ok(())
            },
        )
        .await?;
        Ok(objects)
    }

    /// The namespace with its objects. The resources are found from the keys, so that unknown ones are included.
    async fn namespace(&self) -> Done<Objects> {
        let mut objects = Objects::new();
        self.add(&mut objects, &self.layout.namespace_id()).await?;
        let mut key = self.layout.key("");
        let range_end = bytes::Bytes::from(prefix_end(&key));
        loop {
            let request = pb::RangeRequest {
                key,
                range_end: range_end.clone(),
                limit: 1,
                keys_only: true,
                ..Default::default()
            };
            let Some(first) = self.range(request).await?.kvs.pop() else { return Ok(objects) };
            let id = self.layout.id(&first.key);
            let (path, rest) = split(&id);
            let prefix = self.layout.key(&format!("{path}/"));
            if rest.is_empty() || !first.key.starts_with(&prefix) {
                key = [&first.key[..], &[0]].concat().into();
                continue;
            }
            if rest.contains('/') && path != EVENTS {
                objects.extend(self.list(&format!("{path}/{}/", self.layout.namespace), false).await?);
            }
            key = prefix_end(&prefix).into();
        }
    }

    async fn add(&self, objects: &mut Objects, id: &str) -> Done {
        if !objects.contains_key(id) {
            objects.extend(self.get(id).await?.map(|object| (id.to_owned(), object)));
        }
        Ok(())
    }
}

/// Reads the namespace of then and of now, and what its missing objects depend on.
pub(super) async fn states(earlier: &Reader<'_>, live: &Reader<'_>, catalog: &Catalog) -> Done<States> {
    let mut states = States { earlier: earlier.namespace().await?, live: live.namespace().await? };
    let uids: BTreeSet<&str> = states.earlier.values().map(Object::uid).collect();
    let mut records = BTreeSet::new();
    let mut others = BTreeSet::new();
    let mut owners = BTreeSet::new();
    let mut has_services = false;
    for object in states.earlier.values() {
        others.extend(object.definition());
        if !states.live.contains_key(&object.id) {
            has_services |= object.path() == SERVICES;
            records.extend(object.addresses().iter().map(|address| address_id(address)));
            others.extend(object.volume());
            owners.extend(
                object.owners().iter().filter(|owner| !uids.contains(text(owner, "uid"))).map(Owner::of),
            );
        }
    }
    for owner in owners {
        others.extend(owner.id(live, catalog).await?);
    }
    if has_services {
        states.live.extend(live.list(&format!("{SERVICES}/"), false).await?);
    }
    for id in &records {
        earlier.add(&mut states.earlier, id).await?;
    }
    for id in records.iter().chain(&others) {
        live.add(&mut states.live, id).await?;
    }
    Ok(states)
}

/// An owner that was not in the namespace.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Owner {
    group: String,
    kind: String,
    name: String,
}

impl Owner {
    fn of(reference: &Value) -> Owner {
        let (group, _) = split_api_version(text(reference, "apiVersion"));
        Owner {
            group: group.to_owned(),
            kind: text(reference, "kind").to_owned(),
            name: text(reference, "name").to_owned(),
        }
    }

    /// Its id, if it is in no namespace. `None` if its kind does not exist.
    async fn id(&self, live: &Reader<'_>, catalog: &Catalog) -> Done<Option<String>> {
        let Owner { group, kind, name } = self;
        if let Some(resource) = catalog.preferred().find(|own| own.group == *group && own.kind == *kind) {
            return Ok(Some(format!("{}/{name}", resource.storage.path)));
        }
        let definitions = live.list(&format!("{DEFINITIONS}/"), true).await?;
        for listed in definitions.values() {
            if let Some((plural, _)) = listed.name().split_once('.').filter(|(_, own)| own == group)
                && live.get(&listed.id).await?.is_some_and(|own| own.text("spec.names.kind") == kind)
            {
                return Ok(Some(format!("{group}/{plural}/{name}")));
            }
        }
        Ok(None)
    }
}
