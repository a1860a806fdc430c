//! What a namespace that is being deleted still holds, and the conditions that tell its users.

use std::collections::BTreeMap;

use kube_json::{Value, json};
use kube_model::{clock::Moment, status::Status};

/// The result of one attempt to delete objects.
#[derive(Debug, Default)]
pub(super) struct Remains {
    /// The number of objects of each resource that has any.
    pub(super) objects: BTreeMap<String, usize>,
    /// The number of objects that have each finalizer.
    pub(super) finalizers: BTreeMap<String, usize>,
    /// Why the objects of some resources could not be deleted.
    pub(super) refusals: Vec<Status>,
    /// Why there may be resources that are unknown.
    pub(super) undefined: Option<Status>,
}

impl Remains {
    /// Whether the namespace is known to be empty.
    pub(super) fn is_nothing(&self) -> bool {
        self.objects.is_empty() && self.failure().is_none()
    }

    pub(super) fn failure(&self) -> Option<&Status> {
        self.undefined.as_ref().or(self.refusals.first())
    }

    /// The namespace with these conditions. `None` if it has them already.
    pub(super) fn applied_to(&self, namespace: &Value, now: Moment) -> Option<Value> {
        let old = namespace["status"]["conditions"].as_array().map_or(&[][..], Vec::as_slice);
        let mut conditions = old.to_vec();
        for mut new in self.conditions() {
            let index = old.iter().position(|old| old["type"] == new["type"]);
            let unchanged = index.map(|index| &old[index]).filter(|old| old["status"] == new["status"]);
            new["lastTransitionTime"] =
                unchanged.map_or_else(|| now.text().into(), |old| old["lastTransitionTime"].clone());
            match index {
                Some(index) => conditions[index] = new,
                None => conditions.push(new),
            }
        }
        (conditions != old).then(|| {
            let mut changed = namespace.clone();
            changed["status"]["conditions"] = conditions.into();
            changed
        })
    }

    fn conditions(&self) -> [Value; 5] {
        let undefined = self.undefined.as_ref().map(|status| status.message.clone());
        let mut refusals: Vec<&str> = self.refusals.iter().map(|status| status.message.as_str()).collect();
        refusals.sort_unstable();
        let refused = listed(
            &format!("Failed to delete all resource types, {} remaining", refusals.len()),
            refusals.into_iter().map(str::to_owned),
        );
        let objects = listed(
            "Some resources are remaining",
            self.objects.iter().map(|(name, count)| format!("{name} has {count} resource instances")),
        );
        let finalizers = listed(
            "Some content in the namespace has finalizers remaining",
            self.finalizers.iter().map(|(name, count)| format!("{name} in {count} resource instances")),
        );
        [
            condition(
                "NamespaceDeletionDiscoveryFailure",
                undefined.map(|message| ("DiscoveryFailed", message)),
                ("ResourcesDiscovered", "All resources successfully discovered"),
            ),
            condition(
                "NamespaceDeletionGroupVersionParsingFailure",
                None,
                ("ParsedGroupVersions", "All legacy kube types successfully parsed"),
            ),
            condition(
                "NamespaceDeletionContentFailure",
                refused.map(|message| ("ContentDeletionFailed", message)),
                ("ContentDeleted", "All content successfully deleted, may be waiting on finalization"),
            ),
            condition(
                "NamespaceContentRemaining",
                objects.map(|message| ("SomeResourcesRemain", message)),
                ("ContentRemoved", "All content successfully removed"),
            ),
            condition(
                "NamespaceFinalizersRemaining",
                finalizers.map(|message| ("SomeFinalizersRemain", message)),
                ("ContentHasNoFinalizers", "All content-preserving finalizers finished"),
            ),
        ]
    }
}

fn listed(title: &str, items: impl Iterator<Item = String>) -> Option<String> {
    let items: Vec<String> = items.collect();
    (!items.is_empty()).then(|| format!("{title}: {}", items.join(", ")))
}

/// `problem` and `otherwise` have a reason and a message.
fn condition(kind: &str, problem: Option<(&str, String)>, otherwise: (&str, &str)) -> Value {
    let (status, (reason, message)) = match &problem {
        Some((reason, message)) => ("True", (*reason, message.as_str())),
        None => ("False", otherwise),
    };
    json!({"type": kind, "status": status, "reason": reason, "message": message})
}
