//! Tracks the owners of an object's fields in `metadata.managedFields`.

use serde_json::{Map, Value, json};

use super::{
    compare::{compare, fields_of},
    merge::{merge, remove},
    node::Node,
    set::Set,
};
use crate::{
    object,
    status::{Cause, Details, Status},
};

/// Maximum number of managers that have updated the object. The oldest ones are merged.
const UPDATERS_MAX: usize = 10;
/// Longest list of managers that is accepted from a client. Longer lists are ignored.
const GIVEN_MAX: usize = 1000;
const ANCIENT: &str = "ancient-changes";
/// The manager that gets the fields from before the first apply.
const BEFORE: &str = "before-first-apply";
/// Metadata that belongs to the server, and has no owner.
const NOT_OWNED: [&str; 8] = [
    "name",
    "namespace",
    "creationTimestamp",
    "selfLink",
    "uid",
    "generation",
    "managedFields",
    "resourceVersion",
];

/// The manager and the circumstances of a write.
#[derive(Clone, Debug, Default)]
pub struct Applied<'a> {
    /// The field manager.
    pub manager: &'a str,
    pub api_version: &'a str,
    pub subresource: &'a str,
    /// The current time.
    pub time: &'a str,
}

#[derive(Clone, Debug, PartialEq)]
struct Owner {
    manager: String,
    applies: bool,
    api_version: String,
    subresource: String,
    time: String,
    fields: Set,
}

impl Owner {
    fn new(who: &Applied<'_>, applies: bool, fields: Set) -> Owner {
        Owner {
            manager: who.manager.to_owned(),
            applies,
            api_version: who.api_version.to_owned(),
            subresource: who.subresource.to_owned(),
            time: who.time.to_owned(),
            fields,
        }
    }

    /// For managers that apply, the version does not matter.
    fn is(&self, who: &Applied<'_>, applies: bool) -> bool {
        (self.applies, self.manager.as_str(), self.subresource.as_str())
            == (applies, who.manager, who.subresource)
            && (applies || self.api_version == who.api_version)
    }

    fn read(entry: &Value) -> Owner {
        let text = |name: &str| object::text(entry, name).to_owned();
        Owner {
            manager: text("manager"),
            applies: text("operation") == "Apply",
            api_version: text("apiVersion"),
            subresource: text("subresource"),
            time: text("time"),
            fields: entry.get("fieldsV1").map(Set::from_json).unwrap_or_default(),
        }
    }

    fn write(&self) -> Value {
        let mut entry = Map::new();
        let operation = if self.applies { "Apply" } else { "Update" };
        for (name, text) in [
            ("manager", self.manager.as_str()),
            ("operation", operation),
            ("apiVersion", &self.api_version),
            ("subresource", &self.subresource),
            ("time", &self.time),
            ("fieldsType", "FieldsV1"),
        ] {
            if !text.is_empty() {
                entry.insert(name.to_owned(), text.into());
            }
        }
        entry.insert("fieldsV1".to_owned(), self.fields.to_json());
        Value::Object(entry)
    }

    /// The name of the manager in errors.
    fn shown(&self) -> String {
        let mut text = format!("{:?}", self.manager);
        if !self.subresource.is_empty() {
            text.push_str(&format!(" with subresource {:?}", self.subresource));
        }
        if !self.applies {
            text.push_str(&format!(" using {}", self.api_version));
        }
        text
    }
}

fn owners(object: &Value) -> Vec<Owner> {
    object::list(object, "metadata.managedFields").iter().map(Owner::read).collect()
}

fn write(object: &mut Value, mut owners: Vec<Owner>) {
    owners.retain(|owner| !owner.fields.is_empty());
    // Managers that apply come first. The rest of the order is by time and name.
    owners.sort_by(|a, b| {
        let key = |owner: &Owner| {
            (!owner.applies, owner.time.clone(), owner.manager.clone(), owner.subresource.clone())
        };
        key(a).cmp(&key(b))
    });
    merge_old(&mut owners);
    match owners.is_empty() {
        true => drop(object::remove(object, "metadata.managedFields")),
        false => {
            object::set(
                object,
                "metadata.managedFields",
                owners.iter().map(Owner::write).collect::<Vec<_>>(),
            );
        }
    }
}

/// Merges the oldest managers that have updated the object, if there are too many. The list is sorted by
/// time.
fn merge_old(owners: &mut Vec<Owner>) {
    let updaters = owners.iter().filter(|owner| !owner.applies).count();
    for _ in UPDATERS_MAX..updaters {
        let first = owners.iter().position(|owner| !owner.applies).unwrap_or_default();
        let old = owners.remove(first);
        match owners.iter_mut().find(|owner| !owner.applies && owner.api_version == old.api_version) {
            Some(next) => {
                next.fields = std::mem::take(&mut next.fields).union(&old.fields);
                (next.manager, next.subresource) = (ANCIENT.to_owned(), String::new());
            }
            None => return owners.insert(first, old),
        }
    }
}

/// Removes the fields that belong to the server.
fn owned(mut fields: Set) -> Set {
    for name in ["apiVersion", "kind"] {
        fields.without(&[name]);
    }
    for name in NOT_OWNED {
        fields.without(&["metadata", name]);
    }
    fields.without_itself("f:metadata");
    fields
}

fn bare(object: &Value) -> Value {
    let mut object = object.clone();
    object::remove(&mut object, "metadata.managedFields");
    object
}

/// Updates the owners after an update or a creation. The manager then owns the fields that it has changed.
/// For a creation, `old` is an empty object.
pub fn update(node: Node<'_>, old: &Value, new: &mut Value, who: &Applied<'_>) {
    let given = owners(new);
    // A client may change the list itself, but not through a subresource.
    let is_correction = (1..=GIVEN_MAX).contains(&given.len()) && who.subresource.is_empty();
    // A list with one empty entry clears the list.
    let is_reset = is_correction && object::list(new, "metadata.managedFields") == [json!({})];
    let mut owners = match is_correction {
        true if is_reset => Vec::new(),
        true => given,
        false => owners(old),
    };
    if owners.is_empty() && !is_new(old) {
        // An existing object without owners gets them when it is first applied.
        return drop(object::remove(new, "metadata.managedFields"));
    }
    // The managed fields are written again below. The comparison finds them changed, which has no effect because no manager
    // owns them.
    object::remove(new, "metadata.managedFields");
    let difference = compare(node, old, new);
    let taken = owned(difference.changed.union(&difference.added));
    for owner in &mut owners {
        let is_own = owner.is(who, false);
        owner.fields = owner.fields.difference(&difference.removed);
        if !is_own {
            owner.fields = owner.fields.difference(&taken);
        }
    }
    if !taken.is_empty() {
        match owners.iter_mut().find(|owner| owner.is(who, false)) {
            Some(own) => {
                own.fields = std::mem::take(&mut own.fields).union(&taken);
                own.time = who.time.to_owned();
            }
            None => owners.push(Owner::new(who, false, taken)),
        }
    }
    write(new, owners);
}

/// Applies a configuration to an object. For a new object, `old` is empty. Fields in `reset` cannot be
/// changed by this request, and get no owner.
///
/// # Errors
/// `Conflict` when the configuration changes fields of other managers, unless `force` is set.
pub fn apply(
    node: Node<'_>,
    old: &Value,
    config: &Value,
    who: &Applied<'_>,
    force: bool,
    reset: &[&str],
) -> Result<Value, Status> {
    let mut owners = owners(old);
    if owners.is_empty() && !is_new(old) {
        let fields = owned(fields_of(node, &bare(old)));
        owners.push(Owner { manager: BEFORE.to_owned(), ..Owner::new(who, false, fields) });
    }
    let config = bare(config);
    let mut wanted = owned(fields_of(node, &config));
    reset.iter().for_each(|path| wanted.without(&path.split('.').collect::<Vec<_>>()));

    let before = owners.iter().position(|owner| owner.is(who, true)).map(|at| owners.remove(at));
    let mut merged = merge(node, bare(old), &config);
    let kept = owners.iter().fold(wanted.clone(), |all, owner| all.union(&owner.fields)).with_holders();
    if let Some(before) = &before {
        remove(node, &mut merged, &before.fields.with_holders().difference(&kept));
    }
    let difference = compare(node, &bare(old), &merged);
    let changes = difference.changed.union(&difference.added);
    let taken = |owner: &Owner| owner.fields.intersection(&changes).intersection(&wanted);
    let inherited = if who.manager == KUBECTL { last_applied(node, &bare(old)) } else { Set::default() };
    let conflicts: Vec<(String, Vec<String>)> = owners
        .iter()
        .map(|owner| (owner.shown(), taken(owner).difference(&inherited).paths()))
        .filter(|(_, paths)| !paths.is_empty())
        .collect();
    if !conflicts.is_empty() && !force {
        return Err(conflict(&conflicts));
    }
    for owner in &mut owners {
        owner.fields = owner.fields.difference(&taken(owner)).difference(&difference.removed);
    }
    // The time changes only if the object does. A new manager that changes nothing has no time.
    let is_same = changes.is_empty() && difference.removed.is_empty();
    let time = match is_same {
        true => before.map(|before| before.time).unwrap_or_default(),
        false => who.time.to_owned(),
    };
    owners.push(Owner { time, ..Owner::new(who, true, wanted) });
    write(&mut merged, owners);
    if who.manager == KUBECTL && last_applied_text(old).is_some() {
        // A later client-side apply compares its configuration with this annotation.
        let mut annotations = merged["metadata"]["annotations"].take();
        annotations[LAST_APPLIED] = last_applied_of(&config).into();
        merged["metadata"]["annotations"] = annotations;
    }
    Ok(merged)
}

/// Whether the object is a new one.
fn is_new(old: &Value) -> bool {
    old.get("metadata").and_then(|metadata| metadata.get("uid")).is_none()
}

/// The manager name of `kubectl apply --server-side`. It also owns the fields that an earlier client-side
/// apply has set. That apply stores its configuration in an annotation.
const KUBECTL: &str = "kubectl";
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// Maximum size of the annotation, in bytes. Longer configurations are not stored.
const LAST_APPLIED_MAX: usize = 256 << 10;

fn last_applied_text(object: &Value) -> Option<&str> {
    object.get("metadata")?.get("annotations")?.get(LAST_APPLIED)?.as_str().filter(|text| !text.is_empty())
}

/// The fields of the last client-side apply that are unchanged since.
fn last_applied(node: Node<'_>, object: &Value) -> Set {
    let note = last_applied_text(object).and_then(|text| serde_json::from_str::<Value>(text).ok());
    let Some(note) = note.filter(|note| note.get("apiVersion") == object.get("apiVersion")) else {
        return Set::default();
    };
    let difference = compare(node, &note, object);
    let differs = difference.changed.union(&difference.added).union(&difference.removed);
    fields_of(node, &note).difference(&differs)
}

fn last_applied_of(config: &Value) -> String {
    let mut config = config.clone();
    if let Some(annotations) = config.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) {
        annotations.remove(LAST_APPLIED);
    }
    let text = format!("{config}\n");
    if text.len() > LAST_APPLIED_MAX { String::new() } else { text }
}

fn conflict(conflicts: &[(String, Vec<String>)]) -> Status {
    let count: usize = conflicts.iter().map(|(_, paths)| paths.len()).sum();
    let message = match conflicts {
        [(owner, paths)] if paths.len() == 1 => {
            format!("Apply failed with 1 conflict: conflict with {owner}: {}", paths[0])
        }
        _ => {
            let lines = conflicts.iter().flat_map(|(owner, paths)| {
                std::iter::once(format!("conflicts with {owner}:"))
                    .chain(paths.iter().map(|path| format!("- {path}")))
            });
            format!("Apply failed with {count} conflicts: {}", lines.collect::<Vec<_>>().join("\n"))
        }
    };
    let causes = conflicts.iter().flat_map(|(owner, paths)| {
        let message = format!("conflict with {owner}");
        paths.iter().map(move |path| Cause {
            reason: "FieldManagerConflict",
            field: path.clone(),
            message: message.clone(),
        })
    });
    let details = Details { causes: causes.collect(), ..Details::default() };
    Status { code: 409, reason: "Conflict", message, details: Some(Box::new(details)) }
}

/// The empty object that a new object is compared with.
pub fn nothing() -> Value {
    json!({"metadata": {}})
}
