//! Controller revisions: the earlier templates of stateful sets and daemon sets.

use kube_model::api::apps_v1::{ControllerRevision, ControllerRevisionMut};

use crate::prelude::*;

pub(super) struct ControllerRevisions;

impl Strategy for ControllerRevisions {
    type Object<'a> = ControllerRevision<'a>;
    type Mut<'a> = ControllerRevisionMut<'a>;
    const RULES: Rules = Rules::named(Format::DnsSubdomain).standard_finalizers();

    fn validate_create(revision: ControllerRevision<'_>, _: &Context<'_>, e: &mut Errors) {
        e.check(revision.revision()).not_negative();
        match revision.data() {
            data if data.is_nil() => e.required(data, "data is mandatory"),
            data if !data.json().is_object() => e.required(data, "data must be a valid JSON object"),
            _ => {}
        }
    }

    fn validate_update(
        revision: ControllerRevision<'_>,
        old: ControllerRevision<'_>,
        _: &Context<'_>,
        e: &mut Errors,
    ) {
        e.check(revision.revision()).not_negative();
        e.check(revision.data()).immutable(old.data());
    }
}
