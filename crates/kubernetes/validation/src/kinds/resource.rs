//! The kinds of the group `resource.k8s.io`.

use kube_model::served::Resource;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Resource) -> Entry {
    match served {
        Resource::DeviceClass => earlier::object(
            "resource.k8s.io",
            "deviceclasses",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]).returned(),
        ),
        Resource::DeviceTaintRule => earlier::object(
            "resource.k8s.io",
            "devicetaintrules",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]).resets(&["status"]),
        ),
        Resource::DeviceTaintRuleStatus => {
            earlier::part("status", "resource.k8s.io", "devicetaintrules", &["metadata", "spec"])
        }
        Resource::ResourceClaim => earlier::object(
            "resource.k8s.io",
            "resourceclaims",
            Rules::named(Format::DnsSubdomain).resets(&["status"]).returned(),
        ),
        Resource::ResourceClaimStatus => {
            earlier::part("status", "resource.k8s.io", "resourceclaims", &["metadata", "spec"])
        }
        Resource::ResourceClaimTemplate => earlier::object(
            "resource.k8s.io",
            "resourceclaimtemplates",
            Rules::named(Format::DnsSubdomain).returned(),
        ),
        Resource::ResourceSlice => earlier::object(
            "resource.k8s.io",
            "resourceslices",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]).returned(),
        ),
    }
}
