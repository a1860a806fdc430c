//! The descriptions that `kubectl explain` shows: our own for the fields that every object has, and in released
//! packages those of Kubernetes for all built-in types.
//!
//! The conformance suite prescribes the first words for `apiVersion`, `metadata` and `creationTimestamp`.

use std::{collections::BTreeMap, sync::LazyLock};

use kube_json::Value;

use crate::tables::rows;

/// Each text as JSON, by type and field. That of a type has an empty field.
static PUBLISHED: LazyLock<BTreeMap<(&str, &str), &str>> = LazyLock::new(|| {
    let table = include_str!(concat!(env!("OUT_DIR"), "/descriptions.tsv"));
    rows(table).map(|row| ((row.get(0), row.get(1)), row.get(2))).collect()
});

/// Kubernetes' description of a field, or with an empty name of a type, if this build has them.
pub(super) fn published(owner: &'static str, field: &'static str) -> Option<Value> {
    serde_json::from_str(PUBLISHED.get(&(owner, field))?).ok()
}

pub(super) const API_VERSION: &str =
    "APIVersion defines the group and version in which the object is written, such as apps/v1.";
pub(super) const KIND: &str = "The type of the object, such as Deployment.";
pub(super) const METADATA: &str = "Standard object's metadata, such as its name, labels and owners.";

/// The description of a field of `ObjectMeta`.
pub(super) fn of_metadata(field: &str) -> Option<&'static str> {
    Some(match field {
        "annotations" => "Strings that tools attach to the object. Selectors ignore them.",
        "creationTimestamp" => {
            "CreationTimestamp is a timestamp that the server sets once, when it first stores the object."
        }
        "deletionGracePeriodSeconds" => "How long a deleted object has to shut down. The server sets it.",
        "deletionTimestamp" => {
            "Set by the server when the object has been deleted, but cannot be removed yet."
        }
        "finalizers" => {
            "Clean-up that controllers still have to do. A deleted object stays until this list is empty."
        }
        "generateName" => {
            "If there is no name, the server generates one from this prefix and a random suffix."
        }
        "generation" => "Counts the changes of the desired state. The server sets it.",
        "labels" => "Keys and values by which selectors find the object.",
        "managedFields" => "Which client has set which field, for server-side apply.",
        "name" => "Unique among the objects of this resource in a namespace. It cannot change.",
        "namespace" => "Where the object belongs; empty for cluster-scoped resources. It cannot change.",
        "ownerReferences" => "The garbage collector deletes the object when all of these are gone.",
        "resourceVersion" => {
            "Changes with each write. An update with an older version is refused as a conflict."
        }
        "selfLink" => "Deprecated, and always empty.",
        "uid" => "Distinguishes the object from earlier objects with the same name. The server sets it.",
        _ => return None,
    })
}
