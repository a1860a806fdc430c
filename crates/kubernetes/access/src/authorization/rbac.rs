//! RBAC: an index of roles and bindings, which is updated for each change.
//!
//! The cost of a change depends only on the changed object. A decision looks only at the bindings of the user and of
//! the user's groups.

mod aggregation;
mod rule;

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    fmt,
    sync::{Arc, Mutex, MutexGuard, RwLock, RwLockReadGuard},
};

use golang::quote;
use kube_json::Value;
use kube_model::{
    api::rbac_v1::{ClusterRole, Role, RoleBinding},
    request::Target,
    user::User,
    view::View,
};
use os::IgnorePoison;

pub use aggregation::{Aggregation, Outdated};
pub(super) use rule::{Right, Rule};

use super::{Authorizer, Decision, Effort, Held, effort::BINDING_WORDS};
use crate::{
    subjects::{account_name, account_of},
    words::listed,
};

/// The kinds that grant rights.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each variant is named after its kind")]
pub enum RbacKind {
    ClusterRole,
    Role,
    ClusterRoleBinding,
    RoleBinding,
}

impl RbacKind {
    /// The API group of these kinds.
    pub const GROUP: &str = "rbac.authorization.k8s.io";
    /// All RBAC kinds.
    pub const ALL: [RbacKind; 4] =
        [RbacKind::ClusterRole, RbacKind::Role, RbacKind::ClusterRoleBinding, RbacKind::RoleBinding];

    /// The kind of a resource, if it is one of these.
    pub fn of(group: &str, plural: &str) -> Option<RbacKind> {
        RbacKind::ALL.into_iter().find(|kind| group == RbacKind::GROUP && kind.plural() == plural)
    }

    /// The name of the resource.
    pub fn plural(self) -> &'static str {
        match self {
            RbacKind::ClusterRole => "clusterroles",
            RbacKind::Role => "roles",
            RbacKind::ClusterRoleBinding => "clusterrolebindings",
            RbacKind::RoleBinding => "rolebindings",
        }
    }
}

/// All roles and bindings.
#[derive(Debug, Default)]
pub struct Rbac {
    scopes: RwLock<Scopes>,
    aggregation: Mutex<Aggregation>,
}

/// By namespace. The empty namespace holds the cluster roles and their bindings.
type Scopes = HashMap<String, Scope>;

#[derive(Debug, Default)]
struct Scope {
    roles: HashMap<String, Arc<[Rule]>>,
    bindings: HashMap<String, Arc<Binding>>,
    /// The same bindings, keyed by subject and then by binding name. No inner map is empty.
    of_users: HashMap<String, BTreeMap<String, Arc<Binding>>>,
    of_groups: HashMap<String, BTreeMap<String, Arc<Binding>>>,
}

#[derive(Debug)]
struct Binding {
    namespace: String,
    name: String,
    role: RoleName,
    /// Includes service accounts, under their user names.
    users: Vec<String>,
    groups: Vec<String>,
}

/// The role that a binding refers to.
#[derive(Clone, Debug)]
pub(super) struct RoleName {
    pub(super) kind: RbacKind,
    pub(super) name: String,
}

/// A binding that applies to a user.
struct Found<'a> {
    binding: &'a Binding,
    /// The group through which the binding applies, unless the binding names the user directly.
    group: Option<&'a str>,
    /// `None` if the role does not exist.
    rules: Option<&'a Arc<[Rule]>>,
}

impl Rbac {
    /// Records that an object was written, or deleted if it is `None`.
    pub fn update(&self, kind: RbacKind, namespace: &str, name: &str, object: Option<&Value>) {
        if kind == RbacKind::ClusterRole {
            self.aggregation().update(name, object.map(ClusterRole::of));
        }
        let change = Change::read(kind, namespace, object);
        let mut scopes = self.scopes.write().ignore_poison();
        change.apply(&mut scopes, namespace, name);
    }

    /// The index of the cluster roles that each aggregated role selects. Decisions use only the rules that are
    /// stored in a role.
    pub fn aggregation(&self) -> MutexGuard<'_, Aggregation> {
        self.aggregation.lock().ignore_poison()
    }

    fn read(&self) -> RwLockReadGuard<'_, Scopes> {
        self.scopes.read().ignore_poison()
    }

    /// The rules of `role`, as referenced by a binding in `namespace`; `None` if the role does not exist.
    pub(super) fn role(&self, namespace: &str, role: &RoleName) -> Option<Arc<[Rule]>> {
        role.find(&self.read(), namespace).cloned()
    }
}

impl Authorizer for Rbac {
    fn decide(&self, user: &User, target: &Target, effort: &Effort) -> Decision {
        let resource = target.full_resource();
        let wanted = Right::of(target, &resource);
        let scopes = self.read();
        let mut missing = Vec::new();
        let allows = |rules: &[Rule]| {
            rules.iter().take_while(|rule| effort.spend(rule.words())).any(|rule| rule.allows(wanted))
        };
        for found in bindings_of(&scopes, user, &target.namespace, effort) {
            match found.rules {
                Some(rules) if allows(rules) => {
                    return Decision::Allow(found.reason(user));
                }
                Some(_) => {}
                None => missing.push(found.binding.role.not_found()),
            }
        }
        Decision::NoOpinion(if missing.is_empty() {
            String::new()
        } else {
            format!("RBAC: {}", listed(&missing))
        })
    }

    fn add_rules(&self, user: &User, namespace: &str, held: &mut Held) {
        for found in bindings_of(&self.read(), user, namespace, &Effort::unlimited()) {
            match found.rules {
                Some(rules) => held.roles.push(Arc::clone(rules)),
                None => held.missing.push(found.binding.role.clone()),
            }
        }
    }
}

/// The bindings that apply to a user in a namespace, each once. Cluster role bindings come first.
fn bindings_of<'a>(
    scopes: &'a Scopes,
    user: &'a User,
    namespace: &'a str,
    effort: &'a Effort,
) -> impl Iterator<Item = Found<'a>> {
    let names = std::iter::once("").chain(Some(namespace).filter(|name| !name.is_empty()));
    let all = names.filter_map(|name| scopes.get(name)).flat_map(move |scope| {
        let own = scope.of_users.get(&user.name).map(|bindings| (None, bindings));
        let of_groups =
            user.groups.iter().filter_map(|name| Some((Some(name.as_str()), scope.of_groups.get(name)?)));
        own.into_iter().chain(of_groups)
    });
    let mut seen = HashSet::new();
    all.flat_map(|(group, bindings)| bindings.values().map(move |binding| (group, binding)))
        .take_while(|_| effort.spend(BINDING_WORDS))
        .filter(move |(_, binding)| seen.insert(Arc::as_ptr(binding)))
        .map(move |(group, binding)| Found {
            binding,
            group,
            rules: binding.role.find(scopes, &binding.namespace),
        })
}

impl Found<'_> {
    fn reason(&self, user: &User) -> String {
        let Binding { namespace, name, role, .. } = self.binding;
        let binding = match namespace.as_str() {
            "" => ["ClusterRoleBinding ", &quote(name)].concat(),
            _ => ["RoleBinding \"", name, "/", namespace, "\""].concat(),
        };
        let subject = match (self.group, account_of(&user.name)) {
            (Some(group), _) => ["Group ", &quote(group)].concat(),
            (None, Some((namespace, name))) => ["ServiceAccount \"", name, "/", namespace, "\""].concat(),
            (None, None) => ["User ", &quote(&user.name)].concat(),
        };
        // Every request builds this text, and `format!` would grow it several times.
        ["RBAC: allowed by ", &binding, " of ", &role.to_string(), " to ", &subject].concat()
    }
}

impl RoleName {
    pub(super) fn of(binding: RoleBinding<'_>) -> RoleName {
        let role = binding.role_ref();
        let kind = if role.kind() == "ClusterRole" { RbacKind::ClusterRole } else { RbacKind::Role };
        RoleName { kind, name: role.name().get().to_owned() }
    }

    fn find<'a>(&self, scopes: &'a Scopes, namespace: &str) -> Option<&'a Arc<[Rule]>> {
        match (self.kind, namespace) {
            (RbacKind::ClusterRole, _) => scopes.get("")?.roles.get(&self.name),
            // A cluster role binding cannot refer to a role.
            (_, "") => None,
            _ => scopes.get(namespace)?.roles.get(&self.name),
        }
    }

    pub(super) fn not_found(&self) -> String {
        format!(
            "{}.{} {} not found",
            self.kind.plural().trim_end_matches('s'),
            RbacKind::GROUP,
            quote(&self.name)
        )
    }
}

impl fmt::Display for RoleName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {}", self.kind, quote(&self.name))
    }
}

/// A change, converted to the form of the index before the index is locked.
enum Change {
    Role(Option<Arc<[Rule]>>),
    Binding(Option<Arc<Binding>>),
}

impl Change {
    /// The cluster-scoped kinds have all fields of the namespaced ones.
    fn read(kind: RbacKind, namespace: &str, object: Option<&Value>) -> Change {
        match kind {
            RbacKind::ClusterRole | RbacKind::Role => {
                Change::Role(object.map(|role| Role::of(role).rules().iter().map(Rule::read).collect()))
            }
            RbacKind::ClusterRoleBinding | RbacKind::RoleBinding => Change::Binding(
                object.map(|binding| Arc::new(Binding::read(namespace, RoleBinding::of(binding)))),
            ),
        }
    }

    fn apply(self, scopes: &mut Scopes, namespace: &str, name: &str) {
        let scope = scopes.entry(namespace.to_owned()).or_default();
        match self {
            Change::Role(Some(rules)) => drop(scope.roles.insert(name.to_owned(), rules)),
            Change::Role(None) => drop(scope.roles.remove(name)),
            Change::Binding(binding) => {
                scope.unbind(name);
                if let Some(binding) = binding {
                    scope.bind(name, &binding);
                }
            }
        }
        if scope.roles.is_empty() && scope.bindings.is_empty() {
            scopes.remove(namespace);
        }
    }
}

impl Scope {
    fn bind(&mut self, name: &str, binding: &Arc<Binding>) {
        self.bindings.insert(name.to_owned(), Arc::clone(binding));
        for (index, subjects) in
            [(&mut self.of_users, &binding.users), (&mut self.of_groups, &binding.groups)]
        {
            for subject in subjects {
                index.entry(subject.clone()).or_default().insert(name.to_owned(), Arc::clone(binding));
            }
        }
    }

    fn unbind(&mut self, name: &str) {
        let Some(binding) = self.bindings.remove(name) else { return };
        for (index, subjects) in
            [(&mut self.of_users, &binding.users), (&mut self.of_groups, &binding.groups)]
        {
            for subject in subjects {
                let Some(bindings) = index.get_mut(subject) else { continue };
                bindings.remove(name);
                if bindings.is_empty() {
                    index.remove(subject);
                }
            }
        }
    }
}

impl Binding {
    fn read(namespace: &str, binding: RoleBinding<'_>) -> Binding {
        let mut users = Vec::new();
        let mut groups = Vec::new();
        for subject in binding.subjects() {
            let name = subject.name().get();
            match (subject.kind().get(), subject.namespace().opt().unwrap_or(namespace)) {
                ("User", _) => users.push(name.to_owned()),
                ("Group", _) => groups.push(name.to_owned()),
                ("ServiceAccount", namespace) if !namespace.is_empty() => {
                    users.push(account_name(namespace, name));
                }
                // Earlier releases could store other kinds of subject. They match no user.
                _ => {}
            }
        }
        let name = binding.metadata().name().get().to_owned();
        Binding { namespace: namespace.to_owned(), name, role: RoleName::of(binding), users, groups }
    }
}

#[cfg(test)]
mod tests;
