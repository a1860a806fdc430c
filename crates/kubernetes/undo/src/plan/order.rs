//! The order of the writes. Controllers act on each write at once:
//!
//! - They fill a new namespace with a service account and a certificate, so those return with it.
//! - The garbage collector deletes an object whose owners are missing, and an owner's controller replaces missing
//!   dependents. So an owner returns together with its dependents.
//! - Workloads start pods, and claim empty volumes, so they come after everything that they may use.
//! - The garbage collector remembers the UIDs of deleted owners. If it sees an object before that object's owner, it
//!   examines the owner, and deletes it if the owner's own owners are among them. So such an object waits.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use backup::undo::Action;
use kube_model::object::text;

use super::{Outcome, Step, rules::AUTOMATIC};
use crate::{
    gather::States,
    objects::{CLAIMS, DEFINITIONS, NAMESPACES, Object, SERVICES},
};

/// The time until the API server and the garbage collector have seen a write.
const SEEN: Duration = Duration::from_secs(2);
/// The time until the garbage collector watches the objects of a new CRD. It looks for new resources every 30 seconds.
const DISCOVERED: Duration = Duration::from_secs(35);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Container,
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
        NAMESPACES | DEFINITIONS => Rank::Container,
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

/// A step that comes after another.
#[derive(Clone, Copy, Default)]
struct Edge {
    next: usize,
    /// Whether both are written together, unless the next one waits.
    is_together: bool,
    /// The time that the next one waits after the other, and after the first write of the plan.
    after_parent: Duration,
    after_start: Duration,
}

/// The indexes of the pending steps, in groups. Within a group, too, owners come first. Notes what each step requires.
pub(super) fn waves(steps: &mut [(&Object, Step)], states: &States) -> BTreeMap<Duration, Vec<Vec<usize>>> {
    let pending: Vec<usize> =
        (0..steps.len()).filter(|index| steps[*index].1.outcome == Outcome::PENDING).collect();
    let edges = edges(steps, &pending, states);
    let mut missing = vec![0_usize; steps.len()];
    for index in &pending {
        let (object, step) = &mut steps[*index];
        step.requires.extend(
            object
                .containers()
                .filter(|key| step.action == Action::BringBack && !states.hidden.contains(key)),
        );
    }
    for (parent, edges) in &edges {
        for edge in edges {
            missing[edge.next] += 1;
            let key = steps[*parent].1.key.clone();
            steps[edge.next].1.requires.push(key);
        }
    }
    let ranked = |index: usize| (rank(steps[index].0), index);
    let mut ready: BTreeSet<_> =
        pending.iter().filter(|index| missing[**index] == 0).map(|index| ranked(*index)).collect();
    let mut delays = vec![Duration::ZERO; steps.len()];
    let mut waves = BTreeMap::<Duration, Vec<Vec<usize>>>::new();
    while let Some((_, first)) = ready.pop_first() {
        let (mut group, mut queue, delay) = (Vec::new(), VecDeque::from([first]), delays[first]);
        while let Some(index) = queue.pop_front() {
            group.push(index);
            for &Edge { next, is_together, after_parent, after_start } in
                edges.get(&index).into_iter().flatten()
            {
                delays[next] = delays[next].max(delay + after_parent).max(after_start);
                missing[next] -= 1;
                match missing[next] {
                    0 if is_together && delays[next] == delay => queue.push_back(next),
                    0 => _ = ready.insert(ranked(next)),
                    _ => {}
                }
            }
        }
        waves.entry(delay).or_default().push(group);
    }
    // These own each other.
    let cycles: Vec<usize> = pending.into_iter().filter(|index| missing[*index] > 0).collect();
    if !cycles.is_empty() {
        waves.entry(waves.keys().last().copied().unwrap_or_default()).or_default().push(cycles);
    }
    waves
}

/// For each object that returns, the steps that need it.
fn edges(steps: &[(&Object, Step)], pending: &[usize], states: &States) -> BTreeMap<usize, Vec<Edge>> {
    let returning = pending.iter().copied().filter(|index| steps[*index].1.action == Action::BringBack);
    let by_key: BTreeMap<_, _> = returning.clone().map(|index| (&steps[index].1.key, index)).collect();
    let by_uid: BTreeMap<_, _> = returning.map(|index| (steps[index].0.uid(), index)).collect();
    let has_new_definition = |object: &Object| {
        let is_newer = |live: &Object| live.pair.create_revision > object.pair.mod_revision;
        object.definition().is_some_and(|key| states.live.get(&key).is_none_or(is_newer))
    };
    let mut edges = BTreeMap::<usize, Vec<Edge>>::new();
    for &next in pending {
        let object = steps[next].0;
        for parent in object.containers().filter_map(|key| by_key.get(&key)) {
            let is_together = AUTOMATIC.contains(&(object.path(), object.name()));
            edges.entry(*parent).or_default().push(Edge { next, is_together, ..Edge::default() });
        }
        let references = object.owners().iter().chain(object.last_claim());
        for parent in references.filter_map(|reference| by_uid.get(text(reference, "uid"))) {
            let (owner, is_owned) = (steps[*parent].0, steps[*parent].1.owners > 0);
            let mut edge = Edge { next, is_together: true, ..Edge::default() };
            // A StatefulSet would make an empty claim meanwhile, and the volume of a claim would be reclaimed.
            if object.path() != CLAIMS && object.last_claim().is_none() {
                if is_owned && owner.path() != object.path() {
                    edge.after_parent = SEEN;
                }
                if has_new_definition(owner) {
                    edge.after_start = if is_owned { DISCOVERED } else { SEEN };
                }
            }
            edges.entry(*parent).or_default().push(edge);
        }
    }
    edges
}
