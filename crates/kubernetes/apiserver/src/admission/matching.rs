//! Which webhooks and policies apply to a write: rules, selectors, and equivalent versions.

use std::sync::Arc;

use serde_json::Value;

use super::{Asked, Operation};
use crate::{
    catalog::{Catalog, Resource},
    object::{at, list, text},
    selector::Selector,
    status::Result,
};

/// A `RuleWithOperations`, which can also have names.
#[derive(Clone, Debug, Default, PartialEq)]
struct Rule {
    operations: Vec<String>,
    groups: Vec<String>,
    versions: Vec<String>,
    /// Resources with their subresources, such as `pods/status`.
    resources: Vec<String>,
    scope: String,
    names: Vec<String>,
}

/// The writes that a webhook or a policy applies to.
#[derive(Clone, Debug, Default)]
pub(crate) struct Matcher {
    rules: Vec<Rule>,
    excluded: Vec<Rule>,
    /// Whether a rule matches only the version that it names (`matchPolicy: Exact`).
    exact: bool,
    /// `None` for an invalid selector, which matches everything: the checks must not be skipped.
    namespaces: Option<Selector>,
    objects: Option<Selector>,
}

/// The version in which the webhook or policy gets the object. `None` is the version of the request.
pub(crate) type Version = Option<Arc<Resource>>;

impl Rule {
    fn read(rule: &Value) -> Rule {
        let texts =
            |part: &str| list(rule, part).iter().filter_map(Value::as_str).map(str::to_owned).collect();
        Rule {
            operations: texts("operations"),
            groups: texts("apiGroups"),
            versions: texts("apiVersions"),
            resources: texts("resources"),
            scope: text(rule, "scope").to_owned(),
            names: texts("resourceNames"),
        }
    }

    fn fits(&self, asked: &Asked<'_>, resource: &Resource) -> bool {
        let has = |words: &[String], wanted: &str| words.iter().any(|word| word == "*" || word == wanted);
        // A namespace is cluster-scoped, although `asked.namespace` contains its own name.
        let is_clusters = asked.namespace.is_empty() || asked.call.is_of_namespaces();
        let scope = match self.scope.as_str() {
            "Namespaced" => !is_clusters,
            "Cluster" => is_clusters,
            _ => true,
        };
        let plural = self.resources.iter().any(|wanted| {
            let (plural, part) = wanted.split_once('/').unwrap_or((wanted, ""));
            (plural == "*" || plural == resource.plural) && (part == "*" || part == asked.subresource())
        });
        scope
            && plural
            && has(&self.operations, asked.operation.word())
            && has(&self.groups, &resource.group)
            && has(&self.versions, &resource.version)
            && (self.names.is_empty() || self.names.iter().any(|name| name == asked.name))
    }
}

impl Matcher {
    /// Reads the matching part of a webhook (with `rules`) or the `MatchResources` of a policy.
    pub(crate) fn read(holder: &Value) -> Matcher {
        let rules = |part: &str| list(holder, part).iter().map(Rule::read);
        let selector = |part: &str| match at(holder, part) {
            Some(selector) => Selector::of_object(selector),
            None => Some(Selector::default()),
        };
        Matcher {
            rules: rules("rules").chain(rules("resourceRules")).collect(),
            excluded: rules("excludeResourceRules").collect(),
            exact: text(holder, "matchPolicy") == "Exact",
            namespaces: selector("namespaceSelector"),
            objects: selector("objectSelector"),
        }
    }

    /// Reads the `MatchResources` of a binding. Without rules, it matches every write that its policy
    /// matches.
    pub(super) fn of_binding(resources: &Value) -> Matcher {
        let mut matcher = Matcher::read(resources);
        if matcher.rules.is_empty() {
            let all = || vec!["*".to_owned()];
            matcher.rules.push(Rule {
                operations: all(),
                groups: all(),
                versions: all(),
                resources: vec!["*/*".to_owned()],
                ..Rule::default()
            });
        }
        matcher
    }

    /// Whether the write matches, and in which version the object has to be passed on.
    pub(super) async fn find(
        &self,
        asked: &Asked<'_>,
        object: Option<&Value>,
        old: Option<&Value>,
    ) -> Result<Option<Version>> {
        let catalog = asked.call.shared.catalog();
        if self.version(&self.excluded, asked, &catalog).is_some() {
            return Ok(None);
        }
        let Some(version) = self.version(&self.rules, asked, &catalog) else { return Ok(None) };
        let selects = |selector: &Option<Selector>, object: &Value| {
            selector.as_ref().is_none_or(|selector| selector.is_empty() || selector.fits(object))
        };
        if !object.into_iter().chain(old).any(|object| selects(&self.objects, object)) {
            return Ok(None);
        }
        let any_namespace = self.namespaces.as_ref().is_some_and(Selector::is_empty);
        if any_namespace || asked.namespace.is_empty() {
            return Ok(Some(version));
        }
        let is_itself = asked.call.is_of_namespaces() && asked.subresource().is_empty();
        let fits = match object.filter(|_| is_itself && asked.operation != Operation::Delete) {
            Some(namespace) => selects(&self.namespaces, namespace),
            None => selects(&self.namespaces, asked.namespace_object().await?),
        };
        Ok(fits.then_some(version))
    }

    /// The version that a rule matches. The version of the request takes precedence.
    fn version(&self, rules: &[Rule], asked: &Asked<'_>, catalog: &Catalog) -> Option<Version> {
        let own = asked.resource();
        if rules.iter().any(|rule| rule.fits(asked, own)) {
            return Some(None);
        }
        if self.exact || rules.is_empty() {
            return None;
        }
        let others = others(catalog, own);
        let fitting = |rule: &Rule| others.iter().find(|other| rule.fits(asked, other));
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
    use serde_json::json;

    use super::*;

    #[test]
    fn versions_share_objects() {
        let catalog = Catalog::built_in();
        let scalers = catalog.resource("autoscaling", "v1", "horizontalpodautoscalers").unwrap();
        let names = |own: &Resource| {
            others(&catalog, own).iter().map(|other| other.api_version()).collect::<Vec<_>>()
        };
        assert_eq!(names(scalers), ["autoscaling/v2"]);
        assert_eq!(names(catalog.resource("", "v1", "events").unwrap()), ["events.k8s.io/v1"]);
        assert!(names(catalog.resource("", "v1", "pods").unwrap()).is_empty());
    }

    #[test]
    fn unreadable_selectors_select_everything() {
        let matcher = Matcher::read(
            &json!({"objectSelector": {"matchExpressions": [{"key": "a", "operator": "Near"}]}}),
        );
        assert!(matcher.objects.is_none());
        assert!(matcher.namespaces.unwrap().is_empty());
    }
}
