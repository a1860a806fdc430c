//! Hands the objects of Kubernetes in an undo to `kube_undo`, and describes its plan.

use std::collections::{BTreeMap, BTreeSet};

use backup::undo::{Action, Changes, Goal, Live, Undo, deletions::Links};
use batch::Write;
use bytes::Bytes;
use client::Client;
use kube_encryption::Key;
use kube_model::clock::Moment;
use kube_undo::{Error, Obstacle, Outcome, Plan, Reader, Request, Selection, States, Step, Wanted};
use proto::mvccpb::KeyValue;

use super::{
    Input, NAMED_MAX, Selected,
    listing::{Line, Sort, counted},
    moment::Past,
};
use crate::{
    change::readable::{ApiServer, Findings, Needs},
    commands::backup::past::Reading,
    context::Context,
    fail::{Done, Failed},
    flag,
    kubernetes::describe,
    output::{self, shown},
};

impl From<Error> for Failed {
    fn from(error: Error) -> Failed {
        match error {
            Error::Store(error) => error.into(),
            Error::Invalid { what, next } => Failed::misused(what).next(next),
            Error::Refused { what, next } => Failed::new(what).next(next),
        }
    }
}

/// The API server, and the objects that `--namespace` and `--resource` select.
pub(super) struct Kubernetes<'a> {
    server: &'a ApiServer,
    selection: Option<Selection>,
}

/// The objects that differ.
pub(super) struct Objects {
    states: States,
    plan: Plan,
    is_by_key: bool,
    is_of_deletions: bool,
    /// The namespace that is selected.
    namespace: Option<String>,
}

impl<'a> Kubernetes<'a> {
    pub(super) fn new(context: &Context, server: &'a ApiServer) -> Done<Kubernetes<'a>> {
        let flags = &context.flags;
        let (namespace, resources) =
            (flags.changed(flag::NAMESPACE).then(|| flags.get(flag::NAMESPACE)), flags.get(flag::RESOURCE));
        let parse = || Selection::parse(&server.root, namespace, resources);
        Ok(Kubernetes {
            server,
            selection: (namespace.is_some() || !resources.is_empty()).then(parse).transpose()?,
        })
    }

    pub(super) async fn resolve(&mut self, client: &Client) -> Done {
        if let Some(selection) = &mut self.selection {
            selection.resolve(client, self.server).await?;
        }
        Ok(())
    }

    pub(super) fn selected(&self) -> Option<Selected> {
        self.selection.as_ref().map(|selection| Selected {
            namespace: selection.namespace_key().zip(selection.namespace.clone()),
            object: selection.only_object().map(str::to_owned),
        })
    }

    pub(super) fn names(&self, key: &[u8]) -> bool {
        self.selection.as_ref().is_some_and(|selection| selection.names(key))
    }

    /// The prefix of the API server below which a key lies, judged by the key alone.
    pub(super) fn root_of(&self, key: &[u8]) -> Option<String> {
        self.server.root_of(key, false).map(str::to_owned)
    }

    pub(super) fn is_object(&self, key: &[u8], value: &[u8]) -> bool {
        self.server.recognize(key, value).is_some()
    }

    pub(super) fn links(&self, pair: &KeyValue) -> Option<Links> {
        self.server.recognize(&pair.key, &pair.value).map(|object| object.links())
    }

    /// Takes the objects out of the differences of keys, or reads the selected ones.
    pub(super) async fn plan(
        &self,
        undo: &Undo<'_>,
        input: &mut Input<'_>,
        mut changes: Option<&mut Changes>,
        past: &mut Past<'_>,
    ) -> Done<Objects> {
        let (mut wanted, mut created) = (Vec::new(), Vec::new());
        let survives =
            |key: &Bytes| matches!(input.goal, Some(Goal::Versions(chosen)) if chosen.keys[key].survives);
        match (changes.as_deref_mut(), &self.selection, input.goal) {
            (Some(changes), ..) => {
                for pending in changes.take_objects(undo.is_object)? {
                    let is_resumed = input.goal.is_none();
                    // An undo of deletions changes only survivors.
                    let survives = survives(&pending.pair.key)
                        || is_resumed && input.is_of_deletions && pending.shown != 0;
                    let shown = is_resumed.then_some(pending.shown);
                    let object = self.server.recognize(&pending.pair.key, &pending.pair.value);
                    wanted.extend(object.map(|own| Wanted {
                        object: own.with_pair(pending.pair),
                        survives,
                        shown,
                    }));
                }
            }
            (None, Some(selection), Some(Goal::Versions(chosen))) => {
                let mut add = |pair: KeyValue| {
                    if pair.lease == 0 {
                        let survives = survives(&pair.key);
                        wanted.push(Wanted {
                            object: self.server.object(&selection.root, pair),
                            survives,
                            shown: None,
                        });
                    }
                    Ok(())
                };
                chosen.read(past, &undo.ranges(), &mut add).await?;
            }
            (None, Some(selection), Some(goal)) => {
                let mut state = None;
                if let Goal::Stored(source, until) = goal {
                    let (reading, live) =
                        (Reading::new(), Live { client: undo.client, prefix: selection.root.as_bytes() });
                    let report = |step| reading.hear(step);
                    let read =
                        source.state_for(live, undo.other_cluster, until, undo.ranges(), &report).await?;
                    (input.revision, input.time) = (read.revision, read.time);
                    state = Some(read);
                }
                let live = Reader::live(undo.client, self.server, &selection.root);
                (wanted, created) =
                    selection.at(Reader { stored: state.as_ref(), revision: input.revision, ..live }).await?;
            }
            _ => {}
        }
        self.selection.iter().try_for_each(|selection| selection.check_readable(&wanted))?;
        let mut states = States::gather(undo.client, self.server, wanted, created).await?;
        if !input.is_of_deletions {
            let revision = changes.as_ref().map_or(input.revision, |changes| changes.revision);
            states.follow((!undo.other_cluster).then_some(past), self.server, revision).await?;
        }
        let mut objects = Objects {
            states,
            plan: Plan::default(),
            is_by_key: self.selection.is_none(),
            is_of_deletions: input.is_of_deletions,
            namespace: self.selection.as_ref().and_then(|selection| selection.namespace.clone()),
        };
        objects.decide(undo.actions, &|_| None);
        let keys = objects
            .plan
            .steps
            .iter()
            .flat_map(|step| step.puts.iter().map(|put| &put.key).chain([&step.key]));
        changes.map_or(Ok(()), |changes| changes.keep_objects(&keys.collect()))?;
        Ok(objects)
    }

    /// Plans again, without the objects that the API server may be unable to read.
    pub(super) fn refuse(&self, objects: &mut Objects, actions: &[Action], findings: &mut Findings) -> Done {
        let value = |put: &Write| put.value.clone().unwrap_or_default();
        let refusal = |put: &Write| self.server.refusal(findings, &put.key, &value(put));
        objects.decide(actions, &refusal);
        // Objects that a controller makes again need no cure.
        let mut needs = Needs::default();
        for step in &objects.plan.steps {
            let Outcome::Blocked(Obstacle::KeyMissing(why)) = &step.outcome else { continue };
            if let Some((_, name)) =
                self.selected().and_then(|own| own.namespace).filter(|(key, _)| *key == step.key)
            {
                return Err(Failed::new(format!("the namespace {name} cannot return, because {why}")).next(
                    "--encryption-provider-config with the API server's file, once that has the provider identity",
                ));
            }
            step.puts.iter().for_each(|put| self.server.add(&mut needs, &put.key, &value(put)));
        }
        findings.retain(&needs);
        Ok(())
    }

    pub(super) async fn write(
        &self,
        objects: &mut Objects,
        undo: &Undo<'_>,
        report: &mut dyn FnMut(),
    ) -> Done {
        Ok(objects.plan.write(undo.client, self.server, &|key| undo.names(key), report).await?)
    }

    pub(super) async fn verify(
        &self,
        objects: &Objects,
        client: &Client,
        lost: &mut dyn FnMut(String),
    ) -> Done {
        Ok(objects.plan.verify(client, self.server, &mut |step| lost(objects.title(step))).await?)
    }
}

impl Objects {
    fn decide(&mut self, actions: &[Action], refusal: &dyn Fn(&Write) -> Option<String>) {
        let Objects { is_by_key, is_of_deletions, .. } = *self;
        let request =
            Request { actions, is_by_key, is_of_deletions, now: Moment::now(), seal: Key::seal, refusal };
        self.plan = Plan::new(&request, &self.states);
    }

    /// The steps in the order of writing, and then the others.
    pub(super) fn lines(&self) -> impl Iterator<Item = Line> {
        let written: Vec<usize> = self.plan.waves.values().flatten().flatten().copied().collect();
        let is_written = BTreeSet::from_iter(written.iter().copied());
        let others = (0..self.plan.steps.len()).filter(move |index| !is_written.contains(index));
        written.into_iter().chain(others).map(|index| self.line(&self.plan.steps[index]))
    }

    fn line(&self, step: &Step) -> Line {
        let (outcome, sort, why) = match &step.outcome {
            Outcome::Write(outcome) => super::listing::words(*outcome),
            Outcome::Recreated => ("recreated", Sort::LeftOut, "its controller makes a new one".to_owned()),
            Outcome::Finished => ("finished", Sort::LeftOut, "its work is finished".to_owned()),
            // The user has asked for this very key, at a moment that is too late.
            Outcome::WasDeleting if self.is_by_key => (
                "was_deleting",
                Sort::Blocked,
                "it was already being deleted; an earlier moment has it".to_owned(),
            ),
            Outcome::WasDeleting => {
                ("was_deleting", Sort::LeftOut, "it was already being deleted".to_owned())
            }
            Outcome::Blocked(own @ Obstacle::VersionGone(_)) if self.is_by_key => {
                ("unreadable", Sort::Blocked, own.to_string())
            }
            Outcome::Blocked(obstacle) => (obstacle.name(), Sort::Blocked, obstacle.to_string()),
        };
        let is_known = step.namespace.is_empty() || self.namespace.as_ref() == Some(&step.namespace);
        let name = if is_known { step.name.clone() } else { format!("{}/{}", step.namespace, step.name) };
        let object = (!self.is_by_key).then(|| (step.kind.clone(), name));
        let paths = step.fields.iter().map(|field| field.path.clone());
        let fields = describe(step.fields.iter()).map(|text| (paths.collect(), text));
        Line { key: step.key.clone(), object, fields, action: step.action, outcome, sort, why }
    }

    fn title(&self, step: &Step) -> String {
        self.line(step).title()
    }

    /// The writes that are not done yet.
    pub(super) fn puts(&self) -> impl Iterator<Item = &Write> {
        self.plan.pending().flat_map(|step| &step.puts)
    }

    /// What the user must know before the question. `moment` has the flags for the state before the deletion.
    pub(super) fn notes(&self, moment: &str) -> String {
        let mut finalizers = BTreeMap::<&str, Vec<String>>::new();
        for step in self.plan.pending() {
            step.finalizers
                .iter()
                .for_each(|name| finalizers.entry(name).or_default().push(self.title(step)));
        }
        let mut text = String::new();
        for (name, mut objects) in finalizers {
            let count = output::count(objects.len() as i64, "object");
            objects.truncate(NAMED_MAX);
            text.push_str(&format!(
                "Warning: a deletion through Kubernetes has run the finalizer {} for {count} ({}): what it cleans up, such as \
                 disks or cloud resources, may be gone\n",
                shown(name.as_bytes()),
                objects.join(", ")
            ));
        }
        if self.plan.pending().any(|step| step.owners > 1) {
            text.push_str(
                "Warning: restart kube-controller-manager, best before the undo. Until then it takes the owners that return for \
                 deleted, and may delete an object with several owners as soon as the others are gone\n",
            );
        }
        let unread =
            Vec::from_iter(self.plan.pending().filter(|step| step.is_unread).map(|step| self.title(step)));
        if let Some(names) = counted(unread.into_iter(), "encrypted or unknown object") {
            text.push_str(&format!("Not checked: the owners and the finalizers of {names}\n"));
        }
        for key in self.states.hidden.iter().take(NAMED_MAX) {
            text.push_str(&format!(
                "Not checked: whether {} exists: this user may not read it\n",
                shown(key)
            ));
        }
        if self.plan.kept > 0 && !moment.is_empty() {
            let count = output::count(self.plan.kept as i64, "object");
            text.push_str(&format!(
                "{count} changed since; the same command with {moment} changes them back, too\n"
            ));
        }
        if let Some(delay) = self.plan.waves.keys().last().filter(|delay| !delay.is_zero()) {
            text.push_str(&format!(
                "Some dependents wait {} seconds, until the garbage collector knows their owners\n",
                delay.as_secs()
            ));
        }
        text
    }
}
