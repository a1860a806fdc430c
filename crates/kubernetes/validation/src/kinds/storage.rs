//! The kinds of the group `storage.k8s.io`.

use kube_model::served::Storage;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Storage) -> Entry {
    match served {
        Storage::CSIDriver => earlier::object(
            "storage.k8s.io",
            "csidrivers",
            Rules::named(Format::DnsSubdomain).conditional().returned(),
        ),
        Storage::CSINode => earlier::object(
            "storage.k8s.io",
            "csinodes",
            Rules::named(Format::DnsSubdomain).resets(&["status"]).conditional().returned(),
        ),
        Storage::CSINodeStatus => {
            earlier::part("status", "storage.k8s.io", "csinodes", &["metadata", "spec"])
        }
        Storage::CSIStorageCapacity => earlier::object(
            "storage.k8s.io",
            "csistoragecapacities",
            Rules::named(Format::DnsSubdomain).conditional(),
        ),
        Storage::StorageClass => {
            earlier::object("storage.k8s.io", "storageclasses", Rules::named(Format::DnsSubdomain).returned())
        }
        Storage::VolumeAttachment => earlier::object(
            "storage.k8s.io",
            "volumeattachments",
            Rules::named(Format::DnsSubdomain).resets(&["status"]).conditional().returned(),
        ),
        Storage::VolumeAttachmentStatus => {
            earlier::part("status", "storage.k8s.io", "volumeattachments", &["metadata", "spec"])
        }
        Storage::VolumeAttributesClass => earlier::object(
            "storage.k8s.io",
            "volumeattributesclasses",
            Rules::named(Format::DnsSubdomain).returned(),
        ),
    }
}
