//! The kinds of the group `storage.k8s.io`.

mod attachment;
mod classes;
mod csi;

use kube_model::served::Storage;

use crate::prelude::*;

pub(super) fn strategy(served: Storage) -> Entry {
    match served {
        Storage::CSIDriver => object::<csi::Drivers>(),
        Storage::CSINode => object::<csi::Nodes>(),
        Storage::CSINodeStatus => subresource::<csi::NodeStatus>(),
        Storage::CSIStorageCapacity => object::<csi::Capacities>(),
        Storage::StorageClass => object::<classes::StorageClasses>(),
        Storage::VolumeAttachment => object::<attachment::Attachments>(),
        Storage::VolumeAttachmentStatus => subresource::<attachment::Status>(),
        Storage::VolumeAttributesClass => object::<classes::VolumeAttributesClasses>(),
    }
}
