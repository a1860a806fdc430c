//! The kinds of the group `certificates.k8s.io`.

use kube_model::served::Certificates;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Certificates) -> Entry {
    match served {
        Certificates::CertificateSigningRequest => earlier::object(
            "certificates.k8s.io",
            "certificatesigningrequests",
            Rules::named(Format::DnsSubdomain).resets(&["spec", "status"]),
        ),
        Certificates::CertificateSigningRequestApproval => earlier::part(
            "approval",
            "certificates.k8s.io",
            "certificatesigningrequests",
            &["spec", "status.certificate"],
        ),
        Certificates::CertificateSigningRequestStatus => earlier::part(
            "status",
            "certificates.k8s.io",
            "certificatesigningrequests",
            &["spec", "status.conditions"],
        ),
        Certificates::ClusterTrustBundle => earlier::object(
            "certificates.k8s.io",
            "clustertrustbundles",
            Rules::named(Format::PathSegment).conditional(),
        ),
        Certificates::PodCertificateRequest => earlier::object(
            "certificates.k8s.io",
            "podcertificaterequests",
            Rules::named(Format::DnsSubdomain).resets(&["status"]).conditional(),
        ),
        Certificates::PodCertificateRequestStatus => {
            earlier::part("status", "certificates.k8s.io", "podcertificaterequests", &["metadata", "spec"])
        }
    }
}
