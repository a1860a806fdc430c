//! Pod templates: the kind `PodTemplate`, and the templates embedded in workloads.

use kube_model::api::core_v1::{PodTemplate, PodTemplateMut, PodTemplateSpec, PodTemplateSpecMut};

use super::pod_spec::{self, annotations};
use crate::prelude::*;

pub(super) struct PodTemplates;

impl Strategy for PodTemplates {
    type Object<'a> = PodTemplate<'a>;
    type Mut<'a> = PodTemplateMut<'a>;
    const RULES: Rules = Rules::named(Format::DnsSubdomain)
        .generation(&["template"])
        .returned()
        .standard_finalizers()
        .loose_prefix();

    fn defaults(mut object: PodTemplateMut<'_>) {
        defaults(object.template());
    }

    fn prepare_create(mut object: PodTemplateMut<'_>, _: &Context<'_>) {
        prepare(object.template(), None);
    }

    fn prepare_update(mut object: PodTemplateMut<'_>, old: PodTemplate<'_>, _: &Context<'_>) {
        prepare(object.template(), Some(old.template()));
    }

    fn validate_create(object: PodTemplate<'_>, cx: &Context<'_>, e: &mut Errors) {
        validate(object.template(), cx, e);
    }

    fn validate_update(object: PodTemplate<'_>, _: PodTemplate<'_>, cx: &Context<'_>, e: &mut Errors) {
        validate(object.template(), cx, e);
    }

    fn warnings(object: PodTemplate<'_>, old: Option<PodTemplate<'_>>, _: &Context<'_>, w: &mut Warnings) {
        if old.is_none_or(|old| !object.template().same(old.template())) {
            warn(object.template(), w);
        }
    }
}

pub(crate) fn defaults(mut template: PodTemplateSpecMut<'_>) {
    pod_spec::defaults::fill_in(template.spec());
}

pub(crate) fn prepare(mut template: PodTemplateSpecMut<'_>, old: Option<PodTemplateSpec<'_>>) {
    pod_spec::defaults::drop_disabled(template.spec(), old.map(|old| old.spec()));
}

pub(crate) fn validate(template: PodTemplateSpec<'_>, cx: &Context<'_>, e: &mut Errors) {
    // Error paths omit the `metadata` segment.
    let path = template.field_path();
    let metadata = template.metadata().at(&path);
    let spec = template.spec();
    e.labels(metadata.labels());
    e.annotations(metadata.annotations());
    annotations::validate(metadata.annotations(), spec, e);
    pod_spec::validate(spec, "", cx, e);
    annotations::agree_with_fields(metadata.annotations(), spec, e);
    e.check(spec.ephemeral_containers()).forbidden("ephemeral containers not allowed in pod template");
}

pub(crate) fn warn(template: PodTemplateSpec<'_>, w: &mut Warnings) {
    pod_spec::warnings::warn(template.metadata().annotations(), template.spec(), false, w);
}
