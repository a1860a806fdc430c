//! Decides which objects are written, and in which order. This reads and writes nothing.
//!
//! Objects return with their UIDs, so that references to them hold again: those of dependents, volumes and tokens.
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod final_state;
mod order;
mod rules;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, time::Duration};

use backup::undo::{self, Action};
use batch::Write;
use bytes::Bytes;
use kube_encryption::Key;
use kube_model::{catalog::Catalog, clock::Moment, object::texts};

use self::{final_state::FinalState, rules::Verdict};
use crate::{
    difference::Field,
    gather::{States, Wanted},
    objects::{ADDRESSES, NAMESPACES, Object, SERVICES},
    outcome::{Obstacle, Outcome},
};

/// Like [`Key::seal`].
type Seal = fn(&Key, &[u8], &[u8]) -> Result<Vec<u8>, &'static str>;

/// What the user has asked for.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    /// The kinds of differences to undo.
    pub actions: &'a [Action],
    /// Whether keys were selected, and not objects.
    pub is_by_key: bool,
    /// Whether the objects are as they were just before their deletions, and not at one moment.
    pub is_of_deletions: bool,
    /// The present time.
    pub now: Moment,
    /// Encrypting takes random numbers.
    pub seal: Seal,
    /// Why the API server may be unable to read a value; `None` if it can.
    pub refusal: &'a dyn Fn(&Write) -> Option<String>,
}

/// An object that differs.
#[derive(Clone, Debug)]
pub struct Step {
    /// Its key.
    pub key: Bytes,
    /// Its kind, or else the path of its resource.
    pub kind: String,
    /// Empty if it is in none.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// What restores it.
    pub action: Action,
    /// What becomes of it.
    pub outcome: Outcome,
    /// The object, and the records of its addresses.
    pub puts: Vec<Write>,
    /// The changes that it takes back.
    pub fields: Vec<Field>,
    /// Whether it could not be decoded, so that its owners and its finalizers are not known.
    pub is_unread: bool,
    /// The finalizers of an object that returns.
    pub finalizers: Vec<String>,
    /// The number of its owners.
    pub owners: usize,
    /// The keys that must exist when it is written.
    pub(crate) requires: Vec<Bytes>,
    /// The object, if it is a Service that returns.
    pub(crate) service: Option<Object>,
    pub(crate) root: String,
    pub(crate) is_controlled: bool,
}

/// The objects that differ.
#[derive(Debug, Default)]
pub struct Plan {
    /// In the order of their keys.
    pub steps: Vec<Step>,
    /// The number of changed objects that stay, because they were not asked for.
    pub kept: usize,
    /// The indexes of the pending steps in the order of writing, by the time that they wait after the first. The steps of
    /// a group are written together.
    pub waves: BTreeMap<Duration, Vec<Vec<usize>>>,
}

impl Plan {
    /// Decides about each object.
    #[must_use]
    pub fn new(request: &Request<'_>, states: &States) -> Plan {
        let catalog = Catalog::built_in();
        let new_step =
            |object: &Object, action, verdict| Step::new(object, action, verdict, request, &catalog);
        let wants = |action| request.actions.contains(&action);
        let mut taken = rules::Taken::new(states);
        let mut kept = 0;
        let mut steps: Vec<(&Object, Step)> = Vec::new();
        // The record of an address is written with its Service.
        let is_record = |object: &Object| object.path() == ADDRESSES && object.is_derived();
        for (key, Wanted { object, .. }) in
            states.wanted.iter().filter(|(_, one)| !one.survives && !is_record(&one.object))
        {
            let difference = match states.live.get(key) {
                None => wants(Action::BringBack)
                    .then(|| (Action::BringBack, rules::bring_back(object, request, states, &mut taken))),
                // A namespace that was created again takes the old objects.
                Some(live)
                    if object.path() == NAMESPACES && !request.is_by_key && live.uid() != object.uid() =>
                {
                    None
                }
                Some(live) => rules::compare(object, live, request, states),
            };
            match difference {
                Some((action, verdict)) if wants(action) => {
                    let live = states.live.get(key).filter(|_| verdict.is_ok());
                    let fields = live.map_or_else(Vec::new, |live| rules::changes(object, live).1);
                    steps.push((object, Step { fields, ..new_step(object, action, verdict) }));
                }
                Some((Action::ChangeBack, Ok(_))) => kept += 1,
                _ => {}
            }
        }
        let state = FinalState::settle(&mut steps, states, &catalog);
        for (object, step) in steps.iter_mut().filter(|(_, step)| step.outcome == Outcome::PENDING) {
            if step.action == Action::BringBack
                && let Err(obstacle) = state.unlink(object, request, &mut step.puts[0])
            {
                step.outcome = obstacle.into();
            }
        }
        for Wanted { object, .. } in states.wanted.values().filter(|wanted| wanted.survives) {
            let verdict =
                states.live.get(&object.pair.key).and_then(|live| state.relink(object, live, request));
            steps.extend(verdict.map(|verdict| (object, new_step(object, Action::ChangeBack, verdict))));
        }
        for object in
            states.created.iter().filter(|object| wants(Action::Delete) && object.owners().is_empty())
        {
            steps.push((object, new_step(object, Action::Delete, Err(Outcome::Write(undo::Outcome::Stays)))));
        }
        for (_, step) in steps.iter_mut().filter(|(_, step)| step.outcome == Outcome::PENDING) {
            if states.wanted[&step.key].shown.is_some_and(|shown| shown != step.puts[0].shown) {
                step.outcome = Outcome::Write(undo::Outcome::Conflict);
            }
        }
        let waves = order::waves(&mut steps, states);
        Plan { steps: steps.into_iter().map(|(_, step)| step).collect(), kept, waves }
    }

    /// The steps that are not written yet.
    pub fn pending(&self) -> impl Iterator<Item = &Step> {
        self.steps.iter().filter(|step| step.outcome == Outcome::PENDING)
    }
}

impl Step {
    fn new(
        object: &Object,
        action: Action,
        verdict: Verdict,
        request: &Request<'_>,
        catalog: &Catalog,
    ) -> Step {
        let (outcome, puts) =
            verdict.map_or_else(|outcome| (outcome, Vec::new()), |puts| (Outcome::PENDING, puts));
        let returns = action == Action::BringBack;
        let outcome = match puts.iter().find_map(request.refusal) {
            None => outcome,
            Some(_) if returns && rules::AUTOMATIC.contains(&(object.path(), object.name())) => {
                Outcome::Recreated
            }
            Some(why) => Obstacle::KeyMissing(why).into(),
        };
        Step {
            key: object.pair.key.clone(),
            kind: object.kind(catalog).to_owned(),
            namespace: object.namespace().to_owned(),
            name: object.name().to_owned(),
            action,
            outcome,
            puts,
            finalizers: if returns { texts(&object.tree, "metadata.finalizers") } else { Vec::new() },
            fields: Vec::new(),
            is_unread: !object.is_readable(),
            root: object.root.clone(),
            requires: Vec::new(),
            service: (returns && object.path() == SERVICES && object.is_readable()).then(|| object.clone()),
            owners: object.owners().len(),
            is_controlled: object.is_controlled(),
        }
    }
}
