//! Drops the fields whose feature gate is off in the release that is served, although the newest release has it on.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use kube_json::Value;

use crate::{
    release::{Release, gated_fields},
    types::{Field, Kind, TYPES, TypeId},
};

static CLOSED: LazyLock<Closed> = LazyLock::new(|| Closed::of(Release::current()));

/// Drops such fields from an object, except those of a gate that the stored object already uses. Returns a warning for
/// each gate that the operator has turned on in vain.
pub fn drop_fields(id: TypeId, object: &mut Value, old: Option<&Value>) -> Vec<String> {
    CLOSED.drop_fields(id, object, old)
}

/// The fields that must not be set.
struct Closed {
    release: Release,
    /// The gate of each such field, by its row. A field that does not exist yet counts as its own gate.
    gates: BTreeMap<u16, &'static str>,
    /// The types that have such a field at any depth.
    holders: BTreeSet<TypeId>,
}

/// A field that is set in an object.
struct Use {
    /// The JSON pointer of the object that has the field.
    parent: String,
    name: &'static str,
    gate: &'static str,
}

fn innermost(kind: &Kind) -> Option<TypeId> {
    match kind {
        Kind::Struct(id) => Some(*id),
        Kind::List(element) | Kind::Map(element) => innermost(element),
        _ => None,
    }
}

impl Closed {
    fn of(release: &Release) -> Closed {
        let is_closed = |gate: &&str| release.has_gate_off(gate) || release.cannot_honour(gate);
        let gated = gated_fields()
            .filter_map(|row| Some((row.get(0), row.get(1), row.list(2).into_iter().find(is_closed)?)));
        // 1.34 keeps these fields of a claim in spite of their gates.
        let gated = gated.filter(|(_, name, _)| {
            release.minor() > 34 || !matches!(*name, "distinctAttribute" | "tolerations")
        });
        let later = release.later_fields().into_iter().map(|(owner, name)| (owner, name, name));
        let mut closed =
            Closed { release: release.clone(), gates: BTreeMap::new(), holders: BTreeSet::new() };
        for (owner, name, gate) in later.chain(gated) {
            let fields = TYPES.named(owner).into_iter().flat_map(|id| &TYPES.get(id).fields);
            closed.gates.extend(fields.filter(|field| field.name == name).map(|field| (field.row, gate)));
        }
        while !closed.gates.is_empty() {
            let holds = |id: &TypeId| TYPES.get(*id).fields.iter().any(|field| closed.matters(field));
            let holders: BTreeSet<TypeId> = TYPES.ids().filter(holds).collect();
            if holders == closed.holders {
                break;
            }
            closed.holders = holders;
        }
        closed
    }

    fn matters(&self, field: &Field) -> bool {
        self.gates.contains_key(&field.row)
            || innermost(&field.kind).is_some_and(|id| self.holders.contains(&id))
    }

    fn drop_fields(&self, id: TypeId, object: &mut Value, old: Option<&Value>) -> Vec<String> {
        if !self.holders.contains(&id) {
            return Vec::new();
        }
        let [new, old] = [Some(&*object), old].map(|object| {
            let mut uses = Vec::new();
            object.inspect(|object| self.collect(&Kind::Struct(id), object, "", &mut uses));
            uses
        });
        let in_use: BTreeSet<&str> = old.iter().map(|old| old.gate).collect();
        let mut warnings = BTreeSet::new();
        for Use { parent, name, gate } in new.iter().filter(|new| !in_use.contains(new.gate)) {
            if let Some(Value::Object(parent)) = object.pointer_mut(parent) {
                parent.remove(name);
            }
            if self.release.cannot_honour(gate) {
                warnings.insert(format!(
                    "{name} was dropped: this server does not implement the feature gate {gate}"
                ));
            }
        }
        warnings.into_iter().collect()
    }

    fn collect(&self, kind: &Kind, value: &Value, pointer: &str, uses: &mut Vec<Use>) {
        match (kind, value) {
            (Kind::List(element), Value::Array(list)) => {
                for (index, item) in list.iter().enumerate() {
                    self.collect(element, item, &format!("{pointer}/{index}"), uses);
                }
            }
            (Kind::Map(element), Value::Object(map)) => {
                for (key, item) in map {
                    let key = key.replace('~', "~0").replace('/', "~1");
                    self.collect(element, item, &format!("{pointer}/{key}"), uses);
                }
            }
            (Kind::Struct(id), Value::Object(map)) => {
                for field in TYPES.get(*id).fields.iter().filter(|field| self.matters(field)) {
                    let Field { name, kind, .. } = field;
                    if field.inline {
                        self.collect(kind, value, pointer, uses);
                    } else if let Some(inner) = map.get(name).filter(|inner| !inner.is_null()) {
                        uses.extend(self.gates.get(&field.row).map(|gate| Use {
                            parent: pointer.to_owned(),
                            name,
                            gate,
                        }));
                        self.collect(kind, inner, &format!("{pointer}/{name}"), uses);
                    }
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;

    fn written(release: &Release, spec: &Value, old: Option<&Value>) -> (Value, Vec<String>) {
        let deployment = |spec: &Value| json!({"spec": {"template": {"spec": spec}}});
        let id = TYPES.of_kind("apps", "v1", "Deployment").unwrap();
        let mut object = deployment(spec);
        let warnings = Closed::of(release).drop_fields(id, &mut object, old.map(deployment).as_ref());
        (object["spec"]["template"]["spec"].take(), warnings)
    }

    #[test]
    fn a_field_is_dropped_unless_its_gate_is_on_or_in_use() {
        let spec = json!({"hostname": "a", "hostnameOverride": "b"});
        let old = Release::of("1.34").unwrap();
        assert_eq!(written(&old, &spec, None), (json!({"hostname": "a"}), vec![]));
        assert_eq!(written(&old, &spec, Some(&json!({}))).0, json!({"hostname": "a"}));
        assert_eq!(written(&old, &spec, Some(&json!({"hostnameOverride": "c"}))).0, spec);
        assert_eq!(written(&Release::of("1.35").unwrap(), &spec, None).0, spec);
    }

    #[test]
    fn the_tolerations_of_a_claim_follow_their_gate_only_after_1_34() {
        let id = TYPES.of_kind("resource.k8s.io", "v1", "ResourceClaim").unwrap();
        let sent = json!({"spec": {"devices": {"requests": [{"exactly": {"tolerations": [{"key": "a"}]}}]}}});
        for (release, is_kept) in [("1.34", true), ("1.35", false), ("1.36", true)] {
            let mut claim = sent.clone();
            Closed::of(&Release::of(release).unwrap()).drop_fields(id, &mut claim, None);
            assert_eq!(claim == sent, is_kept, "{release}");
        }
    }

    #[test]
    fn the_client_is_told_of_a_gate_that_is_not_implemented() {
        let mut release = Release::default();
        release.set_gate("ContainerStopSignals", true);
        let (spec, warnings) =
            written(&release, &json!({"containers": [{"lifecycle": {"stopSignal": "SIGINT"}}]}), None);
        assert_eq!(spec, json!({"containers": [{"lifecycle": {}}]}));
        assert!(
            matches!(&warnings[..], [warning] if warning.contains("ContainerStopSignals")),
            "{warnings:?}"
        );
    }
}
