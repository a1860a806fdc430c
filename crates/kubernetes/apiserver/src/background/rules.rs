//! Puts changes to roles and flow schemas into effect, and finds the rules that cannot be read.
//!
//! A revoked right works until this task has seen the change, so nothing slow may run here.

use std::sync::Arc;

use kube_access::{Lookup, authorization::RbacKind};
use kube_storage::{Error, Event, Follower, Revision, Snapshot};
use telemetry::log;
use tokio::sync::watch;

use super::{apis, flows, key_resolver::paths_but};
use crate::{
    cluster::read,
    encryption::Recoveries,
    engine::Engine,
    flow_control::{self, LEVELS, SCHEMAS},
    followed::Followed,
    readiness::is_awaited,
};
use kube_model::catalog::Resource;

const ADMISSION: &str = "admissionregistration.k8s.io";

/// The resources whose objects forbid or limit requests, besides roles and their bindings. `/readyz/readable-rules` fails
/// while one of their objects cannot be read.
const RULES: [(&str, &str); 17] = [
    ("", "limitranges"),
    ("", "namespaces"),
    ("", "resourcequotas"),
    (ADMISSION, "mutatingadmissionpolicies"),
    (ADMISSION, "mutatingadmissionpolicybindings"),
    (ADMISSION, "mutatingwebhookconfigurations"),
    (ADMISSION, "validatingadmissionpolicies"),
    (ADMISSION, "validatingadmissionpolicybindings"),
    (ADMISSION, "validatingwebhookconfigurations"),
    (flow_control::GROUP, LEVELS),
    (flow_control::GROUP, SCHEMAS),
    ("networking.k8s.io", "ingressclasses"),
    ("networking.k8s.io", "servicecidrs"),
    ("node.k8s.io", "runtimeclasses"),
    ("policy", "poddisruptionbudgets"),
    ("scheduling.k8s.io", "priorityclasses"),
    ("storage.k8s.io", "storageclasses"),
];

/// The revision of the last change to a role, a binding or another rule.
pub(super) fn last_change(engine: &Engine) -> Revision {
    let catalog = engine.registry.catalog();
    let all = RbacKind::ALL.map(|kind| (RbacKind::GROUP, kind.plural())).into_iter().chain(RULES);
    let resources = all.filter_map(|(group, plural)| catalog.resource(group, "v1", plural));
    resources.map(|resource| engine.cluster.objects(resource).last_change()).max().unwrap_or_default()
}

/// Follows the rules, and all that a write may wait for.
fn follow_cache(engine: &Engine) -> (Snapshot, Follower) {
    engine.store.cache.follow(&paths_but(&engine.registry.catalog(), is_followed))
}

fn is_followed(resource: &Resource) -> bool {
    is_awaited(resource) || RULES.contains(&(resource.group.as_str(), resource.plural.as_str()))
}

/// What a change to a resource affects.
enum Effect {
    Apis,
    Rights,
    Rules(Followed),
}

struct Watched {
    resource: Arc<Resource>,
    prefix: String,
    effect: Effect,
}

/// The rules that are in effect.
pub(super) struct Rules<'e> {
    engine: &'e Engine,
    changes: Follower,
    recoveries: watch::Receiver<Recoveries>,
    watched: Vec<Watched>,
    rights: Lookup<()>,
    /// Flow schemas and priority levels up to this revision are in effect.
    flows_applied: Revision,
    /// The revision of the last change to a CRD or an API service.
    pub(super) apis_changed: watch::Sender<Revision>,
}

impl<'e> Rules<'e> {
    /// Puts the cached rules into effect.
    pub(super) fn new(engine: &'e Engine) -> Rules<'e> {
        let catalog = engine.registry.catalog();
        let apis = [apis::DEFINITIONS, apis::SERVICES].map(|name| (name, Effect::Apis));
        // Rights come before the other rules, so that a revocation does not wait for them.
        let rights = RbacKind::ALL.map(|kind| ((RbacKind::GROUP, kind.plural()), Effect::Rights));
        let others = RULES.map(|name| (name, Effect::Rules(Followed::default())));
        let watched = apis.into_iter().chain(rights).chain(others).filter_map(|((group, plural), effect)| {
            let resource = Arc::clone(catalog.resource(group, "v1", plural)?);
            Some(Watched { prefix: engine.store.prefix_of(&resource.storage, ""), resource, effect })
        });
        let (state, changes) = follow_cache(engine);
        let mut rules = Rules {
            engine,
            changes,
            recoveries: engine.registry.plugins.watch_recoveries(),
            watched: watched.collect(),
            rights: Ok(()),
            flows_applied: Revision(0),
            apis_changed: watch::Sender::default(),
        };
        rules.refresh_all(state.revision());
        rules
    }

    /// Applies changes until the connection to the store is lost.
    pub(super) async fn follow(&mut self) {
        loop {
            let changes = tokio::select! {
                changes = self.changes.next() => changes,
                Ok(()) = self.recoveries.changed() => {
                    self.refresh_all(self.engine.store.cache.any().revision());
                    continue;
                }
            };
            match changes {
                Ok(events) => self.apply(&events),
                Err(Error::Compacted { .. }) => {
                    let state;
                    (state, self.changes) = follow_cache(self.engine);
                    self.refresh_all(state.revision());
                }
                Err(error) => {
                    return log!(Error, "the connection to the store is lost", "error" => error.to_string());
                }
            }
        }
    }

    fn apply(&mut self, events: &[Arc<Event>]) {
        let Some(revision) = events.last().map(|event| event.revision) else { return };
        self.refresh(revision, |prefix| events.iter().any(|event| event.key.starts_with(prefix.as_bytes())));
        self.engine.readiness.enforce(revision);
        if events.iter().any(|event| event.object.is_none())
            && let Some(quotas) = self.watched.iter().find(|own| own.resource.plural == "resourcequotas")
        {
            self.engine.quotas.tidy(&quotas.prefix);
        }
    }

    fn refresh_all(&mut self, revision: Revision) {
        self.flows_applied = Revision(-1);
        self.refresh(revision, |_| true);
        self.engine.readiness.enforce(revision);
    }

    /// Reads the resources whose key prefixes are affected by the changes up to a revision.
    fn refresh(&mut self, revision: Revision, is_affected: impl Fn(&str) -> bool) {
        let engine = self.engine;
        let mut has_changed = false;
        for Watched { resource, prefix, effect } in &mut self.watched {
            if !is_affected(prefix) {
                continue;
            }
            has_changed = true;
            match effect {
                Effect::Apis => self.apis_changed.send_modify(|last| *last = revision.max(*last)),
                Effect::Rights => self.rights = engine.index_roles(),
                Effect::Rules(followed) => {
                    let recoveries = engine.registry.plugins.recoveries();
                    followed.update(engine.cluster.objects(resource), recoveries, |_, new| {
                        new.map_or(Ok(()), |new| read(resource, new).map(drop))
                    });
                }
            }
            if resource.group == flow_control::GROUP && revision > self.flows_applied {
                // A refresh reads the newest state, which can include many of the changes that follow.
                self.flows_applied = engine.store.cache.any().revision();
                flows::refresh(engine);
            }
        }
        if has_changed {
            engine.readiness.set_rules(self.check());
        }
    }

    fn check(&self) -> Lookup<()> {
        for watched in &self.watched {
            if let Effect::Rules(followed) = &watched.effect {
                followed.check()?;
            }
        }
        self.rights.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube_model::catalog::Catalog;

    #[test]
    fn all_rules_are_built_in_resources() {
        let catalog = Catalog::built_in();
        for (group, plural) in RULES {
            assert!(catalog.resource(group, "v1", plural).is_some(), "{plural}");
        }
    }

    #[test]
    fn workloads_are_skipped_and_rules_are_not() {
        let catalog = Catalog::built_in();
        let skipped = paths_but(&catalog, is_followed);
        let is_skipped = |(group, plural): (&str, &str)| {
            skipped.contains(&catalog.resource(group, "v1", plural).unwrap().storage.path.as_str())
        };
        let rights = RbacKind::ALL.map(|kind| (RbacKind::GROUP, kind.plural()));
        let others = [apis::DEFINITIONS, apis::SERVICES, ("", "serviceaccounts")];
        assert!(!RULES.into_iter().chain(rights).chain(others).any(is_skipped));
        assert!(
            [("", "pods"), ("", "nodes"), ("", "events"), ("apps", "deployments")]
                .into_iter()
                .all(is_skipped)
        );
    }
}
