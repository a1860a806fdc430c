use serde_json::{Value, json};

use kube_model::{
    custom::{DEFAULTS_MAX, fill_in, prune},
    status::Cause,
};

use super::Compiled;

#[derive(Debug)]
struct Schema(Compiled, Value);

impl Schema {
    fn new(root: Value) -> Result<Schema, String> {
        Ok(Schema(Compiled::new(&root)?, root))
    }

    fn judge(&self, object: &Value, old: Option<&Value>) -> Vec<Cause> {
        kube_model::custom::Validator::validate(&self.0, &self.1, object, old)
    }

    fn check(&self, object: &Value, old: Option<&Value>) -> Vec<Cause> {
        self.0.check(&self.1, object, old)
    }
}

fn schema() -> Value {
    json!({"type": "object", "required": ["spec"], "properties": {
        "metadata": {"type": "object"},
        "spec": {"type": "object", "required": ["cron"], "properties": {
            "cron": {"type": "string", "pattern": "^(\\d+|\\*)$", "maxLength": 5},
            "replicas": {"type": "integer", "minimum": 1, "maximum": 10, "default": 1},
            "mode": {"type": "string", "enum": ["a", "b"]},
            "port": {"x-kubernetes-int-or-string": true},
            "any": {"type": "object", "x-kubernetes-preserve-unknown-fields": true},
            "map": {"type": "object", "additionalProperties": {"type": "integer"}},
            "list": {"type": "array", "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["n"],
                "items": {"type": "object", "properties": {"n": {"type": "string"}, "d": {"type": "string", "default": "x"}}}},
            "when": {"type": "string", "format": "date-time", "nullable": true},
        }},
    }})
}

#[test]
fn objects_take_the_form_of_their_schema() {
    let mut object = json!({"apiVersion": "g/v1", "kind": "C", "metadata": {"name": "a"}, "other": 1,
        "spec": {"cron": "*", "x": 1, "any": {"y": 1}, "map": {"z": 1}, "list": [{"n": "a", "q": 1}], "mode": null, "when": null}});
    let mut dropped = Vec::new();
    prune(&schema(), &mut object, true, "", &mut dropped);
    assert_eq!(dropped, ["other", "spec.list[0].q", "spec.x"]);
    fill_in(&schema(), &mut object, true);
    assert_eq!(
        object["spec"],
        json!({"cron": "*", "replicas": 1, "any": {"y": 1}, "map": {"z": 1}, "list": [{"n": "a", "d": "x"}], "when": null})
    );
    assert!(Schema::new(schema()).unwrap().check(&object, None).is_empty());
}

#[test]
fn defaults_are_bounded() {
    let of = |len: usize| json!({"spec": {"cron": "*", "list": vec![json!({}); len]}});
    let mut few = of(1000);
    assert!(fill_in(&schema(), &mut few, true));
    assert_eq!(few["spec"]["list"][999], json!({"d": "x"}));
    let mut many = of(DEFAULTS_MAX / 500);
    assert!(!fill_in(&schema(), &mut many, true));
    assert_eq!(many["spec"]["list"][DEFAULTS_MAX / 500 - 1], json!({}));
}

#[test]
fn invalid_values_are_reported_as_in_kubernetes() {
    let schema = Schema::new(schema()).unwrap();
    let check = |spec: Value| {
        let causes = schema.check(&json!({"spec": spec}), None);
        causes.into_iter().map(|cause| format!("{}: {}", cause.field, cause.message)).collect::<Vec<_>>()
    };
    for (spec, text) in [
        (json!({}), "spec.cron: Required value"),
        (
            json!({"cron": "x"}),
            "spec.cron: Invalid value: \"x\": spec.cron in body should match '^(\\d+|\\*)$'",
        ),
        (
            json!({"cron": "1", "replicas": 11}),
            "spec.replicas: Invalid value: 11: spec.replicas in body should be less than or equal to 10",
        ),
        (
            json!({"cron": "1", "replicas": "2"}),
            "spec.replicas: Invalid value: \"string\": spec.replicas in body must be of type integer: \"string\"",
        ),
        (
            json!({"cron": "1", "mode": "c"}),
            "spec.mode: Unsupported value: \"c\": supported values: \"a\", \"b\"",
        ),
        (json!({"cron": "123456"}), "spec.cron: Too long: may not be more than 5 bytes"),
        (
            json!({"cron": "1", "port": 1.5}),
            "spec.port: Invalid value: 1.5: spec.port in body must be of type integer,string",
        ),
        (
            json!({"cron": "1", "list": [{"n": "a"}, {"n": "a"}]}),
            "spec.list[1]: Duplicate value: {\"n\":\"a\"}",
        ),
        (
            json!({"cron": "1", "when": "soon"}),
            "spec.when: Invalid value: \"soon\": spec.when in body must be of type date-time: \"soon\"",
        ),
    ] {
        assert_eq!(check(spec), [text]);
    }
}

#[test]
fn formats_are_checked() {
    for (format, good, bad) in [
        ("cidr", "10.0.0.0/8", "10.0.0.0/33"),
        ("cidr", "fd00::/64", "fd00::"),
        ("uuid", "8D8AC610-566D-4EF0-9C22-186B2A5ED793", "8d8ac610"),
        ("k8s-short-name", "a-b", "a.b"),
        ("k8s-long-name", "a.b", "a_b"),
        ("datetime", "2026-12-21T08:30:00Z", "today"),
        ("unknown", "", ""),
    ] {
        let schema = Schema::new(json!({"properties": {"a": {"type": "string", "format": format}}})).unwrap();
        assert!(schema.check(&json!({"a": good}), None).is_empty(), "{format}");
        assert_eq!(schema.check(&json!({"a": bad}), None).len(), usize::from(good != bad), "{format}");
    }
}

#[test]
fn unchanged_values_may_stay_invalid() {
    let schema = Schema::new(schema()).unwrap();
    let object = |finalizers: &[&str], replicas: i64, entry: i64| {
        json!({"metadata": {"finalizers": finalizers},
            "spec": {"cron": "too long", "replicas": replicas, "list": [{"n": "a", "d": 5}, {"n": "b", "d": entry}]}})
    };
    let faults = |new: &Value, old: &Value| {
        let causes = schema.judge(new, Some(old));
        causes.into_iter().map(|cause| cause.field).collect::<Vec<_>>()
    };
    let old = object(&["x"], 99, 6);
    assert!(faults(&object(&[], 99, 6), &old).is_empty());
    assert_eq!(faults(&object(&[], 98, 6), &old), ["spec.replicas"]);
    assert_eq!(faults(&object(&[], 99, 7), &old), ["spec.list[1].d"]);
    assert!(schema.judge(&old, None).len() > 3);
}

#[test]
fn expressions_are_bounded() {
    assert!(Schema::new(json!({"pattern": "("})).unwrap_err().contains("not a supported regular expression"));
    assert!(Schema::new(json!({"items": {"pattern": "(a{1000}){1000}"}})).is_err());
}

#[test]
fn long_enums_are_kept_apart() {
    let of = |values: std::ops::Range<i64>| json!({"type": "array", "items": {"enum": values.collect::<Vec<_>>()}});
    let schema = Schema::new(json!({"properties": {"a": of(0..100), "b": of(100..200)}})).unwrap();
    let causes = schema.check(&json!({"a": [0, 99, 100, "1"], "b": [100, 99]}), None);
    assert_eq!(causes.iter().map(|cause| cause.field.as_str()).collect::<Vec<_>>(), ["a[2]", "a[3]", "b[1]"]);
}
