//! Where a container sees volumes: as directories, or as block devices.

use std::collections::BTreeSet;

use kube_model::api::core_v1::{Container, VolumeMount};

use super::Scope;
use crate::prelude::*;

pub(super) fn validate(container: Container<'_>, scope: &Scope<'_>, e: &mut Errors) {
    let mounts = container.volume_mounts();
    let devices = container.volume_devices();
    let (device_names, device_paths): (BTreeSet<&str>, BTreeSet<&str>) =
        devices.iter().map(|device| (device.name().get(), device.device_path().get())).unzip();
    let mut mount_names = BTreeSet::new();
    let mut mount_paths = BTreeSet::new();
    for mount in mounts {
        let name = mount.name();
        let path = mount.mount_path();
        mount_names.insert(name.get());
        e.check(name).required();
        if !scope.volumes.contains_key(name.get()) {
            e.not_found(name);
        }
        e.check(path).required();
        e.check(path).that(mount_paths.insert(path.get()), "must be unique");
        e.check(name).that(!device_names.contains(name.get()), "must not already exist in volumeDevices");
        e.check(path)
            .that(!device_paths.contains(path.get()), "must not already exist as a path in volumeDevices");
        options(mount, container, e);
    }
    let mut names = BTreeSet::new();
    let mut paths = BTreeSet::new();
    for device in devices {
        let name = device.name();
        let path = device.device_path();
        e.check(name).required();
        e.check(name).that(names.insert(name.get()), "must be unique");
        match scope.volumes.get(name.get()) {
            None => e.not_found(name),
            Some(volume) if volume.persistent_volume_claim().is_set() || volume.ephemeral().is_set() => {}
            Some(_) => {
                e.invalid(
                    name,
                    "can only use volume source type of PersistentVolumeClaim or Ephemeral for block mode",
                );
            }
        }
        e.check(path).required();
        e.check(path).that(!paths.contains(path.get()), "must be unique");
        if e.check(path)
            .that(!path.get().split('/').any(|part| part == ".."), "can not contain backsteps ('..')")
            .ok()
        {
            paths.insert(path.get());
        }
        e.check(name).that(!mount_names.contains(name.get()), "must not already exist in volumeMounts");
        e.check(path)
            .that(!mount_paths.contains(path.get()), "must not already exist as a path in volumeMounts");
    }
}

fn options(mount: VolumeMount<'_>, container: Container<'_>, e: &mut Errors) {
    // For most errors about mount options, the path omits the index of the mount.
    let list = container.volume_mounts().field_path();
    let unnumbered = mount.at(&list);
    if let Some(path) = unnumbered.sub_path().given() {
        e.descending_path(path);
    }
    if let Some(path) = unnumbered.sub_path_expr().given() {
        e.check(mount.sub_path_expr())
            .that(!mount.sub_path().is_set(), "subPathExpr and subPath are mutually exclusive");
        e.descending_path(path);
    }
    if let Some(propagation) = unnumbered.mount_propagation().given() {
        e.check(propagation).one_of(&["Bidirectional", "HostToContainer", "None"]);
        if propagation == "Bidirectional" && !container.security_context().privileged().get() {
            e.forbidden(
                propagation,
                "Bidirectional mount propagation is available only to privileged containers",
            );
        }
    }
    if let Some(recursive) = unnumbered.recursive_read_only().given()
        && e.check(recursive).one_of(&["Disabled", "Enabled", "IfPossible"]).ok()
        && recursive != "Disabled"
    {
        if !mount.read_only().get() {
            e.forbidden(recursive, "may only be specified when readOnly is true");
        }
        if mount.mount_propagation().opt().is_some_and(|propagation| propagation != "None") {
            e.forbidden(recursive, "may only be specified when mountPropagation is None or not specified");
        }
    }
}
