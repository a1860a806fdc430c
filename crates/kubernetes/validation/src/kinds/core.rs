//! The kinds of the core group.

pub(crate) mod addresses;
pub(crate) mod claim;
mod config_map;
mod embedded_json;
mod endpoints;
pub(crate) mod event;
pub(crate) mod internal;
mod limit_range;
pub(crate) mod namespace;
mod node;
pub(crate) mod node_labels;
pub(crate) mod node_selector;
pub(crate) mod persistent_volume;
pub(crate) mod pod;
pub(crate) mod pod_resources;
pub(crate) mod pod_spec;
pub(crate) mod pod_template;
mod replication_controller;
mod resource_quota;
pub(crate) mod resources;
pub(crate) mod scale;
mod secret;
pub mod service;
mod service_account;
pub(crate) mod signer_name;
mod token_request;
pub(crate) mod tolerations;
pub(crate) mod union;
pub(crate) mod volumes;
pub(crate) mod workload;

use kube_model::served::Core;

use crate::prelude::*;

pub(super) fn strategy(served: Core) -> Entry {
    match served {
        Core::Binding => object::<pod::binding::Bindings>(),
        Core::ConfigMap => object::<config_map::ConfigMaps>(),
        Core::Endpoints => object::<endpoints::AllEndpoints>(),
        Core::Event => object::<event::Events>(),
        Core::LimitRange => object::<limit_range::LimitRanges>(),
        Core::Namespace => object::<namespace::Namespaces>(),
        Core::NamespaceFinalize => subresource::<namespace::Finalize>(),
        Core::NamespaceStatus => subresource::<namespace::Status>(),
        Core::Node => object::<node::Nodes>(),
        Core::NodeStatus => subresource::<node::Status>(),
        Core::PersistentVolumeClaim => object::<claim::Claims>(),
        Core::PersistentVolumeClaimStatus => subresource::<claim::Status>(),
        Core::PersistentVolume => object::<persistent_volume::PersistentVolumes>(),
        Core::PersistentVolumeStatus => subresource::<persistent_volume::Status>(),
        Core::Pod => object::<pod::Pods>(),
        Core::PodBinding => object::<pod::binding::Bindings>(),
        Core::PodEphemeralcontainers => subresource::<pod::ephemeral::EphemeralContainers>(),
        Core::PodEviction => object::<pod::eviction::Evictions>(),
        Core::PodResize => subresource::<pod::resize::Resize>(),
        Core::PodStatus => subresource::<pod::status::Status>(),
        Core::PodTemplate => object::<pod_template::PodTemplates>(),
        Core::ReplicationController => object::<replication_controller::ReplicationControllers>(),
        Core::ReplicationControllerScale => object::<scale::Scales>(),
        Core::ReplicationControllerStatus => subresource::<replication_controller::Status>(),
        Core::ResourceQuota => object::<resource_quota::ResourceQuotas>(),
        Core::ResourceQuotaStatus => subresource::<resource_quota::Status>(),
        Core::Secret => object::<secret::Secrets>(),
        Core::ServiceAccount => object::<service_account::ServiceAccounts>(),
        Core::ServiceAccountToken => object::<token_request::TokenRequests>(),
        Core::Service => object::<service::Services>(),
        Core::ServiceStatus => subresource::<service::Status>(),
    }
}
