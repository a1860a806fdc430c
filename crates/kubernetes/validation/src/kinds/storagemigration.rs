//! The kinds of the group `storagemigration.k8s.io`.

use kube_model::served::Storagemigration;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Storagemigration) -> Entry {
    match served {
        Storagemigration::StorageVersionMigration => earlier::object(
            "storagemigration.k8s.io",
            "storageversionmigrations",
            Rules::named(Format::DnsSubdomain).resets(&["status"]).conditional(),
        ),
        Storagemigration::StorageVersionMigrationStatus => earlier::part(
            "status",
            "storagemigration.k8s.io",
            "storageversionmigrations",
            &["metadata", "spec"],
        ),
    }
}
