//! The validation that validating and mutating admission policies share.

use kube_cel::Fields;
use kube_model::{
    api::admissionregistration_v1::{ParamKind, ValidatingAdmissionPolicySpec},
    catalog::split_api_version,
};

use super::{expressions, matching};
use crate::{errors::kind_problem, prelude::*};

pub(super) const RULES: Rules = Rules::named(Format::DnsSubdomain).generation(&["spec"]).conditional();

/// Validates the fields that both kinds have. Returns the types of the variables.
pub(super) fn validate<'a>(spec: ValidatingAdmissionPolicySpec<'a>, e: &mut Errors) -> Fields<'a> {
    e.check(spec.failure_policy()).one_of(&matching::FAILURE_POLICIES);
    spec.param_kind().given().into_iter().for_each(|kind| param_kind(kind, e));
    if e.check(spec.match_constraints()).required().ok() {
        matching::resources(spec.match_constraints(), e);
        e.check(spec.match_constraints().resource_rules()).required();
    }
    let has_params = spec.param_kind().is_set();
    expressions::Scope { has_params, ..Default::default() }.conditions(spec.match_conditions(), e);
    expressions::variables(spec.variables(), has_params, e)
}

fn param_kind(params: ParamKind<'_>, e: &mut Errors) {
    let given = params.api_version();
    let (group, version) = split_api_version(given.get());
    if e.check(given)
        .required()
        .that(!version.contains('/'), format!("unexpected GroupVersion string: {given}"))
        .ok()
    {
        for (part, format) in [(group, Format::DnsSubdomain), (version, Format::Dns1035Label)] {
            if !part.is_empty() && !format.fits(part) {
                e.invalid_value(given, part, format.problems(part).join(","));
            }
        }
        e.check(given).that(!version.is_empty(), "version must be specified");
    }
    if e.check(params.kind()).required().ok() {
        kind_problem(params.kind().get()).iter().for_each(|problem| e.invalid(params.kind(), problem));
    }
}
