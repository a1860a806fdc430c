//! Sources of volumes that are disks or file systems, on the node or in the network.

use kube_model::api::core_v1::{
    AWSElasticBlockStoreVolumeSource, AzureDiskVolumeSource, CephFSVolumeSource, FCVolumeSource,
    FlexVolumeSource, FlockerVolumeSource, GCEPersistentDiskVolumeSource, HostPathVolumeSource,
    ISCSIVolumeSource, LocalObjectReference, NFSVolumeSource, QuobyteVolumeSource, RBDVolumeSource,
    ScaleIOVolumeSource, StorageOSVolumeSource,
};

use crate::{kinds::core::union::sibling, prelude::*};

pub(crate) const LONG_INTERFACE_NAME: &str = "Total length of <volume name>:<iscsi.targetPortal> must be under 64 characters if iscsi.initiatorName is specified.";
const INTERFACE_NAME_BYTES_MAX: usize = 64;
pub(crate) const DRIVER_NAME_BYTES_MAX: usize = 63;
const TENANT_BYTES_MAX: usize = 64;
const HOST_PATH_TYPES: [&str; 8] =
    ["", "BlockDevice", "CharDevice", "Directory", "DirectoryOrCreate", "File", "FileOrCreate", "Socket"];

pub(crate) fn required(fields: &[Text<'_>], e: &mut Errors) {
    for field in fields {
        e.check(*field).required();
    }
}

pub(crate) fn secret_name(secret: LocalObjectReference<'_>, e: &mut Errors) {
    if secret.is_set() {
        e.check(secret.name()).required();
    }
}

/// Validates the name of a CSI driver: a domain, in which capitals are allowed.
pub(crate) fn driver_name(name: Text<'_>, e: &mut Errors) {
    let domain = Format::Own(|name| Format::DnsSubdomain.problems(&name.to_lowercase()));
    e.check(name).required().max_bytes(DRIVER_NAME_BYTES_MAX).format(domain);
}

pub(crate) fn host_path(source: HostPathVolumeSource<'_>, e: &mut Errors) {
    if e.check(source.path()).required().ok() {
        e.no_backsteps(source.path());
        e.check(source.r#type()).one_of(&HOST_PATH_TYPES);
    }
}

pub(crate) fn gce(disk: GCEPersistentDiskVolumeSource<'_>, e: &mut Errors) {
    let path = sibling(disk, "persistentDisk");
    let disk = disk.at(&path);
    e.check(disk.pd_name()).required();
    e.check(disk.partition()).optional().between(1, 255);
}

pub(crate) fn aws(disk: AWSElasticBlockStoreVolumeSource<'_>, e: &mut Errors) {
    e.check(disk.volume_id()).required();
    e.check(disk.partition()).optional().between(1, 255);
}

pub(crate) fn nfs(nfs: NFSVolumeSource<'_>, e: &mut Errors) {
    required(&[nfs.server(), nfs.path()], e);
    e.check(nfs.path()).that(nfs.path().get().starts_with('/'), "must be an absolute path");
}

/// `unknown_form` is the error for a name that has none of the three forms.
pub(crate) fn iscsi(iscsi: ISCSIVolumeSource<'_>, unknown_form: &str, e: &mut Errors) {
    let name = |name: Text<'_>, e: &mut Errors| match is_iscsi_name(name.get()) {
        Some(true) => {}
        Some(false) => e.invalid(name, "must be valid format"),
        None => e.invalid(name, unknown_form),
    };
    e.check(iscsi.target_portal()).required();
    if e.check(iscsi.iqn()).required().ok() {
        name(iscsi.iqn(), e);
    }
    e.check(iscsi.lun()).between(0, 255);
    if iscsi.chap_auth_discovery().get() || iscsi.chap_auth_session().get() {
        e.check(iscsi.secret_ref()).required();
    }
    if let Some(initiator) = iscsi.initiator_name().given() {
        name(initiator.at(&sibling(initiator, "initiatorname")), e);
    }
}

/// A volume with its own initiator gets an interface that is named after the volume and its portal.
pub(crate) fn fits_interface_name(volume: &str, iscsi: ISCSIVolumeSource<'_>) -> bool {
    !iscsi.initiator_name().is_set()
        || volume.len() + 1 + iscsi.target_portal().get().len() <= INTERFACE_NAME_BYTES_MAX
}

/// Whether a name that starts with `iqn`, `eui` or `naa` has the form that the prefix implies.
fn is_iscsi_name(name: &str) -> Option<bool> {
    let identifier = |rest: &str, length: usize| {
        let digits = rest.char_indices().nth(1).map_or("", |(at, _)| &rest[at..]);
        digits.len() == length && digits.bytes().all(|c| c.is_ascii_alphanumeric())
    };
    match name.split_at_checked(3)? {
        ("eui", rest) => Some(identifier(rest, 16)),
        ("naa", rest) => Some(identifier(rest, 32)),
        ("iqn", _) => {
            // The qualified name may start anywhere, but none of these characters may occur after that point.
            let tail = name.rsplit(|c: char| ",;*&$|".contains(c) || c.is_ascii_whitespace()).next()?;
            Some(tail.match_indices("iqn.").take(8).any(|(at, _)| is_qualified(&tail[at + 4..])))
        }
        _ => None,
    }
}

/// `2001-04.com.example:disk`
fn is_qualified(name: &str) -> bool {
    let Some((date, rest)) = name.split_at_checked(8) else { return false };
    let is_date = date
        .bytes()
        .zip(*b"0000-00.")
        .all(|(c, form)| if form == b'0' { c.is_ascii_digit() } else { c == form });
    let is_authority =
        |text: &str| text.bytes().all(|c| c.is_ascii_alphanumeric() || matches!(c, b'-' | b'.'));
    is_date
        && rest.split_once(':').is_some_and(|(authority, own)| {
            !authority.is_empty() && is_authority(authority) && !own.is_empty()
        })
}

pub(crate) fn flocker(flocker: FlockerVolumeSource<'_>, e: &mut Errors) {
    let name = flocker.dataset_name();
    match (name.is_set(), flocker.dataset_uuid().is_set()) {
        (false, false) => e.required(flocker, "one of datasetName and datasetUUID is required"),
        (true, true) => e.invalid_value(
            flocker,
            "resource",
            "datasetName and datasetUUID can not be specified simultaneously",
        ),
        _ => {}
    }
    e.check(name).that(!name.get().contains('/'), "must not contain '/'");
}

pub(crate) fn rbd(rbd: RBDVolumeSource<'_>, e: &mut Errors) {
    e.check(rbd.monitors()).required();
    e.check(rbd.image()).required();
}

pub(crate) fn ceph(ceph: CephFSVolumeSource<'_>, e: &mut Errors) {
    e.check(ceph.monitors()).required();
}

pub(crate) fn quobyte(quobyte: QuobyteVolumeSource<'_>, e: &mut Errors) {
    const FORM: &str = "must be a host:port pair or multiple pairs separated by commas";
    let registry = quobyte.registry();
    if registry.is_set() && quobyte.tenant().get().len() > TENANT_BYTES_MAX {
        e.required(quobyte.tenant(), "must be a UUID and may not exceed a length of 64 characters");
    } else {
        e.check(registry).required_because(FORM).that(registry.get().split(',').all(is_host_and_port), FORM);
    }
    e.check(quobyte.volume()).required();
}

fn is_host_and_port(address: &str) -> bool {
    let Some((host, port)) = address.rsplit_once(':') else { return false };
    let bracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    !port.contains(['[', ']'])
        && bracketed.map_or(!host.contains([':', '[', ']']), |host| !host.contains(['[', ']']))
}

pub(crate) fn fibre_channel(channel: FCVolumeSource<'_>, e: &mut Errors) {
    let targets = channel.target_wwns();
    match (targets.is_set(), channel.wwids().is_set()) {
        (false, false) => e.required(targets, "must specify either targetWWNs or wwids, but not both"),
        (true, true) => e.invalid(targets, "targetWWNs and wwids can not be specified simultaneously"),
        _ => {}
    }
    if targets.is_set() {
        e.check(channel.lun()).required_because("lun is required if targetWWNs is specified").between(0, 255);
    }
}

pub(crate) fn flex(flex: FlexVolumeSource<'_>, e: &mut Errors) {
    e.check(flex.driver()).required();
    for (key, value) in flex.options() {
        let domain = format!(".{}", key.split('/').next().unwrap_or(key).to_lowercase());
        if domain.ends_with(".kubernetes.io") || domain.ends_with(".k8s.io") {
            e.invalid_value(value, key, "kubernetes.io and k8s.io namespaces are reserved");
        }
    }
}

pub(crate) fn azure(disk: AzureDiskVolumeSource<'_>, e: &mut Errors) {
    required(&[disk.disk_name(), disk.disk_uri()], e);
    e.check(disk.caching_mode()).one_of(&["None", "ReadOnly", "ReadWrite"]);
    e.check(disk.kind()).one_of(&["Dedicated", "Managed", "Shared"]);
    let (start, form) = if disk.kind() == "Managed" {
        (
            "/subscriptions/",
            "/subscriptions/{sub-id}/resourcegroups/{group-name}/providers/microsoft.compute/disks/{disk-id}",
        )
    } else {
        ("https://", "https://{account-name}.blob.core.windows.net/{container-name}/{disk-name}.vhd")
    };
    if !disk.disk_uri().get().starts_with(start) {
        e.unsupported(disk.disk_uri(), &[form]);
    }
}

pub(crate) fn storage_os(source: StorageOSVolumeSource<'_>, e: &mut Errors) {
    e.check(source.volume_name()).required().format(Format::DnsLabel);
    e.check(source.volume_namespace()).optional().format(Format::DnsLabel);
    secret_name(source.secret_ref(), e);
}

pub(crate) fn scale_io(source: ScaleIOVolumeSource<'_>, e: &mut Errors) {
    required(&[source.gateway(), source.system(), source.volume_name()], e);
}
