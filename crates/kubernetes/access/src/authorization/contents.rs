//! Rights that a write needs because of what its object says, in addition to the right for its verb.
//! `contract/authorizer-checks.tsv` lists them. Roles and bindings are in `escalation`.

mod claims;
mod parameters;

use kube_json::Value;
use kube_model::{
    api::certificates_v1::PodCertificateRequest,
    catalog::Resource,
    object,
    request::{Target, Verb},
    status::{Cause, Result, Status},
    user::User,
    view::View,
};

use super::Authorizers;
use crate::cluster::{BuiltIn, Cluster};

const CERTIFICATES: &str = "certificates.k8s.io";

/// A valid object in the form in which it would be stored.
pub struct Submission<'a> {
    /// The objects that this one refers to.
    pub cluster: &'a dyn Cluster,
    /// The user whose rights apply.
    pub user: &'a User,
    /// The request.
    pub target: &'a Target,
    /// The resource in the version of the request.
    pub resource: &'a Resource,
    /// The new state.
    pub object: &'a Value,
    /// The stored state, in an update.
    pub old: Option<&'a Value>,
}

impl Authorizers {
    /// Checks the rights that the fields of an object need. No flag disables these checks.
    ///
    /// # Errors
    /// `Invalid`, as in Kubernetes, with each field for which the user lacks a right.
    pub async fn may_submit(&self, write: &Submission<'_>) -> Result<()> {
        let resource = write.resource;
        let causes = match write.target.subresource.as_str() {
            "" if resource.group == parameters::GROUP => Vec::from_iter(parameters::check(self, write).await),
            "status" if BuiltIn::RESOURCE_CLAIMS.is(resource) => claims::check(self, write),
            "status" if BuiltIn::POD_CERTIFICATES.is(resource) => Vec::from_iter(self.check_signer(write)),
            _ => return Ok(()),
        };
        if causes.is_empty() {
            return Ok(());
        }
        Err(Status::invalid(resource.named_kind(), object::name(write.object), causes))
    }

    /// Whether the user may `approve`, `sign` or `attest` for a signer. A right for `example.com/*` covers all signers
    /// of that domain.
    pub(crate) fn allows_for_signer(&self, user: &User, verb: &Verb, signer: &str) -> bool {
        let domain = signer.split('/').next().unwrap_or_default();
        [signer.to_owned(), format!("{domain}/*")].into_iter().any(|name| {
            let right = Target { name, ..Target::of_resource(verb.clone(), CERTIFICATES, "*", "signers") };
            self.allows(user, &right)
        })
    }

    /// A kubelet hands the certificate in the status to a pod, so only the signer may write it.
    fn check_signer(&self, write: &Submission<'_>) -> Option<Cause> {
        let old = PodCertificateRequest::of(write.old?);
        let signer = old.spec().signer_name().get();
        if old.status().same(PodCertificateRequest::of(write.object).status())
            || self.allows_for_signer(write.user, &Verb::Sign, signer)
        {
            return None;
        }
        let why = format!("User {:?} is not permitted to \"sign\" for signer {signer:?}", write.user.name);
        Some(Cause::forbidden("spec.signerName", &why))
    }
}
