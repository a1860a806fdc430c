//! Priority levels.

use kube_json::json;
use kube_model::api::flowcontrol_v1::{
    LimitedPriorityLevelConfiguration, PriorityLevelConfiguration, PriorityLevelConfigurationMut,
    PriorityLevelConfigurationSpec, QueuingConfiguration,
};

use super::conditions;
use crate::prelude::*;

const QUEUES_MAX: i64 = 10_000_000;
/// A flow's queues are drawn from a hash with this many bits.
const HASH_BITS: f64 = 60.0;

/// An earlier version of the API used this annotation to preserve a concurrency share count of zero.
const ZERO_SHARES: &str = "flowcontrol.k8s.io/v1beta3-preserve-zero-concurrency-shares";
const NOT_NEGATIVE: &str = "must be a non-negative integer";

pub(super) struct PriorityLevels;

impl Strategy for PriorityLevels {
    type Object<'a> = PriorityLevelConfiguration<'a>;
    type Mut<'a> = PriorityLevelConfigurationMut<'a>;
    const RULES: Rules =
        Rules::named(Format::DnsSubdomain).standard_finalizers().generation(&["spec"]).resets(&["status"]);

    fn validate_create(level: PriorityLevelConfiguration<'_>, _: &Context<'_>, e: &mut Errors) {
        let name = level.metadata().name().get();
        let annotations = level.metadata().annotations();
        if annotations.contains(ZERO_SHARES) {
            e.forbidden(annotations, format!("annotation '{ZERO_SHARES}' is forbidden"));
        }
        spec(level.spec(), name, e);
        mandatory(level.spec(), name, e);
    }

    fn validate_update(level: Self::Object<'_>, _: Self::Object<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(level, cx, e);
    }
}

/// The levels `exempt` and `catch-all` are the same in every cluster.
fn mandatory(spec: PriorityLevelConfigurationSpec<'_>, name: &str, e: &mut Errors) {
    if name == "exempt" && (spec.r#type() != "Exempt" || spec.limited().is_set()) {
        e.invalid_shown(
            spec,
            &go_struct(spec),
            "spec of 'exempt' except the 'spec.exempt' field must equal the fixed value",
        );
    }
    let limited =
        json!({"nominalConcurrencyShares": 5, "limitResponse": {"type": "Reject"}, "lendablePercent": 0});
    let catch_all = json!({"type": "Limited", "limited": limited});
    if name == "catch-all" && !spec.same(PriorityLevelConfigurationSpec::of(&catch_all)) {
        e.invalid_shown(spec, &go_struct(spec), "spec of 'catch-all' must equal the fixed value");
    }
}

fn spec(spec: PriorityLevelConfigurationSpec<'_>, name: &str, e: &mut Errors) {
    let kind = spec.r#type();
    e.check(kind)
        .that((kind == "Exempt") == (name == "exempt"), "must be 'Exempt' if and only if `name` is 'exempt'");
    e.check(kind).required().one_of(&["Exempt", "Limited"]);
    if kind == "Exempt" {
        let shares = spec.exempt().nominal_concurrency_shares();
        e.check(shares).that(shares.get() >= 0, NOT_NEGATIVE);
        e.check(spec.exempt().lendable_percent()).between(0, 100);
    } else {
        e.check(spec.exempt()).forbidden("");
    }
    if kind != "Limited" {
        e.check(spec.limited()).forbidden("");
    } else if e.check(spec.limited()).required().ok() {
        limited(spec.limited(), e);
    }
}

fn limited(limited: LimitedPriorityLevelConfiguration<'_>, e: &mut Errors) {
    let shares = limited.nominal_concurrency_shares();
    let borrowed = limited.borrowing_limit_percent();
    e.check(shares).that(shares.get() >= 0, NOT_NEGATIVE);
    e.check(limited.lendable_percent()).between(0, 100);
    e.check(borrowed).that(borrowed.get() >= 0, format!("if specified, {NOT_NEGATIVE}"));
    let response = limited.limit_response();
    e.check(response.r#type()).required().one_of(&["Queue", "Reject"]);
    if response.r#type() != "Queue" {
        e.check(response.queuing()).forbidden("");
    } else if e.check(response.queuing()).required().ok() {
        queuing(response.queuing(), e);
    }
}

#[allow(clippy::cast_precision_loss, reason = "both numbers have 32 bits")]
fn queuing(queuing: QueuingConfiguration<'_>, e: &mut Errors) {
    let queues = queuing.queues().get();
    let hand = queuing.hand_size().get();
    for number in [queuing.queue_length_limit(), queuing.queues(), queuing.hand_size()] {
        e.check(number).that(number.get() > 0, "must be positive");
    }
    e.check(queuing.queues()).that(queues <= QUEUES_MAX, format!("must not be greater than {QUEUES_MAX}"));
    if hand > queues.max(0) {
        e.invalid(queuing.hand_size(), format!("should not be greater than queues ({queues})"));
    } else if hand > 0 && (queues as f64).log2() * hand as f64 > HASH_BITS {
        let why = format!(
            "required entropy bits of deckSize {queues} and handSize {hand} should not be greater than {HASH_BITS}"
        );
        e.invalid(queuing.hand_size(), why);
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = PriorityLevelConfiguration<'a>;
    type Mut<'a> = PriorityLevelConfigurationMut<'a>;
    const RESETS: &'static [&'static str] = &["metadata", "spec"];

    fn validate(level: Self::Object<'_>, _: Self::Object<'_>, _: &Context<'_>, e: &mut Errors) {
        conditions::validate(level.status().conditions().iter().map(|condition| condition.r#type()), e);
    }
}
