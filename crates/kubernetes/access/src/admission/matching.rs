//! Which webhooks and policies apply to a write: rules, selectors, and equivalent versions.

use std::sync::Arc;

use kube_json::Value;
use kube_model::{
    api::{
        admissionregistration_v1::{MatchResources, NamedRuleWithOperations, ValidatingWebhook},
        meta_v1::LabelSelector,
    },
    catalog::{Catalog, Resource},
    selector::Selector,
    status::Result,
    view::View,
};

use super::attributes::{Attributes, Operation};
use crate::{
    cluster::BuiltIn,
    words::{has_or_any, owned},
};

/// The effort of a match, apart from its rules and selectors. It may look through the catalog for other versions.
const MATCH_WORDS: usize = 200;

#[derive(Clone, Debug, Default, PartialEq)]
struct Rule {
    operations: Vec<String>,
    groups: Vec<String>,
    versions: Vec<String>,
    /// Resources with their subresources, such as `pods/status`.
    resources: Vec<String>,
    /// Whether the rule matches only namespaced resources, or only cluster-scoped resources.
    namespaced: Option<bool>,
    names: Vec<String>,
}

/// The writes that a webhook, a policy or a binding applies to.
#[derive(Clone, Debug)]
pub(super) struct Matcher {
    /// `None` matches everything: a binding without rules.
    rules: Option<Vec<Rule>>,
    excluded: Vec<Rule>,
    /// Whether a rule matches only the version that it names (`matchPolicy: Exact`).
    exact: bool,
    namespaces: Selector,
    objects: Selector,
    /// The effort of a match.
    words: usize,
}

/// The version in which the webhook or policy gets the object. `None` is the version of the request.
pub(super) type Version = Option<Arc<Resource>>;

impl Rule {
    fn read(rule: NamedRuleWithOperations<'_>) -> Rule {
        Rule {
            operations: owned(rule.operations()),
            groups: owned(rule.api_groups()),
            versions: owned(rule.api_versions()),
            resources: owned(rule.resources()),
            namespaced: rule.scope().is_any(&["Namespaced", "Cluster"]).then(|| rule.scope() == "Namespaced"),
            names: owned(rule.resource_names()),
        }
    }

    fn fits(&self, attributes: &Attributes<'_>, resource: &Resource) -> bool {
        let names_it = |wanted: &String| {
            let (plural, part) = wanted.split_once('/').unwrap_or((wanted, ""));
            (plural == "*" || plural == resource.plural) && (part == "*" || part == attributes.subresource())
        };
        self.namespaced.is_none_or(|namespaced| namespaced == resource.namespaced)
            && self.resources.iter().any(names_it)
            && has_or_any(&self.operations, attributes.operation.word())
            && has_or_any(&self.groups, &resource.group)
            && has_or_any(&self.versions, &resource.version)
            && (self.names.is_empty() || self.names.iter().any(|name| name == attributes.name))
    }
}

/// An invalid selector, which an earlier release could store, matches everything: checks must not be skipped.
fn selector(given: LabelSelector<'_>) -> Selector {
    Selector::of_object(given.json()).unwrap_or_default()
}

/// The effort of a match with these rules and selectors. A word takes at least four bytes of JSON.
fn words_of(parts: &[&Value]) -> usize {
    MATCH_WORDS + parts.iter().map(|part| part.to_vec().len() / 4).sum::<usize>()
}

impl Matcher {
    pub(super) fn of_policy(resources: MatchResources<'_>) -> Matcher {
        Matcher {
            rules: Some(resources.resource_rules().iter().map(Rule::read).collect()),
            excluded: resources.exclude_resource_rules().iter().map(Rule::read).collect(),
            exact: resources.match_policy() == "Exact",
            namespaces: selector(resources.namespace_selector()),
            objects: selector(resources.object_selector()),
            words: words_of(&[resources.json()]),
        }
    }

    pub(super) fn of_binding(resources: MatchResources<'_>) -> Matcher {
        let matcher = Matcher::of_policy(resources);
        Matcher { rules: matcher.rules.filter(|rules| !rules.is_empty()), ..matcher }
    }

    pub(super) fn of_webhook(hook: ValidatingWebhook<'_>) -> Matcher {
        Matcher {
            rules: Some(hook.rules().iter().map(|rule| Rule::read(rule.cast())).collect()),
            excluded: Vec::new(),
            exact: hook.match_policy() == "Exact",
            namespaces: selector(hook.namespace_selector()),
            objects: selector(hook.object_selector()),
            words: words_of(&[
                hook.rules().json(),
                hook.namespace_selector().json(),
                hook.object_selector().json(),
            ]),
        }
    }

    /// Whether the write matches, and in which version the object has to be passed on.
    pub(super) async fn find(
        &self,
        attributes: &Attributes<'_>,
        object: Option<&Value>,
        old: Option<&Value>,
    ) -> Result<Option<Version>> {
        attributes.spend(self.words)?;
        // The options of a CONNECT request have no labels, so not even `DoesNotExist` selects them.
        let mut labelled =
            object.filter(|_| attributes.operation != Operation::Connect).into_iter().chain(old);
        if !self.objects.is_empty() && !labelled.any(|object| self.objects.fits(object)) {
            return Ok(None);
        }
        let version = self.rules.as_ref().map_or(Some(None), |rules| self.version(rules, attributes));
        let Some(version) = version.filter(|_| self.version(&self.excluded, attributes).is_none()) else {
            return Ok(None);
        };
        let is_namespace = BuiltIn::NAMESPACES.is(attributes.resource);
        let fits = match object.filter(|_| is_namespace && attributes.subresource().is_empty()) {
            _ if self.namespaces.is_empty() || !(attributes.resource.namespaced || is_namespace) => true,
            Some(itself) => self.namespaces.fits(itself),
            None => self.namespaces.fits(attributes.load_namespace().await.namespace_object()?),
        };
        Ok(fits.then_some(version))
    }

    /// The version that a rule matches. The version of the request takes precedence.
    fn version(&self, rules: &[Rule], attributes: &Attributes<'_>) -> Option<Version> {
        if rules.iter().any(|rule| rule.fits(attributes, attributes.resource)) {
            return Some(None);
        }
        // Other versions have the same resource name, so most rules can be ruled out without looking up those versions.
        let names_it =
            |wanted: &String| wanted.starts_with('*') || wanted.starts_with(&attributes.resource.plural);
        if self.exact || !rules.iter().any(|rule| rule.resources.iter().any(names_it)) {
            return None;
        }
        let catalog = attributes.cluster.catalog();
        let others = others(&catalog, attributes.resource);
        let fitting = |rule: &Rule| others.iter().find(|other| rule.fits(attributes, other));
        rules.iter().find_map(fitting).map(|other| Some(Arc::clone(other)))
    }
}

/// The other versions of a resource, which share its objects.
fn others<'a>(catalog: &'a Catalog, own: &Resource) -> Vec<&'a Arc<Resource>> {
    let all = catalog.groups.iter().flat_map(|group| &group.versions).flat_map(|version| &version.resources);
    all.filter(|other| {
        other.storage.path == own.storage.path
            && (&other.group, &other.version) != (&own.group, &own.version)
            && other.kind == own.kind
    })
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_share_objects() {
        let catalog = Catalog::built_in();
        let names = |group: &str, plural: &str| {
            let own = catalog.resource(group, "v1", plural).unwrap();
            others(&catalog, own).iter().map(|other| other.api_version()).collect::<Vec<_>>()
        };
        assert_eq!(names("autoscaling", "horizontalpodautoscalers"), ["autoscaling/v2"]);
        assert_eq!(names("", "events"), ["events.k8s.io/v1"]);
        assert!(names("", "pods").is_empty());
    }
}
