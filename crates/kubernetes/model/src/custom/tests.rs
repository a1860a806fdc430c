use kube_json::{Value, json};

use super::{DEFAULTS_MAX, fill_in, prune, prune_sent};

fn schema() -> Value {
    let item = json!({"type": "object", "properties": {"d": {"type": "string", "default": "x"}}});
    json!({"type": "object", "properties": {
        "count": {"type": "integer", "default": 1},
        "mode": {"type": "string"},
        "when": {"type": "string", "nullable": true, "default": "now"},
        "any": {"type": "object", "x-kubernetes-preserve-unknown-fields": true},
        "keys": {"type": "object", "additionalProperties": true},
        "map": {"type": "object", "additionalProperties": {"type": "integer"}},
        "list": {"type": "array", "items": item},
        "inner": {"type": "object", "x-kubernetes-embedded-resource": true},
    }})
}

#[test]
fn objects_take_the_form_of_their_schema() {
    let sent = json!({"kind": "C", "metadata": {"name": "a"}, "other": 1, "mode": null, "when": null, "any": {"y": 1},
        "keys": {"a": {"b": 1}}, "map": {"z": 1, "n": null}, "list": [{"q": 1}], "inner": {"kind": "A", "metadata": {"x": 1}}});
    let mut object = sent.clone();
    let mut dropped = Vec::new();
    prune_sent(&schema(), &mut object, true, &mut dropped).unwrap();
    assert_eq!(dropped, ["inner.metadata.x", "keys.a.b", "list[0].q", "other"]);
    fill_in(&schema(), &mut object, true);
    let shaped = json!({"kind": "C", "metadata": {"name": "a"}, "count": 1, "when": null, "any": {"y": 1},
        "keys": {"a": {}}, "map": {"z": 1}, "list": [{"d": "x"}], "inner": {"kind": "A", "metadata": {}}});
    assert_eq!(object, shaped);

    let mut stored = sent.clone();
    prune(&schema(), &mut stored);
    assert_eq!(
        (&stored["keys"], &stored["inner"], stored.get("other")),
        (&sent["keys"], &sent["inner"], None)
    );

    let fault = prune_sent(&schema(), &mut json!({"inner": {"kind": 1}}), true, &mut dropped);
    assert_eq!(fault.unwrap_err(), "inner.kind: Invalid value: 1: must be a string");
}

#[test]
fn defaults_are_bounded() {
    let of = |len: usize| json!({"list": vec![json!({}); len]});
    let mut few = of(1000);
    assert!(fill_in(&schema(), &mut few, true));
    assert_eq!(few["list"][999], json!({"d": "x"}));
    let mut many = of(DEFAULTS_MAX / 500);
    assert!(!fill_in(&schema(), &mut many, true));
    assert_eq!(many["list"][DEFAULTS_MAX / 500 - 1], json!({}));
}
