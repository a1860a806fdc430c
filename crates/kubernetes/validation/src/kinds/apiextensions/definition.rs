//! Definitions of custom resources: their names and their status.

use golang::url::Url;
use kube_model::api::apiextensions_v1::{
    CustomResourceDefinition as Definition, CustomResourceDefinitionMut as DefinitionMut,
    CustomResourceDefinitionNames as Names,
};

use super::{acceptance::set_condition, conversion, keywords, versions};
use crate::{definitions::stored_version, errors::kind_problem, prelude::*};

/// Keeps a definition until its objects are gone. This finalizer is added when the definition is deleted.
pub const FINALIZER: &str = "customresourcecleanup.apiextensions.k8s.io";

const APPROVAL: &str = "api-approved.kubernetes.io";
const APPROVAL_HELP: &str = "see https://github.com/kubernetes/enhancements/pull/1111";

pub(super) struct Definitions;

impl Strategy for Definitions {
    type Object<'a> = Definition<'a>;
    type Mut<'a> = DefinitionMut<'a>;
    const RULES: Rules = Rules::named(Format::DnsSubdomain)
        .generation(&["spec"])
        .resets(&["status"])
        .conditional()
        .loose_updates()
        .returned();

    fn defaults(mut definition: DefinitionMut<'_>) {
        if !definition.status().stored_versions().is_set() {
            note_stored_version(definition.reborrow());
        }
        let mut spec = definition.spec();
        let mut names = spec.names();
        if let Some(kind) = names.read().kind().opt().map(str::to_owned) {
            names.singular().set_default(&kind.to_lowercase());
            names.list_kind().set_default(&format!("{kind}List"));
        }
    }

    fn prepare_create(new: DefinitionMut<'_>, _: &Context<'_>) {
        note_stored_version(new);
    }

    fn prepare_update(new: DefinitionMut<'_>, _: Definition<'_>, _: &Context<'_>) {
        note_stored_version(new);
    }

    fn validate_create(new: Definition<'_>, _: &Context<'_>, e: &mut Errors) {
        let name = format!("{}.{}", new.spec().names().plural(), new.spec().group());
        for given in [new.metadata().generate_name(), new.metadata().name()] {
            e.check(given).optional().that(given.get() == name, "must be spec.names.plural+\".\"+spec.group");
        }
        validate(new, None, e);
    }

    fn validate_update(new: Definition<'_>, old: Definition<'_>, _: &Context<'_>, e: &mut Errors) {
        validate(new, Some(old), e);
        let spec = new.spec();
        let old = old.spec();
        e.check(spec.scope()).immutable(old.scope());
        e.check(spec.names().kind()).immutable(old.names().kind());
        e.check(spec.group()).immutable(old.group());
        e.check(spec.names().plural()).immutable(old.names().plural());
    }

    fn warnings(new: Definition<'_>, old: Option<Definition<'_>>, _: &Context<'_>, w: &mut Warnings) {
        let of = |definition: Definition<'_>| {
            let mut found = Vec::new();
            for version in definition.spec().versions() {
                keywords::warn(version.schema().open_api_v3_schema(), &mut found);
            }
            found
        };
        let mut seen: std::collections::HashSet<String> = old.map(of).into_iter().flatten().collect();
        of(new).into_iter().filter(|text| seen.insert(text.clone())).for_each(|text| w.add(text));
    }

    fn prepare_delete(mut definition: DefinitionMut<'_>, cx: &Context<'_>) {
        if !definition.read().metadata().finalizers().contains(FINALIZER) {
            definition.metadata().finalizers().push_text(FINALIZER);
        }
        let message = "CustomResourceDefinition marked for deletion; CustomResource deletion will begin soon";
        set_condition(definition.status(), "Terminating", true, ["InstanceDeletionPending", message], cx.now);
    }
}

fn note_stored_version(mut definition: DefinitionMut<'_>) {
    let known = definition.read().status().stored_versions();
    if let Some(new) =
        stored_version(definition.read()).filter(|name| !known.contains(name)).map(str::to_owned)
    {
        definition.status().stored_versions().push_text(&new);
    }
}

fn validate(new: Definition<'_>, old: Option<Definition<'_>>, e: &mut Errors) {
    let spec = new.spec();
    let group = spec.group();
    if e.check(group).required().ok() {
        match Format::DnsSubdomain.problems(group.get()).join(",").as_str() {
            "" => e.check(group).that(group.get().contains('.'), "should be a domain with at least one dot"),
            problems => e.check(group).that(false, problems),
        };
    }
    e.check(spec.scope()).required().one_of(&["Cluster", "Namespaced"]);
    let stored = old.map(Definition::spec);
    versions::validate_each(spec, stored, e);
    let names = spec.names();
    for name in [names.plural(), names.singular(), names.kind(), names.list_kind()] {
        e.check(name).required();
    }
    validate_names(names, e);
    versions::validate_shared(spec, stored, e);
    conversion::validate(spec, stored, e);
    stored_versions(new, e);
    if old.is_none_or(|old| !approval(old).same(approval(new))) {
        validate_approval(new, e);
    }
    let advice = "cannot set to true, set x-kubernetes-preserve-unknown-fields to true in spec.versions[*].schema instead";
    e.check(spec.preserve_unknown_fields()).optional().that(false, advice);
}

fn validate_names(names: Names<'_>, e: &mut Errors) {
    let lists = [names.short_names(), names.categories()].into_iter().flatten();
    for name in [names.plural(), names.singular()].into_iter().filter_map(Text::given).chain(lists) {
        versions::label(name, e);
    }
    for kind in [names.kind(), names.list_kind()] {
        kind.opt().and_then(kind_problem).iter().for_each(|problem| e.invalid(kind, problem));
    }
    e.check(names.list_kind())
        .optional()
        .that(names.list_kind() != names.kind(), "kind and listKind may not be the same");
}

fn stored_versions(definition: Definition<'_>, e: &mut Errors) {
    let stored = definition.status().stored_versions();
    let versions = definition.spec().versions();
    if !e.check(stored).that(stored.is_set(), "must have at least one stored version").ok() {
        return;
    }
    let names: std::collections::HashSet<&str> =
        versions.iter().map(|version| version.name().get()).collect();
    for name in versions.iter().filter(|version| version.storage().get()).map(|version| version.name()) {
        e.check(stored).that(stored.contains(name.get()), format!("must have the storage version {name}"));
    }
    // Objects may still be stored in a former storage version, and could not be converted if that version
    // were removed.
    for name in stored.iter().filter(|name| !names.contains(name.get())) {
        let why = format!(
            "missing from spec.versions; {name} was previously a storage version, and must remain in spec.versions until a storage migration ensures no data remains persisted in {name} and removes {name} from status.storedVersions"
        );
        e.invalid(name, why);
    }
}

fn approval(definition: Definition<'_>) -> Text<'_> {
    definition.metadata().annotations().get(APPROVAL)
}

/// The groups of the Kubernetes project need its approval, or an explicit statement that they are unapproved.
fn validate_approval(definition: Definition<'_>, e: &mut Errors) {
    let group = format!(".{}", definition.spec().group());
    if !group.ends_with(".k8s.io") && !group.ends_with(".kubernetes.io") {
        return;
    }
    let given = approval(definition);
    let rule = format!("protected groups must have approval annotation \"{APPROVAL}\"");
    let is_link = Url::parse(given.get()).is_ok_and(|url| !url.scheme.is_empty() && !url.host.is_empty());
    if given.is_empty() {
        e.required(given, format!("{rule}, {APPROVAL_HELP}"));
    } else if !is_link && !given.get().starts_with("unapproved") {
        e.invalid(
            given,
            format!("{rule} with either a URL or a reason starting with \"unapproved\", {APPROVAL_HELP}"),
        );
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = Definition<'a>;
    type Mut<'a> = DefinitionMut<'a>;
    const RESETS: &'static [&'static str] = &["spec"];
    const UNOWNED: &'static [&'static str] = &["metadata", "spec"];

    fn validate(new: Definition<'_>, _: Definition<'_>, _: &Context<'_>, e: &mut Errors) {
        validate_names(new.status().accepted_names(), e);
    }
}
