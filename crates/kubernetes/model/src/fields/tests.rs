//! The expected owners and errors match kube-apiserver.

use std::task::{Context, Poll, Waker};

use kube_json::{Value, json};

use super::*;
use crate::{
    clock::Moment,
    conversion::convert,
    object::{api_version_of, meta},
    status::Result,
    types::TYPES,
};

/// The result of a future that does not wait.
fn ready<T>(future: impl Future<Output = T>) -> T {
    match std::pin::pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => value,
        Poll::Pending => panic!("the field manager waits"),
    }
}

fn by(name: &str) -> FieldManager<'_> {
    FieldManager {
        name,
        api_version: "v1",
        kind: "Pod",
        node: Node::of_type(TYPES.of_kind("", "v1", "Pod").unwrap()),
        versions: &OneVersion,
        subresource: "",
        unowned: &["status"],
        now: Moment { seconds: 1, nanos: 0 },
    }
}

fn pod(spec: Value) -> Value {
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}, "spec": spec})
}

fn created(name: &str, mut object: Value) -> Value {
    ready(by(name).update(None, &mut object));
    object
}

fn apply(name: &str, old: &Value, spec: Value) -> Result<Value> {
    ready(by(name).apply(Some(old).filter(|old| !old.is_null()), &pod(spec), false))
}

fn fields<'a>(object: &'a Value, name: &str) -> &'a Value {
    let entry = meta(object).managed_fields().iter().find(|entry| entry.manager() == name);
    entry.map_or(&Value::Null, |entry| entry.fields_v1().json())
}

fn named(letters: &str) -> Value {
    letters.chars().map(|letter| json!({"name": letter.to_string()})).collect()
}

#[test]
fn a_creator_owns_the_elements_of_lists() {
    let old = created("one", pod(json!({"containers": [{"name": "a", "image": "i"}, {"name": "<"}]})));
    let elements = json!({"k:{\"name\":\"a\"}": {".": {}, "f:name": {}, "f:image": {}}, "k:{\"name\":\"\\u003c\"}": {".": {}, "f:name": {}}});
    assert_eq!(*fields(&old, "one"), json!({"f:spec": {"f:containers": elements}}));
    let other = pod(json!({"containers": [{"name": "a", "image": "j"}]}));
    assert_eq!(
        ready(by("two").apply(Some(&old), &other, false)).unwrap_err().message,
        "Apply failed with 1 conflict: conflict with \"one\" using v1: .spec.containers[name=\"a\"].image"
    );
    let forced = ready(by("two").apply(Some(&old), &other, true)).unwrap();
    assert_eq!(
        fields(&forced, "one")["f:spec"]["f:containers"]["k:{\"name\":\"a\"}"],
        json!({".": {}, "f:name": {}})
    );

    let both = apply("two", &old, json!({"containers": named("a<")})).unwrap();
    assert_eq!(apply("two", &both, json!({"containers": named("a")})).unwrap()["spec"], old["spec"]);
}

#[test]
fn what_is_no_longer_applied_goes_with_its_defaults() {
    let mut old =
        apply("one", &Value::Null, json!({"containers": named("ab"), "os": {"name": "linux"}})).unwrap();
    old["spec"]["containers"][0]["imagePullPolicy"] = "Always".into();
    old["spec"]["dnsPolicy"] = "Default".into();
    let new = apply("one", &old, json!({"containers": named("bc")})).unwrap();
    assert_eq!(new["spec"], json!({"containers": named("bc"), "dnsPolicy": "Default"}));
    let shared = apply("two", &old, json!({"os": {"name": "linux"}})).unwrap();
    assert_eq!(
        apply("one", &shared, json!({"containers": named("b")})).unwrap()["spec"]["os"],
        old["spec"]["os"]
    );
}

#[test]
fn an_apply_that_changes_nothing_keeps_its_time() {
    let config = pod(json!({"containers": [{"name": "a", "env": []}]}));
    let old = ready(by("one").apply(None, &config, false)).unwrap();
    assert_eq!(
        fields(&old, "one")["f:spec"]["f:containers"]["k:{\"name\":\"a\"}"],
        json!({".": {}, "f:name": {}})
    );
    let later = FieldManager { now: Moment { seconds: 9, nanos: 0 }, ..by("one") };
    assert_eq!(ready(later.apply(Some(&old), &config, false)).unwrap(), old);
    let changed = ready(later.apply(Some(&old), &pod(json!({"containers": named("b")})), false)).unwrap();
    assert_eq!(meta(&changed).managed_fields().first().time().opt(), Some(later.now));
}

#[test]
fn lists_follow_the_order_of_the_configuration() {
    let old = created("one", pod(json!({"containers": named("abcd")})));
    for (config, expected) in
        [("x", "abcdx"), ("xc", "abxcd"), ("cx", "abcdx"), ("ca", "bcda"), ("axd", "abcxd")]
    {
        let new = apply("two", &old, json!({"containers": named(config)})).unwrap();
        assert_eq!(new["spec"]["containers"], named(expected), "{config}");
    }
}

#[test]
fn elements_with_one_name_are_stored_but_not_applied() {
    let env = |letters| json!({"containers": [{"name": "c", "env": named(letters)}]});
    let old = created("one", pod(env("ABA")));
    assert_eq!(apply("two", &old, env("CB")).unwrap()["spec"], env("ACBA"));
    assert!(apply("two", &old, env("A")).unwrap_err().message.ends_with(".env[name=\"A\"]"));
    assert_eq!(
        apply("two", &old, env("CC")).unwrap_err().message,
        "failed to create typed patch object (/a; /v1, Kind=Pod): .spec.containers[name=\"c\"].env: duplicate entries for key [name=\"C\"]"
    );
    assert!(
        apply("two", &old, json!({"x": 1}))
            .unwrap_err()
            .message
            .ends_with(".spec.x: field not declared in schema")
    );
}

#[test]
fn clients_may_edit_owners_and_old_ones_are_merged() {
    let mut old = created("m0", pod(json!({"overhead": {"k0": "1"}})));
    for number in 1..12 {
        let mut new = old.clone();
        let name = format!("m{number}");
        new["spec"]["overhead"][format!("k{number}")] = "1".into();
        ready(
            FieldManager { now: Moment { seconds: 1 + number, nanos: 0 }, ..by(&name) }
                .update(Some(&old), &mut new),
        );
        old = new;
    }
    assert_eq!(meta(&old).managed_fields().len(), 10);
    let ancient = &fields(&old, "ancient-changes")["f:spec"]["f:overhead"];
    assert_eq!(*ancient, json!({".": {}, "f:k0": {}, "f:k1": {}, "f:k2": {}}));
    for (given, subresource, left) in
        [(json!([{}]), "", 0), (json!([{}]), "status", 10), (json!([{"manager": "x"}]), "", 10)]
    {
        let mut new = old.clone();
        new["metadata"]["managedFields"] = given;
        ready(FieldManager { subresource, ..by("x") }.update(Some(&old), &mut new));
        assert_eq!(meta(&new).managed_fields().len(), left);
    }
}

#[test]
fn kubectl_takes_over_its_client_side_configuration() {
    const KEY: &str = "kubectl.kubernetes.io/last-applied-configuration";
    let mut old = pod(json!({"hostname": "a", "subdomain": "changed"}));
    old["metadata"]["annotations"] =
        json!({KEY: pod(json!({"hostname": "a", "subdomain": "a"})).to_string()});
    let old = created("kubectl-client-side-apply", old);
    let new = apply("kubectl", &old, json!({"hostname": "b"})).unwrap();
    assert_eq!(new["metadata"]["annotations"][KEY], format!("{}\n", pod(json!({"hostname": "b"}))));
    assert_eq!(apply("other", &old, json!({"hostname": "b"})).unwrap_err().code, 409);
    assert_eq!(apply("kubectl", &old, json!({"subdomain": "b"})).unwrap_err().code, 409);
}

#[test]
fn schemas_say_how_parts_are_merged() {
    let schema = |map_type: &str| {
        json!({"type": "object", "properties": {"spec": {"type": "object", "properties": {
            "whole": {"type": "array", "items": {"type": "string"}},
            "set": {"type": "array", "items": {"type": "string"}, "x-kubernetes-list-type": "set"},
            "any": {"type": "object", "x-kubernetes-preserve-unknown-fields": true, "x-kubernetes-map-type": map_type},
        }}}})
    };
    let granular = schema("granular");
    let atomic = schema("atomic");
    let config = |text: &str| pod(json!({"whole": [text], "set": [text], "any": {text: {"b": 1}}}));
    let with = |schema, name| FieldManager { node: Node::schema(schema), ..by(name) };
    let old = ready(with(&granular, "one").apply(None, &config("x"), false)).unwrap();
    let owned = json!({"f:whole": {}, "f:set": {"v:\"x\"": {}}, "f:any": {"f:x": {".": {}, "f:b": {}}}});
    assert_eq!(fields(&old, "one")["f:spec"], owned);
    let both = ready(with(&granular, "two").apply(Some(&old), &config("y"), true)).unwrap();
    assert_eq!(
        both["spec"],
        json!({"whole": ["y"], "set": ["x", "y"], "any": {"x": {"b": 1}, "y": {"b": 1}}})
    );
    let refused = ready(with(&atomic, "two").apply(Some(&old), &pod(json!({"any": {"y": 1}})), false));
    assert!(refused.unwrap_err().message.ends_with("\"one\": .spec.any"));
}

struct Autoscalers;

impl Versions for Autoscalers {
    fn find(&self, api_version: &str) -> Version<'_> {
        let version = api_version.trim_start_matches("autoscaling/");
        TYPES
            .of_kind("autoscaling", version, "HorizontalPodAutoscaler")
            .map_or(Version::Unknown, |id| Version::Other(Node::of_type(id)))
    }

    fn convert<'a>(&'a self, mut object: Value, api_version: &'a str) -> Conversion<'a> {
        let from = api_version_of(&object).to_owned();
        convert("HorizontalPodAutoscaler", &from, api_version, &mut object);
        object["apiVersion"] = api_version.into();
        Box::pin(std::future::ready(Ok(object)))
    }
}

#[test]
fn managers_of_different_versions_conflict_and_share() {
    let apply = |name, api_version, old: Option<&Value>, spec: Value| {
        let Version::Other(node) = Autoscalers.find(api_version) else { panic!("unknown version") };
        let kind = "HorizontalPodAutoscaler";
        let manager = FieldManager { api_version, kind, node, versions: &Autoscalers, ..by(name) };
        let old = old.map(|old| ready(Autoscalers.convert(old.clone(), api_version)).unwrap());
        ready(manager.apply(
            old.as_ref(),
            &json!({"apiVersion": api_version, "kind": kind, "spec": spec}),
            false,
        ))
    };
    let cpu = |percent: i64| json!({"metrics": [{"type": "Resource", "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": percent}}}]});
    let old =
        apply("one", "autoscaling/v1", None, json!({"maxReplicas": 3, "targetCPUUtilizationPercentage": 50}))
            .unwrap();
    let refused = apply("two", "autoscaling/v2", Some(&old), cpu(60)).unwrap_err();
    assert!(refused.message.ends_with("\"one\": .spec.targetCPUUtilizationPercentage"), "{refused:?}");
    let shared = apply("two", "autoscaling/v2", Some(&old), cpu(50)).unwrap();
    for (old, percent) in [(&shared, json!(50)), (&old, Value::Null)] {
        let new = apply("one", "autoscaling/v1", Some(old), json!({"maxReplicas": 3})).unwrap();
        assert_eq!(new["spec"]["targetCPUUtilizationPercentage"], percent);
    }
}

/// A custom resource without a conversion webhook. Its other version has this schema.
struct Twin(Value);

impl Versions for Twin {
    fn find(&self, _: &str) -> Version<'_> {
        Version::Same
    }

    fn own_schema(&self, _: &str) -> Option<Node<'_>> {
        Some(Node::schema(&self.0))
    }

    fn convert<'a>(&'a self, _: Value, _: &'a str) -> Conversion<'a> {
        panic!("the versions name their fields alike")
    }
}

#[test]
fn an_update_is_not_recorded_if_the_version_of_an_owner_lacks_a_field() {
    let schema = |fields: Value| json!({"type": "object", "properties": {"spec": {"type": "object", "properties": fields}}});
    let versions = Twin(schema(json!({"a": {}})));
    let own = schema(json!({"a": {}, "b": {}}));
    let mut old = pod(json!({"a": 1}));
    FieldManager { node: Node::schema(&versions.0), api_version: "v2", ..by("one") }.create(&mut old);
    for (field, is_recorded) in [("a", true), ("b", false)] {
        let mut new = old.clone();
        new["spec"][field] = 2.into();
        let manager = FieldManager { node: Node::schema(&own), versions: &versions, ..by("two") };
        ready(manager.update(Some(&old), &mut new));
        assert_eq!(fields(&new, "two").is_object(), is_recorded, "{field}");
    }
}
