//! The kinds of the group `admissionregistration.k8s.io`.

mod bindings;
pub(super) mod client;
mod expressions;
mod matching;
mod mutating_policy;
mod names;
mod policy;
mod validating_policy;
mod webhooks;

use kube_model::served::Admissionregistration as Served;

use crate::prelude::*;

pub(super) fn strategy(served: Served) -> Entry {
    match served {
        Served::MutatingAdmissionPolicy => object::<mutating_policy::Policies>(),
        Served::MutatingAdmissionPolicyBinding => object::<bindings::Mutating>(),
        Served::MutatingWebhookConfiguration => object::<webhooks::Mutating>(),
        Served::ValidatingAdmissionPolicy => object::<validating_policy::Policies>(),
        Served::ValidatingAdmissionPolicyStatus => subresource::<validating_policy::Status>(),
        Served::ValidatingAdmissionPolicyBinding => object::<bindings::Validating>(),
        Served::ValidatingWebhookConfiguration => object::<webhooks::Validating>(),
    }
}

#[cfg(test)]
mod tests;
