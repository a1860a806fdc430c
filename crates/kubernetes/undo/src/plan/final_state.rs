//! The objects that will exist after the undo. An object returns only if all that it needs is among them, since Kubernetes
//! would otherwise delete it again, or fail to serve it.

use std::collections::{BTreeMap, BTreeSet};

use backup::undo::Action;
use batch::Write;
use bytes::Bytes;
use kube_json::Value;
use kube_model::{
    catalog::{Catalog, by_age, split_api_version},
    object::{list, set, text},
};

use super::{
    Obstacle, Outcome, Request, Step,
    rules::{Verdict, restarted},
};
use crate::{
    gather::States,
    objects::{Object, kind_of},
};

pub(super) struct FinalState<'a> {
    states: &'a States,
    objects: BTreeMap<&'a Bytes, &'a Object>,
    by_uid: BTreeMap<&'a str, &'a Object>,
    /// The encrypted objects, whose UIDs are not known: the kind, or the group of a custom one; the namespace; the name.
    encrypted: BTreeSet<[&'a str; 3]>,
    /// The outcomes that the dependents of an object share, by its UID.
    left_out: BTreeMap<&'a str, Outcome>,
}

impl<'a> FinalState<'a> {
    /// Blocks the steps whose needs are not met, and then those that needed them.
    pub(super) fn settle(
        steps: &mut [(&'a Object, Step)],
        states: &'a States,
        catalog: &'a Catalog,
    ) -> FinalState<'a> {
        loop {
            let state = FinalState::new(steps, states, catalog);
            let mut has_changed = false;
            for (object, step) in steps.iter_mut() {
                if (step.action, &step.outcome) == (Action::BringBack, &Outcome::PENDING)
                    && let Err(outcome) = state.check(object)
                {
                    (step.outcome, has_changed) = (outcome, true);
                }
            }
            if !has_changed {
                return state;
            }
        }
    }

    fn new(steps: &[(&'a Object, Step)], states: &'a States, catalog: &'a Catalog) -> FinalState<'a> {
        let written =
            steps.iter().filter(|(_, step)| step.outcome == Outcome::PENDING).map(|(object, _)| *object);
        let all = states.live.values().filter(|object| !object.is_deleting()).chain(written);
        let left_out = steps.iter().filter(|(_, step)| {
            matches!(step.outcome, Outcome::Recreated | Outcome::Finished | Outcome::WasDeleting)
        });
        let identity = |object: &'a Object| {
            [object.kind(catalog).split('/').next().unwrap_or_default(), object.namespace(), object.name()]
        };
        FinalState {
            states,
            objects: all.clone().map(|object| (&object.pair.key, object)).collect(),
            by_uid: all
                .clone()
                .filter(|object| object.is_readable())
                .map(|object| (object.uid(), object))
                .collect(),
            encrypted: all.filter(|object| !object.is_readable()).map(identity).collect(),
            left_out: left_out.map(|(object, step)| (Object::uid(object), step.outcome.clone())).collect(),
        }
    }

    /// Whether the owner or the claim to which an object refers will exist.
    fn has(&self, object: &Object, reference: &Value) -> bool {
        let (group, kind) = kind_of(reference);
        let is_encrypted = |namespace: &str| {
            let name = text(reference, "name");
            [kind, group].into_iter().any(|own| self.encrypted.contains(&[own, namespace, name]))
        };
        // An owner is in the same namespace, or in none. A reference to a claim names its namespace.
        self.by_uid.contains_key(text(reference, "uid"))
            || [object.namespace(), text(reference, "namespace")].into_iter().any(is_encrypted)
    }

    /// What the user may not read is reported as not checked, and refuses nothing.
    fn lacks(&self, key: &Bytes) -> bool {
        !self.objects.contains_key(key) && !self.states.hidden.contains(key)
    }

    fn check(&self, object: &Object) -> Result<(), Outcome> {
        if object.namespace_key().is_some_and(|key| self.lacks(&key)) {
            return Err(Obstacle::NamespaceGone(object.namespace().to_owned()).into());
        }
        self.check_definition(object)?;
        self.check_volume(object)?;
        let orphaned =
            object.owners().first().filter(|_| !object.owners().iter().any(|owner| self.has(object, owner)));
        let Some(owner) = orphaned.or(object.last_claim().filter(|claim| !self.has(object, claim))) else {
            return Ok(());
        };
        let gone = || Obstacle::OwnerGone(format!("{} {}", text(owner, "kind"), text(owner, "name"))).into();
        Err(self.left_out.get(text(owner, "uid")).cloned().unwrap_or_else(gone))
    }

    fn check_definition(&self, object: &Object) -> Result<(), Obstacle> {
        let Some(key) = object.definition() else { return Ok(()) };
        if self.lacks(&key) {
            let name = String::from_utf8_lossy(&key).rsplit('/').next().unwrap_or_default().to_owned();
            return Err(Obstacle::DefinitionGone(name));
        }
        let (_, version) = split_api_version(object.text("apiVersion"));
        if object.is_readable() && self.objects.get(&key).is_some_and(|own| own.lacks_version(version)) {
            return Err(Obstacle::VersionGone(version.to_owned()));
        }
        Ok(())
    }

    /// A released volume still names the UID of its claim, so the controller binds the two again.
    fn check_volume(&self, claim: &Object) -> Result<(), Obstacle> {
        let Some(key) = claim.volume() else { return Ok(()) };
        let name = claim.text("spec.volumeName").to_owned();
        let is_doomed =
            |volume: &Object| volume.text("status.phase") == "Released" && volume.last_claim().is_some();
        let Some(volume) = self.objects.get(&key).filter(|volume| !is_doomed(volume)) else {
            return Err(Obstacle::VolumeGone(name));
        };
        let holder =
            format!("{}/{}", volume.text("spec.claimRef.namespace"), volume.text("spec.claimRef.name"));
        let is_free = match volume.text("spec.claimRef.uid") {
            _ if !volume.is_readable() => return Err(Obstacle::Unreadable),
            "" => holder == "/" || holder == format!("{}/{}", claim.namespace(), claim.name()),
            uid => uid == claim.uid(),
        };
        if is_free { Ok(()) } else { Err(Obstacle::VolumeTaken { volume: name, holder }) }
    }

    /// Removes the references to missing owners from the write of an object that has others. They would make the garbage
    /// collector examine it, which still takes the owners that have returned for deleted.
    pub(super) fn unlink(
        &self,
        object: &Object,
        request: &Request<'_>,
        write: &mut Write,
    ) -> Result<(), Obstacle> {
        let is_known =
            |owner: &Value| self.states.hidden.is_empty() && self.states.located.contains(text(owner, "uid"));
        let kept = object.owners().iter().filter(|owner| self.has(object, owner) || !is_known(owner));
        let kept = self.in_watched_versions(object, kept.cloned().collect());
        if kept != object.owners() {
            let mut tree = restarted(object);
            set(&mut tree, "metadata.ownerReferences", kept);
            *write = request.put(object, &tree, write.shown)?;
        }
        Ok(())
    }

    /// The garbage collector also examines an object that refers to an owner in another version than the one that it
    /// watches, which is the newest that the CRD serves. That matters only if one of the owners was deleted.
    fn in_watched_versions(&self, object: &Object, mut references: Vec<Value>) -> Vec<Value> {
        let owner = |reference: &Value| self.by_uid.get(text(reference, "uid")).copied();
        if !references.iter().filter_map(owner).any(|owner| self.states.was_deleted(&owner.pair.key, object))
        {
            return references;
        }
        for reference in &mut references {
            let Some(key) = owner(reference).and_then(Object::definition) else { continue };
            let versions =
                self.objects.get(&key).into_iter().flat_map(|own| list(&own.tree, "spec.versions"));
            let served = versions.filter(|version| version["served"] == true).map(|own| text(own, "name"));
            if let Some(newest) = served.min_by(|one, other| by_age(one, other)) {
                reference["apiVersion"] = format!("{}/{newest}", kind_of(reference).0).into();
            }
        }
        references
    }

    /// Gives an object that has survived a deletion the references to its owners back. `None` if it needs nothing.
    pub(super) fn relink(&self, earlier: &Object, live: &Object, request: &Request<'_>) -> Option<Verdict> {
        let lacks = |owner: &Value| live.owners().iter().all(|own| own["uid"] != owner["uid"]);
        let is_lost = |owner: &&Value| lacks(owner) && self.by_uid.contains_key(text(owner, "uid"));
        let mut owners: Vec<Value> = earlier.owners().iter().filter(is_lost).cloned().collect();
        if owners.is_empty() || earlier.uid() != live.uid() || live.is_deleting() {
            return None;
        }
        // An object has at most one controller.
        if live.is_controlled() && owners.iter().any(|owner| owner["controller"] == true) {
            return Some(Err(Obstacle::Fixed(vec!["metadata.ownerReferences".to_owned()]).into()));
        }
        owners.extend_from_slice(live.owners());
        owners.sort_by_key(|owner| earlier.owners().iter().position(|own| own["uid"] == owner["uid"]));
        let mut tree = live.tree.clone();
        set(&mut tree, "metadata.ownerReferences", self.in_watched_versions(earlier, owners));
        Some(request.put(live, &tree, live.pair.mod_revision).map(|put| vec![put]).map_err(Outcome::from))
    }
}
