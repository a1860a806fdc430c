//! Namespaces.

use kube_model::api::core_v1::{Namespace, NamespaceMut};

use crate::prelude::*;

/// Keeps a deleted namespace until its objects are deleted.
pub const FINALIZER: &str = "kubernetes";

pub(super) struct Namespaces;

impl Strategy for Namespaces {
    type Object<'a> = Namespace<'a>;
    type Mut<'a> = NamespaceMut<'a>;
    const RULES: Rules = Rules::named(Format::DnsLabel).standard_finalizers().resets(&["status"]).returned();

    fn prepare_create(mut namespace: NamespaceMut<'_>, _: &Context<'_>) {
        if !namespace.read().spec().finalizers().contains(FINALIZER) {
            namespace.spec().finalizers().push_text(FINALIZER);
        }
        namespace.status().phase().set("Active");
    }

    fn prepare_update(mut namespace: NamespaceMut<'_>, old: Namespace<'_>, _: &Context<'_>) {
        namespace.spec().finalizers().copy_from(old.spec().finalizers());
    }

    fn validate_create(namespace: Namespace<'_>, _: &Context<'_>, e: &mut Errors) {
        let list = namespace.spec().finalizers();
        list.iter().for_each(|name| finalizer(name.at(&list.field_path()), e));
    }

    fn validate_update(_: Namespace<'_>, _: Namespace<'_>, _: &Context<'_>, _: &mut Errors) {}

    fn prepare_delete(mut namespace: NamespaceMut<'_>, _: &Context<'_>) {
        namespace.status().phase().set("Terminating");
    }

    fn holds_deletion(namespace: Namespace<'_>) -> bool {
        namespace.spec().finalizers().is_set()
    }
}

fn finalizer(name: Text<'_>, e: &mut Errors) {
    let is_known = name.get().contains('/') || name.is_any(&[FINALIZER, "orphan", "foregroundDeletion"]);
    e.check(name)
        .format(Format::QualifiedName)
        .that(is_known, "name is neither a standard finalizer name nor is it fully qualified");
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = Namespace<'a>;
    type Mut<'a> = NamespaceMut<'a>;
    const RESETS: &'static [&'static str] = &["spec"];

    fn validate(namespace: Namespace<'_>, _: Namespace<'_>, _: &Context<'_>, e: &mut Errors) {
        let (phase, state) = if namespace.metadata().deletion_timestamp().is_set() {
            ("Terminating", "not empty")
        } else {
            ("Active", "empty")
        };
        let path = Path::new("status.Phase");
        let field = namespace.status().phase().at(&path);
        e.check(field)
            .that(field == phase, format!("may only be '{phase}' if `deletionTimestamp` is {state}"));
    }
}

pub(super) struct Finalize;

impl Subresource for Finalize {
    type Object<'a> = Namespace<'a>;
    type Mut<'a> = NamespaceMut<'a>;
    const RESETS: &'static [&'static str] = &["status"];

    fn validate(namespace: Namespace<'_>, _: Namespace<'_>, _: &Context<'_>, e: &mut Errors) {
        namespace.spec().finalizers().iter().for_each(|name| finalizer(name, e));
    }
}
