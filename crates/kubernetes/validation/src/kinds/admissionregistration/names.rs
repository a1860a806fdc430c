//! The names of policies, bindings and configurations of webhooks.

use crate::prelude::*;

/// Marks the objects that kube-apiserver loads from files. An object from the API must not pass for one of them.
const STATIC_SUFFIX: &str = ".static.k8s.io";

pub(super) fn validate(name: Text<'_>, e: &mut Errors) {
    let why = format!(
        "names ending with {STATIC_SUFFIX:?} are reserved for static manifest-based configurations and cannot be managed via the API"
    );
    e.check(name).that(!name.get().ends_with(STATIC_SUFFIX), why);
}
