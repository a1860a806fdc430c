//! The subresource `scale`: the number of replicas, in the same form for all kinds.

use kube_json::{Value, json};
use kube_model::{
    api::{
        autoscaling_v1::{Scale, ScaleMut},
        meta_v1::LabelSelector,
    },
    catalog::ScalePaths,
    fields::Replicas,
    object::{at, meta, meta_mut, number, set, set_type},
    selector,
    status::{Named, Result, Status},
    view::{View, ViewMut},
};

use super::{Call, update::Change};

/// The replica count that a patch sees if a custom resource has none.
const UNSET: i64 = i32::MIN as i64;

/// The paths of the scaled fields, if the request is for `scale`.
pub(super) fn paths<'a>(call: &Call<'a>) -> Option<&'a ScalePaths> {
    call.resource.scale.as_ref().filter(|_| call.target.subresource == "scale")
}

/// The `Scale` that a client reads.
pub(super) fn read(call: &Call<'_>, paths: &ScalePaths, object: &Value) -> Result<Value> {
    if lacks_replicas(call, paths, object) {
        return Err(Status::internal(format!(
            "the spec replicas field \".{}\" does not exist",
            paths.wanted
        )));
    }
    Ok(scale_of(paths, object))
}

fn lacks_replicas(call: &Call<'_>, paths: &ScalePaths, object: &Value) -> bool {
    call.resource.definition.is_some() && number(object, &paths.wanted).is_none()
}

/// The `Scale` of an object.
pub(crate) fn scale_of(paths: &ScalePaths, object: &Value) -> Value {
    let mut tree = json!({});
    set_type(&mut tree, "autoscaling/v1", "Scale");
    let mut scale = ScaleMut::of(&mut tree);
    let from = meta(object);
    scale.metadata().name().copy_from(from.name());
    scale.metadata().namespace().copy_from(from.namespace());
    scale.metadata().uid().copy_from(from.uid());
    scale.metadata().resource_version().copy_from(from.resource_version());
    scale.metadata().creation_timestamp().copy_from(from.creation_timestamp());
    scale.spec().ensure();
    scale.spec().replicas().set(number(object, &paths.wanted).unwrap_or_default());
    scale.status().replicas().set(number(object, &paths.there).unwrap_or_default());
    let selector = at(object, &paths.selector).filter(|_| !paths.selector.is_empty());
    scale.status().selector().set(&selector.map(selector_text).unwrap_or_default());
    tree
}

/// A selector in the syntax of `labelSelector`. The input is a string, a map of labels, or a `LabelSelector`.
fn selector_text(selector: &Value) -> String {
    if let Some(text) = selector.as_str() {
        return text.to_owned();
    }
    let is_map = selector.as_object().is_some_and(|map| map.values().all(Value::is_string));
    let labels = if is_map { selector } else { LabelSelector::of(selector).match_labels().json() };
    let pairs = labels.as_object().into_iter().flatten();
    let mut terms: Vec<String> =
        pairs.map(|(name, value)| format!("{name}={}", value.as_str().unwrap_or_default())).collect();
    terms.extend(selector::expressions(selector));
    let key = |term: &String| term.trim_start_matches('!').split(['=', ' ']).next().map(str::to_owned);
    terms.sort_by_cached_key(key);
    terms.join(",")
}

/// Applies a change to the `Scale` of an object, and returns the object with the new replica count and field owners.
pub(super) async fn propose(
    call: &Call<'_>,
    paths: &ScalePaths,
    change: &Change,
    old: &Value,
) -> Result<Value> {
    let owners = Replicas(&paths.wanted);
    let mut before = scale_of(paths, old);
    owners.lend(old, &mut before);
    if lacks_replicas(call, paths, old) {
        ScaleMut::of(&mut before).spec().replicas().set(UNSET);
    }
    let scale = change.propose(call, Some(&before)).await?;
    if call.resource.definition.is_some() && Scale::of(&scale).spec().replicas().get() == UNSET {
        return Err(Status::bad_request(format!(
            "the spec replicas field \".{}\" cannot be empty",
            paths.wanted
        )));
    }
    let options = call.rule_options();
    let causes = call.strategy()?.validate(&scale, None, &call.context(&options));
    if !causes.is_empty() {
        return Err(Status::invalid(
            Named { group: "autoscaling", kind: "Scale" },
            &call.target.name,
            causes,
        ));
    }
    let mut object = old.clone();
    set(&mut object, &paths.wanted, Scale::of(&scale).spec().replicas().get());
    owners.take_back(&scale, &mut object);
    if let Some(revision) = meta(&scale).resource_version().opt() {
        meta_mut(&mut object).resource_version().set(revision);
    }
    Ok(object)
}
