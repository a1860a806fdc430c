//! The kinds of the group `apiextensions.k8s.io`.

use kube_model::served::Apiextensions;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Apiextensions) -> Entry {
    match served {
        Apiextensions::CustomResourceDefinition => earlier::object(
            "apiextensions.k8s.io",
            "customresourcedefinitions",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]).resets(&["status"]).conditional(),
        ),
        Apiextensions::CustomResourceDefinitionStatus => earlier::part(
            "status",
            "apiextensions.k8s.io",
            "customresourcedefinitions",
            &["metadata", "spec"],
        ),
    }
}
