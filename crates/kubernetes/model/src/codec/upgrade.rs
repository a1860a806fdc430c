//! The one step from what a release of Kubernetes has stored to an object of today: its version, then its defaults.

use kube_json::Value;

use super::envelope::{envelope, open_stored, stored_type_of};
use crate::{
    catalog::{api_version, split_api_version},
    conversion::older,
    defaults,
    object::{api_version_of, kind_of, set_type},
    protobuf,
    types::TYPES,
};

/// Brings a decoded object of a built-in kind into a served version, with that version's defaults.
pub(super) fn upgrade(object: &mut Value) -> Result<(), String> {
    if (api_version_of(object), kind_of(object)) == ("autoscaling/v1", "HorizontalPodAutoscaler") {
        older::autoscaler_to_v2(object);
    }
    let (group, version) = split_api_version(api_version_of(object));
    if let Some(id) = TYPES.of_kind(group, version, kind_of(object)) {
        defaults::on_read::fill_in(id, object);
        return Ok(());
    }
    let kind = kind_of(object).to_owned();
    let known = TYPES.of_older_kind(api_version_of(object), &kind).zip(TYPES.of_kind(group, "v1", &kind));
    let (_, id) = known
        .ok_or_else(|| format!("no kind {kind:?} is registered for version {:?}", api_version_of(object)))?;
    let (stable, version) = (api_version(group, "v1"), version.to_owned());
    older::to_v1(&kind, &version, object);
    // This drops what `v1` does not have, and gives empty fields the form that they have there.
    *object = protobuf::decode(id, &protobuf::encode(id, object))?;
    set_type(object, &stable, &kind);
    // The defaults of the stored version count. They are the same, except that this kind had none.
    if kind != "IngressClass" {
        defaults::on_read::fill_in(id, object);
    }
    Ok(())
}

/// Reads a value in protobuf as the API server does, for callers that do not know its resource.
///
/// # Errors
/// When it is damaged, or of an unknown kind or version.
pub fn read_stored(bytes: &[u8]) -> Result<Value, String> {
    let mut object = open_stored(bytes, "", "")?;
    upgrade(&mut object).map(|()| object)
}

/// Applies to a stored value the changes that `changed` has against [`read_stored`]. The value keeps its version and gets
/// no defaults, so the release that has written it can still read it.
///
/// # Errors
/// As for [`read_stored`], and when the stored version cannot express a change.
pub fn rewrite_stored(bytes: &[u8], changed: &Value) -> Result<Vec<u8>, String> {
    let mut stored = open_stored(bytes, "", "")?;
    let read = read_stored(bytes)?;
    let (kind, version) = (kind_of(&stored).to_owned(), api_version_of(&stored).to_owned());
    let is_converted = |part: &&str| version != api_version_of(&read) && stored[*part] != read[*part];
    if let Some(part) =
        ["spec", "endpoints"].into_iter().filter(is_converted).find(|part| read[*part] != changed[*part])
    {
        return Err(format!("its {part} cannot be changed in {version}"));
    }
    carry_over(&read, changed, &mut stored);
    let id = stored_type_of(&kind, &version).ok_or("its kind is unknown")?;
    Ok(envelope(&kind, &version, &protobuf::encode(id, &stored)))
}

/// Makes the changes from `before` to `after` in `target`.
fn carry_over(before: &Value, after: &Value, target: &mut Value) {
    match (before, after, target) {
        (Value::Object(old), Value::Object(new), Value::Object(target)) => {
            for name in old.keys().filter(|name| new.get(name).is_none()) {
                target.remove(name);
            }
            for (name, value) in new.iter().filter(|(name, value)| old.get(name) != Some(*value)) {
                carry_over(&before[name.as_str()], value, target.entry(name.clone()).or_insert(Value::Null));
            }
        }
        (.., target) => *target = after.clone(),
    }
}

#[cfg(test)]
mod tests {
    use kube_json::json;

    use super::*;
    use crate::{object::set, tables};

    fn stored(version: &str, kind: &str, object: &Value) -> Vec<u8> {
        envelope(kind, version, &protobuf::encode(stored_type_of(kind, version).unwrap(), object))
    }

    #[test]
    fn each_stored_version_is_read_and_none_is_accepted_from_clients() {
        for row in tables::rows(tables::STORED_KINDS) {
            let bytes =
                stored(&api_version(row.get(0), row.get(1)), row.get(2), &json!({"metadata": {"name": "a"}}));
            let object = read_stored(&bytes).unwrap();
            assert_eq!(object["apiVersion"], api_version(row.get(0), "v1"));
            assert_eq!(object["metadata"]["name"], "a");
            assert!(super::super::envelope::open_envelope(&bytes, "", "", 100).is_err());
        }
        assert!(read_stored(&envelope("CronJob", "batch/v2alpha1", b"")).is_err());
    }

    #[test]
    fn a_service_gets_the_family_that_its_address_means() {
        for (address, family) in [("10.0.0.077", "IPv4"), ("::ffff:10.0.0.5", "IPv4"), ("fd00::5", "IPv6")] {
            let service = json!({"spec": {"type": "ClusterIP", "clusterIP": address}});
            let read = read_stored(&stored("v1", "Service", &service)).unwrap();
            assert_eq!(read["spec"]["ipFamilies"], json!([family]), "{address}");
        }
    }

    #[test]
    fn a_rewritten_value_keeps_its_version_and_its_meaning() {
        let budget = |name: &str| {
            let object = json!({"metadata": {"name": name}, "spec": {"selector": {}}});
            stored("policy/v1beta1", "PodDisruptionBudget", &object)
        };
        let mut object = read_stored(&budget("a")).unwrap();
        assert_eq!(object["spec"]["selector"]["matchExpressions"][0]["operator"], "Exists");
        set(&mut object, "metadata.name", "b");
        assert_eq!(rewrite_stored(&budget("a"), &object).unwrap(), budget("b"));
        set(&mut object, "spec.selector", json!({}));
        assert!(rewrite_stored(&budget("a"), &object).is_err());
    }
}
