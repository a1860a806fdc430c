//! The order of the writes. Controllers act on each write at once:
//!
//! - They fill a new namespace with a service account and a certificate, so those return with it.
//! - The garbage collector deletes an object whose owners are missing, and an owner's controller replaces missing
//!   dependents. So an owner returns together with its dependents.
//! - Workloads start pods, and claim empty volumes, so they come after everything that they may use.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kube_model::object::text;

use super::{Outcome, Step, rules::AUTOMATIC};
use crate::commands::backup::undo::namespace::objects::{CLAIMS, NAMESPACES, Object, SERVICES};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Namespace,
    /// The token controller deletes the Secret of a missing account.
    Account,
    Other,
    Claim,
    Service,
    /// Operators may start anything.
    Custom,
    Workload,
    Autoscaler,
}

fn rank(object: &Object) -> Rank {
    match object.path() {
        NAMESPACES => Rank::Namespace,
        "serviceaccounts" => Rank::Account,
        CLAIMS => Rank::Claim,
        SERVICES => Rank::Service,
        "deployments" | "statefulsets" | "daemonsets" | "replicasets" | "controllers" | "jobs"
        | "cronjobs" | "pods" => Rank::Workload,
        "horizontalpodautoscalers" => Rank::Autoscaler,
        _ if object.definition().is_some() => Rank::Custom,
        _ => Rank::Other,
    }
}

/// The indexes of the pending steps, in groups. Within a group, too, owners come first.
pub(super) fn groups(steps: &[Step<'_>]) -> Vec<Vec<usize>> {
    let mut pending: Vec<usize> =
        (0..steps.len()).filter(|index| steps[*index].outcome == Outcome::Pending).collect();
    pending.sort_by_key(|index| rank(steps[*index].object));
    let has_namespace = pending.first().is_some_and(|index| rank(steps[*index].object) == Rank::Namespace);
    let is_first = |index: &mut usize| {
        let object = steps[*index].object;
        has_namespace
            && (rank(object) == Rank::Namespace || AUTOMATIC.contains(&(object.path(), object.name())))
    };
    let mut groups: Vec<Vec<usize>> = vec![pending.extract_if(.., is_first).collect()];

    let uids: BTreeSet<&str> = pending.iter().map(|index| steps[*index].object.uid()).collect();
    let mut dependents = BTreeMap::<&str, Vec<usize>>::new();
    let mut missing_owners = BTreeMap::new();
    for &index in &pending {
        let owners = steps[index].object.owners().iter().map(|owner| text(owner, "uid"));
        for uid in owners.filter(|uid| uids.contains(uid)) {
            dependents.entry(uid).or_default().push(index);
            *missing_owners.entry(index).or_insert(0_usize) += 1;
        }
    }
    pending.retain(|index| !missing_owners.contains_key(index));
    for root in pending {
        let mut group = Vec::new();
        let mut queue = VecDeque::from([root]);
        while let Some(index) = queue.pop_front() {
            group.push(index);
            for dependent in dependents.remove(steps[index].object.uid()).unwrap_or_default() {
                match missing_owners.remove(&dependent) {
                    Some(count @ 2..) => _ = missing_owners.insert(dependent, count - 1),
                    _ => queue.push_back(dependent),
                }
            }
        }
        groups.push(group);
    }
    // These own each other.
    groups.push(missing_owners.into_keys().collect());
    groups.retain(|group| !group.is_empty());
    groups
}
