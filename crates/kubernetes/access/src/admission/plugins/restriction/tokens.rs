//! The credentials that a node may request: only what one of its pods asks for.

use golang::quote;
use kube_json::Value;
use kube_model::{
    api::{
        authentication_v1::TokenRequest,
        certificates_v1::PodCertificateRequest,
        core_v1::{CSIVolumeSource, PersistentVolume, PersistentVolumeClaim, Pod},
        storage_v1::CSIDriver,
    },
    object::meta,
    request::Target,
    status::Result,
    view::{Node, View},
};

use super::pods::existing;
use crate::{
    admission::attributes::{Attributes, Operation},
    cluster::BuiltIn,
    references::{MIRROR, claim_of},
};

pub(super) fn check(attributes: &Attributes<'_>, node: &str, request: &Value) -> Result<()> {
    let check = |is_met: bool, why: &str| attributes.demand(is_met, || why.to_owned());
    let spec = TokenRequest::of(request).spec();
    let bound = spec.bound_object_ref();
    let is_pod = bound.api_version() == "v1" && bound.kind() == "Pod" && bound.name().is_set();
    check(is_pod, "node requested token not bound to a pod")?;
    check(bound.uid().is_set(), "node requested token with a pod binding without a uid")?;
    let pod = existing(attributes, BuiltIn::PODS, attributes.namespace, bound.name().get())?;
    let (pod, given, uid) = (Pod::of(&pod), bound.uid(), meta(&pod).uid());
    attributes.demand(given == uid, || {
        format!("the UID in the bound object reference ({given}) does not match the UID in record. The object might have been deleted and then recreated")
    })?;
    check(
        pod.spec().node_name() == node,
        "node requested token bound to a pod scheduled on a different node",
    )?;
    check(spec.audiences().len() <= 1, "node may only request 0 or 1 audiences")?;
    let audience = spec.audiences().first().get();
    let right = Target {
        verb: "request-serviceaccounts-token-audience".into(),
        is_resource: true,
        version: "v1".to_owned(),
        namespace: attributes.namespace.to_owned(),
        resource: audience.to_owned(),
        name: attributes.name.to_owned(),
        ..Target::default()
    };
    let is_wanted = wants(attributes, pod, audience);
    let is_wanted = is_wanted.map_err(|missing| {
        attributes.forbidden(&format!("error validating audience {}: {}", quote(audience), missing.message))
    })?;
    attributes.demand(is_wanted || attributes.authorizers.allows(attributes.user, &right), || {
        format!(
            "{} is not authorized to request tokens for audience {}",
            attributes.user.name,
            quote(audience)
        )
    })
}

/// Whether a volume of a pod, or its CSI driver, asks for a token with this audience.
fn wants(attributes: &Attributes<'_>, pod: Pod<'_>, audience: &str) -> Result<bool> {
    let sources = pod.spec().volumes().iter().flat_map(|volume| volume.projected().sources());
    if sources
        .filter_map(|source| source.service_account_token().given())
        .any(|token| token.audience() == audience)
    {
        return Ok(true);
    }
    for volume in pod.spec().volumes() {
        let name = match claim_of(pod, volume).as_str() {
            "" => driver_of(volume.as_volume_source().node()),
            claim => {
                let claim = existing(attributes, BuiltIn::VOLUME_CLAIMS, attributes.namespace, claim)?;
                let bound = existing(
                    attributes,
                    BuiltIn::VOLUMES,
                    "",
                    PersistentVolumeClaim::of(&claim).spec().volume_name().get(),
                )?;
                driver_of(PersistentVolume::of(&bound).spec().as_persistent_volume_source().node())
            }
        };
        let Some(name) = name else { continue };
        let driver = existing(attributes, BuiltIn("storage.k8s.io", "csidrivers"), "", &name)?;
        if CSIDriver::of(&driver).spec().token_requests().iter().any(|own| own.audience() == audience) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The CSI driver of a volume source. Drivers also serve the former in-tree volume types (CSI migration).
fn driver_of(sources: Node<'_>) -> Option<String> {
    sources.members().find_map(|source| {
        let name = match source.field_name() {
            "csi" => source.cast::<CSIVolumeSource>().driver().get(),
            "awsElasticBlockStore" => "ebs.csi.aws.com",
            "azureDisk" => "disk.csi.azure.com",
            "azureFile" => "file.csi.azure.com",
            "cinder" => "cinder.csi.openstack.org",
            "gcePersistentDisk" => "pd.csi.storage.gke.io",
            "portworxVolume" => "pxd.portworx.com",
            "vsphereVolume" => "csi.vsphere.vmware.com",
            _ => return None,
        };
        Some(name.to_owned())
    })
}

/// Checks the node, pod and service account named in a `PodCertificateRequest`, because signers trust these fields.
pub(super) fn check_certificate(attributes: &Attributes<'_>, node: &str, request: &Value) -> Result<()> {
    let is_creation = attributes.operation == Operation::Create;
    attributes.demand(is_creation, || format!("unexpected operation {}", attributes.operation.word()))?;
    let spec = PodCertificateRequest::of(request).spec();
    let namespace = attributes.namespace;
    let same = |field: &str, given: &str, real: &str| {
        attributes.demand(given == real, || {
            format!(
                "PodCertificateRequest.Spec.{field}={}, which is inconsistent with {}",
                quote(given),
                quote(real)
            )
        })
    };
    same("NodeName", spec.node_name().get(), node)?;
    same(
        "NodeUID",
        spec.node_uid().get(),
        meta(&existing(attributes, BuiltIn::NODES, "", node)?).uid().get(),
    )?;
    let pod = existing(attributes, BuiltIn::PODS, namespace, spec.pod_name().get())?;
    let pod = Pod::of(&pod);
    same("PodUID", spec.pod_uid().get(), pod.metadata().uid().get())?;
    same("NodeName", node, pod.spec().node_name().get())?;
    attributes.demand(!pod.metadata().annotations().contains(MIRROR), || {
        format!("pod {} is a mirror pod", quote(spec.pod_name().get()))
    })?;
    let name = pod.spec().service_account_name().get();
    same("ServiceAccountName", spec.service_account_name().get(), name)?;
    let account = existing(attributes, BuiltIn::SERVICE_ACCOUNTS, namespace, name)?;
    same("ServiceAccountUID", spec.service_account_uid().get(), meta(&account).uid().get())?;
    let mut sources = pod.spec().volumes().iter().flat_map(|volume| volume.projected().sources());
    let is_wanted = sources.any(|source| source.pod_certificate().signer_name() == spec.signer_name());
    // In a rule, a slash would begin a subresource.
    let signer = spec.signer_name().get().replace('/', ":");
    let verb = "request-serviceaccounts-podcertificate-signer".into();
    let right = Target {
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        ..Target::of_resource(verb, &attributes.resource.group, &attributes.resource.version, &signer)
    };
    attributes.demand(is_wanted || attributes.authorizers.allows(attributes.user, &right), || {
        format!(
            "pod {:?} does not mount a podCertificate projected volume for signer {:?}",
            format!("{namespace}/{}", spec.pod_name()),
            spec.signer_name().get()
        )
    })
}
