//! The kinds of the group `storagemigration.k8s.io`.

mod migration;

use kube_model::served::Storagemigration;

use crate::prelude::*;

pub(super) fn strategy(served: Storagemigration) -> Entry {
    match served {
        Storagemigration::StorageVersionMigration => object::<migration::Migrations>(),
        Storagemigration::StorageVersionMigrationStatus => subresource::<migration::Status>(),
    }
}
