//! Resource claims and their templates. Admission checks that their namespace allows `adminAccess`.

mod status;

use std::collections::{BTreeMap, BTreeSet};

use kube_json::Value;
use kube_model::api::resource_v1::{
    DeviceClaim, DeviceClaimMut, DeviceRequest, ExactDeviceRequest, ResourceClaim, ResourceClaimMut,
    ResourceClaimTemplate, ResourceClaimTemplateMut,
};

pub(super) use self::status::Status;
use super::{
    names,
    parts::{self, ENTRIES_MAX, bounded, distinct},
};
use crate::prelude::*;

const ALTERNATIVES_MAX: usize = 8;

pub(super) struct Claims;

impl Strategy for Claims {
    type Object<'a> = ResourceClaim<'a>;
    type Mut<'a> = ResourceClaimMut<'a>;
    const RULES: Rules =
        Rules::named(Format::DnsSubdomain).standard_finalizers().resets(&["status"]).returned();

    fn prepare_create(mut claim: ResourceClaimMut<'_>, _: &Context<'_>) {
        drop_disabled(claim.spec().devices());
    }

    fn prepare_update(mut claim: ResourceClaimMut<'_>, old: ResourceClaim<'_>, _: &Context<'_>) {
        if !claim.read().spec().same(old.spec()) {
            drop_disabled(claim.spec().devices());
        }
    }

    fn validate_create(claim: ResourceClaim<'_>, _: &Context<'_>, e: &mut Errors) {
        devices(claim.spec().devices(), e);
    }

    fn validate_update(claim: ResourceClaim<'_>, old: ResourceClaim<'_>, _: &Context<'_>, e: &mut Errors) {
        e.check(claim.spec()).unchanged(old.spec());
    }
}

pub(super) struct Templates;

impl Strategy for Templates {
    type Object<'a> = ResourceClaimTemplate<'a>;
    type Mut<'a> = ResourceClaimTemplateMut<'a>;
    const RULES: Rules = Rules::named(Format::DnsSubdomain).standard_finalizers().returned();

    fn prepare_create(mut template: ResourceClaimTemplateMut<'_>, _: &Context<'_>) {
        drop_disabled(template.spec().spec().devices());
    }

    fn prepare_update(mut template: Self::Mut<'_>, old: Self::Object<'_>, _: &Context<'_>) {
        if !template.read().spec().same(old.spec()) {
            drop_disabled(template.spec().spec().devices());
        }
    }

    fn validate_create(template: ResourceClaimTemplate<'_>, _: &Context<'_>, e: &mut Errors) {
        let meta = template.spec().metadata();
        e.template_metadata(meta);
        let copied = [meta.labels().field_name(), meta.annotations().field_name()];
        for field in meta.members().filter(|field| !copied.contains(&field.field_name())) {
            // The error uses the Go field name with a lowercase first letter.
            e.forbidden(meta.field_path().child(&field.field_name().replace("uid", "uID")), "cannot be set");
        }
        devices(template.spec().spec().devices(), e);
    }

    fn validate_update(template: Self::Object<'_>, old: Self::Object<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(template, cx, e);
        e.check(template.spec()).immutable(old.spec());
    }
}

/// Derived attributes are off by default.
fn drop_disabled(mut devices: DeviceClaimMut<'_>) {
    for mut request in devices.requests() {
        request.exactly().derived_attributes().clear();
        request
            .first_available()
            .into_iter()
            .for_each(|mut alternative| alternative.derived_attributes().clear());
    }
}

fn devices(claim: DeviceClaim<'_>, e: &mut Errors) {
    let requests = bounded(claim.requests(), ENTRIES_MAX, e);
    requests.clone().for_each(|one| request(one, e));
    distinct(requests, |request| request.name().get(), e);
    let known = RequestNames::of(claim);
    for constraint in bounded(claim.constraints(), ENTRIES_MAX, e) {
        known.check_all(constraint.requests(), e);
        let (matching, distinct) = (constraint.match_attribute(), constraint.distinct_attribute());
        names::attribute_with_domain(matching, e);
        if !matching.is_set() || release::binary_is_at_least(37) {
            names::attribute_with_domain(distinct, e);
        }
        if !matching.is_set() && !distinct.is_set() {
            let why = "exactly one of \"matchAttribute\" or \"distinctAttribute\" is required, but multiple fields are set";
            e.required(constraint, why);
        }
    }
    for configuration in bounded(claim.config(), ENTRIES_MAX, e) {
        known.check_all(configuration.requests(), e);
        parts::configuration(configuration.opaque(), e);
    }
}

fn request(request: DeviceRequest<'_>, e: &mut Errors) {
    const ONE: &str = "exactly one of `exactly` or `firstAvailable` is required";
    e.check(request.name()).format(Format::DnsLabel);
    match (request.exactly().is_set(), request.first_available().is_set()) {
        (false, false) => e.required(request, ONE),
        (true, true) => {
            e.invalid_value(request, Value::Null, format!("{ONE}, but multiple fields are set"));
            for alternative in request.first_available() {
                e.check(alternative.device_class_name()).required().format(Format::DnsSubdomain);
            }
            distinct(request.first_available().iter(), |alternative| alternative.name().get(), e);
        }
        (true, false) => demand(request.exactly(), e),
        (false, true) => {
            let alternatives = bounded(request.first_available(), ALTERNATIVES_MAX, e);
            for alternative in alternatives.clone() {
                e.check(alternative.name()).format(Format::DnsLabel);
                demand(alternative.cast(), e);
            }
            distinct(alternatives, |alternative| alternative.name().get(), e);
        }
    }
}

/// Validates which devices a request or one of its alternatives asks for, and how many.
fn demand(demand: ExactDeviceRequest<'_>, e: &mut Errors) {
    e.check(demand.device_class_name()).required().format(Format::DnsSubdomain);
    parts::selectors(demand.selectors(), e);
    match demand.allocation_mode().get() {
        "All" => e
            .check(demand.count())
            .that(!demand.count().is_set(), "must not be specified when allocationMode is 'All'"),
        "ExactCount" => e.check(demand.count()).positive(),
        _ => e.check(demand.allocation_mode()).one_of(&["All", "ExactCount"]),
    };
    demand.tolerations().iter().for_each(|one| parts::toleration(one, e));
}

/// The request names that other parts of a claim can refer to: `request` and `request/alternative`.
struct RequestNames<'a>(BTreeMap<&'a str, BTreeSet<&'a str>>);

impl<'a> RequestNames<'a> {
    fn of(claim: DeviceClaim<'a>) -> RequestNames<'a> {
        let names = claim.requests().iter().map(|request| {
            (
                request.name().get(),
                request.first_available().iter().map(|alternative| alternative.name().get()).collect(),
            )
        });
        RequestNames(names.collect())
    }

    fn check(&self, reference: Text<'_>, e: &mut Errors) {
        let parts: Vec<&str> = reference.get().splitn(3, '/').collect();
        if parts.len() < 3 {
            parts.iter().for_each(|part| e.format(reference, part, Format::DnsLabel));
        }
        let is_known = parts.len() < 3
            && self
                .0
                .get(parts[0])
                .is_some_and(|alternatives| parts.get(1).is_none_or(|name| alternatives.contains(name)));
        let why = "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'";
        e.check(reference).that(is_known, why);
    }

    fn check_all<'b>(&self, references: List<'b, Text<'b>>, e: &mut Errors) {
        let references = bounded(references, ENTRIES_MAX, e);
        references.clone().for_each(|reference| self.check(reference, e));
        e.unique(references);
    }
}
