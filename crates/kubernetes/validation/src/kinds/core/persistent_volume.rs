//! Persistent volumes.

use kube_model::api::core_v1::{
    CSIPersistentVolumeSource, ISCSIPersistentVolumeSource, PersistentVolume, PersistentVolumeMut,
    PersistentVolumeSpec, PersistentVolumeSpecMut, VolumeNodeAffinity, VolumeNodeAffinityMut,
};

use super::{
    claim::{self, STORAGE},
    internal, node_labels, node_selector, resources,
    union::{Union, sibling},
    volumes::{self, ONLY_ONE_SOURCE, disks},
};
use crate::prelude::*;

const MOUNT_OPTIONS: &str = "volume.beta.kubernetes.io/mount-options";

pub(super) struct PersistentVolumes;

impl Strategy for PersistentVolumes {
    type Object<'a> = PersistentVolume<'a>;
    type Mut<'a> = PersistentVolumeMut<'a>;
    const RULES: Rules =
        Rules::named(Format::DnsSubdomain).resets(&["status"]).returned().standard_finalizers();

    fn defaults(mut volume: PersistentVolumeMut<'_>) {
        // The spec of an inline volume does not get these defaults.
        let mut spec = volume.spec();
        spec.persistent_volume_reclaim_policy().set_default("Retain");
        spec.volume_mode().set_default("Filesystem");
        resources::round_up(spec.capacity());
    }

    fn prepare_create(mut volume: PersistentVolumeMut<'_>, cx: &Context<'_>) {
        volume.status().phase().set("Pending");
        volume.status().last_phase_transition_time().set(cx.now);
    }

    fn validate_create(volume: PersistentVolume<'_>, _: &Context<'_>, e: &mut Errors) {
        let spec = volume.spec();
        let capacity = volume.spec().capacity();
        e.check(spec.access_modes()).required();
        claim::access_modes(spec.access_modes(), e);
        e.check(capacity).required();
        if !capacity.keys().eq([STORAGE]) {
            e.unsupported(capacity, &[STORAGE]);
        }
        for (_, size) in capacity {
            resources::size(size, e);
            e.check(size).positive();
        }
        let policy = spec.persistent_volume_reclaim_policy();
        e.check(policy).optional().one_of(&["Delete", "Recycle", "Retain"]);
        if spec.node_affinity().is_set()
            && e.check(spec.node_affinity().required())
                .required_because("must specify required node constraints")
                .ok()
        {
            node_selector::validate(spec.node_affinity().required(), e);
        }
        source(spec, volume.metadata().name().get(), e);
        if volume.metadata().annotations().contains(MOUNT_OPTIONS) && !takes_annotated_options(spec) {
            let at = Path::new("metadata.annotations").child(MOUNT_OPTIONS);
            e.forbidden(&at, "may not specify mount options for this volume type");
        }
        let path = spec.host_path().path().get();
        if policy == "Recycle"
            && path.starts_with('/')
            && path.split('/').all(|part| matches!(part, "" | "." | ".."))
        {
            e.forbidden(policy, "may not be 'recycle' for a hostPath mount of '/'");
        }
        e.check(spec.storage_class_name()).optional().format(Format::DnsSubdomain);
        e.check(spec.volume_mode()).one_of(&["Block", "Filesystem"]);
        if let Some(class) = spec.volume_attributes_class_name().given() {
            if class.is_empty() {
                e.required(class, "an empty string is disallowed");
            } else {
                e.check(class).format(Format::DnsSubdomain);
            }
            e.check(spec.csi()).required_because("has to be specified when using volumeAttributesClassName");
        }
    }

    fn validate_update(
        volume: PersistentVolume<'_>,
        old: PersistentVolume<'_>,
        cx: &Context<'_>,
        e: &mut Errors,
    ) {
        Self::validate_create(volume, cx, e);
        let spec = volume.spec();
        let old = old.spec();
        // The secret for expansions can be added later.
        let mut tree = spec.json().clone();
        let mut rest = PersistentVolumeSpecMut::of(&mut tree);
        if old.csi().is_set() && !old.csi().controller_expand_secret_ref().is_set() {
            rest.csi().controller_expand_secret_ref().clear();
        }
        let now = rest.read().as_persistent_volume_source();
        let before = old.as_persistent_volume_source();
        if !now.same(before) {
            let at = spec.field_path().child("persistentvolumesource");
            e.forbidden(&at, format!("{at} is immutable after creation\n{}", internal::diff(before, now)));
        }
        e.check(spec.volume_mode().at(&Path::new("volumeMode"))).immutable(old.volume_mode());
        if old.node_affinity().is_set() && !is_same_affinity(spec.node_affinity(), old.node_affinity()) {
            let why = "field is immutable, except for updating from beta label to GA";
            internal::invalid(e, spec.node_affinity().at(&Path::new("nodeAffinity")), why);
        }
        if old.volume_attributes_class_name().is_set() && !spec.volume_attributes_class_name().is_set() {
            e.forbidden(spec.volume_attributes_class_name(), "update from non-nil value to nil is forbidden");
        }
    }

    fn warnings(
        volume: PersistentVolume<'_>,
        _: Option<PersistentVolume<'_>>,
        _: &Context<'_>,
        w: &mut Warnings,
    ) {
        let annotations = volume.metadata().annotations();
        let spec = volume.spec();
        claim::warn_of_class_annotation(annotations, w);
        if let Some(options) = annotations.get(MOUNT_OPTIONS).given() {
            w.at(options, r#"deprecated since v1.31; use "mountOptions" attribute instead"#);
        }
        if spec.persistent_volume_reclaim_policy() == "Recycle" {
            let advice = "The Recycle reclaim policy is deprecated. Instead, the recommended approach is to use dynamic provisioning.";
            w.at(spec.persistent_volume_reclaim_policy(), advice);
        }
        for term in spec.node_affinity().required().node_selector_terms() {
            node_labels::warn_of_term(term, w);
        }
        volumes::warnings::removed_disks(spec.cast(), w);
    }
}

/// Whether an affinity equals the stored affinity, allowing beta labels to be replaced by their successors.
fn is_same_affinity(affinity: VolumeNodeAffinity<'_>, old: VolumeNodeAffinity<'_>) -> bool {
    let mut tree = old.json().clone();
    let mut renamed = VolumeNodeAffinityMut::of(&mut tree);
    for (mut term, now) in
        renamed.required().node_selector_terms().into_iter().zip(affinity.required().node_selector_terms())
    {
        for (mut expression, now) in term.match_expressions().into_iter().zip(now.match_expressions()) {
            if node_labels::successor(expression.read().key().get()) == Some(now.key().get()) {
                expression.key().copy_from(now.key());
            }
        }
    }
    affinity.same(renamed.read())
}

/// Validates the spec of a pod's inline volume, as it appears in a volume attachment.
pub(crate) fn inline(spec: PersistentVolumeSpec<'_>, e: &mut Errors) {
    const NOT_INLINE: &str = "may not be specified in the context of inline volumes";
    e.check(spec.claim_ref()).forbidden(NOT_INLINE);
    e.check(spec.capacity()).forbidden(NOT_INLINE);
    e.check(spec.csi()).required_because("has to be specified in the context of inline volumes");
    e.check(spec.access_modes()).required();
    claim::access_modes(spec.access_modes(), e);
    if !spec.persistent_volume_reclaim_policy().is_any(&["", "Retain"]) {
        e.forbidden(
            spec.persistent_volume_reclaim_policy(),
            "may only be Retain in the context of inline volumes",
        );
    }
    e.check(spec.node_affinity()).forbidden(NOT_INLINE);
    source(spec, "", e);
    e.check(spec.storage_class_name()).forbidden(NOT_INLINE);
    if spec.volume_mode().opt().is_some_and(|mode| mode != "Filesystem") {
        e.forbidden(
            spec.volume_mode(),
            "may not specify volumeMode other than Filesystem in the context of inline volumes",
        );
    }
}

/// Whether the source takes mount options from the deprecated annotation.
fn takes_annotated_options(spec: PersistentVolumeSpec<'_>) -> bool {
    let others = [
        spec.csi().node(),
        spec.fc().node(),
        spec.flex_volume().node(),
        spec.flocker().node(),
        spec.host_path().node(),
        spec.local().node(),
        spec.portworx_volume().node(),
        spec.scale_io().node(),
        spec.storageos().node(),
    ];
    !others.iter().any(|source| source.is_set())
}

fn source(spec: PersistentVolumeSpec<'_>, name: &str, e: &mut Errors) {
    let sources = Union::new(ONLY_ONE_SOURCE, e)
        .member(spec.host_path(), disks::host_path)
        .member(spec.gce_persistent_disk(), disks::gce)
        .member(spec.aws_elastic_block_store(), disks::aws)
        .member(spec.glusterfs(), |gluster, e| {
            disks::required(&[gluster.endpoints(), gluster.path()], e);
            let namespace = gluster.endpoints_namespace();
            if namespace.opt() == Some("") {
                e.invalid(namespace, "if the endpointnamespace is set, it must be a valid namespace name");
            } else {
                e.check(namespace).format(Format::DnsLabel);
            }
        })
        .member(spec.flocker(), disks::flocker)
        .member(spec.nfs(), disks::nfs)
        .member(spec.rbd().cast(), disks::rbd)
        .member(spec.quobyte(), disks::quobyte)
        .member_called("cephFS", spec.cephfs().cast(), disks::ceph)
        .member(spec.iscsi(), |source, e| iscsi(source, name, e))
        .member(spec.cinder(), |cinder, e| {
            disks::required(&[cinder.volume_id()], e);
            if let Some(secret) = cinder.secret_ref().given() {
                disks::required(&[secret.name(), secret.namespace()], e);
            }
        })
        .member(spec.fc(), disks::fibre_channel)
        .tolerated(spec.flex_volume().cast(), disks::flex)
        .member(spec.azure_file(), |share, e| {
            disks::required(&[share.secret_name(), share.share_name()], e);
            e.check(share.secret_namespace()).optional().not_empty();
        })
        .member(spec.vsphere_volume(), |disk, e| disks::required(&[disk.volume_path()], e))
        .member(spec.photon_persistent_disk(), |disk, e| disks::required(&[disk.pd_id()], e))
        .member(spec.portworx_volume(), |disk, e| disks::required(&[disk.volume_id()], e))
        .member(spec.azure_disk(), disks::azure)
        .member(spec.scale_io().cast(), disks::scale_io)
        .member(spec.local(), |local, e| {
            disks::required(&[local.path()], e);
            e.no_backsteps(local.path());
            e.check(spec.node_affinity()).required_because("Local volume requires node affinity");
        })
        .member(spec.storageos(), |source, e| {
            disks::storage_os(source.cast(), e);
            if let Some(secret) = source.secret_ref().given() {
                disks::required(&[secret.namespace()], e);
            }
        })
        .member(spec.csi(), csi);
    if !sources.is_taken() {
        e.required(spec, "must specify a volume type");
    }
}

fn iscsi(source: ISCSIPersistentVolumeSource<'_>, name: &str, e: &mut Errors) {
    let portal = source.target_portal();
    if !disks::fits_interface_name(name, source.cast()) {
        e.invalid_value(sibling(portal, "targetportal"), portal, disks::LONG_INTERFACE_NAME);
    }
    disks::iscsi(source.cast(), "must be valid format", e);
    disks::secret_name(source.secret_ref().cast(), e);
}

fn csi(csi: CSIPersistentVolumeSource<'_>, e: &mut Errors) {
    disks::driver_name(csi.driver(), e);
    e.check(csi.volume_handle()).required();
    // Kubernetes does not validate `nodeStageSecretRef`.
    let secrets = [
        csi.controller_publish_secret_ref(),
        csi.controller_expand_secret_ref(),
        csi.node_publish_secret_ref(),
        csi.node_expand_secret_ref(),
    ];
    for secret in secrets.into_iter().filter(|secret| secret.is_set()) {
        e.check(secret.name()).required().format(Format::DnsSubdomain);
        e.check(secret.namespace()).required().format(Format::DnsLabel);
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = PersistentVolume<'a>;
    type Mut<'a> = PersistentVolumeMut<'a>;
    const RESETS: &'static [&'static str] = &["spec"];

    /// Keeps the time of the last change of phase, unless the writer sets it.
    fn prepare(mut volume: PersistentVolumeMut<'_>, old: PersistentVolume<'_>, cx: &Context<'_>) {
        let mut status = volume.status();
        let old = old.status();
        let time = status.read().last_phase_transition_time();
        if status.read().phase().same(old.phase()) {
            if !time.is_set() {
                status.last_phase_transition_time().copy_from(old.last_phase_transition_time());
            }
        } else if !time.is_set() || time.same(old.last_phase_transition_time()) {
            status.last_phase_transition_time().set(cx.now);
        }
    }

    /// Kubernetes accepts any status.
    fn validate(_: PersistentVolume<'_>, _: PersistentVolume<'_>, _: &Context<'_>, _: &mut Errors) {}
}
