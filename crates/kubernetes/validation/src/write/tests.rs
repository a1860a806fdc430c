use serde_json::json;

use super::*;
use crate::testing::{CATALOG, create, update};

#[test]
fn the_rules_of_all_strategies_name_fields_of_their_kinds() {
    let mut checked = 0;
    for resource in
        CATALOG.groups.iter().flat_map(|group| &group.versions).flat_map(|version| &version.resources)
    {
        for part in resource.subresources.iter().map(|part| part.name.as_str()).chain([""]) {
            let Some(write) = Write::of(resource, part) else { continue };
            let (Some((_, own)), entry) = (write.types, write.entry()) else { continue };
            assert_eq!(entry.type_name, write.kind.type_name, "{}/{part}", resource.plural);
            assert!(!part.is_empty() || TYPES.get(own).short_name() == resource.kind, "{}", resource.plural);
            for path in
                [entry.rules.generation.unwrap_or_default(), entry.rules.resets, write.unowned()].concat()
            {
                assert!(
                    Node::of_type(own, &Value::Null).find(path).is_some(),
                    "{}/{part}: {path}",
                    resource.plural
                );
                checked += 1;
            }
        }
    }
    assert!(checked > 100, "{checked}");
}

fn config_map(metadata: Value) -> Value {
    let mut object = json!({ "metadata": metadata });
    object["metadata"]["name"] = "a".into();
    object
}

#[test]
fn metadata_is_validated() {
    let owner = |name: &str| json!({"apiVersion": "v1", "kind": "Pod", "name": name, "uid": name, "controller": true});
    let good = json!({"labels": {"example.com/a": "Web_1", "e": ""}, "finalizers": ["a.b/c"], "ownerReferences": [owner("p")]});
    assert_eq!(create("v1", "configmaps", config_map(good)).errors, [""; 0]);
    for (metadata, field) in [
        (json!({"labels": {"a": "a b"}}), "metadata.labels"),
        (json!({"annotations": {"/a": ""}}), "metadata.annotations"),
        (json!({"generateName": "a."}), "metadata.generateName"),
        (json!({"finalizers": ["orphan", "foregroundDeletion"]}), "metadata.finalizers"),
        (json!({"finalizers": ["cleanup"]}), "metadata.finalizers[0]"),
        (json!({"ownerReferences": [owner("p"), owner("q")]}), "metadata.ownerReferences"),
    ] {
        assert_eq!(create("v1", "configmaps", config_map(metadata)).fields(), [field]);
    }
    let mut twice = config_map(json!({"ownerReferences": [owner("p"), owner("p")]}));
    assert!(Write::drop_repeated_owners(&mut twice).unwrap().ends_with("observed: p"));
    assert_eq!(Write::drop_repeated_owners(&mut twice), None);
}

#[test]
fn an_update_may_keep_a_stored_fault_but_not_add_one() {
    let with = |finalizers: &[&str]| config_map(json!({ "finalizers": finalizers }));
    let errors = |new: &[&str]| update("v1", "configmaps", with(new), with(&["a.b/c", "old"])).errors.len();
    assert_eq!([errors(&["a.b/c", "old"]), errors(&["old"]), errors(&[])], [0, 0, 0]);
    assert_eq!([errors(&["a.b/c", "new"]), errors(&["old", "old"])], [1, 1]);
}

#[test]
fn updates_restore_fields_and_count_generations() {
    let budget = |least: i64, healthy: i64| {
        let metadata = json!({"name": "a", "generation": 4});
        json!({"metadata": metadata, "spec": {"minAvailable": least}, "status": {"currentHealthy": healthy}})
    };
    let facts = |object: Value| {
        ["/metadata/generation", "/spec/minAvailable", "/status/currentHealthy"]
            .map(|path| object.pointer(path).unwrap().clone())
    };
    let write = |path, new| facts(update("policy/v1", path, new, budget(1, 1)).object);
    assert_eq!(facts(create("policy/v1", "poddisruptionbudgets", budget(1, 1)).object), [1, 1, 0]);
    assert_eq!(write("poddisruptionbudgets", budget(1, 2)), [4, 1, 1]);
    assert_eq!(write("poddisruptionbudgets", budget(2, 2)), [5, 2, 1]);
    assert_eq!(write("poddisruptionbudgets/status", budget(2, 2)), [4, 1, 2]);
}
