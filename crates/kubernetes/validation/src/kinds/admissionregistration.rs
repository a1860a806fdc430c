//! The kinds of the group `admissionregistration.k8s.io`.

use kube_model::served::Admissionregistration;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Admissionregistration) -> Entry {
    match served {
        Admissionregistration::MutatingAdmissionPolicy => earlier::object(
            "admissionregistration.k8s.io",
            "mutatingadmissionpolicies",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]).conditional(),
        ),
        Admissionregistration::MutatingAdmissionPolicyBinding => earlier::object(
            "admissionregistration.k8s.io",
            "mutatingadmissionpolicybindings",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]).conditional(),
        ),
        Admissionregistration::MutatingWebhookConfiguration => earlier::object(
            "admissionregistration.k8s.io",
            "mutatingwebhookconfigurations",
            Rules::named(Format::DnsSubdomain).generation(&["webhooks"]).conditional(),
        ),
        Admissionregistration::ValidatingAdmissionPolicy => earlier::object(
            "admissionregistration.k8s.io",
            "validatingadmissionpolicies",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]).resets(&["status"]).conditional(),
        ),
        Admissionregistration::ValidatingAdmissionPolicyStatus => earlier::part(
            "status",
            "admissionregistration.k8s.io",
            "validatingadmissionpolicies",
            &["spec", "metadata"],
        ),
        Admissionregistration::ValidatingAdmissionPolicyBinding => earlier::object(
            "admissionregistration.k8s.io",
            "validatingadmissionpolicybindings",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]).conditional(),
        ),
        Admissionregistration::ValidatingWebhookConfiguration => earlier::object(
            "admissionregistration.k8s.io",
            "validatingwebhookconfigurations",
            Rules::named(Format::DnsSubdomain).generation(&["webhooks"]).conditional(),
        ),
    }
}
