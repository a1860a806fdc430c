//! The kinds of the group `networking.k8s.io`.

use kube_model::served::Networking;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Networking) -> Entry {
    match served {
        Networking::IngressClass => earlier::object(
            "networking.k8s.io",
            "ingressclasses",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]),
        ),
        Networking::Ingress => earlier::object(
            "networking.k8s.io",
            "ingresses",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]).resets(&["status"]),
        ),
        Networking::IngressStatus => earlier::part("status", "networking.k8s.io", "ingresses", &["spec"]),
        Networking::IPAddress => {
            earlier::object("networking.k8s.io", "ipaddresses", Rules::named(Format::DnsSubdomain))
        }
        Networking::NetworkPolicy => earlier::object(
            "networking.k8s.io",
            "networkpolicies",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]),
        ),
        Networking::ServiceCIDR => earlier::object(
            "networking.k8s.io",
            "servicecidrs",
            Rules::named(Format::DnsSubdomain).resets(&["status"]),
        ),
        Networking::ServiceCIDRStatus => {
            earlier::part("status", "networking.k8s.io", "servicecidrs", &["metadata", "spec"])
        }
    }
}
