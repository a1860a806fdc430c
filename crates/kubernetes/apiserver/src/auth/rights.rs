//! Roles and bindings in a form that authorizes requests quickly.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{User, aggregate};
use crate::{
    object::{list, name, namespace, text, texts},
    request::Target,
};

/// Maximum number of single rights that are compared with those of a user. A short role can combine its verbs,
/// groups, resources and names to billions.
const GRANTS_MAX: usize = 100_000;

/// A rule of a role.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Rule {
    verbs: Vec<String>,
    groups: Vec<String>,
    resources: Vec<String>,
    names: Vec<String>,
    paths: Vec<String>,
}

#[derive(Clone, Debug)]
struct Binding {
    name: String,
    /// Whether the role is a `ClusterRole`.
    cluster: bool,
    role: String,
    subjects: Vec<Subject>,
}

#[derive(Clone, Debug, PartialEq)]
enum Subject {
    User(String),
    Group(String),
}

/// All roles and bindings.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rights {
    cluster_roles: BTreeMap<String, Vec<Rule>>,
    roles: BTreeMap<(String, String), Vec<Rule>>,
    cluster_bindings: Vec<Binding>,
    bindings: BTreeMap<String, Vec<Binding>>,
}

/// A single right: one combination of verb, group, resource and name, or of verb and path.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Grant<'a> {
    verb: &'a str,
    group: &'a str,
    resource: &'a str,
    name: &'a str,
    path: &'a str,
}

fn fits(known: &[String], wanted: &str) -> bool {
    known.iter().any(|word| word == "*" || word == wanted)
}

impl Rule {
    fn read(rule: &Value) -> Rule {
        Rule {
            verbs: texts(rule, "verbs"),
            groups: texts(rule, "apiGroups"),
            resources: texts(rule, "resources"),
            names: texts(rule, "resourceNames"),
            paths: texts(rule, "nonResourceURLs"),
        }
    }

    fn allows(&self, grant: &Grant<'_>) -> bool {
        if !fits(&self.verbs, grant.verb) {
            return false;
        }
        if !grant.path.is_empty() {
            let path_fits = |known: &String| match known.strip_suffix('*') {
                Some(prefix) => grant.path.starts_with(prefix),
                None => known == grant.path,
            };
            return self.paths.iter().any(path_fits);
        }
        // `*/scale` means the subresource `scale` of all resources.
        let subresource = grant.resource.split_once('/').map(|(_, subresource)| format!("*/{subresource}"));
        let resource = fits(&self.resources, grant.resource)
            || subresource.is_some_and(|any| self.resources.contains(&any));
        let name = self.names.is_empty()
            || (!grant.name.is_empty() && self.names.iter().any(|name| name == grant.name));
        fits(&self.groups, grant.group) && resource && name
    }

    /// The number of rights that the rule grants.
    fn count(&self) -> usize {
        let of_resources =
            self.groups.len().saturating_mul(self.resources.len()).saturating_mul(self.names.len().max(1));
        of_resources.saturating_add(self.paths.len()).saturating_mul(self.verbs.len())
    }

    /// All rights that the rule grants.
    fn grants(&self) -> Vec<Grant<'_>> {
        let mut grants = Vec::new();
        for verb in &self.verbs {
            for path in &self.paths {
                grants.push(Grant { verb, group: "", resource: "", name: "", path });
            }
            for (group, resource) in self
                .groups
                .iter()
                .flat_map(|group| self.resources.iter().map(move |resource| (group, resource)))
            {
                let grant = Grant { verb, group, resource, name: "", path: "" };
                match &self.names[..] {
                    [] => grants.push(grant),
                    names => grants.extend(names.iter().map(|name| Grant { name, ..grant.clone() })),
                }
            }
        }
        grants
    }

    fn to_json(&self) -> Value {
        let mut rule = json!({"verbs": self.verbs});
        for (part, texts) in [
            ("apiGroups", &self.groups),
            ("resources", &self.resources),
            ("resourceNames", &self.names),
            ("nonResourceURLs", &self.paths),
        ] {
            if !texts.is_empty() {
                rule[part] = json!(texts);
            }
        }
        rule
    }
}

impl Binding {
    fn read(binding: &Value) -> Binding {
        let subject = |subject: &Value| {
            let name = text(subject, "name");
            match text(subject, "kind") {
                "Group" => Subject::Group(name.to_owned()),
                "ServiceAccount" => {
                    let own = text(subject, "namespace");
                    let namespace = if own.is_empty() { namespace(binding) } else { own };
                    Subject::User(format!("system:serviceaccount:{namespace}:{name}"))
                }
                _ => Subject::User(name.to_owned()),
            }
        };
        Binding {
            name: name(binding).to_owned(),
            cluster: text(binding, "roleRef.kind") == "ClusterRole",
            role: text(binding, "roleRef.name").to_owned(),
            subjects: list(binding, "subjects").iter().map(subject).collect(),
        }
    }

    fn is_for(&self, user: &User) -> bool {
        self.subjects.iter().any(|subject| match subject {
            Subject::User(name) => *name == user.name,
            Subject::Group(group) => user.is_in(group),
        })
    }
}

impl Rights {
    /// Reads the objects of the four RBAC resources.
    pub(crate) fn new(
        mut cluster_roles: Vec<Value>,
        roles: &[Value],
        cluster_bindings: &[Value],
        bindings: &[Value],
    ) -> Rights {
        let rules = |role: &Value| list(role, "rules").iter().map(Rule::read).collect::<Vec<_>>();
        aggregate(&mut cluster_roles);
        let mut rights = Rights {
            cluster_roles: cluster_roles.iter().map(|role| (name(role).to_owned(), rules(role))).collect(),
            roles: roles
                .iter()
                .map(|role| ((namespace(role).to_owned(), name(role).to_owned()), rules(role)))
                .collect(),
            // A `ClusterRoleBinding` cannot refer to a `Role`.
            cluster_bindings: cluster_bindings
                .iter()
                .map(Binding::read)
                .filter(|binding| binding.cluster)
                .collect(),
            bindings: BTreeMap::new(),
        };
        for binding in bindings {
            rights.bindings.entry(namespace(binding).to_owned()).or_default().push(Binding::read(binding));
        }
        rights
    }

    /// The bindings of a user that apply in a namespace, with their rules.
    fn of<'a>(&'a self, user: &'a User, namespace: &'a str) -> impl Iterator<Item = (&'a Binding, &'a Rule)> {
        let own = self.bindings.get(namespace).into_iter().flatten();
        let all = self.cluster_bindings.iter().chain(own).filter(|binding| binding.is_for(user));
        all.flat_map(move |binding| {
            let rules = match binding.cluster {
                true => self.cluster_roles.get(&binding.role),
                false => self.roles.get(&(namespace.to_owned(), binding.role.clone())),
            };
            rules.into_iter().flatten().map(move |rule| (binding, rule))
        })
    }

    /// Returns the binding that grants a right, as a reason for the response. `None` if the right is not
    /// granted.
    pub(crate) fn allow(&self, user: &User, target: &Target) -> Option<String> {
        let resource = match target.subresource.as_str() {
            "" => target.resource.clone(),
            subresource => format!("{}/{subresource}", target.resource),
        };
        let grant = Grant {
            verb: &target.verb,
            group: &target.group,
            resource: &resource,
            name: &target.name,
            path: if target.is_resource { "" } else { &target.path },
        };
        let mut rules = self.of(user, &target.namespace);
        let (binding, _) = rules.find(|(_, rule)| rule.allows(&grant))?;
        Some(format!("RBAC: allowed by {:?} of role {:?}", binding.name, binding.role))
    }

    /// The first right in `rules` that the user does not have.
    pub(crate) fn beyond(&self, user: &User, namespace: &str, rules: &[Value]) -> Option<String> {
        let rules: Vec<Rule> = rules.iter().map(Rule::read).collect();
        if rules.iter().map(Rule::count).fold(0, usize::saturating_add) > GRANTS_MAX {
            return Some(format!("more than {GRANTS_MAX} single rights, which are too many to compare"));
        }
        let own: Vec<&Rule> = self.of(user, namespace).map(|(_, rule)| rule).collect();
        let beyond =
            rules.iter().flat_map(Rule::grants).find(|grant| !own.iter().any(|rule| rule.allows(grant)));
        beyond.map(|grant| match grant.path {
            "" => format!(
                "{{APIGroups:[{:?}], Resources:[{:?}], Verbs:[{:?}]}}",
                grant.group, grant.resource, grant.verb
            ),
            path => format!("{{NonResourceURLs:[{path:?}], Verbs:[{:?}]}}", grant.verb),
        })
    }

    /// The rules of a role that a binding refers to, if it exists.
    pub(crate) fn rules_of_role(&self, cluster: bool, namespace: &str, role: &str) -> Option<Vec<Value>> {
        let rules = match cluster {
            true => self.cluster_roles.get(role),
            false => self.roles.get(&(namespace.to_owned(), role.to_owned())),
        };
        rules.map(|rules| rules.iter().map(Rule::to_json).collect())
    }

    /// All rules that apply to a user in a namespace.
    pub(crate) fn list(&self, user: &User, namespace: &str) -> Vec<Value> {
        self.of(user, namespace).map(|(_, rule)| rule.to_json()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user(name: &str, groups: &[&str]) -> User {
        User {
            name: name.into(),
            groups: groups.iter().map(|group| (*group).to_owned()).collect(),
            ..User::default()
        }
    }

    fn target(verb: &'static str, namespace: &str, resource: &str, name: &str) -> Target {
        Target {
            verb: verb.into(),
            is_resource: true,
            namespace: namespace.into(),
            resource: resource.into(),
            name: name.into(),
            ..Target::default()
        }
    }

    #[test]
    fn roles_grant() {
        let cluster_roles = [
            json!({"metadata": {"name": "reader", "labels": {"to": "all"}}, "rules": [{"apiGroups": [""], "resources": ["pods", "*/scale"], "verbs": ["get", "list"]}]}),
            json!({"metadata": {"name": "all"}, "aggregationRule": {"clusterRoleSelectors": [{"matchLabels": {"to": "all"}}]}}),
            json!({"metadata": {"name": "pages"}, "rules": [{"nonResourceURLs": ["/healthz", "/debug/*"], "verbs": ["get"]}]}),
        ];
        let roles = [
            json!({"metadata": {"name": "one", "namespace": "n"}, "rules": [{"apiGroups": ["*"], "resources": ["secrets"], "resourceNames": ["s"], "verbs": ["*"]}]}),
        ];
        let binding = |name: &str, kind: &str, role: &str, subject: Value| json!({"metadata": {"name": name, "namespace": "n"}, "roleRef": {"kind": kind, "name": role}, "subjects": [subject]});
        let cluster_bindings = [
            binding("a", "ClusterRole", "all", json!({"kind": "User", "name": "jane"})),
            binding("p", "ClusterRole", "pages", json!({"kind": "Group", "name": "system:authenticated"})),
            // These two bindings grant nothing.
            binding("r", "Role", "one", json!({"kind": "User", "name": "jane"})),
            binding("s", "ClusterRole", "all", json!({"kind": "User", "name": "*"})),
        ];
        let bindings = [binding("b", "Role", "one", json!({"kind": "ServiceAccount", "name": "sa"}))];
        let rights = Rights::new(cluster_roles.to_vec(), &roles, &cluster_bindings, &bindings);

        let jane = user("jane", &["system:authenticated"]);
        assert!(rights.allow(&jane, &target("get", "n", "pods", "x")).is_some());
        assert!(rights.allow(&jane, &target("delete", "n", "pods", "x")).is_none());
        assert!(rights.allow(&jane, &target("get", "n", "secrets", "s")).is_none());
        assert!(rights.allow(&user("joe", &[]), &target("get", "n", "pods", "x")).is_none());
        let scale = Target { subresource: "scale".into(), ..target("get", "n", "deployments", "x") };
        assert!(rights.allow(&jane, &scale).is_some());
        let account = user("system:serviceaccount:n:sa", &[]);
        assert!(rights.allow(&account, &target("update", "n", "secrets", "s")).is_some());
        assert!(rights.allow(&account, &target("update", "m", "secrets", "s")).is_none());
        assert!(rights.allow(&account, &target("list", "n", "secrets", "")).is_none());
        let page = |path: &str| Target { verb: "get".into(), path: path.into(), ..Target::default() };
        assert!(
            rights.allow(&jane, &page("/debug/x")).is_some()
                && rights.allow(&jane, &page("/other")).is_none()
        );

        // Users cannot grant rights that they do not have.
        let rules = |verb: &str| vec![json!({"apiGroups": [""], "resources": ["pods"], "verbs": [verb]})];
        assert_eq!(rights.beyond(&jane, "n", &rules("get")), None);
        assert!(rights.beyond(&jane, "n", &rules("*")).unwrap().contains("\"*\""));
        let many: Vec<String> = (0..1000).map(|number| number.to_string()).collect();
        let huge = json!({"apiGroups": many, "resources": many, "resourceNames": many, "verbs": many});
        assert!(rights.beyond(&jane, "n", &[huge]).unwrap().contains("too many"));
        assert_eq!(rights.rules_of_role(false, "n", "one").unwrap().len(), 1);
        assert_eq!(rights.rules_of_role(false, "", "one"), None);
    }
}
