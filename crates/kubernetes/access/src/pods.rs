//! The containers of a pod, the resources that they need together, and the class of a volume claim.

use std::collections::BTreeMap;

use kube_model::{
    api::core_v1::{Container, PersistentVolumeClaim, PodSpec, ResourceRequirements},
    quantity::written,
    view::{Map, Quantity, View},
};

/// Quantities in billionths, by the name of their resource.
pub(crate) type Amounts<'a> = BTreeMap<&'a str, i128>;

/// Init containers, containers and ephemeral containers, in this order.
pub(crate) fn containers(spec: PodSpec<'_>) -> impl Iterator<Item = Container<'_>> {
    let ephemeral = spec.ephemeral_containers().iter().map(View::cast);
    spec.init_containers().iter().chain(spec.containers()).chain(ephemeral)
}

/// Negative quantities, which an earlier release could store, count as zero.
pub(crate) fn amounts<'a>(given: Map<'a, Quantity<'a>>) -> Amounts<'a> {
    given.iter().map(|(name, amount)| (name, amount.get().max(0))).collect()
}

/// Formats an amount that was calculated. Bytes get a binary unit if that is shorter.
pub(crate) fn shown(resource: &str, amount: i128) -> String {
    let decimal = written(amount, "1");
    let binary = written(amount, "1Mi");
    let is_bytes =
        resource.ends_with("memory") || resource.ends_with("storage") || resource.contains("hugepages-");
    if is_bytes && binary.len() < decimal.len() { binary } else { decimal }
}

/// Selects the requests or the limits in `resources`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    Requests,
    Limits,
}

impl Part {
    pub(crate) fn of(self, resources: ResourceRequirements<'_>) -> Map<'_, Quantity<'_>> {
        match self {
            Part::Requests => resources.requests(),
            Part::Limits => resources.limits(),
        }
    }

    /// The peak that a pod needs at any one time, without its overhead. Pod-level resources take precedence.
    pub(crate) fn total(self, spec: PodSpec<'_>) -> Amounts<'_> {
        // Init containers run one at a time before the other containers, alongside the sidecars that have started.
        let mut running = Amounts::new();
        let mut max = Amounts::new();
        let first = spec.init_containers().iter().map(|own| (own, own.restart_policy() == "Always"));
        for (container, stays) in first.chain(spec.containers().iter().map(|own| (own, true))) {
            for (name, amount) in amounts(self.of(container.resources())) {
                let together = running.get(name).copied().unwrap_or_default() + amount;
                max.entry(name).and_modify(|max| *max = together.max(*max)).or_insert(together);
                if stays {
                    running.insert(name, together);
                }
            }
        }
        max.extend(amounts(self.of(spec.resources())));
        max
    }

    /// Like [`Part::total`], plus the runtime's overhead. A resource without a limit stays unlimited.
    pub(crate) fn total_with_overhead(self, spec: PodSpec<'_>) -> Amounts<'_> {
        let mut total = self.total(spec);
        for (name, amount) in amounts(spec.overhead()) {
            if self == Part::Requests || total.get(name).is_some_and(|limit| *limit > 0) {
                *total.entry(name).or_default() += amount;
            }
        }
        total
    }
}

/// Whether a pod has neither requests nor limits of CPU and memory.
pub(crate) fn is_best_effort(spec: PodSpec<'_>) -> bool {
    let mut all = [Part::Requests, Part::Limits].into_iter().flat_map(|part| part.total(spec));
    !all.any(|(name, amount)| matches!(name, "cpu" | "memory") && amount > 0)
}

/// The annotation that named the class of a volume claim before there was a field for it.
pub(crate) const STORAGE_CLASS: &str = "volume.beta.kubernetes.io/storage-class";

/// The storage class of a claim; empty if it has none. The annotation takes precedence.
pub(crate) fn storage_class(claim: PersistentVolumeClaim<'_>) -> &str {
    claim.metadata().annotations().get(STORAGE_CLASS).opt().unwrap_or(claim.spec().storage_class_name().get())
}

#[cfg(test)]
mod tests {
    use kube_json::json;
    use kube_model::quantity::ONE;

    use super::*;

    #[test]
    fn sidecars_run_beside_later_containers() {
        let one = |policy: &str, cpu: &str| json!({"restartPolicy": policy, "resources": {"requests": {"cpu": cpu}}});
        let cpu = |first: kube_json::Value| {
            let spec = json!({"containers": [one("", "1"), one("", "1")], "initContainers": first, "overhead": {"cpu": "10"}});
            assert!(Part::Limits.total_with_overhead(PodSpec::of(&spec)).is_empty());
            Part::Requests.total_with_overhead(PodSpec::of(&spec))["cpu"] / ONE
        };
        assert_eq!(cpu(json!([one("", "1")])), 12);
        assert_eq!(cpu(json!([one("", "5"), one("Always", "1")])), 15);
        assert_eq!(cpu(json!([one("Always", "1"), one("", "5")])), 16);
        assert_eq!(cpu(json!([one("Always", "1")])), 13);
    }
}
