//! The expected results match kube-apiserver.

use kube_json::json;

use super::*;

fn patched(mut pod: Value, change: &Value) -> Result<Value> {
    patch(TYPES.of_kind("", "v1", "Pod").unwrap(), &mut pod, change).map(|()| pod)
}

fn named(letters: &str) -> Value {
    letters.chars().map(|letter| json!({"name": letter.to_string()})).collect()
}

/// Patches the spec of a pod with the containers a, b, c and d.
fn spec(change: &Value) -> Result<Value> {
    patched(json!({"spec": {"containers": named("abcd")}}), &json!({"spec": change}))
        .map(|mut pod| pod["spec"].take())
}

#[test]
fn merged_lists_follow_the_order_of_the_patch() {
    for (change, expected) in [
        ("x", "xabcd"),
        ("ax", "axbcd"),
        ("cx", "abcxd"),
        ("xc", "xabcd"),
        ("ca", "bcad"),
        ("dxb", "acdxb"),
        ("xx", "xabcd"),
    ] {
        assert_eq!(
            spec(&json!({"containers": named(change)})).unwrap()["containers"],
            named(expected),
            "{change}"
        );
    }
    for (change, order, expected) in
        [("x", "dxa", "bcdxa"), ("", "db", "acdb"), ("", "dz", "abcd"), ("x", "", "abcdx")]
    {
        let change = json!({"containers": named(change), "$setElementOrder/containers": named(order)});
        assert_eq!(spec(&change).unwrap()["containers"], named(expected), "{change}");
    }
}

#[test]
fn directives_delete_and_replace() {
    let containers = |change: Value| spec(&json!({"containers": change})).unwrap()["containers"].take();
    assert_eq!(containers(json!([{"name": "b", "$patch": "delete"}])), named("acd"));
    assert_eq!(containers(json!([{"$patch": "replace"}, {"name": "z"}])), named("z"));
    let new = json!({"initContainers": [{"name": "z", "$patch": "delete"}, {"name": "y", "args": null}]});
    assert_eq!(spec(&new).unwrap()["initContainers"], named("y"));

    let old = json!({"labels": {"a": "1", "b": "2"}, "finalizers": ["a", "b", "c"]});
    for (change, field, expected) in [
        (json!({"finalizers": ["c", "z", "a", "z"]}), "finalizers", json!(["b", "c", "z", "a"])),
        (
            json!({"$deleteFromPrimitiveList/finalizers": ["a"], "finalizers": ["q"]}),
            "finalizers",
            json!(["q", "b", "c"]),
        ),
        (json!({"$setElementOrder/finalizers": ["c", "a"]}), "finalizers", json!(["b", "c", "a"])),
        (json!({"labels": {"$patch": "delete"}}), "labels", json!({})),
        (json!({"labels": {"$patch": "replace", "y": "1"}}), "labels", json!({"y": "1"})),
        (json!({"labels": {"$retainKeys": ["a"]}}), "labels", json!({"a": "1"})),
        (json!({"annotations": {"$patch": "replace", "y": "1"}}), "annotations", Value::Null),
    ] {
        let pod = patched(json!({"metadata": old}), &json!({"metadata": change})).unwrap();
        assert_eq!(pod["metadata"][field], expected, "{change}");
    }
}

#[test]
fn malformed_patches_are_refused() {
    for (change, code, text) in [
        (
            json!({"containers": [{"image": "x"}]}),
            500,
            "map: map[image:x] does not contain declared merge key: name",
        ),
        (json!({"containers": ["a"]}), 500, "list element types are not identical"),
        (json!({"$patch": "merge"}), 500, "unknown patch type: merge in map: map[$patch:merge]"),
        (json!({"$retainKeys": ["containers"], "hostname": "x"}), 400, "invalid patch format of retainKeys"),
        (json!({"$setElementOrder": []}), 400, "invalid patch format of setElementOrder list"),
        (json!({"$setElementOrder/x": []}), 500, "unable to find api field in struct PodSpec"),
        (
            json!({"$setElementOrder/containers": named("ab"), "containers": named("ba")}),
            500,
            "The order in patch list",
        ),
    ] {
        let status = spec(&change).unwrap_err();
        assert!(status.code == code && status.message.starts_with(text), "{change}: {status:?}");
    }
}

#[test]
fn a_list_counts_each_time_it_is_merged() {
    let within = |times: usize| {
        let mut pod = json!({"containers": [{"name": "a", "env": named("abcdefghi")}]});
        let change = json!({"containers": vec![json!({"name": "a", "env": named("a")}); times]});
        let kind = Kind::Struct(TYPES.named("core.v1.PodSpec").unwrap());
        Merge { elements_left: 30 }.object(&kind, pod.as_object_mut().unwrap(), change.as_object().unwrap())
    };
    assert_eq!(within(2), Ok(()));
    assert!(within(3).unwrap_err().message.contains("too long to be merged"));
}
