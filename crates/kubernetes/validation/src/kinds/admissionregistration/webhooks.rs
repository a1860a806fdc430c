//! The configurations of validating and of mutating webhooks.

use std::collections::HashSet;

use kube_model::{
    api::admissionregistration_v1::{
        MutatingWebhookConfiguration, MutatingWebhookConfigurationMut, ValidatingWebhook,
        ValidatingWebhookConfiguration, ValidatingWebhookConfigurationMut,
    },
    webhook::REVIEWS,
};

use super::{client, expressions::Scope, matching, names};
use crate::prelude::*;

const RULES: Rules = Rules::named(Format::DnsSubdomain).generation(&["webhooks"]).conditional();

pub(super) struct Validating;

impl Strategy for Validating {
    type Object<'a> = ValidatingWebhookConfiguration<'a>;
    type Mut<'a> = ValidatingWebhookConfigurationMut<'a>;
    const RULES: Rules = RULES;

    fn validate_create(new: ValidatingWebhookConfiguration<'_>, _: &Context<'_>, e: &mut Errors) {
        names::validate(new.metadata().name(), e);
        webhooks(new.webhooks(), e);
    }

    fn validate_update(new: Self::Object<'_>, _: Self::Object<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(new, cx, e);
    }
}

pub(super) struct Mutating;

impl Strategy for Mutating {
    type Object<'a> = MutatingWebhookConfiguration<'a>;
    type Mut<'a> = MutatingWebhookConfigurationMut<'a>;
    const RULES: Rules = RULES;

    fn validate_create(new: MutatingWebhookConfiguration<'_>, _: &Context<'_>, e: &mut Errors) {
        names::validate(new.metadata().name(), e);
        webhooks(new.webhooks().cast(), e);
        for webhook in new.webhooks() {
            e.check(webhook.reinvocation_policy()).one_of(&matching::REINVOCATION_POLICIES);
        }
    }

    fn validate_update(new: Self::Object<'_>, _: Self::Object<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(new, cx, e);
    }
}

/// The fields that both kinds of webhooks have.
fn webhooks<'a>(webhooks: List<'a, ValidatingWebhook<'a>>, e: &mut Errors) {
    let mut seen = HashSet::new();
    for webhook in webhooks {
        name(webhook.name(), e);
        webhook.rules().iter().for_each(|rule| matching::rule(rule, e));
        e.check(webhook.failure_policy()).one_of(&matching::FAILURE_POLICIES);
        e.check(webhook.match_policy()).one_of(&matching::MATCH_POLICIES);
        e.check(webhook.side_effects())
            .required_because("must specify one of None, NoneOnDryRun")
            .one_of(&["None", "NoneOnDryRun"]);
        let seconds = webhook.timeout_seconds();
        e.check(seconds)
            .that((1..=30).contains(&seconds.get()), "the timeout value must be between 1 and 30 seconds");
        e.label_selector(webhook.namespace_selector());
        e.label_selector(webhook.object_selector());
        client::validate(webhook.client_config(), e);
        Scope::default().conditions(webhook.match_conditions(), e);
        let versions = webhook.admission_review_versions();
        if e.check(versions).required_because(format!("must specify one of {}", REVIEWS.join(", "))).ok() {
            client::review_versions(versions, e);
        }
        if webhook.name().opt().is_some_and(|name| !seen.insert(name)) {
            e.duplicate(webhook.name());
        }
    }
}

fn name(name: Text<'_>, e: &mut Errors) {
    let problems = Format::DnsSubdomain.problems(name.get());
    e.check(name).required().that(problems.is_empty(), problems.join(",")).that(
        !problems.is_empty() || name.get().split('.').count() >= 3,
        "should be a domain with at least three segments separated by dots",
    );
}
