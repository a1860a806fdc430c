use serde_json::{Value, json};

use super::{Applied, Node, apply, nothing, update};
use crate::{
    object,
    types::{Kind, TYPES},
};

fn deployment() -> Kind {
    Kind::Struct(TYPES.of_kind("apps", "v1", "Deployment").unwrap())
}

fn by<'a>(manager: &'a str, time: &'a str) -> Applied<'a> {
    Applied { manager, api_version: "apps/v1", subresource: "", time }
}

fn fields(object: &Value, manager: &str) -> Value {
    let owners = object::list(object, "metadata.managedFields");
    owners
        .iter()
        .find(|owner| owner["manager"] == manager)
        .map_or(Value::Null, |owner| owner["fieldsV1"].clone())
}

fn config(replicas: Option<i64>, image: &str) -> Value {
    let mut config = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web", "labels": {"app": "web"}},
        "spec": {"template": {"spec": {"containers": [{"name": "c", "image": image}]}}},
    });
    if let Some(replicas) = replicas {
        config["spec"]["replicas"] = replicas.into();
    }
    config
}

#[test]
fn an_apply_owns_the_fields_it_sets() {
    let kind = deployment();
    let node = Node::typed(&kind);
    let mut object =
        apply(node, &nothing(), &config(Some(2), "a:1"), &by("one", "t1"), false, &["status"]).unwrap();
    assert_eq!(
        fields(&object, "one"),
        json!({"f:metadata": {"f:labels": {"f:app": {}}}, "f:spec": {"f:replicas": {},
            "f:template": {"f:spec": {"f:containers": {"k:{\"name\":\"c\"}": {".": {}, "f:image": {}, "f:name": {}}}}}}})
    );
    object["metadata"]["uid"] = "u".into();

    // Another manager gets a conflict, unless it sets the same value or uses force.
    let error = apply(node, &object, &config(Some(3), "a:1"), &by("two", "t2"), false, &[]).unwrap_err();
    assert_eq!(error.message, "Apply failed with 1 conflict: conflict with \"one\": .spec.replicas");
    let shared = apply(node, &object, &config(Some(2), "a:1"), &by("two", "t2"), false, &[]).unwrap();
    assert_eq!(fields(&shared, "one"), fields(&shared, "two"));
    let forced = apply(node, &object, &config(Some(3), "a:1"), &by("two", "t2"), true, &[]).unwrap();
    assert_eq!(forced["spec"]["replicas"], 3);
    assert!(fields(&forced, "one")["f:spec"].get("f:replicas").is_none());

    // A field that is no longer applied is removed, unless another manager owns it.
    let without = apply(node, &object, &config(None, "a:1"), &by("one", "t3"), false, &[]).unwrap();
    assert!(without["spec"].get("replicas").is_none());
    let kept = apply(node, &shared, &config(None, "a:1"), &by("one", "t3"), false, &[]).unwrap();
    assert_eq!(kept["spec"]["replicas"], 2);

    // The time does not change if nothing else does.
    let same = apply(node, &object, &config(Some(2), "a:1"), &by("one", "t9"), false, &[]).unwrap();
    assert_eq!(same["metadata"]["managedFields"], object["metadata"]["managedFields"]);
}

#[test]
fn an_update_owns_the_fields_it_changes() {
    let kind = deployment();
    let node = Node::typed(&kind);
    let mut first = config(Some(1), "a:1");
    update(node, &nothing(), &mut first, &by("kubectl", "t1"));
    first["metadata"]["uid"] = "u".into();
    assert_eq!(fields(&first, "kubectl")["f:metadata"], json!({"f:labels": {".": {}, "f:app": {}}}));

    let mut second = first.clone();
    second["spec"]["replicas"] = 5.into();
    second["metadata"]["labels"].as_object_mut().unwrap().remove("app");
    update(node, &first, &mut second, &by("scaler", "t2"));
    assert_eq!(fields(&second, "scaler"), json!({"f:spec": {"f:replicas": {}}}));
    assert!(fields(&second, "kubectl")["f:spec"].get("f:replicas").is_none());

    let error = apply(node, &second, &config(Some(1), "a:2"), &by("one", "t3"), false, &[]).unwrap_err();
    assert!(
        error
            .message
            .starts_with("Apply failed with 2 conflicts: conflicts with \"kubectl\" using apps/v1:\n- .spec"),
        "{}",
        error.message
    );
    assert!(error.message.contains("conflicts with \"scaler\" using apps/v1:\n- .spec.replicas"));
}

#[test]
fn list_elements_are_removed_with_their_defaults() {
    let kind = deployment();
    let node = Node::typed(&kind);
    let two = |names: &[&str]| {
        let containers: Vec<Value> = names.iter().map(|name| json!({"name": name, "image": "i"})).collect();
        json!({"metadata": {"name": "web"}, "spec": {"template": {"spec": {"containers": containers}}}})
    };
    let mut object = apply(node, &nothing(), &two(&["a", "b"]), &by("one", "t1"), false, &[]).unwrap();
    object["metadata"]["uid"] = "u".into();
    // A default value, which has no owner.
    object["spec"]["template"]["spec"]["containers"][0]["imagePullPolicy"] = "Always".into();
    let after = apply(node, &object, &two(&["b", "c"]), &by("one", "t2"), false, &[]).unwrap();
    let names: Vec<&Value> =
        object::list(&after, "spec.template.spec.containers").iter().map(|c| &c["name"]).collect();
    assert_eq!(names, ["b", "c"]);
}

#[test]
fn schemas_say_how_lists_are_merged() {
    let schema = json!({"type": "object", "properties": {"spec": {"type": "object", "properties": {
        "whole": {"type": "array", "items": {"type": "string"}},
        "set": {"type": "array", "items": {"type": "string"}, "x-kubernetes-list-type": "set"},
    }}}});
    let node = Node::schema(&schema);
    let config = |text: &str| json!({"metadata": {"name": "a"}, "spec": {"whole": [text], "set": [text]}});
    let mut object = apply(node, &nothing(), &config("x"), &by("one", "t1"), false, &[]).unwrap();
    object["metadata"]["uid"] = "u".into();
    assert_eq!(fields(&object, "one"), json!({"f:spec": {"f:whole": {}, "f:set": {"v:\"x\"": {}}}}));
    let both = apply(node, &object, &config("y"), &by("two", "t2"), true, &[]).unwrap();
    assert_eq!(both["spec"], json!({"whole": ["y"], "set": ["x", "y"]}));
}
