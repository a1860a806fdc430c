use kube_json::{Value, json};
use kube_model::{custom::Validator, status::Cause, view::View};

use super::{Compiled, formats};

#[derive(Debug)]
struct Schema(Compiled, Value);

impl Schema {
    fn new(root: Value) -> Result<Schema, String> {
        Ok(Schema(Compiled::new(View::of(&root))?, root))
    }

    fn check(&self, object: &Value, old: Option<&Value>) -> Vec<Cause> {
        self.0.values(&self.1, object, old, false)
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
fn in_a_default_the_format_replaces_the_check_of_the_type() {
    for (kind, format, value, is_valid) in [
        ("object", "ipv4", json!("10.0.0.1"), true),
        ("object", "ipv4", json!("web"), false),
        ("boolean", "unknown", json!(["web"]), true),
        ("object", "unknown", json!(1), false),
        ("integer", "ipv4", json!("10.0.0.1"), false),
        ("object", "", json!("web"), false),
    ] {
        let schema = Schema::new(json!({"type": kind, "format": format})).unwrap();
        let causes = schema.0.of_default(View::of(&schema.1), &value, false, &mut 1000);
        assert_eq!(causes.is_empty(), is_valid, "{kind} {format} {value}");
        assert_ne!(schema.check(&value, None).len(), 0, "an object must have the type");
    }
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
            "spec.port: Invalid value: \"number\": spec.port in body must be of type integer,string: \"number\"",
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

/// The file lists strings and, for each format, the strings that kube-apiserver accepted.
#[test]
fn formats_accept_what_kubernetes_accepts() {
    let verdicts: Value = serde_json::from_str(include_str!("testdata/formats.json")).unwrap();
    let texts = verdicts["texts"].as_array().unwrap();
    for (format, expected) in verdicts["accepted"].as_object().unwrap() {
        let accepted = texts.iter().filter(|text| formats::fits(format, text.as_str().unwrap()));
        assert_eq!(accepted.cloned().collect::<Value>(), *expected, "{format}");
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
        let causes = schema.check(new, Some(old));
        causes.into_iter().map(|cause| cause.field).collect::<Vec<_>>()
    };
    let old = object(&["x"], 99, 6);
    assert!(faults(&object(&[], 99, 6), &old).is_empty());
    assert_eq!(faults(&object(&[], 98, 6), &old), ["spec.replicas"]);
    assert_eq!(faults(&object(&[], 99, 7), &old), ["spec.list[1].d"]);
    assert!(schema.check(&old, None).len() > 3);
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

#[test]
fn integers_beyond_the_precision_of_floats_are_exact() {
    const LARGE: i64 = 1 << 53;
    let long: Vec<i64> = (0..20).chain([LARGE]).collect();
    for keyword in
        [json!({"maximum": LARGE}), json!({"multipleOf": 2}), json!({"enum": [LARGE]}), json!({"enum": long})]
    {
        let schema = Schema::new(json!({"properties": {"n": keyword}})).unwrap();
        let errors = [LARGE, LARGE + 1].map(|number| schema.check(&json!({"n": number}), None).len());
        assert_eq!(errors, [0, 1], "{keyword}");
    }
    let schema = Schema::new(json!({"properties": {"n": {"minimum": -LARGE, "multipleOf": 1}}})).unwrap();
    for number in [json!(-LARGE - 1), json!(1e300)] {
        assert_eq!(schema.check(&json!({"n": number}), None).len(), 1, "{number}");
    }
}

#[test]
fn a_schema_may_have_many_patterns() {
    let property = |index: usize| (format!("p{index}"), json!({"pattern": format!("^a{index}$")}));
    let schema = Schema::new(json!({"properties": (0..600).map(property).collect::<Value>()})).unwrap();
    assert_eq!(schema.check(&json!({"p599": "a599", "p1": "a2"}), None).len(), 1);
}
