//! The `APIService` objects for the group versions that this server serves itself. Installers wait for them.

use kube_json::{Value, json};

use kube_model::{catalog::Catalog, tables::rows};

pub(crate) const GROUP: &str = "apiregistration.k8s.io";
pub(crate) const PLURAL: &str = "apiservices";
/// The label's value is `onstart` for built-in versions, which are created at startup, and `true` for versions that are
/// kept in sync with their CRDs.
pub(crate) const MANAGED: &str = "kube-aggregator.kubernetes.io/automanaged";
const PRIORITIES: &str = include_str!("../../data/priorities.tsv");
const CUSTOM_PRIORITIES: [u32; 2] = [1000, 100];

fn object(group: &str, version: &str, priorities: [u32; 2], managed: &str) -> Value {
    json!({
        "metadata": {"name": format!("{version}.{group}"), "labels": {MANAGED: managed}},
        "spec": {"group": group, "version": version, "groupPriorityMinimum": priorities[0], "versionPriority": priorities[1]},
    })
}

/// The `APIService` objects of the enabled built-in versions.
pub(crate) fn built_in(served: &Catalog) -> impl Iterator<Item = Value> {
    rows(PRIORITIES).filter_map(move |row| {
        let (version, group) = row.get(0).split_once('.')?;
        served.version(group, version)?;
        Some(object(group, version, [row.get(1).parse().ok()?, row.get(2).parse().ok()?], "onstart"))
    })
}

/// The priorities of a local group and of its version.
pub(crate) fn priorities(group: &str, version: &str) -> [i64; 2] {
    match rows(PRIORITIES).find(|row| row.get(0).split_once('.') == Some((version, group))) {
        Some(row) => [1, 2].map(|column| row.get(column).parse().unwrap_or_default()),
        // This group has no `APIService`, and comes first.
        None if group == GROUP => [i64::MAX; 2],
        None => CUSTOM_PRIORITIES.map(i64::from),
    }
}

/// The `APIService` of a version that CRDs define.
pub(crate) fn custom(group: &str, version: &str) -> Value {
    object(group, version, CUSTOM_PRIORITIES, "true")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_served_version_has_a_priority() {
        let served = Catalog::built_in();
        let groups = served.groups.iter().filter(|group| group.name != GROUP);
        assert_eq!(built_in(&served).count(), groups.map(|group| group.versions.len()).sum::<usize>());
        assert_eq!(built_in(&Catalog::default()).count(), 0);
    }
}
