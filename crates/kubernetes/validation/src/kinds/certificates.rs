//! The kinds of the group `certificates.k8s.io`.

mod pod_request;
mod signing_request;
mod trust_bundle;

use kube_model::served::Certificates;

use crate::prelude::*;

pub(super) fn strategy(served: Certificates) -> Entry {
    match served {
        Certificates::CertificateSigningRequest => object::<signing_request::SigningRequests>(),
        Certificates::CertificateSigningRequestApproval => subresource::<signing_request::Approval>(),
        Certificates::CertificateSigningRequestStatus => subresource::<signing_request::Status>(),
        Certificates::ClusterTrustBundle => object::<trust_bundle::TrustBundles>(),
        Certificates::PodCertificateRequest => object::<pod_request::PodRequests>(),
        Certificates::PodCertificateRequestStatus => subresource::<pod_request::Status>(),
    }
}
