//! Decides which objects are written, and in which order. This reads and writes nothing.
//!
//! Objects return with their UIDs, so that references to them hold again: those of dependents, volumes and tokens.

mod order;
mod rules;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use backup::undo::Action;
use kube_model::{catalog::Catalog, clock::Moment, object::text};

use self::rules::Obstacle;
pub(super) use self::rules::Put;
use super::{
    objects::{NAMESPACES, Object, States},
    selection::Selection,
};
use crate::fail::{Done, Failed};

/// What the user has asked for.
#[derive(Clone, Copy)]
pub(super) struct Request<'a, 'r> {
    pub(super) namespace: &'a str,
    pub(super) selection: &'a Selection,
    pub(super) actions: &'a [Action],
    pub(super) catalog: &'a Catalog,
    pub(super) now: Moment,
    /// Why the API server may be unable to read a value; `None` if it can.
    pub(super) refusal: &'r dyn Fn(&Put) -> Option<String>,
}

/// What becomes of an object that differs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// It is not written yet.
    Pending,
    Written,
    /// It, or an object that must be written with it, was changed after it was shown.
    Conflict,
    /// The store refuses a request of its size.
    TooLarge,
    /// A controller makes a new one. The old one would claim to run somewhere, or point to addresses that are gone.
    Recreated,
    /// It was already being deleted.
    WasDeleting,
    /// It was created since. Only the API server can delete it properly, with its finalizers.
    Stays,
    Blocked(Obstacle),
}

/// An object that differs.
#[derive(Debug)]
pub(super) struct Step<'a> {
    /// The earlier object, if there was one.
    pub(super) object: &'a Object,
    pub(super) kind: &'a str,
    pub(super) action: Action,
    pub(super) outcome: Outcome,
    /// The object, and the records of its addresses.
    pub(super) puts: Vec<Put>,
}

/// The objects that differ.
#[derive(Debug)]
pub(super) struct Plan<'a> {
    pub(super) steps: Vec<Step<'a>>,
    /// The indexes of the pending steps, in the order of writing. The steps of a group are written together.
    pub(super) groups: Vec<Vec<usize>>,
    /// The number of changed objects that stay, because they were not asked for.
    pub(super) kept: usize,
}

impl<'a> Plan<'a> {
    pub(super) fn new(request: &Request<'a, '_>, states: &'a States) -> Done<Plan<'a>> {
        let namespace = check_namespace(request.namespace, states)?;
        let selected = select(request, states)?;
        let mut steps = Vec::new();
        let mut add = |object: &'a Object, action, verdict: Result<Vec<Put>, Outcome>| {
            let (outcome, puts) =
                verdict.map_or_else(|outcome| (outcome, Vec::new()), |puts| (Outcome::Pending, puts));
            steps.push(Step { object, kind: object.kind(request.catalog), action, outcome, puts });
        };
        let mut kept = 0;
        let wants = |action| request.actions.contains(&action);
        for object in selected {
            match (states.earlier.get(&object.id), states.live.get(&object.id)) {
                (Some(_), None) if wants(Action::BringBack) => {
                    add(object, Action::BringBack, rules::bring_back(object, states, request.now));
                }
                (Some(_), Some(live)) => match rules::compare(object, live) {
                    Some((action, verdict)) if wants(action) => add(object, action, verdict),
                    Some((Action::ChangeBack, Ok(_))) => kept += 1,
                    _ => {}
                },
                (None, _) if wants(Action::Delete) && object.owners().is_empty() => {
                    add(object, Action::Delete, Err(Outcome::Stays));
                }
                _ => {}
            }
        }
        if !states.live.contains_key(&namespace.id) && wants(Action::BringBack) {
            add(namespace, Action::BringBack, rules::bring_back(namespace, states, request.now));
        }
        leave_out_unreadable(&mut steps, request)?;
        leave_out_orphans(&mut steps, states);
        let groups = order::groups(&steps);
        Ok(Plan { steps, groups, kept })
    }

    /// The writes that are not done yet.
    pub(super) fn puts(&self) -> impl Iterator<Item = &Put> {
        self.steps.iter().filter(|step| step.outcome == Outcome::Pending).flat_map(|step| &step.puts)
    }

    /// The writes of the objects that cannot return because the API server may be unable to read them.
    pub(super) fn refused(&self) -> impl Iterator<Item = &Put> {
        let is_refused = |step: &&Step<'_>| matches!(step.outcome, Outcome::Blocked(Obstacle::KeyMissing(_)));
        self.steps.iter().filter(is_refused).flat_map(|step| &step.puts)
    }

    pub(super) fn pending(&self) -> usize {
        self.steps.iter().filter(|step| step.outcome == Outcome::Pending).count()
    }

    /// The number of objects that should have been written, and were not.
    pub(super) fn missed(&self) -> usize {
        let is_missed = |step: &&Step<'_>| {
            matches!(step.outcome, Outcome::Blocked(_) | Outcome::Conflict | Outcome::TooLarge)
        };
        self.steps.iter().filter(is_missed).count()
    }
}

/// Returns the earlier Namespace, unless one of the two is being deleted.
fn check_namespace<'a>(name: &str, states: &'a States) -> Done<&'a Object> {
    let id = format!("{NAMESPACES}/{name}");
    let earlier = states.earlier.get(&id).ok_or_else(|| {
        Failed::new(format!("there was no namespace {name} at that moment"))
            .next("another --at or --revision; or --etcd-prefix, if the API server has one")
    })?;
    if !earlier.is_readable() {
        return Err(Failed::new(format!("the namespace {name} cannot be read: the API server may encrypt all resources"))
            .next("kubectl with `mainstay apiserver --from BACKUP --write-kubeconfig FILE --encryption-provider-config FILE`, to copy the objects"));
    }
    if earlier.is_deleting() {
        return Err(Failed::new(format!("the namespace {name} was already being deleted at that moment"))
            .next("an earlier --at or --revision; without them, the moment before the deletion is found"));
    }
    if states.live.get(&id).is_some_and(Object::is_deleting) {
        return Err(Failed::new(format!(
            "the namespace {name} is still being deleted, and so would be whatever returns into it"
        ))
        .next(format!("again after `kubectl wait --for=delete namespace/{name}`")));
    }
    Ok(earlier)
}

/// The objects in the namespace that the user has named, with their dependents: as they were, or as they are if they
/// are new.
fn select<'a>(request: &Request<'_, '_>, states: &'a States) -> Done<Vec<&'a Object>> {
    let new = states.live.values().filter(|object| !states.earlier.contains_key(&object.id));
    let all = states.earlier.values().chain(new).filter(|object| object.namespace() == request.namespace);
    let mut rest: Vec<&Object> = all.collect();
    if request.selection.0.is_empty() {
        return Ok(rest);
    }
    let definition = |object: &Object| object.definition().and_then(|id| states.live.get(&id));
    let items = &request.selection.0;
    if let Some(item) =
        items.iter().find(|item| !rest.iter().any(|object| item.matches(object, definition(object))))
    {
        return Err(Failed::new(format!(
            "the namespace {} had no {:?} at that moment",
            request.namespace, item.text
        ))
        .next("the same command without --resource and with --dry-run lists what differs"));
    }
    let mut selected: Vec<&Object> = rest
        .extract_if(.., |object| items.iter().any(|item| item.matches(object, definition(object))))
        .collect();
    loop {
        let uids: BTreeSet<&str> = selected.iter().map(|object| object.uid()).collect();
        let is_dependent =
            |object: &mut &Object| object.owners().iter().any(|owner| uids.contains(text(owner, "uid")));
        let count = selected.len();
        selected.extend(rest.extract_if(.., is_dependent));
        if selected.len() == count {
            return Ok(selected);
        }
    }
}

/// Leaves out the objects that the API server may be unable to read.
fn leave_out_unreadable(steps: &mut [Step<'_>], request: &Request<'_, '_>) -> Done {
    for step in steps.iter_mut() {
        let Some(reason) = step.puts.iter().find_map(request.refusal) else { continue };
        let object = step.object;
        if object.path() == NAMESPACES {
            return Err(Failed::new(format!("the namespace {} cannot return, because {reason}", object.name()))
                .next("--encryption-provider-config with the API server's file, once that has the provider identity"));
        }
        let is_automatic =
            step.action == Action::BringBack && rules::AUTOMATIC.contains(&(object.path(), object.name()));
        step.outcome = if is_automatic { Outcome::Recreated } else { Obstacle::KeyMissing(reason).into() };
    }
    Ok(())
}

/// Leaves out the objects that the garbage collector would delete again, because none of their owners will exist.
fn leave_out_orphans(steps: &mut [Step<'_>], states: &States) {
    let live = states.live.values().filter(|object| !object.is_deleting());
    let live_uids: BTreeSet<&str> = live.clone().map(Object::uid).collect();
    loop {
        let returning = steps.iter().filter(|step| step.action == Action::BringBack);
        let outcomes: BTreeMap<&str, Outcome> =
            returning.clone().map(|step| (step.object.uid(), step.outcome.clone())).collect();
        // The UID of an encrypted object is not known, so its name must do.
        let pending = returning.filter(|step| step.outcome == Outcome::Pending).map(|step| step.object);
        let encrypted: BTreeSet<&str> =
            live.clone().chain(pending).filter(|own| !own.is_readable()).map(Object::name).collect();
        let mut has_changed = false;
        for step in steps.iter_mut().filter(|step| step.action == Action::BringBack) {
            let owners = step.object.owners();
            let outcome_of = |owner| outcomes.get(text(owner, "uid"));
            let will_exist = |owner| {
                live_uids.contains(text(owner, "uid"))
                    || outcome_of(owner) == Some(&Outcome::Pending)
                    || encrypted.contains(text(owner, "name"))
            };
            let Some(first) = owners.first().filter(|_| !owners.iter().any(will_exist)) else { continue };
            step.outcome = match (&step.outcome, outcome_of(first)) {
                (
                    Outcome::Pending | Outcome::Blocked(_),
                    Some(own @ (Outcome::Recreated | Outcome::WasDeleting)),
                ) => own.clone(),
                (Outcome::Pending, _) => Outcome::Blocked(Obstacle::OwnerGone(format!(
                    "{} {}",
                    text(first, "kind"),
                    text(first, "name")
                ))),
                _ => continue,
            };
            has_changed = true;
        }
        if !has_changed {
            return;
        }
    }
}
