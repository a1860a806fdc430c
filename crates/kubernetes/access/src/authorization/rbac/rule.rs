//! The rules of roles, and the single rights that they consist of.

use kube_json::{Value, json};
use kube_model::{api::rbac_v1::PolicyRule, request::Target};

use crate::words::{has_or_any, owned, path_matches};

/// A rule of a role.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rule {
    verbs: Vec<String>,
    groups: Vec<String>,
    resources: Vec<String>,
    names: Vec<String>,
    paths: Vec<String>,
}

/// A single right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Right<'a> {
    /// `resource` includes the subresource. Without a name, the right applies to all objects.
    Resource {
        verb: &'a str,
        group: &'a str,
        resource: &'a str,
        name: Option<&'a str>,
    },
    Path {
        verb: &'a str,
        path: &'a str,
    },
}

impl<'a> Right<'a> {
    /// The right that a request needs. The name is empty for list and create requests.
    pub(crate) fn of(target: &'a Target, resource: &'a str) -> Right<'a> {
        let verb = target.verb.as_str();
        if target.is_resource {
            Right::Resource { verb, group: &target.group, resource, name: Some(&target.name) }
        } else {
            Right::Path { verb, path: &target.path }
        }
    }
}

impl Rule {
    pub(crate) fn read(rule: PolicyRule<'_>) -> Rule {
        Rule {
            verbs: owned(rule.verbs()),
            groups: owned(rule.api_groups()),
            resources: owned(rule.resources()),
            names: owned(rule.resource_names()),
            paths: owned(rule.non_resource_urls()),
        }
    }

    pub(crate) fn everything() -> [Rule; 2] {
        let all = || vec!["*".to_owned()];
        [
            Rule { verbs: all(), groups: all(), resources: all(), ..Rule::default() },
            Rule { verbs: all(), paths: all(), ..Rule::default() },
        ]
    }

    pub(crate) fn allows(&self, right: Right<'_>) -> bool {
        match right {
            Right::Path { verb, path } => {
                has_or_any(&self.verbs, verb) && self.paths.iter().any(|pattern| path_matches(pattern, path))
            }
            Right::Resource { verb, group, resource, name } => {
                // `*/scale` means the subresource `scale` of all resources.
                let subresource = resource.split_once('/').map(|(_, subresource)| subresource);
                let is_of_any =
                    |known: &String| subresource.is_some() && known.strip_prefix("*/") == subresource;
                has_or_any(&self.verbs, verb)
                    && has_or_any(&self.groups, group)
                    && (has_or_any(&self.resources, resource) || self.resources.iter().any(is_of_any))
                    && (self.names.is_empty() || self.names.iter().any(|known| Some(known.as_str()) == name))
            }
        }
    }

    /// The maximum number of strings that [`Rule::allows`] compares.
    pub(crate) fn words(&self) -> usize {
        self.verbs.len() + self.groups.len() + self.resources.len() + self.names.len() + self.paths.len()
    }

    /// The number of [`Rule::rights`].
    pub(crate) fn count(&self) -> usize {
        let of_resources =
            self.groups.len().saturating_mul(self.resources.len()).saturating_mul(self.names.len().max(1));
        of_resources.saturating_add(self.paths.len()).saturating_mul(self.verbs.len())
    }

    /// All rights that the rule grants.
    pub(crate) fn rights(&self) -> Vec<Right<'_>> {
        let mut rights = Vec::new();
        // If the rule has no resources, skip the groups, so that long lists cannot cause quadratic work.
        let groups = if self.resources.is_empty() { &[][..] } else { &self.groups };
        for verb in &self.verbs {
            for (group, resource) in
                groups.iter().flat_map(|group| self.resources.iter().map(move |own| (group, own)))
            {
                let names = self
                    .names
                    .iter()
                    .map(|name| Some(name.as_str()))
                    .chain(self.names.is_empty().then_some(None));
                rights.extend(names.map(|name| Right::Resource { verb, group, resource, name }));
            }
            rights.extend(self.paths.iter().map(|path| Right::Path { verb, path }));
        }
        rights
    }

    pub(crate) fn as_resource_rule(&self) -> Option<Value> {
        (!self.resources.is_empty()).then(|| {
            let mut rule =
                json!({"verbs": self.verbs, "apiGroups": self.groups, "resources": self.resources});
            if !self.names.is_empty() {
                rule["resourceNames"] = json!(self.names);
            }
            rule
        })
    }

    pub(crate) fn as_non_resource_rule(&self) -> Option<Value> {
        (!self.paths.is_empty()).then(|| json!({"verbs": self.verbs, "nonResourceURLs": self.paths}))
    }
}
