//! The field manager of one write.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::Pin,
    sync::LazyLock,
};

use kube_json::Value;

use super::{
    check::check,
    compare::{Difference, compare, fields_of, follow_schema},
    conflicts,
    last_applied::{self, KUBECTL},
    merge::merge,
    node::Node,
    owners::{self, Manager, Owned, Owners},
    prune::{extract, prune},
    set::Set,
};
use crate::{
    catalog::split_api_version,
    clock::Moment,
    conversion::converted_fields,
    object::{api_version_of, kind_of, meta, meta_mut, set_type},
    status::{Result, Status},
};

/// When an object without owners is applied for the first time, its existing fields are assigned to this manager.
const BEFORE_FIRST_APPLY: &str = "before-first-apply";

/// Represents all other versions whose field names match the request's version.
const ALIKE: &str = "";

/// The fields that identify an object or belong to the server. They have no owner.
static IDENTITY: LazyLock<Set> = LazyLock::new(|| {
    let mut set = Set::default();
    let names = "name namespace creationTimestamp selfLink uid generation managedFields resourceVersion";
    names.split(' ').for_each(|name| set.add(&Set::of_path(&format!("metadata.{name}"))));
    ["apiVersion", "kind", "metadata"].into_iter().for_each(|path| set.add(&Set::of_path(path)));
    set
});

/// How the API version of a manager's last write relates to the request's version.
#[derive(Clone, Copy, Debug)]
pub enum Version<'a> {
    /// All fields have the same names.
    Same,
    /// Objects have to be converted to this version.
    Other(Node<'a>),
    /// The resource no longer has this version. Its managers are dropped.
    Unknown,
}

/// The pending conversion of an object to another version. For a custom resource, this calls its conversion webhook.
pub type Conversion<'a> = Pin<Box<dyn Future<Output = Result<Value>> + Send + 'a>>;

/// The other versions of a resource.
pub trait Versions: Sync {
    /// Looks up an `apiVersion` other than the request's.
    fn find(&self, api_version: &str) -> Version<'_>;
    /// The schema of a version of a custom resource, if its versions have different schemas.
    fn own_schema(&self, _api_version: &str) -> Option<Node<'_>> {
        None
    }
    /// Converts an object, which can be incomplete, to the request's version or to a [`Version::Other`].
    fn convert<'a>(&'a self, object: Value, api_version: &'a str) -> Conversion<'a>;
}

/// The versions of a kind that has only one version.
#[derive(Debug)]
pub struct OneVersion;

impl Versions for OneVersion {
    fn find(&self, _: &str) -> Version<'_> {
        Version::Unknown
    }

    fn convert<'a>(&'a self, object: Value, _: &'a str) -> Conversion<'a> {
        Box::pin(std::future::ready(Ok(object)))
    }
}

/// The manager and the circumstances of a write.
#[derive(Clone, Copy)]
pub struct FieldManager<'a> {
    /// The name of the manager.
    pub name: &'a str,
    /// The version of the request, and of all objects that are passed in.
    pub api_version: &'a str,
    /// The kind of these objects.
    pub kind: &'a str,
    /// Their schema.
    pub node: Node<'a>,
    /// The other versions.
    pub versions: &'a dyn Versions,
    /// Empty for a write of the object itself.
    pub subresource: &'a str,
    /// The paths that this write cannot change, such as `status`. Their owners stay as they are.
    pub unowned: &'a [&'a str],
    /// The time of the write.
    pub now: Moment,
}

impl FieldManager<'_> {
    /// Sets the owners in an object that is created or replaces `old`. The manager becomes the owner of the fields that
    /// it changes.
    pub async fn update(&self, old: Option<&Value>, new: &mut Value) {
        let mut owners = self.owners_before(old, new);
        // If tracking was turned off for an object, it resumes only with the next apply.
        if old.is_none() || !owners.is_empty() {
            let empty = if old.is_none() { self.empty() } else { Value::Null };
            // An update never fails because of ownership tracking, for example when a conversion webhook is down.
            let before = old.unwrap_or(&empty);
            if !self.fit_all_schemas([before, new], &owners)
                || self.take_changed(before, new, &mut owners).await.is_err()
            {
                owners = old.and_then(|old| owners::read(old).ok()).unwrap_or_default();
            }
        }
        owners::write(new, owners);
    }

    /// Kubernetes does not record an update if the old or the new object has a field that is missing from another
    /// owner's version.
    fn fit_all_schemas(&self, objects: [&Value; 2], owners: &Owners) -> bool {
        let versions: BTreeSet<&str> = owners.values().map(|owned| owned.api_version.as_str()).collect();
        let alike = versions.into_iter().filter(|version| self.compared_as(version) == ALIKE);
        let mut schemas = alike.filter_map(|version| self.versions.own_schema(version));
        schemas.all(|node| objects.iter().all(|object| check(node, object).is_ok()))
    }

    /// The owners that an update starts from. Clients may edit them, but not through a subresource.
    fn owners_before(&self, old: Option<&Value>, new: &Value) -> Owners {
        let given = meta(new).managed_fields();
        if self.subresource.is_empty() && !given.is_nil() {
            if given.len() <= 1 && given.first().is_empty() {
                return Owners::new();
            }
            if let Ok(owners) = owners::read(new) {
                return owners;
            }
        }
        old.and_then(|old| owners::read(old).ok()).unwrap_or_default()
    }

    async fn take_changed(&self, old: &Value, new: &Value, owners: &mut Owners) -> Result<()> {
        self.refresh(owners);
        let mut differences = self.differences(old, new, owners).await?;
        for owned in owners.values_mut() {
            if let Some(difference) = differences.get(self.compared_as(&owned.api_version)) {
                owned.fields.subtract(&difference.changed);
                owned.fields.subtract(&difference.removed);
            }
        }
        self.take(differences.remove(self.api_version).unwrap_or_default().changed, owners);
        Ok(())
    }

    /// Like [`FieldManager::update`], for a new object that has no owners yet. That needs no conversions.
    pub fn create(&self, new: &mut Value) {
        let mut owners = Owners::new();
        self.take(
            compare(self.node, Some(&self.empty()), Some(new)).cut(&self.ignored()).changed,
            &mut owners,
        );
        owners::write(new, owners);
    }

    /// Adds changed fields to this manager's fields.
    fn take(&self, mut taken: Set, owners: &mut Owners) {
        taken.subtract(&IDENTITY);
        taken.member = false;
        if !taken.is_empty() {
            let own = owners.entry(self.manager(Some(self.api_version))).or_default();
            taken.add(&own.fields);
            *own = self.owned(taken, Some(self.now));
        }
        owners::merge_oldest(owners);
    }

    /// Applies a configuration to an object, or creates one from it. The result has its owners, but no defaults.
    ///
    /// # Errors
    /// `Conflict` when the configuration changes fields of other managers, unless `force` is set. Other errors when it does
    /// not fit the schema, or a conversion fails.
    pub async fn apply(&self, old: Option<&Value>, config: &Value, force: bool) -> Result<Value> {
        self.check_config(config)?;
        let empty = self.empty();
        let mut owners = old.and_then(|old| owners::read(old).ok()).unwrap_or_default();
        if let Some(old) = old.filter(|_| owners.is_empty()) {
            FieldManager { name: BEFORE_FIRST_APPLY, ..*self }.take_changed(&empty, old, &mut owners).await?;
        }
        self.refresh(&mut owners);
        let old = old.unwrap_or(&empty);
        let mut fields = fields_of(self.node, config);
        fields.cut(&self.ignored());
        fields.subtract(&IDENTITY);
        let manager = self.manager(None);
        let before = owners.insert(manager.clone(), self.owned(fields, None));
        let mut new = merge(self.node, old.clone(), config);
        if let Some(before) = &before {
            new = self.without_dropped(new, before, &owners).await?;
        }
        let mut own = owners.remove(&manager).unwrap_or_default();
        self.take_applied(old, &new, &mut owners, force).await?;
        // An apply that changes nothing must not cause a write.
        own.time = if new == *old { before.and_then(|before| before.time) } else { Some(self.now) };
        owners.insert(manager, own);
        owners::write(&mut new, owners);
        if self.name == KUBECTL {
            last_applied::record(&mut new, config);
        }
        Ok(new)
    }

    fn check_config(&self, config: &Value) -> Result<()> {
        let (group, version) = split_api_version(api_version_of(config));
        let kind = format!("{group}/{version}, Kind={}", kind_of(config));
        if kind_of(config) != self.kind || api_version_of(config) != self.api_version {
            return Err(Status::bad_request(format!("invalid object type: {kind}")));
        }
        if !meta(config).managed_fields().is_nil() {
            return Err(Status::bad_request("metadata.managedFields must be nil"));
        }
        check(self.node, config).map_err(|why| {
            let namespace = meta(config).namespace();
            let name = meta(config).name();
            Status::unclassified(format!(
                "failed to create typed patch object ({namespace}/{name}; {kind}): {why}"
            ))
        })
    }

    /// Removes the fields of the manager's previous configuration that have no owner any more.
    async fn without_dropped(&self, object: Value, before: &Owned, owners: &Owners) -> Result<Value> {
        let version = self.canonical(&before.api_version);
        let mut by_version: BTreeMap<&str, Set> = BTreeMap::new();
        for owned in owners.values() {
            by_version.entry(self.canonical(&owned.api_version)).or_default().add(&owned.fields);
        }
        let mut kept = by_version.remove(version).unwrap_or_default();
        kept.add(&IDENTITY);
        // Kubernetes treats the fields that a conversion adds as belonging to the owners in the other version.
        for path in converted_fields(self.kind, version).iter().filter(|_| !by_version.is_empty()) {
            kept.add(&Set::of_path(path));
        }
        // A field set cannot be converted between versions, but an object that contains only those fields can.
        for (other, mut fields) in by_version {
            let mut part = self.converted(object.clone(), other).await?;
            fields.add(&IDENTITY);
            extract(self.node_of(other), &mut part, &fields);
            let part = self.converted(part, version).await?;
            kept.add(&compare(self.node_of(version), None, Some(&part)).changed);
        }
        if version == self.api_version {
            let mut object = object;
            prune(self.node, &mut object, &before.fields, Some(&kept));
            return Ok(object);
        }
        let mut pruned = self.converted(object.clone(), version).await?;
        if prune(self.node_of(version), &mut pruned, &before.fields, Some(&kept)) {
            self.converted(pruned, self.api_version).await
        } else {
            Ok(object)
        }
    }

    /// Takes ownership away from the previous owners of the fields that an apply changes or removes.
    async fn take_applied(&self, old: &Value, new: &Value, owners: &mut Owners, force: bool) -> Result<()> {
        if owners.is_empty() {
            return Ok(());
        }
        let differences = self.differences(old, new, owners).await?;
        let inherited =
            (self.name == KUBECTL && !force).then(|| last_applied::unchanged_fields(self.node, old));
        let mut conflicts = Vec::new();
        for (manager, owned) in owners {
            let Some(difference) = differences.get(self.compared_as(&owned.api_version)) else { continue };
            let mut lost = owned.fields.intersection(&difference.changed);
            owned.fields.subtract(&lost);
            owned.fields.subtract(&difference.removed);
            inherited.iter().for_each(|inherited| lost.subtract(inherited));
            if !force && !lost.is_empty() {
                conflicts.push((manager.clone(), lost));
            }
        }
        if conflicts.is_empty() { Ok(()) } else { Err(conflicts::refusal(&conflicts)) }
    }

    /// The differences that a write makes, in the request's version and in each owner's version.
    async fn differences(
        &self,
        old: &Value,
        new: &Value,
        owners: &Owners,
    ) -> Result<BTreeMap<String, Difference>> {
        let ignored = self.ignored();
        let own = compare(self.node, Some(old), Some(new)).cut(&ignored);
        let mut differences = BTreeMap::from([(self.api_version.to_owned(), own)]);
        for version in owners.values().map(|owned| self.compared_as(&owned.api_version)) {
            if differences.contains_key(version) {
                continue;
            }
            let difference = match version {
                ALIKE => compare(self.node, Some(old), Some(new)),
                _ => {
                    let old = self.converted(old.clone(), version).await?;
                    let new = self.converted(new.clone(), version).await?;
                    compare(self.node_of(version), Some(&old), Some(&new))
                }
            };
            // Kubernetes ignores the unowned paths of a custom resource only in the version of the request.
            let is_built_in = matches!(self.node, Node::Struct { .. });
            differences
                .insert(version.to_owned(), if is_built_in { difference.cut(&ignored) } else { difference });
        }
        Ok(differences)
    }

    /// The key of a version in the result of [`FieldManager::differences`].
    fn compared_as<'v>(&self, api_version: &'v str) -> &'v str {
        let is_alike = api_version != self.api_version && matches!(self.version(api_version), Version::Same);
        if is_alike { ALIKE } else { api_version }
    }

    /// Adapts the owners to the versions and schemas that the resource has now.
    fn refresh(&self, owners: &mut Owners) {
        owners.retain(|_, owned| match self.version(&owned.api_version) {
            Version::Same if owned.api_version == self.api_version => {
                follow_schema(self.node, &mut owned.fields);
                true
            }
            version => !matches!(version, Version::Unknown),
        });
    }

    fn version(&self, api_version: &str) -> Version<'_> {
        if api_version == self.api_version { Version::Same } else { self.versions.find(api_version) }
    }

    /// Maps each version with the same field names to the request's version.
    fn canonical<'v>(&'v self, api_version: &'v str) -> &'v str {
        if matches!(self.version(api_version), Version::Other(_)) { api_version } else { self.api_version }
    }

    fn node_of(&self, api_version: &str) -> Node<'_> {
        if let Version::Other(node) = self.version(api_version) { node } else { self.node }
    }

    async fn converted(&self, mut object: Value, api_version: &str) -> Result<Value> {
        if api_version_of(&object) == api_version {
            return Ok(object);
        }
        meta_mut(&mut object).managed_fields().clear();
        self.versions.convert(object, api_version).await
    }

    /// The object that a new object is compared with.
    fn empty(&self) -> Value {
        let mut empty = self.node.empty();
        set_type(&mut empty, self.api_version, self.kind);
        empty
    }

    fn ignored(&self) -> Set {
        let mut ignored = Set::default();
        self.unowned.iter().for_each(|path| ignored.add(&Set::of_path(path)));
        ignored
    }

    fn manager(&self, updated: Option<&str>) -> Manager {
        let name = self.name.to_owned();
        let subresource = self.subresource.to_owned();
        Manager { name, updated: updated.map(str::to_owned), subresource }
    }

    fn owned(&self, fields: Set, time: Option<Moment>) -> Owned {
        Owned { api_version: self.api_version.to_owned(), time, fields }
    }
}
