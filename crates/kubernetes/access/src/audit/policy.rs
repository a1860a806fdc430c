//! The audit policy. The first rule that matches a request decides what is recorded.

use kube_json::Value;
use kube_model::{names::Format, request::Target, user::User, yaml};
use telemetry::log;

use crate::words::path_matches;

/// How much of a request is recorded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    #[default]
    None,
    Metadata,
    /// Metadata and the request body.
    Request,
    /// Metadata and both bodies.
    RequestResponse,
}

impl Level {
    const ALL: [Level; 4] = [Level::None, Level::Metadata, Level::Request, Level::RequestResponse];

    pub(super) fn name(self) -> &'static str {
        ["None", "Metadata", "Request", "RequestResponse"][self as usize]
    }
}

/// When a line is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    RequestReceived,
    ResponseStarted,
    ResponseComplete,
}

/// Indexed by `Stage`. A policy may also name `Panic`, which is never logged.
const STAGES: [&str; 4] = ["RequestReceived", "ResponseStarted", "ResponseComplete", "Panic"];

impl Stage {
    pub(super) fn name(self) -> &'static str {
        STAGES[self as usize]
    }
}

/// How a request is recorded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct AuditConfig {
    pub(super) level: Level,
    pub(super) omits_managed_fields: bool,
    omitted_stages: [bool; STAGES.len()],
}

impl AuditConfig {
    pub(super) fn logs(self, stage: Stage) -> bool {
        self.level > Level::None && !self.omitted_stages[stage as usize]
    }

    /// Applies `omitStages` and `omitManagedFields` of the policy or of a rule.
    fn with_omissions(mut self, holder: &Value) -> Result<AuditConfig, String> {
        for stage in strings(holder, "omitStages")? {
            let known = STAGES.iter().position(|known| *known == stage);
            let wrong = || format!("omitStages contains {stage:?}; valid stages are {}", STAGES.join(", "));
            self.omitted_stages[known.ok_or_else(wrong)?] = true;
        }
        match &holder["omitManagedFields"] {
            Value::Null => {}
            Value::Bool(omits) => self.omits_managed_fields = *omits,
            _ => return Err("omitManagedFields must be true or false".to_owned()),
        }
        Ok(self)
    }
}

#[derive(Debug)]
pub(super) struct Policy {
    rules: Vec<Rule>,
}

/// A rule of the policy. An empty list matches everything.
#[derive(Debug)]
struct Rule {
    config: AuditConfig,
    users: Vec<String>,
    groups: Vec<String>,
    verbs: Vec<String>,
    namespaces: Vec<String>,
    resources: Vec<Resources>,
    paths: Vec<String>,
}

/// An entry of a rule's `resources`.
#[derive(Debug)]
struct Resources {
    group: String,
    /// Such as `pods`, `pods/log`, `*/scale`, `*`, or `pods/*`, which includes the pods themselves.
    resources: Vec<String>,
    names: Vec<String>,
}

impl Policy {
    /// # Errors
    /// Describes what is wrong with the file.
    pub(super) fn parse(text: &str) -> Result<Policy, String> {
        let policy = yaml::read(text.as_bytes())?;
        if policy["kind"] != "Policy" || policy["apiVersion"] != "audit.k8s.io/v1" {
            return Err("it is not a Policy (audit.k8s.io/v1)".to_owned());
        }
        warn_of_others(
            &policy,
            &["kind", "apiVersion", "metadata", "rules", "omitStages", "omitManagedFields"],
        );
        let usual = AuditConfig::default().with_omissions(&policy)?;
        let rules = policy["rules"].as_array().filter(|rules| !rules.is_empty()).ok_or("it has no rules")?;
        let rules = rules
            .iter()
            .enumerate()
            .map(|(index, rule)| Rule::read(rule, usual).map_err(|why| format!("rules[{index}].{why}")));
        Ok(Policy { rules: rules.collect::<Result<_, _>>()? })
    }

    /// A request without a matching rule is not recorded.
    pub(super) fn config(&self, user: &User, target: &Target) -> AuditConfig {
        self.rules.iter().find(|rule| rule.fits(user, target)).map(|rule| rule.config).unwrap_or_default()
    }
}

/// Warns about unknown fields. Kubernetes accepts them too, although a rule may then match more than intended.
fn warn_of_others(holder: &Value, known: &[&str]) {
    for name in holder
        .as_object()
        .into_iter()
        .flat_map(|map| map.keys())
        .filter(|name| !known.contains(&name.as_str()))
    {
        log!(Warn, "ignoring an unknown field of the audit policy", "field" => name.as_str());
    }
}

/// The strings in a list. Anything else is refused: it would count as an empty list, which matches everything.
fn strings(holder: &Value, name: &str) -> Result<Vec<String>, String> {
    let all = match &holder[name] {
        Value::Null => Some(Vec::new()),
        given => {
            given.as_array().and_then(|all| all.iter().map(|own| own.as_str().map(str::to_owned)).collect())
        }
    };
    all.ok_or_else(|| format!("{name} must be a list of strings"))
}

impl Rule {
    fn read(rule: &Value, usual: AuditConfig) -> Result<Rule, String> {
        let known = [
            "level",
            "users",
            "userGroups",
            "verbs",
            "resources",
            "namespaces",
            "nonResourceURLs",
            "omitStages",
            "omitManagedFields",
        ];
        warn_of_others(rule, &known);
        let level = Level::ALL.into_iter().find(|known| rule["level"] == known.name());
        let level = level.ok_or_else(|| {
            format!("level is {}, but must be None, Metadata, Request or RequestResponse", rule["level"])
        })?;
        let resources = match &rule["resources"] {
            Value::Null => &[][..],
            Value::Array(all) if all.iter().all(Value::is_object) => all,
            _ => {
                return Err(
                    "resources must be a list such as [{group: \"\", resources: [secrets]}]".to_owned()
                );
            }
        };
        let resources = resources.iter().map(Resources::read).collect::<Result<_, _>>();
        let rule = Rule {
            config: AuditConfig { level, ..usual.with_omissions(rule)? },
            users: strings(rule, "users")?,
            groups: strings(rule, "userGroups")?,
            verbs: strings(rule, "verbs")?,
            namespaces: strings(rule, "namespaces")?,
            resources: resources.map_err(|why| format!("resources: {why}"))?,
            paths: strings(rule, "nonResourceURLs")?,
        };
        let is_path = |path: &String| {
            path == "*" || (path.starts_with('/') && !path.strip_suffix('*').unwrap_or(path).contains('*'))
        };
        if let Some(path) = rule.paths.iter().find(|path| !is_path(path)) {
            return Err(format!(
                "nonResourceURLs: {path:?} must begin with /, and may have * only at its end"
            ));
        }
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
        let in_group = self.groups.is_empty() || self.groups.iter().any(|group| user.is_in(group));
        if !has(&self.users, &user.name) || !in_group || !has(&self.verbs, target.verb.as_str()) {
            return false;
        }
        if self.is_of_resources() {
            let is_listed =
                self.resources.is_empty() || self.resources.iter().any(|entry| entry.fits(target));
            return target.is_resource && has(&self.namespaces, &target.namespace) && is_listed;
        }
        self.paths.is_empty()
            || (!target.is_resource && self.paths.iter().any(|path| path_matches(path, &target.path)))
    }
}

fn has(list: &[String], wanted: &str) -> bool {
    list.is_empty() || list.iter().any(|text| text == wanted)
}

impl Resources {
    /// Refuses an entry that cannot match. The objects that it was meant for would fall through to a later rule,
    /// which may log their contents.
    fn read(entry: &Value) -> Result<Resources, String> {
        warn_of_others(entry, &["group", "resources", "resourceNames"]);
        let group = match &entry["group"] {
            Value::Null => "",
            Value::String(group)
                if matches!(group.as_str(), "" | "*") || Format::DnsSubdomain.fits(group) =>
            {
                group
            }
            other => return Err(format!("{other} is not the name of a group, such as \"apps\"")),
        };
        let resources = strings(entry, "resources")?;
        let names = strings(entry, "resourceNames")?;
        if resources.is_empty() && !names.is_empty() {
            return Err("using resourceNames requires at least one resource".to_owned());
        }
        Ok(Resources { group: group.to_owned(), resources, names })
    }

    fn fits(&self, target: &Target) -> bool {
        let fits = |known: &String| match known.split_once('/') {
            None => known == "*" || (target.subresource.is_empty() && *known == target.resource),
            Some((resource, "*")) => resource == target.resource,
            Some((resource, part)) => {
                !part.is_empty()
                    && part == target.subresource
                    && (resource == "*" || resource == target.resource)
            }
        };
        (self.group == "*" || self.group == target.group)
            && has(&self.names, &target.name)
            && (self.resources.is_empty() || self.resources.iter().any(fits))
    }
}

#[cfg(test)]
mod tests;
