//! Conversion of custom resources with several versions.
//!
//! An object stays in the version in which it was stored. A request for another version converts it, with the
//! conversion webhook if the definition has one. If the webhook fails, only such requests fail. Reads from the cache
//! ask it once for each state of an object.

use std::{borrow::Cow, time::Duration};

use golang::quote;
use kube_json::{Value, json};
use kube_model::{
    custom,
    names::{self, Format},
    random::new_uid,
    status::Cause,
    webhook::Converter,
};
use kube_storage::{Entry, raw};

use super::ClusterView;
use crate::tag::tag_of;
use kube_model::{
    catalog::{Catalog, Resource, Schema, api_version, split_api_version},
    codec,
    conversion::convert,
    object::{at, copy, remove, set, text},
    status::{Result, Status},
};

/// Timeout of one call of the webhook.
const TIME: Duration = Duration::from_secs(30);
/// Maximum number of objects in one call. Longer lists need several calls.
const OBJECTS_MAX: usize = 1000;
/// Maximum size of all annotations of an object, in bytes.
const ANNOTATIONS_MAX: usize = 256 << 10;
/// Maximum number of invalid labels or annotations that an error lists.
const CAUSES_MAX: usize = 100;
/// Fields that a conversion must not change, as pairs of the name used in error messages and the path.
const IDENTITY: [(&str, &str); 4] = [
    ("kind", "kind"),
    ("name", "metadata.name"),
    ("namespace", "metadata.namespace"),
    ("UID", "metadata.uid"),
];

async fn ask(
    converter: &Converter,
    cluster: &ClusterView,
    objects: &[&Value],
    wanted: &str,
) -> Result<Vec<Value>> {
    let uid = new_uid()?;
    let question = json!({
        "kind": "ConversionReview", "apiVersion": format!("apiextensions.k8s.io/{}", converter.review),
        "request": {"uid": uid, "desiredAPIVersion": wanted, "objects": objects},
    });
    let answer = match &cluster.outbound {
        Some(outbound) => outbound.ask(cluster, &converter.address, question.to_vec(), TIME).await,
        None => Err(
            "a server that shows the past calls no webhook: ask for this version, as RESOURCE.VERSION.GROUP"
                .to_owned(),
        ),
    };
    let converted = answer.and_then(|answer| read(converter, answer, &uid, objects, wanted));
    let first = objects.first().copied().unwrap_or(&Value::Null);
    if cluster.outbound.is_some() {
        let name = format!("that converts {}.{}", text(first, "kind"), split_api_version(wanted).0);
        cluster.failing_webhooks.observe(&name, converted.as_ref().err().map(String::as_str));
    }
    converted.map_err(|why| {
        let message = format!(
            "conversion webhook for {}, Kind={} failed: {why}",
            text(first, "apiVersion"),
            text(first, "kind")
        );
        Status { code: 500, reason: "", message, details: None }
    })
}

/// The converted objects of a response, with their original metadata.
fn read(
    converter: &Converter,
    mut answer: Value,
    uid: &str,
    objects: &[&Value],
    wanted: &str,
) -> std::result::Result<Vec<Value>, String> {
    let response = answer.get_mut("response").filter(|response| !response.is_null());
    let response = response.ok_or("no response provided")?;
    if converter.review == "v1" && text(response, "uid") != uid {
        return Err(format!("expected response.uid={}, got {}", quote(uid), quote(text(response, "uid"))));
    }
    match (text(response, "result.status"), text(response, "result.message")) {
        ("Success", _) => {}
        (other, "") => return Err(format!("response.result.status was '{other}', not 'Success'")),
        (_, why) => return Err(why.to_owned()),
    }
    let converted = match response["convertedObjects"].take() {
        Value::Array(converted) => converted,
        _ => Vec::new(),
    };
    if converted.len() != objects.len() {
        return Err(format!("it returned {} objects, expected {}", converted.len(), objects.len()));
    }
    let pairs = converted.into_iter().zip(objects).enumerate();
    pairs
        .map(|(index, (new, old))| {
            restored(new, old, wanted)
                .map_err(|why| format!("invalid converted object at index {index}: {why}"))
        })
        .collect()
}

/// A converted object with its original metadata, except for labels and annotations: the webhook may change those.
fn restored(mut new: Value, old: &Value, wanted: &str) -> std::result::Result<Value, String> {
    let given = text(&new, "apiVersion");
    if given != wanted {
        return Err(format!("invalid groupVersion (expected {wanted}, received {given})"));
    }
    for (what, path) in IDENTITY {
        let before = text(old, path);
        let after = text(&new, path);
        if before != after {
            return Err(format!("must have the same {what}: {before} != {after}"));
        }
    }
    let given = remove(&mut new, "metadata").unwrap_or_default();
    copy(old, &mut new, "metadata");
    for part in ["labels", "annotations"] {
        let path = format!("metadata.{part}");
        match at(&given, part) {
            Some(value) if value.as_object().is_some_and(|map| map.values().all(Value::is_string)) => {
                if at(old, &path) != Some(value) {
                    if part == "labels" { check_labels(value) } else { check_annotations(value) }?;
                }
                set(&mut new, &path, value.clone());
            }
            Some(_) => return Err(format!("{path} must have string values")),
            None => drop(remove(&mut new, &path)),
        }
    }
    Ok(new)
}

fn check_labels(labels: &Value) -> std::result::Result<(), String> {
    let texts =
        pairs(labels).flat_map(|(key, value)| [(key, Format::QualifiedName), (value, Format::LabelValue)]);
    refuse(texts.filter_map(|(text, format)| {
        Some(Cause::invalid("metadata.labels", &text.into(), &names::problem(format, text)?))
    }))
}

fn check_annotations(annotations: &Value) -> std::result::Result<(), String> {
    // Kubernetes names the field in the singular here.
    const FIELD: &str = "metadata.annotation";
    let keys = pairs(annotations).filter_map(|(key, _)| {
        Some(Cause::invalid(FIELD, &key.into(), &names::problem(Format::QualifiedName, &key.to_lowercase())?))
    });
    let bytes: usize = pairs(annotations).map(|(key, value)| key.len() + value.len()).sum();
    refuse(keys.chain((bytes > ANNOTATIONS_MAX).then(|| Cause::too_long(FIELD, ANNOTATIONS_MAX))))
}

fn pairs(map: &Value) -> impl Iterator<Item = (&str, &str)> {
    map.as_object()
        .into_iter()
        .flatten()
        .map(|(key, value)| (key.as_str(), value.as_str().unwrap_or_default()))
}

fn refuse(causes: impl Iterator<Item = Cause>) -> std::result::Result<(), String> {
    let causes: Vec<Cause> = causes.take(CAUSES_MAX).collect();
    if causes.is_empty() { Ok(()) } else { Err(Cause::joined(&causes)) }
}

/// Converts objects to the version of `resource`, unless they are already in that version.
///
/// # Errors
/// When the conversion webhook fails.
pub(crate) async fn convert_all(
    cluster: &ClusterView,
    resource: &Resource,
    objects: &mut [Value],
) -> Result<()> {
    let wanted = resource.api_version();
    let mut others: Vec<&mut Value> =
        objects.iter_mut().filter(|object| text(object, "apiVersion") != wanted).collect();
    for part in others.chunks_mut(OBJECTS_MAX) {
        if let Some(converter) = &resource.converter {
            let given: Vec<&Value> = part.iter().map(|object| &**object).collect();
            let converted = ask(converter, cluster, &given, &wanted).await?;
            part.iter_mut().zip(converted).for_each(|(object, converted)| **object = converted);
        }
        part.iter_mut().for_each(|object| finish(resource, &wanted, object));
    }
    Ok(())
}

/// The part of a conversion that needs no webhook.
fn finish(resource: &Resource, wanted: &str, object: &mut Value) {
    let before = text(object, "apiVersion").to_owned();
    convert(&resource.kind, &before, wanted, object);
    set(object, "apiVersion", wanted);
    if let Schema::Custom(schema) = &resource.schema
        && !schema.only_validates
    {
        // An object has only the defaults of the version in which it was written or stored.
        custom::prune(&schema.root, object);
    }
}

/// Converts the object to its storage version. This may call a conversion webhook.
///
/// # Errors
/// When the webhook fails.
pub(crate) async fn stored<'v>(
    cluster: &ClusterView,
    resource: &Resource,
    object: &'v Value,
) -> Result<Cow<'v, Value>> {
    let wanted = api_version(&resource.storage.group, &resource.storage.version);
    let Some(converter) = resource.converter.as_ref().filter(|_| wanted != resource.api_version()) else {
        return Ok(Cow::Borrowed(object));
    };
    let converted = ask(converter, cluster, &[object], &wanted).await?;
    Ok(converted.into_iter().next().map_or(Cow::Borrowed(object), Cow::Owned))
}

/// Decodes a batch of stored objects, and converts them to the version of a resource. The webhook gets only those whose
/// conversion is not kept.
///
/// # Errors
/// When an object cannot be decoded, or the webhook fails.
pub(crate) async fn load(
    cluster: &ClusterView,
    resource: &Resource,
    stored: &[&Entry],
) -> Result<Vec<Value>> {
    let mut objects =
        stored.iter().map(|entry| codec::load(resource, raw(entry))).collect::<Result<Vec<_>>>()?;
    convert_stored(cluster, resource, stored, &mut objects).await?;
    Ok(objects)
}

/// Like [`load`], for objects that are decoded already.
pub(crate) async fn convert_stored(
    cluster: &ClusterView,
    resource: &Resource,
    stored: &[&Entry],
    objects: &mut [Value],
) -> Result<()> {
    let Some(converter) = &resource.converter else { return convert_all(cluster, resource, objects).await };
    let wanted = resource.api_version();
    let mut webhook = None;
    let mut unknown = Vec::new();
    for (entry, object) in stored.iter().zip(objects).filter(|(_, own)| text(own, "apiVersion") != wanted) {
        let webhook = webhook.get_or_insert_with(|| tag_of(format!("{converter:?}").as_bytes()));
        let question = tag_of(&[webhook.as_bytes(), &object.to_vec()].concat());
        match cluster.conversions.get(entry, &wanted, &question) {
            Some(answer) => {
                *object = answer;
                finish(resource, &wanted, object);
            }
            None => unknown.push((entry, question, object)),
        }
    }
    if !unknown.is_empty() {
        let given: Vec<&Value> = unknown.iter().map(|(_, _, object)| &**object).collect();
        let answers = ask(converter, cluster, &given, &wanted).await?;
        for ((entry, question, object), answer) in unknown.into_iter().zip(answers) {
            cluster.conversions.keep(entry, &wanted, question, &answer);
            *object = answer;
            finish(resource, &wanted, object);
        }
    }
    Ok(())
}

/// Whether the objects of a resource are still stored and converted in the same way. A resource that is no longer
/// served counts as unchanged: its watches still have to report the last deletions.
fn is_current(catalog: &Catalog, resource: &Resource) -> bool {
    let now = catalog.resource(&resource.group, &resource.version, &resource.plural);
    now.is_none_or(|now| now.storage == resource.storage && now.converter == resource.converter)
}

/// Whether a resource still has this schema, or is no longer served.
pub(crate) fn has_current_schema(cluster: &ClusterView, resource: &Resource) -> bool {
    let Schema::Custom(old) = &resource.schema else { return true };
    let catalog = cluster.registry.catalog();
    catalog.resource(&resource.group, &resource.version, &resource.plural).is_none_or(|now| {
        now.definition == resource.definition
            || matches!(&now.schema, Schema::Custom(new) if new.root.digest() == old.root.digest())
    })
}

/// # Errors
/// `Expired` when the definition has changed since a watch began: objects would be converted with the old definition,
/// so the client has to list them again.
pub(crate) fn check_current(cluster: &ClusterView, resource: &Resource) -> Result<()> {
    if resource.definition.is_some() && !is_current(&cluster.registry.catalog(), resource) {
        return Err(Status::expired("the versions of the resource have changed: list it again"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn watches_end_when_objects_are_stored_in_another_version() {
        let resources = |stored: &str, strategy: &str| {
            let version = |name: &str| json!({"name": name, "served": true, "storage": name == stored});
            let definition = json!({
                "spec": {"group": "example.com", "scope": "Cluster", "names": {"plural": "tabs", "kind": "Tab"},
                    "versions": [version("v1"), version("v2")],
                    "conversion": {"strategy": strategy, "webhook": {"clientConfig": {"url": "https://127.0.0.1:1"}}}},
                "status": {"conditions": [{"type": "Established", "status": "True"}]},
            });
            kube_validation::definitions::resources(&definition).unwrap()
        };
        let catalog = Catalog::with(&Catalog::built_in(), resources("v1", "None"));
        assert!(is_current(&catalog, &resources("v1", "None")[0]));
        assert!(!is_current(&catalog, &resources("v2", "None")[0]));
        assert!(!is_current(&catalog, &resources("v1", "Webhook")[0]));
        assert!(is_current(&Catalog::built_in(), &resources("v1", "None")[0]));
    }

    fn converter() -> Converter {
        let definition = json!({"spec": {"conversion": {"strategy": "Webhook", "webhook": {
            "conversionReviewVersions": ["v2", "v1"], "clientConfig": {"url": "https://127.0.0.1:1/c"}}}}});
        Converter::of(&definition).unwrap()
    }

    #[test]
    fn replies_of_converters_are_checked() {
        let old = json!({"kind": "T", "apiVersion": "g/v1", "metadata": {"name": "a", "uid": "u", "labels": {"a": "b"}}, "x": 1});
        let read =
            |response: Value| super::read(&converter(), json!({"response": response}), "q", &[&old], "g/v2");
        let new = json!({"kind": "T", "apiVersion": "g/v2", "metadata": {"name": "a", "uid": "u", "annotations": {"c": "d"}, "generation": 9}, "y": 1});
        let good = json!({"uid": "q", "result": {"status": "Success"}, "convertedObjects": [new]});
        assert_eq!(
            read(good.clone()).unwrap(),
            [
                json!({"kind": "T", "apiVersion": "g/v2", "metadata": {"name": "a", "uid": "u", "annotations": {"c": "d"}}, "y": 1})
            ]
        );
        for (path, value, why) in [
            ("uid", json!("x"), "expected response.uid"),
            ("result", json!({"status": "Failure", "message": "no such field"}), "no such field"),
            ("result", json!({}), "not 'Success'"),
            ("convertedObjects", json!([]), "returned 0 objects, expected 1"),
            ("convertedObjects", json!([{"apiVersion": "g/v3"}]), "invalid groupVersion"),
            (
                "convertedObjects",
                json!([{"apiVersion": "g/v2", "kind": "T", "metadata": {"name": "a", "uid": "u", "labels": {"a": 1}}}]),
                "must have string values",
            ),
            (
                "convertedObjects",
                json!([{"apiVersion": "g/v2", "kind": "T", "metadata": {"name": "a", "uid": "u", "labels": {"a": "b c"}}}]),
                "metadata.labels: Invalid value: \"b c\"",
            ),
            (
                "convertedObjects",
                json!([{"apiVersion": "g/v2", "kind": "T", "metadata": {"name": "a", "uid": "u", "annotations": {"a b": ""}}}]),
                "metadata.annotation: Invalid value: \"a b\"",
            ),
            (
                "convertedObjects",
                json!([{"apiVersion": "g/v2", "kind": "T", "metadata": {"name": "b"}}]),
                "the same name",
            ),
        ] {
            let mut wrong = good.clone();
            set(&mut wrong, path, value);
            let error = read(wrong).unwrap_err();
            assert!(error.contains(why), "{error}");
        }
        assert_eq!(
            super::read(&converter(), json!({}), "q", &[&old], "g/v2").unwrap_err(),
            "no response provided"
        );
    }
}
