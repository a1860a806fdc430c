//! The volumes of a pod, and the sources that pods and persistent volumes have in common.

pub(crate) mod disks;
pub(crate) mod files;
pub(crate) mod warnings;

use std::collections::{BTreeMap, BTreeSet};

use golang::quote;
use kube_model::api::core_v1::{CSIVolumeSource, EphemeralVolumeSource, Volume};

use super::{
    claim,
    union::{Union, sibling},
};
use crate::prelude::*;

pub(super) const ONLY_ONE_SOURCE: &str = "may not specify more than 1 volume type";

/// Returns the volumes without errors. `pod_name` is empty for a template.
pub(super) fn validate<'a>(
    volumes: List<'a, Volume<'a>>,
    pod_name: &str,
    e: &mut Errors,
) -> BTreeMap<&'a str, Volume<'a>> {
    let generated_claim = |volume: Volume<'_>| {
        (volume.ephemeral().is_set() && !pod_name.is_empty()).then(|| format!("{pod_name}-{}", volume.name()))
    };
    let generated: BTreeSet<String> = volumes.iter().filter_map(generated_claim).collect();
    let mut valid = BTreeMap::new();
    for volume in volumes {
        let before = e.len();
        let name = volume.name();
        source(volume, e);
        if let Some(claim) = generated_claim(volume).filter(|_| name.is_set()) {
            for problem in Format::DnsSubdomain.problems(&claim) {
                e.invalid(name, format!("PVC name {}: {problem}", quote(&claim)));
            }
        }
        e.check(name).required().format(Format::DnsLabel);
        if valid.contains_key(name.get()) {
            e.duplicate(name);
        }
        if e.len() == before {
            valid.insert(name.get(), volume);
        }
        let claim = volume.persistent_volume_claim().claim_name();
        if generated.contains(claim.get()) {
            e.invalid(claim, "must not reference a PVC that gets created for an ephemeral volume");
        }
    }
    valid
}

fn source(volume: Volume<'_>, e: &mut Errors) {
    Union::new(ONLY_ONE_SOURCE, e)
        .member(volume.empty_dir(), |directory, e| {
            if directory.size_limit().get() < 0 {
                e.forbidden(directory.size_limit(), "SizeLimit field must be a valid resource quantity");
            }
        })
        .member(volume.host_path(), disks::host_path)
        .member(volume.git_repo(), |git, e| {
            disks::required(&[git.repository()], e);
            e.descending_path(git.directory());
        })
        .member(volume.gce_persistent_disk(), disks::gce)
        .member(volume.aws_elastic_block_store(), disks::aws)
        .member(volume.secret(), files::secret)
        .member(volume.nfs(), disks::nfs)
        .member(volume.iscsi(), |iscsi, e| {
            disks::iscsi(iscsi, "must be valid format starting with iqn, eui, or naa", e);
            if !disks::fits_interface_name(volume.name().get(), iscsi) {
                e.invalid(volume.name(), disks::LONG_INTERFACE_NAME);
            }
        })
        .member(volume.glusterfs(), |gluster, e| disks::required(&[gluster.endpoints(), gluster.path()], e))
        .member(volume.flocker(), disks::flocker)
        .member(volume.persistent_volume_claim(), |claim, e| disks::required(&[claim.claim_name()], e))
        .member(volume.rbd(), disks::rbd)
        .member(volume.cinder(), |cinder, e| {
            disks::required(&[cinder.volume_id()], e);
            disks::secret_name(cinder.secret_ref(), e);
        })
        .member_called("cephFS", volume.cephfs(), disks::ceph)
        .member(volume.quobyte(), disks::quobyte)
        .member_called("downwarAPI", volume.downward_api(), files::downward_api)
        .member(volume.fc(), disks::fibre_channel)
        .member(volume.flex_volume(), disks::flex)
        .member(volume.config_map(), files::config_map)
        .member(volume.azure_file(), |share, e| {
            disks::required(&[share.secret_name(), share.share_name()], e);
        })
        .member(volume.vsphere_volume(), |disk, e| disks::required(&[disk.volume_path()], e))
        .member(volume.photon_persistent_disk(), |disk, e| disks::required(&[disk.pd_id()], e))
        .member(volume.portworx_volume(), |disk, e| disks::required(&[disk.volume_id()], e))
        .member(volume.azure_disk(), disks::azure)
        .member(volume.storageos(), disks::storage_os)
        .member(volume.projected(), files::projected)
        .member(volume.scale_io(), disks::scale_io)
        .member(volume.csi(), csi)
        .member(volume.ephemeral(), ephemeral)
        .member(volume.image(), |image, e| {
            disks::required(&[image.reference()], e);
            e.check(image.pull_policy()).required().one_of(&["Always", "IfNotPresent", "Never"]);
        });
}

fn csi(csi: CSIVolumeSource<'_>, e: &mut Errors) {
    disks::driver_name(csi.driver(), e);
    disks::secret_name(csi.node_publish_secret_ref(), e);
    if let Some(name) = csi.node_publish_secret_ref().name().given() {
        e.check(name.at(&csi.field_path().child("name"))).format(Format::DnsSubdomain);
    }
}

fn ephemeral(source: EphemeralVolumeSource<'_>, e: &mut Errors) {
    let template = source.volume_claim_template();
    if !e.check(template).required().ok() {
        return;
    }
    let metadata = template.metadata();
    e.annotations(metadata.annotations());
    e.labels(metadata.labels());
    let allowed = [metadata.labels().field_name(), metadata.annotations().field_name()];
    for field in metadata.members().filter(|field| !allowed.contains(&field.field_name())) {
        let is_uid = field.field_name() == metadata.uid().field_name();
        e.forbidden(if is_uid { sibling(field, "uID") } else { field.field_path() }, "cannot be set");
    }
    claim::spec(template.spec(), e);
}
