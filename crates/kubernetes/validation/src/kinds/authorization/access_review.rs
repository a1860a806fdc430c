//! Access reviews, which ask whether a user may do something. They are answered and not stored.

use kube_model::api::authorization_v1::{
    LocalSubjectAccessReview, LocalSubjectAccessReviewMut, NonResourceAttributes, ResourceAttributes,
    SelfSubjectAccessReview, SelfSubjectAccessReviewMut, SubjectAccessReview, SubjectAccessReviewMut,
    SubjectAccessReviewSpec,
};
use kube_model::api::meta_v1::ObjectMeta;

use crate::prelude::*;

pub(super) struct AccessReviews;

impl Strategy for AccessReviews {
    type Object<'a> = SubjectAccessReview<'a>;
    type Mut<'a> = SubjectAccessReviewMut<'a>;
    const RULES: Rules = Rules::unnamed();

    fn validate_create(review: SubjectAccessReview<'_>, _: &Context<'_>, e: &mut Errors) {
        about_user(review.spec(), e);
        no_metadata(review.metadata(), "must be empty", e);
    }

    fn validate_update(review: Self::Object<'_>, _: Self::Object<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(review, cx, e);
    }
}

pub(super) struct SelfAccessReviews;

impl Strategy for SelfAccessReviews {
    type Object<'a> = SelfSubjectAccessReview<'a>;
    type Mut<'a> = SelfSubjectAccessReviewMut<'a>;
    const RULES: Rules = Rules::unnamed();

    fn validate_create(review: SelfSubjectAccessReview<'_>, _: &Context<'_>, e: &mut Errors) {
        action(review.spec().resource_attributes(), review.spec().non_resource_attributes(), e);
        no_metadata(review.metadata(), "must be empty", e);
    }

    fn validate_update(review: Self::Object<'_>, _: Self::Object<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(review, cx, e);
    }
}

pub(super) struct LocalAccessReviews;

impl Strategy for LocalAccessReviews {
    type Object<'a> = LocalSubjectAccessReview<'a>;
    type Mut<'a> = LocalSubjectAccessReviewMut<'a>;
    const RULES: Rules = Rules::unnamed();

    /// The permission to create these reviews applies to one namespace, so they can only ask about that namespace.
    fn validate_create(review: LocalSubjectAccessReview<'_>, _: &Context<'_>, e: &mut Errors) {
        let resource = review.spec().resource_attributes();
        let url = review.spec().non_resource_attributes();
        about_user(review.spec(), e);
        no_metadata(review.metadata(), "must be empty except for namespace", e);
        if resource.is_set() && !resource.namespace().same(review.metadata().namespace()) {
            e.invalid(resource.namespace(), "must match metadata.namespace");
        }
        if url.is_set() {
            e.invalid_shown(url, &go_struct(url), "disallowed on this kind of request");
        }
    }

    fn validate_update(review: Self::Object<'_>, _: Self::Object<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(review, cx, e);
    }
}

/// The server sets the namespace and the field managers. No other metadata is allowed.
fn no_metadata(meta: ObjectMeta<'_>, why: &str, e: &mut Errors) {
    let ours = [meta.namespace().field_name(), meta.managed_fields().field_name()];
    if meta.members().any(|field| !ours.contains(&field.field_name())) {
        e.invalid(meta, why);
    }
}

fn about_user(spec: SubjectAccessReviewSpec<'_>, e: &mut Errors) {
    action(spec.resource_attributes(), spec.non_resource_attributes(), e);
    e.check(spec.user()).that(
        spec.user().is_set() || spec.groups().is_set(),
        "at least one of user or group must be specified",
    );
}

fn action(resource: ResourceAttributes<'_>, url: NonResourceAttributes<'_>, e: &mut Errors) {
    if resource.is_set() == url.is_set() {
        let why = "exactly one of nonResourceAttributes or resourceAttributes must be specified";
        e.invalid_shown(url.field_path().parent(), &go_struct(url), why);
    }
    if let Some(fields) = resource.field_selector().given() {
        one_form(fields.raw_selector(), fields.requirements().node(), e);
        for requirement in fields.requirements() {
            e.check(requirement.key()).required_because("must be specified");
            operands(requirement.operator(), requirement.values(), e);
        }
    }
    if let Some(labels) = resource.label_selector().given() {
        one_form(labels.raw_selector(), labels.requirements().node(), e);
        for requirement in labels.requirements() {
            operands(requirement.operator(), requirement.values(), e);
            e.check(requirement.key()).format(Format::QualifiedName);
            for value in requirement.values() {
                e.check(value).format(Format::LabelValue);
            }
        }
    }
}

/// A selector is given as text or as requirements.
fn one_form(text: Text<'_>, requirements: Node<'_>, e: &mut Errors) {
    if text.is_set() && requirements.is_set() {
        e.invalid(text, "may not specified at the same time as requirements");
    } else if !text.is_set() && !requirements.is_set() {
        let selector = text.field_path().parent();
        e.required(
            requirements,
            format!("when {selector} is specified, requirements or rawSelector is required"),
        );
    }
}

/// An unknown operator is allowed: the requirement is then ignored.
fn operands(operator: Text<'_>, values: List<'_, Text<'_>>, e: &mut Errors) {
    if operator.is_any(&["In", "NotIn"]) {
        e.check(values).required_because("must be specified when `operator` is 'In' or 'NotIn'");
    } else if operator.is_any(&["Exists", "DoesNotExist"]) {
        e.check(values).forbidden("may not be specified when `operator` is 'Exists' or 'DoesNotExist'");
    }
}
