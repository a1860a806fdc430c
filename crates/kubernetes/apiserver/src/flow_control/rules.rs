//! Whether the rules of a flow schema match a request.

use kube_model::{
    api::flowcontrol_v1::{FlowSchemaSpec, Subject},
    query::decode,
    request::Target,
    user::User,
    view::{List, Text},
};

/// One rule of a schema: its subjects, and the requests that it matches.
#[derive(Debug)]
pub(super) struct Rule {
    subjects: Vec<Who>,
    resources: Vec<Resources>,
    /// Verbs and paths.
    paths: Vec<(Names, Names)>,
}

#[derive(Debug)]
enum Who {
    Anybody,
    User(String),
    /// A user name prefix.
    Accounts(String),
    Group(String),
}

#[derive(Debug)]
struct Resources {
    verbs: Names,
    groups: Names,
    /// Subresources are written as `RESOURCE/SUBRESOURCE`.
    names: Names,
    namespaces: Names,
    has_cluster_scope: bool,
}

/// `*` stands for all.
#[derive(Debug)]
struct Names(Vec<String>);

impl Names {
    fn of<'a>(list: List<'a, Text<'a>>) -> Names {
        Names(list.texts().map(str::to_owned).collect())
    }

    fn any(&self, matches: impl Fn(&str) -> bool) -> bool {
        self.0.iter().any(|name| name == "*" || matches(name))
    }

    fn has(&self, wanted: &str) -> bool {
        self.any(|name| name == wanted)
    }
}

impl Who {
    fn of(subject: Subject<'_>) -> Who {
        let account = subject.service_account();
        let accounts = || format!("system:serviceaccount:{}:", account.namespace());
        match (subject.kind().get(), subject.user().name().get(), subject.group().name().get()) {
            ("User", "*", _) | ("Group", _, "*") => Who::Anybody,
            ("User", name, _) => Who::User(name.to_owned()),
            ("Group", _, name) => Who::Group(name.to_owned()),
            _ if account.name() == "*" => Who::Accounts(accounts()),
            _ => Who::User(accounts() + account.name().get()),
        }
    }

    fn is(&self, user: &User) -> bool {
        match self {
            Who::Anybody => true,
            Who::User(name) => user.name == *name,
            Who::Accounts(prefix) => user.name.starts_with(prefix),
            Who::Group(name) => user.is_in(name),
        }
    }
}

impl Resources {
    fn has(&self, target: &Target) -> bool {
        let is_named = |name: &str| match name.split_once('/') {
            Some((resource, below)) => {
                (resource, below) == (&target.resource, &target.subresource) && !below.is_empty()
            }
            None => name == target.resource && target.subresource.is_empty(),
        };
        self.verbs.has(target.verb.as_str())
            && self.groups.has(&target.group)
            && self.names.any(is_named)
            && if target.namespace.is_empty() {
                self.has_cluster_scope
            } else {
                self.namespaces.has(&target.namespace)
            }
    }
}

/// Unlike in a role, a path covers its subpaths even without `/*`.
fn covers(pattern: &str, path: &str) -> bool {
    let folder = pattern.strip_suffix('*').unwrap_or(pattern);
    path == pattern
        || path.strip_prefix(folder).is_some_and(|rest| folder.ends_with('/') || rest.starts_with('/'))
}

impl Rule {
    pub(super) fn all_of(spec: FlowSchemaSpec<'_>) -> Vec<Rule> {
        let rules = spec.rules().iter().map(|rule| {
            let resources = rule.resource_rules().iter().map(|own| Resources {
                verbs: Names::of(own.verbs()),
                groups: Names::of(own.api_groups()),
                names: Names::of(own.resources()),
                namespaces: Names::of(own.namespaces()),
                has_cluster_scope: own.cluster_scope().get(),
            });
            let paths = rule.non_resource_rules().iter();
            Rule {
                subjects: rule.subjects().iter().map(Who::of).collect(),
                resources: resources.collect(),
                paths: paths
                    .map(|own| (Names::of(own.verbs()), Names::of(own.non_resource_urls())))
                    .collect(),
            }
        });
        rules.collect()
    }

    pub(super) fn matches(&self, user: &User, target: &Target) -> bool {
        if !self.subjects.iter().any(|who| who.is(user)) {
            return false;
        }
        if target.is_resource {
            return self.resources.iter().any(|resources| resources.has(target));
        }
        let path = decode(&target.path, false);
        self.paths.iter().any(|(verbs, paths)| {
            verbs.has(target.verb.as_str()) && paths.any(|pattern| covers(pattern, &path))
        })
    }
}
