//! Bindings of policies, and the parameter objects that they refer to.

use std::sync::Arc;

use kube_json::Value;
use kube_model::{
    api::admissionregistration_v1::{ParamRef, ValidatingAdmissionPolicyBinding},
    catalog::{Resource, split_api_version},
    selector::Selector,
    view::View,
};

use crate::{
    admission::{attributes::Attributes, matching::Matcher},
    cluster::{Lookup, Unreadable},
    words::owned,
};

pub(super) struct Binding {
    pub(super) name: String,
    pub(super) policy: String,
    /// `validationActions` of a validating policy.
    pub(super) actions: Vec<String>,
    pub(super) matcher: Matcher,
    /// `paramRef`, or null.
    params: Value,
}

/// Why a binding's parameters are not available.
pub(super) enum ParamsError {
    Misconfigured(&'static str),
    Unreadable(Unreadable),
}

impl From<Unreadable> for ParamsError {
    fn from(unreadable: Unreadable) -> ParamsError {
        ParamsError::Unreadable(unreadable)
    }
}

/// The resource of a policy's `paramKind`, if it has one.
pub(super) fn resource_of_params(
    attributes: &Attributes<'_>,
    kind: Option<&(String, String)>,
) -> Result<Option<Arc<Resource>>, String> {
    let Some((version, kind)) = kind else { return Ok(None) };
    let (catalog, (group, version)) = (attributes.cluster.catalog(), split_api_version(version));
    let mut resources = catalog.version(group, version).into_iter().flat_map(|version| &version.resources);
    let found = resources.find(|resource| resource.kind == *kind).cloned();
    found.map(Some).ok_or_else(|| {
        format!("failed to find resource referenced by paramKind: '{group}/{version}, Kind={kind}'")
    })
}

impl Binding {
    /// Bindings of mutating policies have the same fields, but no actions.
    pub(super) fn read(binding: &Value) -> Binding {
        let binding = ValidatingAdmissionPolicyBinding::of(binding);
        Binding {
            name: binding.metadata().name().to_string(),
            policy: binding.spec().policy_name().to_string(),
            actions: owned(binding.spec().validation_actions()),
            matcher: Matcher::of_binding(binding.spec().match_resources()),
            params: binding.spec().param_ref().json().clone(),
        }
    }

    pub(super) fn does(&self, action: &str) -> bool {
        self.actions.iter().any(|own| own == action)
    }

    /// The parameter objects for a write. If the policy or the binding has none, a single null.
    pub(super) fn params(
        &self,
        attributes: &Attributes<'_>,
        resource: Option<&Resource>,
    ) -> Result<Vec<Value>, ParamsError> {
        let Some(resource) = resource.filter(|_| !self.params.is_null()) else {
            return Ok(vec![Value::Null]);
        };
        let reference = ParamRef::of(&self.params);
        let namespace = match (resource.namespaced, reference.namespace().get()) {
            (false, "") => "",
            (false, _) => {
                return Err(ParamsError::Misconfigured(
                    "paramRef.namespace must not be provided for a cluster-scoped `paramKind`",
                ));
            }
            (true, "") if attributes.namespace.is_empty() => {
                return Err(ParamsError::Misconfigured(
                    "cannot use namespaced paramRef in policy binding that matches cluster-scoped resources",
                ));
            }
            (true, "") => attributes.namespace,
            (true, given) => given,
        };
        let found = match (reference.name().get(), reference.selector().given()) {
            ("", Some(selector)) => {
                let selector = Selector::of_object(selector.json())
                    .ok_or(ParamsError::Misconfigured("the selector of paramRef cannot be read"))?;
                let all = attributes.cluster.cached_list(resource, namespace, usize::MAX);
                let all: Lookup<Vec<Value>> = all.into_iter().collect();
                all?.into_iter().filter(|object| selector.fits(object)).collect()
            }
            (name, _) => Vec::from_iter(attributes.cluster.cached(resource, namespace, name)?),
        };
        if found.is_empty() && reference.parameter_not_found_action() == "Deny" {
            return Err(ParamsError::Misconfigured(
                "no params found for policy binding with `Deny` parameterNotFoundAction",
            ));
        }
        Ok(found)
    }
}
