//! The rules for the metadata that every object has.

use std::collections::{BTreeSet, HashSet};

use kube_model::{
    api::meta_v1::{ObjectMeta, ObjectMetaMut, OwnerReference},
    catalog::split_api_version,
    status::quoted,
};

use crate::prelude::*;

/// The finalizers that every kind accepts without a domain.
const STANDARD_FINALIZERS: [&str; 3] = ["kubernetes", "orphan", "foregroundDeletion"];
const MANAGER_MAX: usize = 128;
const SUBRESOURCE_MAX: usize = 256;

/// Validates the metadata of a new object, or of an update if `old` is given.
pub(crate) fn validate(metadata: ObjectMeta<'_>, old: Option<ObjectMeta<'_>>, rules: &Rules, e: &mut Errors) {
    let Some(format) = rules.name else { return };
    let is_strict = old.is_none() || !rules.loose_updates;
    let is_loose = !is_strict || rules.any_prefix || (old.is_some() && rules.loose_prefix);
    prefix(metadata.generate_name(), if is_loose { Format::PathSegment } else { format }, e);
    if is_strict {
        let name =
            e.check(metadata.name()).required_because("name or generateName is required").format(format);
        // Whatever format the kind allows, the name must be a valid path segment, because it is used in URLs and store
        // keys.
        if name.ok() {
            name.format(Format::PathSegment);
        }
    }
    rest(metadata, e);
    for name in metadata
        .finalizers()
        .iter()
        .filter(|name| is_strict && rules.standard_finalizers && !is_qualified(*name))
    {
        e.invalid(name, "name is neither a standard finalizer name nor is it fully qualified");
    }
    if let Some(old) = old {
        update(metadata, old, e);
    }
}

/// Validates the metadata of an object within a custom resource, which needs no name.
pub(crate) fn validate_embedded(metadata: ObjectMeta<'_>, e: &mut Errors) {
    prefix(metadata.generate_name(), Format::PathSegment, e);
    e.check(metadata.name()).format(Format::PathSegment);
    rest(metadata, e);
}

/// Whether a finalizer has a domain, or needs none.
pub(crate) fn is_qualified(finalizer: Text<'_>) -> bool {
    finalizer.get().contains('/') || finalizer.is_any(&STANDARD_FINALIZERS)
}

fn rest(metadata: ObjectMeta<'_>, e: &mut Errors) {
    e.check(metadata.namespace()).optional().format(Format::DnsLabel);
    e.check(metadata.generation()).not_negative();
    e.template_metadata(metadata);
    owners(metadata.owner_references(), e);
    finalizers(metadata.finalizers(), e);
    for entry in metadata.managed_fields() {
        e.check(entry.operation())
            .that(entry.operation().is_any(&["Apply", "Update"]), "must be `Apply` or `Update`");
        e.check(entry.fields_type()).optional().that(entry.fields_type() == "FieldsV1", "must be `FieldsV1`");
        e.check(entry.manager()).max_bytes(MANAGER_MAX);
        for (at, letter) in entry.manager().get().char_indices().filter(|(_, letter)| letter.is_control()) {
            e.invalid(
                entry.manager(),
                format!("invalid character U+{:04X} (at position {at})", u32::from(letter)),
            );
        }
        e.check(entry.subresource()).max_bytes(SUBRESOURCE_MAX);
    }
}

fn prefix(prefix: Text<'_>, format: Format, e: &mut Errors) {
    // Characters will be appended, so a trailing dash is allowed. Kubernetes then also ignores the character before it.
    let completed = match prefix.get().strip_suffix('-') {
        Some(rest) if !rest.is_empty() && !matches!(format, Format::PathSegment) => {
            format!("{}a", &rest[..rest.floor_char_boundary(rest.len() - 1)])
        }
        _ => prefix.get().to_owned(),
    };
    if prefix.is_set() {
        format.problems(&completed).iter().for_each(|problem| e.invalid(prefix, problem));
    }
}

fn owners<'a>(owners: List<'a, OwnerReference<'a>>, e: &mut Errors) {
    let mut controller = None;
    let mut shown = None::<String>;
    for owner in owners {
        let (group, version) = split_api_version(owner.api_version().get());
        let has_version = !version.is_empty() && !version.contains('/');
        e.check(owner.api_version())
            .required_because("must not be empty")
            .that(has_version, "must be <group>/<version> or <version>");
        for part in [owner.kind(), owner.name(), owner.uid()] {
            e.check(part).required_because("must not be empty");
        }
        let is_event = (group, version, owner.kind().get()) == ("", "v1", "Event");
        e.check(owner).that(!is_event, "/v1, Kind=Event is disallowed from being an owner");
        if owner.controller().get() {
            let own = format!("{}/{}", owner.kind(), owner.name());
            match &controller {
                None => controller = Some(own),
                Some(first) => {
                    let found = format!("Found \"true\" in references for {first} and {own}");
                    let why = format!("Only one reference can have Controller set to true. {found}");
                    e.invalid_shown(owners, shown.get_or_insert_with(|| in_order(owners)), why);
                }
            }
        }
    }
}

fn finalizers<'a>(finalizers: List<'a, Text<'a>>, e: &mut Errors) {
    for name in finalizers.texts() {
        Format::QualifiedName
            .problems(name)
            .iter()
            .for_each(|problem| e.invalid_value(finalizers, name, problem));
    }
    let is_contradictory = finalizers.contains("orphan") && finalizers.contains("foregroundDeletion");
    e.check(finalizers).that(!is_contradictory, "finalizer orphan and foregroundDeletion cannot be both set");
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
    let mut seen = HashSet::new();
    let mut repeated = Vec::new();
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
