//! Patches, server-side apply and validation, on changed examples of all kinds.

use std::task::{Context, Poll, Waker};

use kube_json::{Value, json};
use kube_model::{
    catalog::{Resource, Schema},
    clock::Moment,
    codec,
    fields::{FieldManager, Node, OneVersion, unreadable_owners},
    object::{check_depth, meta, meta_mut, set_type},
    patches::{json_patch, merge_patch, strategic_patch},
    user::User,
};
use kube_validation::{Options, Write, definitions};

use super::objects::{EXAMPLES, changed, example, of_schema, pointer, seeds, text};
use crate::{Target, input::Input};

const NOW: Moment = Moment { seconds: 1_800_000_000, nanos: 0 };

/// Examples are up to 20 KiB in size. CRDs and policies compile regular expressions, which may take 10 MiB each.
fn memory(_: &[u8]) -> usize {
    64 << 20
}

pub(crate) const PATCH: Target = Target {
    name: "kube-patch",
    what: "JSON patches, merge patches, and strategic merge patches with their directives",
    run: patches,
    seeds: || seeds(4),
    memory,
    len_max: 256,
};

fn patches(bytes: &[u8]) {
    let input = &mut Input(bytes);
    let (resource, object) = example(input);
    let Schema::BuiltIn(id) = resource.schema else { return };
    let mut change = changed(object, input);
    for _ in 0..input.choice(4) {
        let path = pointer(&change, input);
        let Some(Value::Object(map)) = change.pointer_mut(&path) else { continue };
        let (name, value) = map
            .iter()
            .nth(input.choice(4))
            .map(|(name, value)| (name.clone(), value.clone()))
            .unwrap_or_default();
        match input.choice(4) {
            0 => map.insert("$patch".to_owned(), ["delete", "replace", "merge"][input.choice(3)].into()),
            1 => {
                let names = map.keys().cloned().collect();
                map.insert("$retainKeys", names)
            }
            2 => map.insert(format!("$setElementOrder/{name}"), changed(&value, input)),
            _ => map.insert(format!("$deleteFromPrimitiveList/{name}"), value),
        };
    }
    let operation = |_| {
        let op = ["add", "remove", "replace", "move", "copy", "test"][input.choice(6)];
        let tail = if input.flag() { format!("/{}", text(input)) } else { String::new() };
        json!({"op": op, "path": pointer(object, input) + &tail, "from": pointer(object, input), "value": text(input)})
    };
    let operations: Value = (0..3).map(operation).collect();
    let mut results = [object.clone(), object.clone(), object.clone()];
    let _ = (strategic_patch(id, &mut results[0], &change), json_patch(&mut results[1], &operations));
    merge_patch(&mut results[2], &change);
    for result in results {
        check_depth(&result).unwrap();
        let _ = codec::shaped(resource, result, &mut Vec::new());
    }
}

/// One manager applies `spec: null`. Another applies fields of `spec`, and then an empty `spec`.
const EMPTIED_STRUCT: &[u8] = b"\
    \x64\x00\x75\xf6\xf3\xe0\x40\x09\x48\x47\x59\x9f\x4f\xb9\xac\x72\xad\x18\x0a\x80\x3e\x3b\xa5\x60\
    \x3d\xfc\x15\xbe\x00\x23\x7f\x00\x18\x0a\x80\x3e\x3b\xa5\x60\x3d\xfc\x15\xbe\x00\x23\x7f\x00\x9b";

/// One manager creates a map. Another applies its entry, and then an empty map.
const EMPTIED_MAP: &[u8] = b"\
    \x50\x00\x64\xbc\x95\x4a\x6f\xf7\x07\x2e\x42\x82\x58\x02\xdb\xdb\xff\xff\xff\xff\xff\xff\xff\xff\
    \xff\xff\xff\xff\xdb\xdb\xdb\xdb\xa9\x17\x90\x08\xdf\x95\x98\x60\xfb\x1b\x50\x73\x32\x1f\xe5\x23\
    \x10\x0a\x2a\x3a\x46\x93\xe5\x7e\x62\x52\xa3\x47\x99\x5e\xa7\x31\x6e\x98\x00\x91\x2d\xb3";

pub(crate) const APPLY: Target = Target {
    name: "kube-apply",
    what: "server-side apply and updates by several managers, with edited `managedFields`",
    run: applies,
    seeds: || [seeds(4), vec![EMPTIED_STRUCT.to_vec(), EMPTIED_MAP.to_vec()]].concat(),
    memory,
    len_max: 256,
};

fn applies(bytes: &[u8]) {
    let input = &mut Input(bytes);
    let (resource, example) = example(input);
    let api_version = resource.api_version();
    let mut stored = None::<Value>;
    for _ in 0..3 {
        let manager = FieldManager {
            name: ["one", "kubectl"][input.choice(2)],
            api_version: &api_version,
            kind: &resource.kind,
            node: Node::of_schema(&resource.schema),
            versions: &OneVersion,
            subresource: "",
            unowned: &["status"],
            now: NOW,
        };
        let old = stored.as_ref();
        let action = input.choice(4);
        let sent = changed(old.filter(|_| action == 0).unwrap_or(example), input);
        let new = match action {
            0 => codec::shaped(resource, sent, &mut Vec::new()).ok().map(|mut new| {
                ready(manager.update(old, &mut new));
                new
            }),
            _ => ready(manager.apply(old, &sent, action > 1)).ok().inspect(|new| {
                // Applying again cannot conflict: the manager owns the fields that it has just applied, if any.
                let again = ready(manager.apply(Some(new), &sent, false));
                // Except that pruning leaves a null for an emptied part, and the next apply changes that to the empty
                // part of the configuration. Kubernetes reports a conflict with other owners of that part too.
                let again = again.or_else(|_| {
                    let mut refilled = new.clone();
                    refill(&mut refilled, &ready(manager.apply(Some(new), &sent, true))?);
                    ready(manager.apply(Some(&refilled), &sent, false))
                });
                assert!(again.is_ok() || meta(new).managed_fields().is_empty(), "{again:?}");
            }),
        };
        assert_eq!(new.as_ref().and_then(unreadable_owners), None);
        stored = new.and_then(|new| codec::shaped(resource, new, &mut Vec::new()).ok()).or(stored);
    }
}

/// Replaces each null of `old` that has become an empty object or list in `new`.
fn refill(old: &mut Value, new: &Value) {
    match (old, new) {
        (old @ Value::Null, Value::Object(map)) if map.is_empty() => *old = new.clone(),
        (old @ Value::Null, Value::Array(list)) if list.is_empty() => *old = new.clone(),
        (Value::Object(old), Value::Object(new)) => {
            for (name, new) in new {
                old.get_mut(name).into_iter().for_each(|old| refill(old, new));
            }
        }
        (Value::Array(old), Value::Array(new)) => {
            old.iter_mut().zip(new).for_each(|(old, new)| refill(old, new));
        }
        _ => {}
    }
}

/// The result of a future that is immediately ready.
fn ready<T>(future: impl Future<Output = T>) -> T {
    match std::pin::pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => value,
        Poll::Pending => panic!("one version needs no conversion"),
    }
}

pub(crate) const VALIDATION: Target = Target {
    name: "kube-validation",
    what: "defaults, rules and warnings of every kind, in a creation and in an update of it or of a subresource",
    run: |bytes| {
        let input = &mut Input(bytes);
        let (resource, object) = example(input);
        writes(resource, object, input);
    },
    seeds: || seeds(1),
    memory,
    len_max: 256,
};

pub(crate) const CUSTOM: Target = Target {
    name: "kube-custom",
    what: "a definition with a changed schema, and custom resources of it",
    run: custom,
    seeds: || seeds(32),
    memory,
    len_max: 256,
};

fn custom(bytes: &[u8]) {
    let input = &mut Input(bytes);
    let all: Vec<_> =
        EXAMPLES.iter().filter(|(resource, _)| resource.kind == "CustomResourceDefinition").collect();
    let (of_definitions, definition) = all[input.choice(all.len())];
    let Ok(mut definition) = codec::shaped(of_definitions, changed(definition, input), &mut Vec::new())
    else {
        return;
    };
    // Another server may have stored a CRD that this server would reject.
    definition["status"] = json!({"conditions": [{"type": "Established", "status": "True"}]});
    let resources = definitions::resources(&definition).unwrap_or_default();
    let Some(resource) = resources.first() else { return };
    let Schema::Custom(schema) = &resource.schema else { return };
    let mut object = of_schema(&schema.root, input);
    set_type(&mut object, &resource.api_version(), &resource.kind);
    meta_mut(&mut object).name().set("a");
    writes(resource, &object, input);
}

/// Creates an object, and updates it whether it was valid or not: an earlier release may have stored it.
fn writes(resource: &Resource, object: &Value, input: &mut Input<'_>) {
    let Some(old) = write(resource, "", changed(object, input), None) else { return };
    let parts = resource
        .subresources
        .iter()
        .filter(|part| part.kind == resource.kind && part.verbs.contains(&"update"));
    let parts: Vec<&str> = parts.map(|part| part.name.as_str()).chain([""]).collect();
    let part = parts[input.choice(parts.len())];
    write(resource, part, changed(if input.flag() { &old } else { object }, input), Some(&old));
}

pub(super) fn write(
    resource: &Resource,
    subresource: &str,
    object: Value,
    old: Option<&Value>,
) -> Option<Value> {
    let (strategy, mut object) =
        Write::of(resource, subresource).zip(codec::shaped(resource, object, &mut Vec::new()).ok())?;
    let user = User::default();
    let options = Options::default();
    let group = &resource.group;
    let version = &resource.version;
    let cx = kube_validation::Context { now: NOW, user: &user, group, version, options: &options, old };
    strategy.default(&mut object);
    strategy.prepare(&mut object, old, &cx);
    if strategy.validate(&object, old, &cx).is_empty() {
        strategy.warnings(&object, old, &cx);
        strategy.canonicalize(&mut object);
        let _ = strategy.grace_period(&object, None);
    }
    Some(object)
}
