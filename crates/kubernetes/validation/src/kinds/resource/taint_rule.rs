//! Rules that taint devices.

use kube_model::api::resource_v1::{DeviceTaintRule, DeviceTaintRuleMut};

use super::{names, parts};
use crate::prelude::*;

pub(super) struct TaintRules;

impl Strategy for TaintRules {
    type Object<'a> = DeviceTaintRule<'a>;
    type Mut<'a> = DeviceTaintRuleMut<'a>;
    const RULES: Rules = Rules::named(Format::DnsSubdomain)
        .standard_finalizers()
        .loose_prefix()
        .generation(&["spec"])
        .resets(&["status"])
        .conditional();

    fn defaults(mut rule: DeviceTaintRuleMut<'_>) {
        rule.spec().taint().time_added().set_default(Moment::now());
    }

    /// Eviction delays are measured from `timeAdded`, so it is reset if `effect` changes and `timeAdded` does not.
    fn prepare_update(mut rule: DeviceTaintRuleMut<'_>, old: DeviceTaintRule<'_>, cx: &Context<'_>) {
        let taint = rule.read().spec().taint();
        let before = old.spec().taint();
        if !taint.effect().same(before.effect()) && taint.time_added().same(before.time_added()) {
            rule.spec().taint().time_added().set(cx.now);
        }
    }

    fn validate_create(rule: DeviceTaintRule<'_>, _: &Context<'_>, e: &mut Errors) {
        let selector = rule.spec().device_selector();
        if let Some(driver) = selector.driver().given() {
            names::driver(driver, e);
        }
        if let Some(pool) = selector.pool().given() {
            names::pool(pool, e);
        }
        e.check(selector.device()).format(Format::DnsLabel);
        parts::taint(rule.spec().taint(), e);
    }

    fn validate_update(rule: DeviceTaintRule<'_>, _: DeviceTaintRule<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(rule, cx, e);
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = DeviceTaintRule<'a>;
    type Mut<'a> = DeviceTaintRuleMut<'a>;
    const RESETS: &'static [&'static str] = &["metadata", "spec"];

    fn validate(rule: DeviceTaintRule<'_>, _: DeviceTaintRule<'_>, _: &Context<'_>, e: &mut Errors) {
        parts::conditions(rule.status().conditions(), e);
    }
}
