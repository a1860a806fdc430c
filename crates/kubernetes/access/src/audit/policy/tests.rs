use http::Method;

use super::*;
use kube_model::query::Query;

#[test]
fn the_first_rule_that_fits_counts() {
    let policy = Policy::parse(
        "apiVersion: audit.k8s.io/v1\nkind: Policy\nomitManagedFields: true\nrules:\n\
        - {level: None, users: [system:probe]}\n\
        - {level: Metadata, resources: [{group: '', resources: [secrets, pods/log]}]}\n\
        - {level: None, nonResourceURLs: ['/healthz*']}\n\
        - {level: RequestResponse, verbs: [create], namespaces: [a]}\n\
        - {level: Request, userGroups: [writers], resources: [{group: apps}]}\n",
    )
    .unwrap();
    assert!(policy.rules.iter().all(|rule| rule.config.omits_managed_fields));
    let level = |name: &str, method: Method, path: &str| {
        let user = User { name: name.into(), groups: vec!["writers".into()], ..User::default() };
        policy.config(&user, &Target::read(&method, path, &Query::default())).level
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
        ("{kind: Policy, apiVersion: audit.k8s.io/v1, rules: [{level: All}]}", "rules[0].level is \"All\""),
    ] {
        assert!(Policy::parse(text).unwrap_err().contains(part), "{text}");
    }
}

fn with_rule(rule: &str) -> Result<Policy, String> {
    Policy::parse(&format!(
        "{{kind: Policy, apiVersion: audit.k8s.io/v1, rules: [{{level: Metadata, {rule}}}]}}"
    ))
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
        let target = Target::read(&Method::GET, &format!("/api/v1/namespaces/a/{path}"), &Query::default());
        assert_eq!(
            policy.config(&User::default(), &target).level == Level::Metadata,
            expected,
            "{entry} {path}"
        );
    }
}

#[test]
fn rules_that_would_match_other_requests_are_refused() {
    for (rule, part) in [
        ("users: admin", "rules[0].users must be a list"),
        ("omitStages: [Received]", "rules[0].omitStages contains \"Received\""),
        ("omitManagedFields: 1", "true or false"),
        ("nonResourceURLs: ['/a*b']", "only at its end"),
        ("resources: [secrets]", "must be a list such as"),
        ("resources: [{resources: secrets}]", "must be a list of strings"),
        ("resources: [{group: apps/v1}]", "not the name of a group"),
        ("resources: [{resourceNames: [a]}]", "at least one resource"),
        ("namespaces: [a], nonResourceURLs: [/a]", "cannot apply to both"),
    ] {
        assert!(with_rule(rule).unwrap_err().contains(part), "{rule}");
    }
}
