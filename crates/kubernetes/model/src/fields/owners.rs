//! The entries of `metadata.managedFields`.

use std::collections::{BTreeMap, btree_map::Entry};

use golang::quote;
use kube_json::Value;

use super::set::Set;
use crate::{
    api::meta_v1::ManagedFieldsEntry,
    clock::Moment,
    object::{meta, meta_mut},
};

/// Maximum number of entries for updates. The oldest are merged into one entry per version, named `ANCIENT`.
const UPDATERS_MAX: usize = 10;
const ANCIENT: &str = "ancient-changes";

/// The identity of an entry. Conflicts are reported in the sort order of this type.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Manager {
    pub(super) name: String,
    /// The API version of an update. `None` for an apply: a manager has one configuration, regardless of
    /// version.
    pub(super) updated: Option<String>,
    pub(super) subresource: String,
}

/// The fields of a manager.
#[derive(Clone, Debug, Default)]
pub(super) struct Owned {
    /// The version in which the fields are named.
    pub(super) api_version: String,
    /// When the manager last changed the object.
    pub(super) time: Option<Moment>,
    pub(super) fields: Set,
}

pub(super) type Owners = BTreeMap<Manager, Owned>;

/// The owners of an object's fields.
///
/// # Errors
/// Describes the first entry that is malformed.
pub(super) fn read(object: &Value) -> Result<Owners, String> {
    meta(object).managed_fields().iter().map(read_entry).collect()
}

/// Why the `managedFields` of an object cannot be read; `None` if they can.
#[must_use]
pub fn unreadable_owners(object: &Value) -> Option<String> {
    read(object).err()
}

fn read_entry(entry: ManagedFieldsEntry<'_>) -> Result<(Manager, Owned), String> {
    let api_version = entry.api_version().get().to_owned();
    let updated = match entry.operation().get() {
        "Apply" => None,
        "Update" => Some(api_version.clone()),
        _ => return Err("operation must be `Apply` or `Update`".to_owned()),
    };
    if api_version.is_empty() {
        return Err("apiVersion must not be empty".to_owned());
    }
    match entry.fields_type().get() {
        "FieldsV1" => {}
        "" => return Err("missing fieldsType in managed fields entry".to_owned()),
        other => return Err(format!("invalid fieldsType {} in managed fields entry", quote(other))),
    }
    let fields =
        Set::from_json(entry.fields_v1().json()).ok_or("error decoding set: fieldsV1 is malformed")?;
    let name = entry.manager().get().to_owned();
    let subresource = entry.subresource().get().to_owned();
    let fields = Set { member: false, ..fields };
    Ok((Manager { name, updated, subresource }, Owned { api_version, time: entry.time().opt(), fields }))
}

/// Replaces the entries of an object. Apply entries come first; otherwise entries are sorted by time.
pub(super) fn write(object: &mut Value, owners: Owners) {
    let mut owners: Vec<_> = owners.into_iter().filter(|(_, owned)| !owned.fields.is_empty()).collect();
    owners.sort_by_key(|(manager, owned)| (manager.updated.is_some(), owned.time.map(|time| time.seconds)));
    let mut metadata = meta_mut(object);
    metadata.managed_fields().clear();
    for (manager, owned) in owners {
        let mut entry = metadata.managed_fields().push();
        entry.manager().set(&manager.name);
        entry.operation().set(if manager.updated.is_some() { "Update" } else { "Apply" });
        entry.api_version().set(&owned.api_version);
        entry.subresource().set(&manager.subresource);
        if let Some(time) = owned.time {
            entry.time().set(time);
        }
        entry.fields_type().set("FieldsV1");
        entry.fields_v1().set_json(owned.fields.to_json());
    }
}

/// Merges the oldest entries of updates, if there are too many.
pub(super) fn merge_oldest(owners: &mut Owners) {
    owners.retain(|_, owned| !owned.fields.is_empty());
    let updaters = owners.iter().filter(|(manager, _)| manager.updated.is_some());
    let mut updaters: Vec<(Option<i64>, &Manager)> =
        updaters.map(|(manager, owned)| (owned.time.map(|time| time.seconds), manager)).collect();
    let Some(mut excess) = updaters.len().checked_sub(UPDATERS_MAX).filter(|excess| *excess > 0) else {
        return;
    };
    updaters.sort();
    let updaters: Vec<Manager> = updaters.into_iter().map(|(_, manager)| manager.clone()).collect();
    // Merging needs two entries, so the first entry of each version is held until a second one is found.
    let mut waiting = BTreeMap::new();
    for manager in &updaters {
        let ancient =
            Manager { name: ANCIENT.to_owned(), updated: manager.updated.clone(), ..Manager::default() };
        let first = match waiting.entry(&manager.updated) {
            _ if excess == 0 => return,
            Entry::Occupied(first) => *first.get(),
            Entry::Vacant(first) => {
                first.insert(manager);
                continue;
            }
        };
        let mut merged = owners.remove(&ancient).or_else(|| owners.remove(first)).unwrap_or_default();
        if let Some(next) = owners.remove(manager) {
            merged.fields.add(&next.fields);
            merged.time = next.time;
            excess -= 1;
        }
        owners.insert(ancient, merged);
    }
}
