//! The kinds of the core group.

pub(crate) mod addresses;
mod config_map;
mod embedded_json;
mod endpoints;
pub(crate) mod event;
mod limit_range;
pub(crate) mod namespace;
mod node;
pub(crate) mod node_selector;
mod resource_quota;
pub(crate) mod resources;
mod secret;
pub mod service;
mod service_account;
pub(crate) mod signer_name;
mod token_request;

use kube_model::served::Core;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Core) -> Entry {
    match served {
        Core::Binding => earlier::request(),
        Core::ConfigMap => object::<config_map::ConfigMaps>(),
        Core::Endpoints => object::<endpoints::AllEndpoints>(),
        Core::Event => object::<event::Events>(),
        Core::LimitRange => object::<limit_range::LimitRanges>(),
        Core::Namespace => object::<namespace::Namespaces>(),
        Core::NamespaceFinalize => subresource::<namespace::Finalize>(),
        Core::NamespaceStatus => subresource::<namespace::Status>(),
        Core::Node => object::<node::Nodes>(),
        Core::NodeStatus => subresource::<node::Status>(),
        Core::PersistentVolumeClaim => earlier::object(
            "",
            "persistentvolumeclaims",
            Rules::named(Format::DnsSubdomain).resets(&["status"]).returned(),
        ),
        Core::PersistentVolumeClaimStatus => earlier::part("status", "", "persistentvolumeclaims", &["spec"]),
        Core::PersistentVolume => earlier::object(
            "",
            "persistentvolumes",
            Rules::named(Format::DnsSubdomain).resets(&["status"]).returned(),
        ),
        Core::PersistentVolumeStatus => earlier::part("status", "", "persistentvolumes", &["spec"]),
        Core::Pod => earlier::object(
            "",
            "pods",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]).resets(&["status"]).returned(),
        ),
        Core::PodBinding => earlier::request(),
        Core::PodEphemeralcontainers => earlier::part("ephemeralcontainers", "", "pods", &[]),
        Core::PodEviction => earlier::request(),
        Core::PodResize => earlier::part("resize", "", "pods", &[]),
        Core::PodStatus => earlier::part(
            "status",
            "",
            "pods",
            &["spec", "metadata.deletionTimestamp", "metadata.ownerReferences"],
        ),
        Core::PodTemplate => earlier::object(
            "",
            "podtemplates",
            Rules::named(Format::DnsSubdomain).generation(&["template"]).returned(),
        ),
        Core::ReplicationController => earlier::object(
            "",
            "replicationcontrollers",
            Rules::named(Format::DnsSubdomain).generation(&["spec"]).resets(&["status"]),
        ),
        Core::ReplicationControllerScale => earlier::request(),
        Core::ReplicationControllerStatus => earlier::part("status", "", "replicationcontrollers", &["spec"]),
        Core::ResourceQuota => object::<resource_quota::ResourceQuotas>(),
        Core::ResourceQuotaStatus => subresource::<resource_quota::Status>(),
        Core::Secret => object::<secret::Secrets>(),
        Core::ServiceAccount => object::<service_account::ServiceAccounts>(),
        Core::ServiceAccountToken => object::<token_request::TokenRequests>(),
        Core::Service => object::<service::Services>(),
        Core::ServiceStatus => subresource::<service::Status>(),
    }
}
