//! Reads the objects that a plan needs.

use std::collections::{BTreeMap, BTreeSet};

use advice::local;
use backup::{
    history::{Change, Event, Since, Version},
    past::State,
    undo::{History, deletions::with_dependents, not_in_history, range_of},
};
use batch::Read;
use bytes::Bytes;
use client::{Client, Pages, Reason, prefix_end};
use kube_json::Value;
use kube_model::{catalog::Catalog, object::text};
use proto::{etcdserverpb as pb, mvccpb::KeyValue};
use types::KeyRange;

use crate::{
    error::Error,
    objects::{ADDRESSES, CLAIMS, DEFINITIONS, Object, SERVICES, kind_of, split},
    outcome::{Obstacle, Outcome},
    selection::{HELM, Selection},
    server::ApiServer,
};

const PAGE_KEYS: i64 = 128;
/// The size that is assumed for an object that was not read yet.
const OBJECT_BYTES: usize = 16 << 10;

/// Reads the objects of one API server.
#[derive(Clone, Copy)]
pub struct Reader<'a> {
    /// The cluster.
    pub client: &'a Client,
    /// The server that has stored them.
    pub server: &'a ApiServer,
    /// A state that is read in place of the cluster.
    pub stored: Option<&'a State>,
    /// The revision at which the cluster is read; 0 for the newest.
    pub revision: i64,
    /// The API server's prefix, with a slash at its end.
    pub root: &'a str,
}

impl<'a> Reader<'a> {
    /// Reads the present.
    #[must_use]
    pub fn live(client: &'a Client, server: &'a ApiServer, root: &'a str) -> Reader<'a> {
        Reader { client, server, stored: None, revision: 0, root }
    }

    pub(crate) fn key(&self, id: &str) -> Bytes {
        format!("{}{id}", self.root).into()
    }

    async fn range(&self, request: pb::RangeRequest) -> Result<pb::RangeResponse, Error> {
        match (self.stored, self.revision) {
            (Some(state), _) => Ok(state.range(&request)?),
            (None, 0) => Ok(self.client.range(request).await?),
            (None, revision) => {
                let read = self.client.range(pb::RangeRequest { revision, ..request }).await;
                Ok(read.map_err(|error| not_in_history(revision, error))?)
            }
        }
    }

    pub(crate) async fn get(&self, key: Bytes) -> Result<Option<Object>, Error> {
        let mut reply = self.range(pb::RangeRequest { key, ..Default::default() }).await?;
        Ok(reply.kvs.pop().map(|pair| self.decode(pair)))
    }

    fn decode(&self, pair: KeyValue) -> Object {
        self.server.object(self.root, pair)
    }

    /// The objects whose keys continue the root with a prefix.
    pub(crate) async fn list(&self, prefix: &str) -> Result<Vec<Object>, Error> {
        let mut objects = Vec::new();
        self.visit(prefix, &mut |pair| objects.push(self.decode(pair))).await?;
        Ok(objects)
    }

    /// Pairs with a lease, such as Events, are skipped.
    async fn visit(&self, prefix: &str, visit: &mut dyn FnMut(KeyValue)) -> Result<(), Error> {
        let range = range_of(&self.key(prefix));
        let request = pb::RangeRequest { key: range.key, range_end: range.end, ..Default::default() };
        let mut pages = Pages::new(request, PAGE_KEYS);
        while let Some(request) = pages.request() {
            pages
                .hear(self.range(request).await?)
                .into_iter()
                .filter(|pair| pair.lease == 0)
                .for_each(&mut *visit);
        }
        Ok(())
    }

    /// Visits the objects in a namespace, or all. The resources are found from the keys, so that unknown ones are included.
    async fn contents(&self, namespace: Option<&str>, visit: &mut dyn FnMut(KeyValue)) -> Result<(), Error> {
        let Some(namespace) = namespace else { return self.visit("", visit).await };
        let range = range_of(self.root.as_bytes());
        let (key, range_end) = (range.key, range.end);
        let mut request =
            pb::RangeRequest { key, range_end, limit: 1, keys_only: true, ..Default::default() };
        while let Some(first) = self.range(request.clone()).await?.kvs.pop() {
            let id = String::from_utf8_lossy(first.key.get(self.root.len()..).unwrap_or_default());
            let (path, rest) = split(&id);
            let prefix = self.key(&format!("{path}/"));
            if rest.is_empty() || !first.key.starts_with(&prefix) {
                request.key = [&first.key[..], &[0]].concat().into();
                continue;
            }
            if rest.contains('/') {
                self.visit(&format!("{path}/{namespace}/"), visit).await?;
            }
            request.key = prefix_end(&prefix).into();
        }
        Ok(())
    }
}

impl Selection {
    /// Learns the short names of the cluster's custom resources.
    ///
    /// # Errors
    /// `Store`.
    pub async fn learn_names(&mut self, client: &Client, server: &ApiServer) -> Result<(), Error> {
        if self.items.iter().any(|item| item.path.is_none()) {
            let definitions =
                Reader::live(client, server, &server.root).list(&format!("{DEFINITIONS}/")).await?;
            definitions.iter().for_each(|definition| self.learn(definition));
        }
        Ok(())
    }

    /// Prepares the selection for an undo.
    ///
    /// # Errors
    /// `Store`; `Invalid` if it lacks a namespace; `Refused` if the namespace is still being deleted.
    pub async fn resolve(&mut self, client: &Client, server: &ApiServer) -> Result<(), Error> {
        self.learn_names(client, server).await?;
        let Some((key, name)) = self.namespace_key().zip(self.namespace.as_ref()) else {
            return self.items.iter().find(|item| item.is_namespaced == Some(true)).map_or(Ok(()), |item| {
                let what = format!("--resource {} needs --namespace", item.text);
                Err(Error::Invalid { what, next: String::new() })
            });
        };
        if Reader::live(client, server, &self.root).get(key).await?.is_some_and(|own| own.is_deleting()) {
            return Err(Error::refused(
                format!(
                    "the namespace {name} is still being deleted, and so would be whatever returns into it"
                ),
                format!("again after `kubectl wait --for=delete namespace/{name}`"),
            ));
        }
        Ok(())
    }

    /// Checks that the earlier Namespace can be decoded.
    ///
    /// # Errors
    /// `Refused`.
    pub fn check_readable(&self, wanted: &[Wanted]) -> Result<(), Error> {
        let Some((key, name)) = self.namespace_key().zip(self.namespace.as_ref()) else { return Ok(()) };
        if wanted.iter().any(|wanted| wanted.object.pair.key == key && !wanted.object.is_readable()) {
            let server =
                local!("apiserver --from BACKUP --write-kubeconfig FILE --encryption-provider-config FILE");
            return Err(Error::refused(
                format!("the namespace {name} cannot be read: the API server may encrypt all resources"),
                format!("--encryption-provider-config; or kubectl with `{server}`, to copy the objects"),
            ));
        }
        Ok(())
    }

    /// The named objects of an earlier state with their dependents and their Namespace, and the named objects that were
    /// created since.
    ///
    /// # Errors
    /// `Store`; `Refused` if that state lacks the namespace or a named resource.
    pub async fn at(&self, earlier: Reader<'_>) -> Result<(Vec<Wanted>, Vec<Object>), Error> {
        let (live, namespace) =
            (Reader::live(earlier.client, earlier.server, &self.root), self.namespace.as_deref());
        let mut objects = Vec::new();
        if let Some((key, name)) = self.namespace_key().zip(namespace) {
            let object = earlier.get(key.clone()).await?.ok_or_else(|| {
                let next = "another --at or --revision; or --etcd-prefix, if the API server has one";
                Error::refused(format!("there was no namespace {name} at that moment"), next)
            })?;
            if object.is_deleting() {
                return Err(Error::refused(
                    format!("the namespace {name} was already being deleted at that moment"),
                    "an earlier --at or --revision; without them, the moment before the deletion is found",
                ));
            }
            objects.extend((self.names(&key) || live.get(key).await?.is_none()).then_some(object));
        }
        // Dependents can be anywhere, and all objects would not fit into memory. So they are read twice.
        let (mut links, mut created) = (BTreeMap::new(), Vec::new());
        let names_release = self.items.iter().any(|item| item.word == HELM);
        let mut note = |pair: KeyValue| {
            let (key, mut own) = (Bytes::copy_from_slice(&pair.key), earlier.decode(pair).links());
            own.release.take_if(|_| !names_release);
            links.insert(key, own);
        };
        earlier.contents(namespace, &mut note).await?;
        let is_created = |key: &Bytes| !links.contains_key(key) && self.names(key);
        live.contents(namespace, &mut |pair| {
            created.extend(is_created(&pair.key).then(|| live.decode(pair)));
        })
        .await?;
        let all = || links.keys().chain(created.iter().map(|object| &object.pair.key));
        if let Some(item) = self.items.iter().find(|item| !all().any(|key| self.is_named_by(item, key))) {
            return Err(Error::refused(
                format!("there was no {:?} at that moment", item.text),
                "another moment, or another name; `history` shows which objects have changed",
            ));
        }
        let items = Vec::from_iter(links.iter().map(|(key, links)| (&key[..], Some(links))));
        let reached = links.keys().zip(with_dependents(&items, &|key| self.names(key)));
        let selected: BTreeSet<&Bytes> = reached.filter_map(|(key, is)| is.then_some(key)).collect();
        let mut add =
            |pair: KeyValue| objects.extend(selected.contains(&pair.key).then(|| earlier.decode(pair)));
        earlier.contents(namespace, &mut add).await?;
        for address in Vec::from_iter(objects.iter().flat_map(Object::addresses)) {
            objects.extend(earlier.get(earlier.key(&format!("{ADDRESSES}/{address}"))).await?);
        }
        Ok((
            objects.into_iter().map(|object| Wanted { object, survives: false, shown: None }).collect(),
            created,
        ))
    }
}

/// An earlier object.
#[derive(Clone, Debug)]
pub struct Wanted {
    /// As it was.
    pub object: Object,
    /// Whether it only needs the references to its owners back.
    pub survives: bool,
    /// The `mod_revision` that it had when an interrupted undo was confirmed.
    pub shown: Option<i64>,
}

/// The earlier objects, and what they meet in the cluster. All are by their keys.
#[derive(Debug, Default)]
pub struct States {
    pub(crate) wanted: BTreeMap<Bytes, Wanted>,
    /// The objects that have their names, and those on which they depend.
    pub(crate) live: BTreeMap<Bytes, Object>,
    /// Those that the user may not read.
    pub hidden: BTreeSet<Bytes>,
    /// The UIDs of the owners that were looked for. Those of other kinds may be kept by an aggregated server.
    pub(crate) located: BTreeSet<String>,
    /// Objects that were created since.
    pub(crate) created: Vec<Object>,
    /// The Jobs and Pods that must not run again.
    pub(crate) ended: BTreeMap<Bytes, Outcome>,
}

impl States {
    /// Reads what the earlier objects meet in the cluster.
    ///
    /// # Errors
    /// `Store`.
    pub async fn gather(
        client: &Client,
        server: &ApiServer,
        wanted: Vec<Wanted>,
        created: Vec<Object>,
    ) -> Result<States, Error> {
        let wanted = wanted.into_iter().map(|wanted| (wanted.object.pair.key.clone(), wanted)).collect();
        let mut states = States { wanted, created, ..States::default() };
        let own =
            states.wanted.iter().map(|(key, wanted)| (key.clone(), wanted.object.root.clone())).collect();
        states.read(client, server, own).await?;

        let catalog = Catalog::built_in();
        // The paths of the kinds of owners, by the root, the group and the kind.
        let mut paths = BTreeMap::<(String, String, String), String>::new();
        let mut lists = BTreeSet::<(&String, &str)>::new();
        let is_needy =
            |wanted: &&Wanted| wanted.survives || !states.live.contains_key(&wanted.object.pair.key);
        let needy: Vec<Object> =
            states.wanted.values().filter(is_needy).map(|one| one.object.clone()).collect();
        let built_in = |owner: &Value| {
            let (group, kind) = kind_of(owner);
            catalog
                .preferred()
                .find(|own| own.group == group && own.kind == kind)
                .map(|own| &own.storage.path)
        };
        for object in &needy {
            let has_custom_owner = object.owners().iter().any(|owner| built_in(owner).is_none());
            lists.extend(has_custom_owner.then_some((&object.root, DEFINITIONS)));
            lists.extend((object.path() == SERVICES).then_some((&object.root, SERVICES)));
        }
        for (root, path) in lists {
            for object in Reader::live(client, server, root).list(&format!("{path}/")).await? {
                if let Some((plural, group)) = object.name().split_once('.').filter(|_| path == DEFINITIONS) {
                    let kind = object.text("spec.names.kind").to_owned();
                    paths.insert((root.clone(), group.to_owned(), kind), format!("{group}/{plural}"));
                }
                states.live.insert(object.pair.key.clone(), object);
            }
        }
        let mut others = BTreeMap::<Bytes, String>::new();
        for object in &needy {
            let mut keys: Vec<Bytes> = object.containers().chain(object.volume()).collect();
            keys.extend(object.addresses().iter().map(|address| object.key_of(&[ADDRESSES, address])));
            keys.extend(
                object
                    .last_claim()
                    .map(|own| object.key_of(&[CLAIMS, text(own, "namespace"), text(own, "name")])),
            );
            for owner in object.owners() {
                let (group, kind) = kind_of(owner);
                let custom = || paths.get(&(object.root.clone(), group.to_owned(), kind.to_owned()));
                let Some(path) = built_in(owner).or_else(custom) else { continue };
                states.located.insert(text(owner, "uid").to_owned());
                // An owner is in the same namespace, or in none.
                keys.extend(
                    [object.namespace(), ""].map(|own| object.key_of(&[path, own, text(owner, "name")])),
                );
            }
            others.extend(keys.into_iter().map(|key| (key, object.root.clone())));
        }
        let objects = states.wanted.values().map(|wanted| &wanted.object);
        others.extend(objects.filter_map(|object| Some((object.service()?, object.root.clone()))));
        others.retain(|key, _| !states.wanted.contains_key(key));
        states.read(client, server, others).await?;
        Ok(states)
    }

    /// Finds out whether the missing Jobs and Pods that were running at a revision have finished since. Without a history,
    /// they all may have.
    ///
    /// # Errors
    /// Those of the history.
    pub async fn follow<H: History>(
        &mut self,
        history: Option<&mut H>,
        server: &ApiServer,
        revision: i64,
    ) -> Result<(), H::Error> {
        let (mut open, mut ranges) = (BTreeMap::new(), BTreeMap::new());
        for (key, Wanted { object, .. }) in &self.wanted {
            if object.is_unfinished() && !self.live.contains_key(key) {
                open.insert(key, &object.root);
                ranges.entry((&object.root, object.path())).or_insert((key, key)).1 = key;
                self.ended.insert(key.clone(), Obstacle::MayHaveFinished.into());
            }
        }
        let Some(history) = history else { return Ok(()) };
        for (first, last) in ranges.into_values() {
            let mut has_gap = false;
            let mut note = |event| {
                has_gap |= matches!(event, Event::Gap { last, .. } if last > revision);
                let Event::Version(Version { pair, change, .. }) = event else { return Ok(()) };
                let Some(root) = open.get(&pair.key).filter(|_| pair.mod_revision > revision) else {
                    return Ok(());
                };
                let object = server.object(root, pair);
                let key = &object.pair.key;
                match change {
                    // A Pod that is deleted fails.
                    Change::Written if !object.has_finished() || object.is_deleting() => return Ok(()),
                    Change::Written => _ = self.ended.insert(key.clone(), Outcome::Finished),
                    Change::Deleted if !has_gap => _ = self.ended.remove(key),
                    Change::Deleted | Change::Vanished => {}
                }
                open.remove(key);
                Ok(())
            };
            let range = KeyRange::new(first.clone(), [&last[..], &[0]].concat());
            history.read(&range, Since::Revision(revision + 1), &mut note).await?;
        }
        Ok(())
    }

    /// Whether a key that existed beside an earlier object has been deleted since, even if it exists again.
    pub(crate) fn was_deleted(&self, key: &Bytes, earlier: &Object) -> bool {
        self.live.get(key).is_none_or(|live| live.pair.create_revision > earlier.pair.mod_revision)
    }

    /// Reads some keys, each with its root.
    async fn read(
        &mut self,
        client: &Client,
        server: &ApiServer,
        keys: BTreeMap<Bytes, String>,
    ) -> Result<(), Error> {
        let keys = Vec::from_iter(keys);
        let mut parts = vec![&keys[..]];
        while let Some(part) = parts.pop() {
            let reads = part
                .iter()
                .map(|(key, root)| Ok((root, Read { key: key.clone(), value_bytes: Some(OBJECT_BYTES) })));
            let note = |root: &String, pair: Option<KeyValue>| {
                self.live.extend(pair.map(|pair| (pair.key.clone(), server.object(root, pair))));
                Ok::<(), client::Error>(())
            };
            match batch::read(client, reads, note).await {
                Err(error) if error.reason() == Some(Reason::PermissionDenied) => match part {
                    [(key, _)] => _ = self.hidden.insert(key.clone()),
                    _ => parts.extend(part.chunks(1)),
                },
                read => read?,
            }
        }
        Ok(())
    }
}
