//! The kinds of the core group.

use kube_model::served::Core;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Core) -> Entry {
    match served {
        Core::Binding => earlier::request(),
        Core::ConfigMap => {
            earlier::object("", "configmaps", Rules::named(Format::DnsSubdomain).standard_finalizers())
        }
        Core::Endpoints => earlier::object(
            "",
            "endpoints",
            Rules::named(Format::DnsSubdomain)
                .upsert()
                .deprecated("v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice"),
        ),
        Core::Event => {
            earlier::object("", "events", Rules::named(Format::DnsSubdomain).upsert().ungarbaged())
        }
        Core::LimitRange => earlier::object("", "limitranges", Rules::named(Format::DnsSubdomain).upsert()),
        Core::Namespace => {
            earlier::object("", "namespaces", Rules::named(Format::DnsLabel).resets(&["status"]).returned())
        }
        Core::NamespaceFinalize => earlier::part("finalize", "", "namespaces", &["status"]),
        Core::NamespaceStatus => earlier::part("status", "", "namespaces", &["spec"]),
        Core::Node => {
            earlier::object("", "nodes", Rules::named(Format::DnsSubdomain).resets(&["status"]).reported())
        }
        Core::NodeStatus => earlier::part("status", "", "nodes", &["spec"]),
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
        Core::ResourceQuota => earlier::object(
            "",
            "resourcequotas",
            Rules::named(Format::DnsSubdomain).resets(&["status"]).returned(),
        ),
        Core::ResourceQuotaStatus => earlier::part("status", "", "resourcequotas", &["spec"]),
        Core::Secret => earlier::object("", "secrets", Rules::named(Format::DnsSubdomain)),
        Core::ServiceAccount => {
            earlier::object("", "serviceaccounts", Rules::named(Format::DnsSubdomain).returned())
        }
        Core::ServiceAccountToken => earlier::request(),
        Core::Service => earlier::object(
            "",
            "services",
            Rules::named(Format::DnsLabel).resets(&["status"]).upsert().returned(),
        ),
        Core::ServiceStatus => earlier::part("status", "", "services", &["spec"]),
    }
}
