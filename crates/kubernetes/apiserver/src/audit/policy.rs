//! The audit policy. The first rule that matches a request decides what is recorded.

use std::path::Path;

use serde_json::Value;

use crate::{
    auth::User,
    names,
    names::Format,
    object::{at, list, text, texts},
    request::Target,
    yaml,
};

/// How much of a request is recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    None,
    Metadata,
    /// Metadata and the request body.
    Request,
    /// Metadata and both bodies.
    RequestResponse,
}

const LEVELS: [Level; 4] = [Level::None, Level::Metadata, Level::Request, Level::RequestResponse];

impl Level {
    pub(super) fn name(self) -> &'static str {
        match self {
            Level::None => "None",
            Level::Metadata => "Metadata",
            Level::Request => "Request",
            Level::RequestResponse => "RequestResponse",
        }
    }
}

/// How a request is recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Treatment {
    pub(super) level: Level,
    pub(super) omits_managed_fields: bool,
    /// Whether `omitStages` contains `RequestReceived`.
    pub(super) omits_receipt: bool,
}

#[derive(Debug)]
pub(super) struct Policy {
    rules: Vec<Rule>,
}

/// A rule of the policy. An empty list matches everything.
#[derive(Debug)]
struct Rule {
    treatment: Treatment,
    users: Vec<String>,
    groups: Vec<String>,
    verbs: Vec<String>,
    namespaces: Vec<String>,
    resources: Vec<Value>,
    paths: Vec<String>,
}

impl Policy {
    /// # Errors
    /// Describes what is wrong with the file.
    pub(super) fn read(path: &Path) -> Result<Policy, String> {
        let bytes = std::fs::read(path).map_err(|error| error.to_string())?;
        Policy::parse(&bytes)
    }

    fn parse(bytes: &[u8]) -> Result<Policy, String> {
        let policy = yaml::read(bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes))?;
        if text(&policy, "kind") != "Policy" || text(&policy, "apiVersion") != "audit.k8s.io/v1" {
            return Err("it is not a Policy of audit.k8s.io/v1".to_owned());
        }
        let rules = list(&policy, "rules").iter().enumerate();
        let rules = rules
            .map(|(index, rule)| Rule::read(rule, &policy).map_err(|why| format!("rules[{index}].{why}")));
        let rules = rules.collect::<Result<Vec<Rule>, String>>()?;
        if rules.is_empty() {
            return Err("it has no rules".to_owned());
        }
        Ok(Policy { rules })
    }

    /// A request without a matching rule is not recorded.
    pub(super) fn treatment(&self, user: &User, target: &Target) -> Treatment {
        let none = Treatment { level: Level::None, omits_managed_fields: false, omits_receipt: true };
        self.rules.iter().find(|rule| rule.fits(user, target)).map_or(none, |rule| rule.treatment)
    }
}

/// The strings in a list. Anything else is refused: it would count as an empty list, which matches everything.
fn strings(holder: &Value, name: &str) -> Result<Vec<String>, String> {
    let is_valid = at(holder, name)
        .is_none_or(|given| given.as_array().is_some_and(|all| all.iter().all(Value::is_string)));
    if is_valid { Ok(texts(holder, name)) } else { Err(format!("{name} must be a list of strings")) }
}

/// Checks the `resources` of a rule. An entry that cannot match would leave its objects to a later rule, which may
/// record their contents.
fn check_resources(rule: &Value) -> Result<(), String> {
    if at(rule, "resources")
        .is_some_and(|given| !given.as_array().is_some_and(|all| all.iter().all(Value::is_object)))
    {
        return Err("resources must be a list such as [{group: \"\", resources: [secrets]}]".to_owned());
    }
    for entry in list(rule, "resources") {
        let group = text(entry, "group");
        if !matches!(group, "" | "*") && names::problem(Format::DnsSubdomain, group).is_some() {
            return Err(format!("resources: {group:?} is not the name of a group, such as \"apps\""));
        }
        let [resources, names] = ["resources", "resourceNames"]
            .map(|name| strings(entry, name).map_err(|why| format!("resources: {why}")));
        let (resources, names) = (resources?, names?);
        if resources.is_empty() && !names.is_empty() {
            return Err("resources: using resourceNames requires at least one resource".to_owned());
        }
    }
    Ok(())
}

impl Rule {
    fn read(rule: &Value, policy: &Value) -> Result<Rule, String> {
        let level = text(rule, "level");
        let level = LEVELS.into_iter().find(|known| known.name() == level).ok_or_else(|| {
            format!("level is {level:?}, and must be None, Metadata, Request or RequestResponse")
        })?;
        check_resources(rule)?;
        let omitted =
            [rule, policy].into_iter().find_map(|holder| at(holder, "omitManagedFields")?.as_bool());
        let mut stages = [rule, policy].into_iter().flat_map(|holder| list(holder, "omitStages"));
        let treatment = Treatment {
            level,
            omits_managed_fields: omitted.unwrap_or_default(),
            omits_receipt: stages.any(|stage| stage == "RequestReceived"),
        };
        let rule = Rule {
            treatment,
            users: strings(rule, "users")?,
            groups: strings(rule, "userGroups")?,
            verbs: strings(rule, "verbs")?,
            namespaces: strings(rule, "namespaces")?,
            resources: list(rule, "resources").to_vec(),
            paths: strings(rule, "nonResourceURLs")?,
        };
        if rule.is_of_resources() && !rule.paths.is_empty() {
            return Err(
                "nonResourceURLs: rules cannot apply to both regular resources and non-resource URLs"
                    .to_owned(),
            );
        }
        Ok(rule)
    }

    fn is_of_resources(&self) -> bool {
        !self.resources.is_empty() || !self.namespaces.is_empty()
    }

    fn fits(&self, user: &User, target: &Target) -> bool {
        let has = |list: &[String], wanted: &str| list.is_empty() || list.iter().any(|text| text == wanted);
        let in_group = self.groups.is_empty() || self.groups.iter().any(|group| user.is_in(group));
        if !has(&self.users, &user.name) || !in_group || !has(&self.verbs, &target.verb) {
            return false;
        }
        if !target.is_resource {
            let fits = |path: &String| match path.strip_suffix('*') {
                Some(prefix) => target.path.starts_with(prefix),
                None => *path == target.path,
            };
            return self.paths.iter().any(fits) || (self.paths.is_empty() && !self.is_of_resources());
        }
        has(&self.namespaces, &target.namespace)
            && match (&self.resources[..], &self.paths[..]) {
                ([], []) => true,
                (resources, _) => resources.iter().any(|resource| is_of(resource, target)),
            }
    }
}

/// Whether an entry of `resources` matches. It can contain `pods`, `pods/log`, `*/scale`, `*`, or `pods/*`, which includes
/// the pods themselves.
fn is_of(wanted: &Value, target: &Target) -> bool {
    if !["*", &target.group].contains(&text(wanted, "group")) {
        return false;
    }
    let (names, resources) = (texts(wanted, "resourceNames"), texts(wanted, "resources"));
    let fits = |known: &String| match known.split_once('/') {
        None => known == "*" || (target.subresource.is_empty() && *known == target.resource),
        Some((resource, "*")) => resource == target.resource,
        Some((resource, part)) => {
            !part.is_empty() && part == target.subresource && (resource == "*" || resource == target.resource)
        }
    };
    (names.is_empty() || names.contains(&target.name)) && (resources.is_empty() || resources.iter().any(fits))
}

#[cfg(test)]
mod tests {
    use http::Method;

    use super::*;
    use crate::query::Query;

    #[test]
    fn the_first_rule_that_fits_counts() {
        let policy = Policy::parse(
            b"apiVersion: audit.k8s.io/v1\nkind: Policy\nomitManagedFields: true\nrules:\n\
            - {level: None, users: [system:probe]}\n\
            - {level: Metadata, resources: [{group: '', resources: [secrets, pods/log]}]}\n\
            - {level: None, nonResourceURLs: ['/healthz*']}\n\
            - {level: RequestResponse, verbs: [create], namespaces: [a]}\n\
            - {level: Request, userGroups: [writers], resources: [{group: apps}]}\n",
        )
        .unwrap();
        assert!(policy.rules.iter().all(|rule| rule.treatment.omits_managed_fields));
        let level = |name: &str, method: Method, path: &str| {
            let user = User { name: name.into(), groups: vec!["writers".into()], ..User::default() };
            policy.treatment(&user, &Target::read(&method, path, &Query::default())).level
        };
        assert_eq!(level("system:probe", Method::GET, "/api/v1/secrets"), Level::None);
        assert_eq!(level("a", Method::GET, "/api/v1/secrets"), Level::Metadata);
        assert_eq!(level("a", Method::GET, "/api/v1/namespaces/a/pods/x/log"), Level::Metadata);
        assert_eq!(level("a", Method::GET, "/api/v1/namespaces/a/pods/x"), Level::None);
        assert_eq!(level("a", Method::POST, "/api/v1/namespaces/a/pods"), Level::RequestResponse);
        assert_eq!(level("a", Method::POST, "/apis/apps/v1/namespaces/b/deployments"), Level::Request);
        assert_eq!(level("a", Method::GET, "/healthz/ping"), Level::None);
        for (text, part) in [
            ("kind: Policy", "not a Policy"),
            ("{kind: Policy, apiVersion: audit.k8s.io/v1}", "no rules"),
            (
                "{kind: Policy, apiVersion: audit.k8s.io/v1, rules: [{level: All}]}",
                "rules[0].level is \"All\"",
            ),
        ] {
            assert!(Policy::parse(text.as_bytes()).unwrap_err().contains(part), "{text}");
        }
    }

    fn with_rule(rule: &str) -> Result<Policy, String> {
        Policy::parse(
            format!("{{kind: Policy, apiVersion: audit.k8s.io/v1, rules: [{{level: Metadata, {rule}}}]}}")
                .as_bytes(),
        )
    }

    #[test]
    fn wildcards_match_as_in_kubernetes() {
        for (entry, path, expected) in [
            ("resources: ['secrets/*']", "secrets/s", true),
            ("resources: ['pods/*']", "pods/p/log", true),
            ("resources: ['pods/*']", "secrets/s", false),
            ("resources: ['*/log']", "pods/p/log", true),
            ("resources: ['*/log']", "pods/p", false),
            ("resources: ['*/*']", "pods/p/log", false),
            ("resources: [pods]", "pods/p/log", false),
            ("group: '*', resources: [secrets]", "secrets/s", true),
            ("group: apps, resources: [secrets]", "secrets/s", false),
        ] {
            let policy = with_rule(&format!("resources: [{{{entry}}}]")).unwrap();
            let target =
                Target::read(&Method::GET, &format!("/api/v1/namespaces/a/{path}"), &Query::default());
            assert_eq!(
                policy.treatment(&User::default(), &target).level == Level::Metadata,
                expected,
                "{entry} {path}"
            );
        }
    }

    #[test]
    fn rules_that_would_match_other_requests_are_refused() {
        for (rule, part) in [
            ("users: admin", "rules[0].users must be a list"),
            ("resources: [secrets]", "must be a list such as"),
            ("resources: [{resources: secrets}]", "must be a list of strings"),
            ("resources: [{group: apps/v1}]", "not the name of a group"),
            ("resources: [{resourceNames: [a]}]", "at least one resource"),
            ("namespaces: [a], nonResourceURLs: [/a]", "cannot apply to both"),
        ] {
            assert!(with_rule(rule).unwrap_err().contains(part), "{rule}");
        }
    }
}
