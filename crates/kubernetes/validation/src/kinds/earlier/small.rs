//! Kinds with few rules.

use kube_model::{object::text, status::Cause};

use super::{Kind, fixed};

pub(super) const STORAGE_CLASSES: Kind = Kind {
    check: |class, old, causes| {
        if text(class, "provisioner").is_empty() {
            causes.push(Cause::required("provisioner", ""));
        }
        for part in ["provisioner", "parameters", "reclaimPolicy", "volumeBindingMode"] {
            fixed(class, old, part, causes);
        }
    },
    ..Kind::PLAIN
};
