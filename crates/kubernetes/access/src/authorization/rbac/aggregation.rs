//! Aggregated cluster roles. A controller fills each aggregated role with the rules of the roles that it selects.
//! This index tells the controller which aggregated roles may be out of date.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use kube_json::{Value, json};
use kube_model::{
    api::rbac_v1::{ClusterRole, ClusterRoleMut},
    selector::Selector,
    view::{View, ViewMut},
};

/// Which cluster roles each aggregated role selects.
#[derive(Debug, Default)]
pub struct Aggregation {
    /// Each cluster role as an object that has only its labels.
    labels: BTreeMap<String, Value>,
    aggregated: BTreeMap<String, Aggregated>,
    /// Aggregated roles that have changed or whose selected roles have changed, each with the number of the last
    /// change.
    outdated: BTreeMap<String, u64>,
    changes: u64,
}

/// An aggregated role whose rules may be out of date.
#[derive(Debug)]
pub struct Outdated {
    /// Its name.
    pub name: String,
    /// The names of the roles that it selects.
    pub members: Vec<String>,
    change: u64,
}

#[derive(Debug)]
struct Aggregated {
    selectors: Vec<Selector>,
    /// The position of a selector, and the name of a role that it selects.
    members: BTreeSet<(usize, String)>,
}

impl Aggregation {
    /// Scans all cluster roles only when the selectors change.
    pub(super) fn update(&mut self, name: &str, role: Option<ClusterRole<'_>>) {
        self.changes += 1;
        let labels = role.map(|role| json!({"metadata": {"labels": role.metadata().labels().json()}}));
        for (other, aggregated) in self.aggregated.iter_mut().filter(|(other, _)| *other != name) {
            for (position, selector) in aggregated.selectors.iter().enumerate() {
                let member = (position, name.to_owned());
                let was_member = aggregated.members.remove(&member);
                let is_member = labels.as_ref().is_some_and(|labels| selector.fits(labels));
                if is_member {
                    aggregated.members.insert(member);
                }
                if was_member || is_member {
                    self.outdated.insert(other.clone(), self.changes);
                }
            }
        }
        match labels {
            Some(labels) => drop(self.labels.insert(name.to_owned(), labels)),
            None => drop(self.labels.remove(name)),
        }
        let Some(rule) = role.and_then(|role| role.aggregation_rule().given()) else {
            self.aggregated.remove(name);
            self.outdated.remove(name);
            return;
        };
        let selectors =
            rule.cluster_role_selectors().iter().filter_map(|own| Selector::of_object(own.json()));
        let selectors: Vec<Selector> = selectors.collect();
        if self.aggregated.get(name).is_none_or(|known| known.selectors != selectors) {
            let mut members = BTreeSet::new();
            for (position, selector) in selectors.iter().enumerate() {
                let selected =
                    self.labels.iter().filter(|(other, labels)| *other != name && selector.fits(labels));
                members.extend(selected.map(|(other, _)| (position, other.clone())));
            }
            self.aggregated.insert(name.to_owned(), Aggregated { selectors, members });
        }
        self.outdated.insert(name.to_owned(), self.changes);
    }

    /// The aggregated roles whose rules may be out of date.
    pub fn outdated(&self) -> Vec<Outdated> {
        let known = self
            .outdated
            .iter()
            .filter_map(|(name, change)| Some((name, *change, self.aggregated.get(name)?)));
        let members = |role: &Aggregated| role.members.iter().map(|(_, member)| member.clone()).collect();
        known
            .map(|(name, change, role)| Outdated { name: name.clone(), members: members(role), change })
            .collect()
    }

    /// Records that a role's rules were updated. It stays out of date if something has changed meanwhile.
    pub fn settle(&mut self, role: &Outdated) {
        if self.outdated.get(&role.name) == Some(&role.change) {
            self.outdated.remove(&role.name);
        }
    }

    /// The rules of cluster roles, without duplicates.
    pub fn rules_of<'a>(roles: impl Iterator<Item = &'a Value>) -> Vec<Value> {
        let mut seen = HashSet::new();
        let rules = roles.flat_map(|role| ClusterRole::of(role).rules().iter().map(|rule| rule.json()));
        rules.filter(|rule| seen.insert(rule.to_vec())).cloned().collect()
    }

    /// Sets the rules of the aggregated roles among these cluster roles. They must not select each other in a cycle.
    pub fn fill_in(roles: &mut [Value]) {
        let mut index = Aggregation::default();
        let mut positions = BTreeMap::new();
        for (position, role) in roles.iter().map(ClusterRole::of).enumerate() {
            index.update(role.metadata().name().get(), Some(role));
            positions.insert(role.metadata().name().get().to_owned(), position);
        }
        while let Some(outdated) = index.outdated().pop() {
            index.settle(&outdated);
            let Outdated { name, members, .. } = outdated;
            let rules = Aggregation::rules_of(members.iter().map(|member| &roles[positions[member]]));
            let role = &mut roles[positions[&name]];
            if !ClusterRole::of(role).rules().iter().map(|rule| rule.json()).eq(&rules) {
                ClusterRoleMut::of(role).rules().set_json(rules.into());
                index.update(&name, Some(ClusterRole::of(role)));
            }
        }
    }
}
