//! The kinds of the group `discovery.k8s.io`.

use kube_model::served::Discovery;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Discovery) -> Entry {
    match served {
        Discovery::EndpointSlice => earlier::object(
            "discovery.k8s.io",
            "endpointslices",
            Rules::named(Format::DnsSubdomain).generation(&[
                "metadata.labels",
                "endpoints",
                "ports",
                "addressType",
            ]),
        ),
    }
}
