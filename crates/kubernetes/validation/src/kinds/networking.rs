//! The kinds of the group `networking.k8s.io`.

mod ingress;
mod ingress_class;
mod ip_address;
mod network_policy;
mod reference;
mod service_cidr;

use kube_model::served::Networking;

use crate::prelude::*;

pub(super) fn strategy(served: Networking) -> Entry {
    match served {
        Networking::IPAddress => object::<ip_address::IpAddresses>(),
        Networking::Ingress => object::<ingress::Ingresses>(),
        Networking::IngressClass => object::<ingress_class::IngressClasses>(),
        Networking::IngressStatus => subresource::<ingress::Status>(),
        Networking::NetworkPolicy => object::<network_policy::NetworkPolicies>(),
        Networking::ServiceCIDR => object::<service_cidr::ServiceCidrs>(),
        Networking::ServiceCIDRStatus => subresource::<service_cidr::Status>(),
    }
}
