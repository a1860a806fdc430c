//! The subresource `scale`: the number of replicas, in the same form for all kinds.

use serde_json::{Value, json};

use super::{Call, Written, patch::PatchKind, revision_of, update::Change};
use crate::{
    catalog::ScalePaths,
    codec::Body,
    object::{at, copy, number, set},
    patches::{json_patch, merge_patch},
    selector,
    status::{Cause, Result, Status},
};

/// The `Scale` of an object.
pub(crate) fn scale_of(paths: &ScalePaths, object: &Value) -> Value {
    let mut scale = json!({"kind": "Scale", "apiVersion": "autoscaling/v1", "metadata": {}, "spec": {}, "status": {"replicas": 0}});
    for part in ["name", "namespace", "uid", "resourceVersion", "creationTimestamp"] {
        copy(object, &mut scale, &format!("metadata.{part}"));
    }
    if let Some(wanted) = number(object, &paths.wanted).filter(|wanted| *wanted != 0) {
        set(&mut scale, "spec.replicas", wanted);
    }
    set(&mut scale, "status.replicas", number(object, &paths.there).unwrap_or_default());
    let selector = at(object, &paths.selector)
        .filter(|_| !paths.selector.is_empty())
        .map(selector_text)
        .unwrap_or_default();
    if !selector.is_empty() {
        set(&mut scale, "status.selector", selector);
    }
    scale
}

/// A selector in the syntax of `labelSelector`.
fn selector_text(selector: &Value) -> String {
    if let Some(text) = selector.as_str() {
        return text.to_owned();
    }
    let labels = at(selector, "matchLabels")
        .or_else(|| selector.get("matchExpressions").is_none().then_some(selector));
    let pairs = labels.and_then(Value::as_object).into_iter().flatten();
    let mut terms: Vec<String> =
        pairs.map(|(name, value)| format!("{name}={}", value.as_str().unwrap_or_default())).collect();
    terms.extend(selector::expressions(selector));
    terms.join(",")
}

pub(super) async fn update(call: &Call<'_>, body: Body) -> Result<Written> {
    let scale = body.object;
    change(call, &|_| Ok(scale.clone())).await
}

pub(super) async fn patch(call: &Call<'_>, kind: PatchKind, change_of: &Value) -> Result<Written> {
    change(call, &|mut scale| {
        match kind {
            PatchKind::Json => json_patch(&mut scale, change_of).map_err(Status::bad_request)?,
            _ => merge_patch(&mut scale, change_of),
        }
        Ok(scale)
    })
    .await
}

/// The requested number of replicas. A value that is not a number is an error. If it counted as missing, all
/// replicas would be stopped.
fn replicas(scale: &Value) -> Result<i64> {
    match at(scale, "spec.replicas") {
        None => Ok(0),
        Some(value) => value
            .as_i64()
            .ok_or_else(|| Status::bad_request(format!("spec.replicas must be a whole number, not {value}"))),
    }
}

async fn change(call: &Call<'_>, new: &dyn Fn(Value) -> Result<Value>) -> Result<Written> {
    let paths = call.resource.scale.as_ref().ok_or_else(Status::unknown_path)?;
    let make = |old: Option<&Value>| {
        let mut object = old.cloned().ok_or_else(|| call.not_found())?;
        let before = scale_of(paths, &object);
        let scale = new(before.clone())?;
        if let Some(revision) = revision_of(&scale)?
            && Some(revision) != revision_of(&before)?
        {
            return Err(Status::stale(call.named(), &call.target.name));
        }
        let wanted = replicas(&scale)?;
        if wanted < 0 {
            let cause = Cause::invalid("spec.replicas", &wanted.into(), "must be greater than or equal to 0");
            return Err(Status::invalid(call.resource.named_kind(), &call.target.name, vec![cause]));
        }
        if wanted > i64::from(i32::MAX) {
            return Err(Status::bad_request(format!("spec.replicas must not be more than {}", i32::MAX)));
        }
        set(&mut object, &paths.wanted, wanted);
        Ok(object)
    };
    let (object, created) =
        Change { upsert: false, conditional: false, applied: false }.make(call, &make).await?;
    Ok(Written { object: scale_of(paths, &object), created, warnings: Vec::new() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::Catalog;

    #[test]
    fn replicas_are_whole_numbers() {
        let of = |wanted: Value| replicas(&json!({"spec": {"replicas": wanted}}));
        assert_eq!((of(json!(3)), of(Value::Null), replicas(&json!({}))), (Ok(3), Ok(0), Ok(0)));
        assert!(
            [json!("3"), json!(2.5), json!([])].into_iter().all(|wrong| of(wrong).unwrap_err().code == 400)
        );
    }

    #[test]
    fn a_scale_has_only_replicas_and_selector() {
        let catalog = Catalog::built_in();
        let paths = catalog.resource("apps", "v1", "deployments").unwrap().scale.clone().unwrap();
        let object = json!({"metadata": {"name": "a", "resourceVersion": "5", "labels": {"x": "y"}},
            "spec": {"replicas": 3, "selector": {"matchLabels": {"a": "b"}}}, "status": {"replicas": 2}});
        assert_eq!(
            scale_of(&paths, &object),
            json!({"kind": "Scale", "apiVersion": "autoscaling/v1", "metadata": {"name": "a", "resourceVersion": "5"},
                "spec": {"replicas": 3}, "status": {"replicas": 2, "selector": "a=b"}})
        );
    }
}
