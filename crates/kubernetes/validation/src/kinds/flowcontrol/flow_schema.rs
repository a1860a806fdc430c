//! Flow schemas.

use kube_json::{Value, json};
use kube_model::api::flowcontrol_v1::{
    FlowSchema, FlowSchemaMut, FlowSchemaSpec, NonResourcePolicyRule, ResourcePolicyRule, Subject,
};

use super::conditions;
use crate::prelude::*;

const PRECEDENCE_MAX: i64 = 10_000;
const VERBS: &[&str] =
    &["create", "delete", "deletecollection", "get", "list", "patch", "proxy", "update", "watch"];

pub(super) struct FlowSchemas;

impl Strategy for FlowSchemas {
    type Object<'a> = FlowSchema<'a>;
    type Mut<'a> = FlowSchemaMut<'a>;
    const RULES: Rules =
        Rules::named(Format::DnsSubdomain).standard_finalizers().generation(&["spec"]).resets(&["status"]);

    fn validate_create(schema: FlowSchema<'_>, _: &Context<'_>, e: &mut Errors) {
        let name = schema.metadata().name().get();
        spec(schema.spec(), name, e);
        if mandatory_spec(name).is_some_and(|fixed| !schema.spec().same(FlowSchemaSpec::of(&fixed))) {
            e.invalid_shown(
                schema.spec(),
                &go_struct(schema.spec()),
                format!("spec of '{name}' must equal the fixed value"),
            );
        }
    }

    fn validate_update(schema: FlowSchema<'_>, _: FlowSchema<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(schema, cx, e);
    }
}

/// The schemas `exempt` and `catch-all` are the same in every cluster, so that administrators are never locked out, and
/// every request has a level.
fn mandatory_spec(name: &str) -> Option<Value> {
    let (precedence, method, groups): (i64, Value, &[&str]) = match name {
        "exempt" => (1, Value::Null, &["system:masters"]),
        "catch-all" => {
            (PRECEDENCE_MAX, json!({"type": "ByUser"}), &["system:unauthenticated", "system:authenticated"])
        }
        _ => return None,
    };
    let subjects: Vec<Value> =
        groups.iter().map(|group| json!({"kind": "Group", "group": {"name": group}})).collect();
    Some(json!({
        "priorityLevelConfiguration": {"name": name}, "matchingPrecedence": precedence, "distinguisherMethod": method,
        "rules": [{
            "subjects": subjects,
            "resourceRules": [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "clusterScope": true, "namespaces": ["*"]}],
            "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}],
        }],
    }))
}

fn spec(spec: FlowSchemaSpec<'_>, name: &str, e: &mut Errors) {
    let precedence = spec.matching_precedence().get();
    e.check(spec.matching_precedence())
        .that(precedence > 0, "must be a positive value")
        .that(precedence <= PRECEDENCE_MAX, format!("must not be greater than {PRECEDENCE_MAX}"))
        .that(
            precedence != 1 || name == "exempt",
            "only the schema named 'exempt' may have matchingPrecedence 1",
        );
    let method = spec.distinguisher_method();
    let methods = ["ByNamespace", "ByUser"];
    if method.is_set() && !method.r#type().is_any(&methods) {
        e.unsupported_value(method.r#type(), json!({"Type": method.r#type().get()}), &methods);
    }
    let level = spec.priority_level_configuration().name();
    e.check(level).required_because("must reference a priority level").format(Format::DnsSubdomain);
    for rule in spec.rules() {
        e.check(rule.subjects()).required_because("subjects must contain at least one value");
        rule.subjects().iter().for_each(|one| subject(one, e));
        if rule.resource_rules().is_empty() && rule.non_resource_rules().is_empty() {
            e.required(rule, "at least one of resourceRules and nonResourceRules has to be non-empty");
        }
        rule.resource_rules().iter().for_each(|one| resource_rule(one, e));
        rule.non_resource_rules().iter().for_each(|one| url_rule(one, e));
    }
}

fn subject(subject: Subject<'_>, e: &mut Errors) {
    if !e.check(subject.kind()).one_of(&["Group", "ServiceAccount", "User"]).ok() {
        return;
    }
    let account = subject.service_account();
    let members = [
        ("ServiceAccount", account.node(), account.name()),
        ("User", subject.user().node(), subject.user().name()),
        ("Group", subject.group().node(), subject.group().name()),
    ];
    for (kind, member, name) in members {
        let field = member.field_name();
        if subject.kind() != kind {
            e.check(member).forbidden(format!("{field} is forbidden when subject kind is not '{kind}'"));
        } else if e
            .check(member)
            .required_because(format!("{field} is required when subject kind is '{kind}'"))
            .ok()
        {
            e.check(name).required();
        }
    }
    if subject.kind() == "ServiceAccount" && account.is_set() {
        if account.name() != "*" {
            e.check(account.name()).optional().format(Format::DnsSubdomain);
        }
        e.check(account.namespace())
            .required_because("must specify namespace for service account")
            .format(Format::DnsLabel);
    }
}

/// Checks that a wildcard stands alone. Returns the entries that are left to check: none if there is a wildcard.
fn named<'a>(
    list: List<'a, Text<'a>>,
    what: &str,
    e: &mut Errors,
) -> impl Iterator<Item = Text<'a>> + use<'a> {
    let has_wildcard = list.contains("*");
    e.check(list)
        .that(!has_wildcard || list.len() == 1, format!("if '*' is present, must not specify other {what}"));
    list.iter().filter(move |_| !has_wildcard)
}

fn verbs<'a>(list: List<'a, Text<'a>>, e: &mut Errors) {
    e.check(list).required_because("verbs must contain at least one value");
    if named(list, "verbs", e).any(|verb| !verb.is_any(VERBS)) {
        e.unsupported(list, VERBS);
    }
}

fn resource_rule(rule: ResourcePolicyRule<'_>, e: &mut Errors) {
    verbs(rule.verbs(), e);
    for (list, what) in [(rule.api_groups(), "api group"), (rule.resources(), "resource")] {
        e.check(list).required_because(format!("resource rules must supply at least one {what}"));
        drop(named(list, &format!("{what}s"), e));
    }
    if !rule.cluster_scope().get() {
        let why = "resource rules that are not cluster scoped must supply at least one namespace";
        e.check(rule.namespaces()).required_because(why);
    }
    for namespace in named(rule.namespaces(), "namespaces", e) {
        for why in Format::DnsLabel.problems(namespace.get()) {
            e.invalid(namespace, format!("each member of this list must be '*' or a DNS-1123 label; {why}"));
        }
    }
}

fn url_rule(rule: NonResourcePolicyRule<'_>, e: &mut Errors) {
    verbs(rule.verbs(), e);
    e.check(rule.non_resource_urls()).required_because("nonResourceURLs must contain at least one value");
    for url in named(rule.non_resource_urls(), "non-resource URLs", e) {
        let why = match url.get() {
            "" => "must not be empty",
            path if !path.starts_with('/') => "must start with slash",
            path if path.contains(' ') => "must not contain white-space",
            path if path.contains("//") => "must not contain double slash",
            path if path.strip_suffix("/*").unwrap_or(path).contains('*') => {
                "wildcard can only do suffix matching"
            }
            _ => continue,
        };
        e.invalid(url, why);
    }
}

pub(super) struct Status;

impl Subresource for Status {
    type Object<'a> = FlowSchema<'a>;
    type Mut<'a> = FlowSchemaMut<'a>;
    const RESETS: &'static [&'static str] = &["metadata", "spec"];

    fn validate(schema: FlowSchema<'_>, _: FlowSchema<'_>, _: &Context<'_>, e: &mut Errors) {
        conditions::validate(schema.status().conditions().iter().map(|condition| condition.r#type()), e);
    }
}
