//! The admission plugins that Kubernetes enables by default, and the optional ones that are supported, in the same order.

mod certificates;
mod classes;
mod devices;
mod events;
mod images;
mod limits;
mod node_selectors;
mod nodes;
mod owners;
mod restriction;
mod runtime;
mod scheduling;
mod security;
mod service_accounts;
mod services;
mod tolerations;
mod volumes;

use kube_json::Value;
use kube_model::{catalog::Resource, status::Result};

pub(super) use devices::check_admin_access;
pub(super) use owners::NAME as OWNER_REFERENCES;
pub(super) use scheduling::CLASSES;
pub(super) use services::NAME as EXTERNAL_IPS;
pub use volumes::protection_of;

use super::attributes::Attributes;
use crate::cluster::BuiltIn;

/// The second object is the stored one, in an update.
type Mutate = fn(&Attributes<'_>, &mut Value, Option<&Value>) -> Result<()>;
type Validate = fn(&Attributes<'_>, &Value, Option<&Value>) -> Result<()>;

/// An admission plugin. It is called for creations and updates of its resources, and of their subresources.
pub(super) struct Plugin {
    pub(super) name: &'static str,
    /// Empty for a plugin that is called for all resources.
    pub(super) resources: &'static [BuiltIn],
    pub(super) mutate: Option<Mutate>,
    pub(super) validate: Option<Validate>,
    /// Whether the namespace is loaded before the plugin runs.
    pub(super) reads_namespace: fn(&Attributes<'_>) -> bool,
    /// Whether it is also called for deletions and CONNECT requests.
    pub(super) sees_all: bool,
}

const fn plugin(name: &'static str, resources: &'static [BuiltIn]) -> Plugin {
    Plugin { name, resources, mutate: None, validate: None, reads_namespace: |_| false, sees_all: false }
}

impl Plugin {
    pub(super) fn handles(&self, resource: &Resource) -> bool {
        self.resources.is_empty() || self.resources.iter().any(|own| own.is(resource))
    }

    const fn mutates(self, mutate: Mutate) -> Plugin {
        Plugin { mutate: Some(mutate), ..self }
    }

    const fn validates(self, validate: Validate) -> Plugin {
        Plugin { validate: Some(validate), ..self }
    }
}

const PODS: &[BuiltIn] = &[BuiltIn::PODS];
const CLAIMS: &[BuiltIn] = &[BuiltIn::VOLUME_CLAIMS];
const REQUESTS: &[BuiltIn] = &[certificates::REQUESTS];

pub(super) static PLUGINS: [Plugin; 27] = [
    plugin("LimitRanger", &[BuiltIn::PODS, BuiltIn::VOLUME_CLAIMS])
        .mutates(limits::mutate)
        .validates(limits::validate),
    plugin("ServiceAccount", PODS).mutates(service_accounts::mutate).validates(service_accounts::validate),
    Plugin {
        sees_all: true,
        ..plugin("NodeRestriction", &restriction::RESOURCES).mutates(restriction::restrict)
    },
    plugin("TaintNodesByCondition", &[BuiltIn::NODES]).mutates(nodes::taint),
    plugin("AlwaysPullImages", PODS).mutates(images::mutate).validates(images::validate),
    plugin("PodSecurity", &[BuiltIn::NAMESPACES]).validates(security::check_namespace),
    Plugin {
        reads_namespace: security::may_see_pod,
        ..plugin("PodSecurity", &security::WITH_PODS).validates(security::check_pod)
    },
    Plugin {
        reads_namespace: |_| true,
        ..plugin("PodNodeSelector", PODS).mutates(node_selectors::mutate).validates(node_selectors::validate)
    },
    plugin("Priority", &[BuiltIn::PODS, scheduling::CLASSES])
        .mutates(scheduling::prioritize)
        .validates(scheduling::check_class),
    plugin("DefaultTolerationSeconds", PODS).mutates(scheduling::tolerate),
    Plugin {
        reads_namespace: |_| true,
        ..plugin("PodTolerationRestriction", PODS)
            .mutates(tolerations::add_defaults)
            .validates(tolerations::restrict)
    },
    plugin("EventRateLimit", &[BuiltIn("", "events")]).validates(events::limit),
    plugin("ExtendedResourceToleration", PODS).mutates(tolerations::add_for_devices),
    plugin("DefaultStorageClass", CLAIMS).mutates(classes::of_storage),
    plugin("StorageObjectInUseProtection", &volumes::PROTECTED).mutates(volumes::protect),
    plugin(owners::NAME, &[]).validates(owners::check),
    plugin("PersistentVolumeClaimResize", CLAIMS).validates(volumes::check_size),
    plugin("RuntimeClass", PODS).mutates(runtime::mutate).validates(runtime::validate),
    plugin("CertificateApproval", REQUESTS).validates(certificates::approve),
    plugin("CertificateSigning", REQUESTS).validates(certificates::sign),
    plugin("ClusterTrustBundleAttest", &[certificates::BUNDLES]).validates(certificates::attest),
    plugin("CertificateSubjectRestriction", REQUESTS).validates(certificates::restrict),
    plugin("DefaultIngressClass", &[BuiltIn("networking.k8s.io", "ingresses")]).mutates(classes::of_ingress),
    plugin(services::NAME, &[BuiltIn::SERVICES]).validates(services::check),
    plugin("PodTopologyLabels", &[BuiltIn::PODS, BuiltIn("", "bindings")]).mutates(nodes::copy_topology),
    plugin("NodeDeclaredFeatureValidator", PODS).validates(nodes::check_features),
    plugin("PodResizeValidator", PODS).validates(nodes::check_resize),
];
