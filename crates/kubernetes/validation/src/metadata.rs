//! The rules for the metadata that every object has.

use std::collections::{BTreeSet, HashSet};

use kube_model::{
    api::meta_v1::{ObjectMeta, ObjectMetaMut, OwnerReference},
    status::quoted,
};

use crate::prelude::*;

/// The finalizers that need no domain in any kind.
const STANDARD_FINALIZERS: [&str; 3] = ["kubernetes", "orphan", "foregroundDeletion"];

/// Validates the metadata of a new object, or of an update if there is an `old` one.
pub(crate) fn validate(metadata: ObjectMeta<'_>, old: Option<ObjectMeta<'_>>, rules: &Rules, e: &mut Errors) {
    let Some(format) = rules.name else { return };
    name(metadata, format, e);
    e.check(metadata.namespace()).optional().format(Format::DnsLabel);
    e.check(metadata.generation()).not_negative();
    e.template_metadata(metadata);
    owners(metadata.owner_references(), e);
    finalizers(metadata.finalizers(), rules.standard_finalizers, e);
    if let Some(old) = old {
        update(metadata, old, e);
    }
}

fn name(metadata: ObjectMeta<'_>, format: Format, e: &mut Errors) {
    if let Some(prefix) = metadata.generate_name().opt() {
        // Letters follow a prefix, so it may end with a dash, and be the beginning of any path.
        let completed = match (format, prefix.strip_suffix('-')) {
            (Format::PathSegment, _) => format!("{prefix}a"),
            (_, Some(rest)) if !rest.is_empty() => {
                format!("{}a", &rest[..rest.floor_char_boundary(rest.len() - 1)])
            }
            _ => prefix.to_owned(),
        };
        format.problems(&completed).iter().for_each(|problem| e.invalid(metadata.generate_name(), problem));
    }
    let name = e.check(metadata.name()).required_because("name or generateName is required").format(format);
    // Whatever a kind allows, the name becomes a part of paths and of keys in the store.
    if name.ok() {
        name.format(Format::PathSegment);
    }
}

fn owners<'a>(owners: List<'a, OwnerReference<'a>>, e: &mut Errors) {
    let mut controller = None;
    for owner in owners {
        let (group, version) =
            owner.api_version().get().split_once('/').unwrap_or(("", owner.api_version().get()));
        e.check(owner.api_version())
            .that(!version.is_empty() && !version.contains('/'), "version must not be empty");
        for part in [owner.kind(), owner.name(), owner.uid()] {
            e.check(part).that(part.is_set(), "must not be empty");
        }
        let is_event = (group, version, owner.kind().get()) == ("", "v1", "Event");
        e.check(owner).that(!is_event, "/v1, Kind=Event is disallowed from being an owner");
        if owner.controller().get() {
            let own = format!("{}/{}", owner.kind(), owner.name());
            match &controller {
                None => controller = Some(own),
                Some(first) => {
                    let found = format!("Found \"true\" in references for {first} and {own}");
                    e.invalid(owners, format!("Only one reference can have Controller set to true. {found}"));
                }
            }
        }
    }
}

fn finalizers<'a>(finalizers: List<'a, Text<'a>>, needs_domain: bool, e: &mut Errors) {
    for name in finalizers.texts() {
        Format::QualifiedName
            .problems(name)
            .iter()
            .for_each(|problem| e.invalid_value(finalizers, name, problem));
    }
    let is_contradictory = finalizers.contains("orphan") && finalizers.contains("foregroundDeletion");
    e.check(finalizers).that(!is_contradictory, "finalizer orphan and foregroundDeletion cannot be both set");
    for name in finalizers.iter().filter(|_| needs_domain) {
        let fits = name.get().contains('/') || name.is_any(&STANDARD_FINALIZERS);
        e.check(name).that(fits, "name is neither a standard finalizer name nor is it fully qualified");
    }
}

fn update(metadata: ObjectMeta<'_>, old: ObjectMeta<'_>, e: &mut Errors) {
    if old.deletion_timestamp().is_set() {
        let known: HashSet<&str> = old.finalizers().texts().collect();
        let added: BTreeSet<&str> =
            metadata.finalizers().texts().filter(|name| !known.contains(name)).collect();
        if !added.is_empty() {
            let added: Vec<String> = added.into_iter().map(quoted).collect();
            let why = "no new finalizers can be added if the object is being deleted, found new finalizers";
            e.forbidden(metadata.finalizers(), format!("{why} []string{{{}}}", added.join(", ")));
        }
    }
    e.check(metadata.name()).immutable(old.name());
    e.check(metadata.namespace()).immutable(old.namespace());
    e.check(metadata.uid()).immutable(old.uid());
    e.check(metadata.deletion_timestamp()).immutable(old.deletion_timestamp());
    e.check(metadata.deletion_grace_period_seconds()).immutable(old.deletion_grace_period_seconds());
}

/// Removes repeated owners, and returns a warning if there were any.
pub(crate) fn drop_repeated_owners(mut metadata: ObjectMetaMut<'_>) -> Option<String> {
    let (mut seen, mut repeated) = (HashSet::new(), Vec::new());
    metadata.owner_references().retain(|owner| {
        let is_new = seen.insert(owner.json().to_string());
        repeated.extend((!is_new).then(|| owner.uid().get().to_owned()));
        is_new
    });
    let advice = "API server dedups owner references in 1.20+, and may reject such requests as early as 1.24; please fix your requests";
    (!repeated.is_empty()).then(|| {
        format!(
            ".metadata.ownerReferences contains duplicate entries; {advice}; duplicate UID(s) observed: {}",
            repeated.join(", ")
        )
    })
}
