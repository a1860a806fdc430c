//! The kinds of the group `apiregistration.k8s.io`.

use kube_model::served::Apiregistration;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Apiregistration) -> Entry {
    match served {
        Apiregistration::APIService => earlier::object(
            "apiregistration.k8s.io",
            "apiservices",
            Rules::named(Format::PathSegment).resets(&["status"]).conditional(),
        ),
        Apiregistration::APIServiceStatus => {
            earlier::part("status", "apiregistration.k8s.io", "apiservices", &["metadata", "spec"])
        }
    }
}
