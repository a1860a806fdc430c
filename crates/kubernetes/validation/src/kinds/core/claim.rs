//! Persistent volume claims. Stateful sets and ephemeral volumes contain templates of a claim's spec.

use kube_json::json;
use kube_model::api::core_v1::{
    PersistentVolumeClaim as Claim, PersistentVolumeClaimMut as ClaimMut, PersistentVolumeClaimSpec as Spec,
    PersistentVolumeClaimSpecMut as SpecMut, TypedLocalObjectReference,
};

use super::{internal, resources};
use crate::prelude::*;

/// The annotation that named the class before there was a field for it.
const CLASS_ANNOTATION: &str = "volume.beta.kubernetes.io/storage-class";
const ACCESS_MODES: [&str; 4] = ["ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod"];
const RESIZE_STATES: [&str; 5] = [
    "ControllerResizeInProgress",
    "ControllerResizeInfeasible",
    "NodeResizeInProgress",
    "NodeResizeInfeasible",
    "NodeResizePending",
];
pub(super) const STORAGE: &str = "storage";

pub(super) struct Claims;

impl Strategy for Claims {
    type Object<'a> = Claim<'a>;
    type Mut<'a> = ClaimMut<'a>;
    const RULES: Rules =
        Rules::named(Format::DnsSubdomain).resets(&["status"]).returned().standard_finalizers();

    fn defaults(claim: ClaimMut<'_>) {
        defaults(claim);
    }

    fn prepare_create(mut claim: ClaimMut<'_>, _: &Context<'_>) {
        claim.status().phase().set("Pending");
        settle_sources(claim.spec(), false);
    }

    fn prepare_update(mut claim: ClaimMut<'_>, old: Claim<'_>, _: &Context<'_>) {
        if !has_same_sources(claim.read().spec(), old.spec()) {
            settle_sources(claim.spec(), has_source(old.spec()));
        }
    }

    fn validate_create(claim: Claim<'_>, _: &Context<'_>, e: &mut Errors) {
        spec(claim.spec(), e);
    }

    fn validate_update(claim: Claim<'_>, old: Claim<'_>, _: &Context<'_>, e: &mut Errors) {
        // A stored data source cannot change, so its API group is not validated again.
        let has_group = old.spec().data_source().api_group().is_set()
            || old.spec().data_source_ref().api_group().is_set();
        spec_with(claim.spec(), if has_group { Format::Any } else { Format::DnsSubdomain }, e);
        update(claim, old, e);
    }

    fn warnings(claim: Claim<'_>, _: Option<Claim<'_>>, _: &Context<'_>, w: &mut Warnings) {
        warn_of_class_annotation(claim.metadata().annotations(), w);
        warn_of_fractions(claim.spec(), w);
    }
}

pub(crate) fn defaults(mut claim: ClaimMut<'_>) {
    round_up(claim.spec());
    resources::round_up(claim.status().capacity());
    resources::round_up(claim.status().allocated_resources());
}

pub(crate) fn round_up(mut spec: SpecMut<'_>) {
    resources::round_up(spec.resources().limits());
    resources::round_up(spec.resources().requests());
}

pub(crate) fn warn_of_fractions(spec: Spec<'_>, w: &mut Warnings) {
    resources::warn_of_fraction(spec.resources().requests().get(STORAGE), w);
    resources::warn_of_fraction(spec.resources().limits().get(STORAGE), w);
}

pub(super) fn warn_of_class_annotation(annotations: Map<'_, Text<'_>>, w: &mut Warnings) {
    if let Some(class) = annotations.get(CLASS_ANNOTATION).given() {
        w.at(class, r#"deprecated since v1.8; use "storageClassName" attribute instead"#);
    }
}

fn has_source(spec: Spec<'_>) -> bool {
    spec.data_source().is_set() || spec.data_source_ref().is_set()
}

/// Whether the data sources are unchanged. An earlier release stored them exactly as sent, so they are normalized only
/// if an update changes them.
fn has_same_sources(spec: Spec<'_>, old: Spec<'_>) -> bool {
    spec.data_source().same(old.data_source()) && spec.data_source_ref().same(old.data_source_ref())
}

/// Makes `dataSource` and `dataSourceRef` equal if only one is given. `had_source` is whether the stored claim has a
/// data source.
fn settle_sources(mut spec: SpecMut<'_>, had_source: bool) {
    // The feature for cross-namespace sources is disabled.
    if !spec.read().data_source_ref().namespace().is_empty() && !had_source {
        spec.data_source_ref().clear();
    }
    // If only the older field is set, kinds that it never supported are ignored.
    let source = spec.read().data_source();
    let is_known = matches!(
        (source.api_group().get(), source.kind().get()),
        ("", "PersistentVolumeClaim") | ("snapshot.storage.k8s.io", "VolumeSnapshot")
    );
    if !is_known && !had_source && !spec.data_source_ref().is_set() {
        spec.data_source().clear();
    }
    let read = spec.read();
    let given = read.data_source().given().unwrap_or(read.data_source_ref().cast());
    let both =
        json!({"apiGroup": given.api_group().json(), "kind": given.kind().get(), "name": given.name().get()});
    match (read.data_source().is_set(), read.data_source_ref().is_set()) {
        (true, false) => spec.data_source_ref().set_json(both),
        (false, true) if read.data_source_ref().namespace().is_empty() => spec.data_source().set_json(both),
        _ => {}
    }
}

pub(super) fn access_modes(modes: List<'_, Text<'_>>, e: &mut Errors) {
    for mode in modes {
        e.check(mode.at(&modes.field_path())).one_of(&ACCESS_MODES);
    }
    if modes.contains("ReadWriteOncePod") && ACCESS_MODES[..3].iter().any(|other| modes.contains(other)) {
        e.forbidden(modes, "may not use ReadWriteOncePod with other access modes");
    }
}

pub(crate) fn spec(spec: Spec<'_>, e: &mut Errors) {
    spec_with(spec, Format::DnsSubdomain, e);
}

/// `group` is the format of the API groups of sources.
fn spec_with(spec: Spec<'_>, group: Format, e: &mut Errors) {
    e.check(spec.access_modes()).required_because("at least 1 access mode is required");
    e.label_selector(spec.selector());
    access_modes(spec.access_modes(), e);
    let path = spec.resources().field_path().key(STORAGE);
    e.check(spec.resources().requests().get(STORAGE).at(&path)).required().positive();
    if !spec.storage_class_name().is_empty() {
        e.check(spec.storage_class_name()).format(Format::DnsSubdomain);
    }
    e.check(spec.volume_mode()).one_of(&["Block", "Filesystem"]);
    let local = spec.data_source();
    let other = spec.data_source_ref();
    for given in [local, other.cast()].into_iter().filter(|given| given.is_set()) {
        source(given, group, e);
    }
    if !other.namespace().is_empty() {
        e.check(other.namespace()).format(Format::DnsLabel);
        if local.is_set() {
            e.invalid_value(
                spec,
                json!({}),
                "may not be specified when dataSourceRef.namespace is specified",
            );
        }
    } else if local.is_set() && other.is_set() && !local.same(other) {
        e.invalid_value(spec, json!({}), "must match dataSourceRef");
    }
    if !spec.volume_attributes_class_name().is_empty() {
        e.check(spec.volume_attributes_class_name()).format(Format::DnsSubdomain);
    }
}

fn source(source: TypedLocalObjectReference<'_>, group: Format, e: &mut Errors) {
    e.check(source.name()).required();
    e.check(source.kind()).required();
    if !source.api_group().is_empty() {
        e.check(source.api_group()).format(group);
    } else if source.kind() != "PersistentVolumeClaim" {
        e.invalid_value(
            source,
            source.kind(),
            "must be 'PersistentVolumeClaim' when referencing the default apiGroup",
        );
    }
}

fn update(claim: Claim<'_>, old: Claim<'_>, e: &mut Errors) {
    let now = claim.spec();
    let before = old.spec();
    // The stored spec, with the changes that are allowed.
    let mut tree = before.json().clone();
    let mut allowed = SpecMut::of(&mut tree);
    if !has_same_sources(now, before) {
        settle_sources(allowed.reborrow(), true);
    }
    allowed.volume_name().set_default(now.volume_name().get());
    let [annotation, old_annotation] =
        [claim.metadata().annotations(), old.metadata().annotations()].map(|all| all.get(CLASS_ANNOTATION));
    // The class can be set only once. If the annotation named a class, the field may only be set to the same class.
    let gets_class = !before.storage_class_name().is_set()
        && now.storage_class_name().is_set()
        && old_annotation.opt().is_none_or(|class| now.storage_class_name() == class);
    if gets_class {
        allowed.storage_class_name().copy_from(now.storage_class_name());
    }
    let is_taken_over = gets_class && old_annotation.is_set() && !annotation.is_set();
    if annotation.get() != old_annotation.get() && !is_taken_over {
        let at = claim.metadata().annotations().field_path().child(CLASS_ANNOTATION);
        e.invalid_value(at, annotation.get(), "field is immutable");
    }
    let size = now.resources().requests().get(STORAGE);
    let old_size = before.resources().requests().get(STORAGE);
    let is_bound = claim.status().phase() == "Bound";
    if is_bound && now.resources().requests().is_set() {
        allowed.resources().requests().entry(STORAGE).copy_from(size);
    }
    if is_bound {
        allowed.volume_attributes_class_name().copy_from(now.volume_attributes_class_name());
    }
    if !now.same(allowed.read()) {
        let why = "spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims";
        e.forbidden(now, format!("{why}\n{}", internal::diff(allowed.read(), now)));
    }
    // The requested size can be reduced after a failed expansion, but must stay above the volume's current capacity.
    if size.get() < old_size.get() && size.get() <= old.status().capacity().get(STORAGE).get() {
        e.forbidden(
            now.resources().requests().field_path().child(STORAGE),
            "field can not be less than status.capacity",
        );
    }
    e.check(now.volume_mode().at(&Path::new("volumeMode"))).immutable(before.volume_mode());
    let class = now.volume_attributes_class_name();
    if class.is_empty()
        && !class.same(before.volume_attributes_class_name())
        && old.status().current_volume_attributes_class_name().is_set()
    {
        let what = if class.is_nil() { "nil" } else { "empty string" };
        e.forbidden(
            class,
            format!("update to {what} is forbidden when status.currentVolumeAttributesClassName is not nil"),
        );
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = Claim<'a>;
    type Mut<'a> = ClaimMut<'a>;
    const RESETS: &'static [&'static str] = &["spec"];

    fn prepare(mut claim: ClaimMut<'_>, _: Claim<'_>, _: &Context<'_>) {
        claim.status().health_status().clear();
    }

    fn validate(claim: Claim<'_>, _: Claim<'_>, _: &Context<'_>, e: &mut Errors) {
        let status = claim.status();
        for (_, size) in status.capacity() {
            resources::size(size, e);
        }
        let states = status.allocated_resource_statuses();
        for (name, state) in states {
            resource_name(states.node(), name, e);
            if !state.is_any(&RESIZE_STATES) {
                e.unsupported_value(states, name, &RESIZE_STATES);
            }
        }
        for (name, size) in status.allocated_resources() {
            if resource_name(status.allocated_resources().node(), name, e) {
                resources::size(size, e);
            }
        }
    }
}

/// The only built-in resource that a volume has is `storage`.
fn resource_name(map: Node<'_>, name: &str, e: &mut Errors) -> bool {
    let before = e.len();
    for problem in Format::QualifiedName.problems(name) {
        e.invalid_value(map, name, problem);
    }
    if e.len() == before && resources::is_native(name) && name != STORAGE {
        e.unsupported_value(map, name, &[STORAGE]);
    }
    e.len() == before
}
