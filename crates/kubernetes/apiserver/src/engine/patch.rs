//! JSON patches, merge patches and strategic merge patches.

use http::HeaderMap;
use kube_json::Value;
use kube_model::{
    catalog::{Resource, Schema},
    codec::{self, BodyKind},
    footprint, json,
    object::{api_version_of, kind_of, set_type},
    patches::{OPERATIONS_MAX, json_patch, merge_patch, strategic_patch},
    status::{Cause, Named, Result, Status},
    typed::Source,
};

use super::{Call, Written, apply, options, pipeline, update::Change};

/// The format of a patch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PatchKind {
    Json,
    Merge,
    Strategic,
    Apply,
}

const KINDS: [(&str, PatchKind); 4] = [
    ("application/json-patch+json", PatchKind::Json),
    ("application/merge-patch+json", PatchKind::Merge),
    ("application/strategic-merge-patch+json", PatchKind::Strategic),
    ("application/apply-patch+yaml", PatchKind::Apply),
];
/// The kind in errors about a patch.
const NO_KIND: Named<'static> = Named { group: "", kind: "" };

impl PatchKind {
    /// # Errors
    /// `UnsupportedMediaType` for any other content type, and for a strategic merge patch of a custom resource.
    pub(crate) fn of_body(headers: &HeaderMap, resource: &Resource) -> Result<PatchKind> {
        let text =
            headers.get(http::header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let name = text.split(';').next().unwrap_or_default().trim();
        let is_custom = matches!(resource.schema, Schema::Custom(_));
        let known = || KINDS.iter().filter(|(_, kind)| !is_custom || *kind != PatchKind::Strategic);
        let found = known().find(|(known, _)| *known == name).map(|(_, kind)| *kind);
        found.ok_or_else(|| Status::unsupported_media(&known().map(|(name, _)| *name).collect::<Vec<_>>()))
    }
}

/// A decoded patch.
pub(super) struct Patch {
    kind: PatchKind,
    change: Value,
    /// Messages about duplicate and unknown fields in the patch itself.
    problems: Vec<String>,
}

/// Patches an object. Server-side apply creates it if it does not exist.
pub(crate) async fn patch(call: &Call<'_>, kind: PatchKind, bytes: &[u8]) -> Result<Written> {
    let fault = match kind {
        PatchKind::Apply if call.query.get("fieldManager").is_none() => {
            Some(Cause::required("fieldManager", "is required for apply patch"))
        }
        PatchKind::Apply => None,
        _ => call
            .query
            .has("force")
            .then(|| Cause::forbidden("force", "may not be specified for non-apply patch")),
    };
    options::check(call.query, "PatchOptions", fault.into_iter().collect())?;
    call.charge_text(bytes, || patch_footprint(call, kind, bytes))?;
    let change = match kind {
        PatchKind::Apply => Change::Apply(apply::read(call, bytes)?),
        _ => Change::Patch(read(kind, bytes)?),
    };
    if let Some(record) = call.record {
        match &change {
            Change::Patch(patch) => record.sent(&patch.change),
            // A configuration of another kind is refused. The audit policy may leave out bodies of that kind.
            Change::Apply(config) if is_of_other_kind(call, config) => {}
            Change::Apply(object) | Change::Replace(object) => record.sent(object),
        }
    }
    let (Change::Apply(tree) | Change::Patch(Patch { change: tree, .. }) | Change::Replace(tree)) = &change;
    call.charge(tree)?;
    change.make(call).await
}

/// Estimates the memory of a patch, and of what it adds to an object.
fn patch_footprint(call: &Call<'_>, kind: PatchKind, bytes: &[u8]) -> usize {
    let tree = match kind {
        PatchKind::Apply if !json::is_valid(bytes) => footprint::of_yaml(bytes),
        _ => footprint::of_json(bytes, json::Shape::Any),
    };
    match call.resource.schema {
        Schema::BuiltIn(_) => tree + footprint::of_empty_structures(bytes),
        Schema::Custom(_) => tree,
    }
}

fn is_of_other_kind(call: &Call<'_>, config: &Value) -> bool {
    kind_of(config) != BodyKind::of(call.resource, &call.target.subresource).kind
}

fn read(kind: PatchKind, bytes: &[u8]) -> Result<Patch> {
    let undecodable = |why: String| Status::bad_request(format!("error decoding patch: {why}"));
    let other_type = |value: &Value, name: &str| {
        undecodable(format!(
            "json: cannot unmarshal {} into Go value of type {name}",
            kube_json::go::json_type(value)
        ))
    };
    let read = json::read(bytes).map_err(|why| Status::bad_request(format!("invalid JSON patch: {why}")))?;
    let mut change = read.value;
    let mut problems = read.duplicates;
    match (kind, &change) {
        (PatchKind::Json, Value::Null) => change = Value::Array(Vec::new()),
        (PatchKind::Json, Value::Array(operations)) => {
            if let Some(other) =
                operations.iter().find(|operation| !operation.is_object() && !operation.is_null())
            {
                return Err(other_type(other, "handlers.jsonPatchOp"));
            }
            if operations.len() > OPERATIONS_MAX {
                let message = format!(
                    "Request entity too large: The allowed maximum operations in a JSON patch is {OPERATIONS_MAX}, got {}",
                    operations.len()
                );
                return Err(Status { message, ..Status::too_large(OPERATIONS_MAX) });
            }
            problems = codec::problems(problems, &unknown_fields(operations));
            problems.iter_mut().for_each(|problem| problem.insert_str(0, "json patch "));
        }
        (PatchKind::Json, other) => return Err(other_type(other, "[]handlers.jsonPatchOp")),
        (PatchKind::Merge, Value::Null) => return Err(Status::bad_request("Invalid JSON Patch")),
        (PatchKind::Merge, other) if !other.is_object() => {
            return Err(other_type(other, "map[string]interface {}"));
        }
        _ => {}
    }
    Ok(Patch { kind, change, problems })
}

fn unknown_fields(operations: &[Value]) -> Vec<String> {
    let names = operations.iter().enumerate().flat_map(|(at, operation)| {
        let names = operation.as_object().into_iter().flat_map(|fields| fields.keys());
        names
            .filter(|name| !["op", "path", "from", "value"].contains(&name.as_str()))
            .map(move |name| format!("[{at}].{name}"))
    });
    names.take(kube_model::typed::UNKNOWN_MAX).collect()
}

/// Applies a patch, and decodes the result as if the client had sent it.
pub(super) fn patched(call: &Call<'_>, old: &Value, patch: &Patch) -> Result<Value> {
    let kind = BodyKind { stored: Some(old), ..BodyKind::of(call.resource, &call.target.subresource) };
    let mut object = old.clone();
    let mut source = Source::Text;
    match (patch.kind, &kind.schema) {
        (PatchKind::Json, _) => json_patch(&mut object, &patch.change).map_err(|why| {
            // Kubernetes' message does not include the reason.
            let message = format!("the server rejected our request due to an error in our request: {why}");
            Status { message, ..Status::invalid(NO_KIND, "", Vec::new()) }
        })?,
        (PatchKind::Strategic, Schema::BuiltIn(id)) => {
            strategic_patch(*id, &mut object, &patch.change)?;
            set_type(&mut object, &kind.api_version, kind.kind);
            source = Source::Tree;
        }
        _ => merge_patch(&mut object, &patch.change),
    }
    let unusable = |why: String| {
        let shown = if source == Source::Tree {
            kube_json::go::plain(&patch.change)
        } else {
            patch.change.to_string()
        };
        Status::invalid(NO_KIND, "", vec![Cause::invalid("patch", &shown.into(), &why)])
    };
    if !object.is_object() {
        return Err(unusable(format!(
            "the result is a JSON {}, and not an object",
            kube_json::go::json_type(&object)
        )));
    }
    if matches!(kind.schema, Schema::BuiltIn(_)) {
        if api_version_of(&object).is_empty() {
            // Without a version, Kubernetes recognizes no field of the object, not even its name.
            pipeline::check_name(call, &Value::Null)?;
        }
        if kind_of(&object).is_empty() {
            set_type(&mut object, &kind.api_version, kind.kind);
        }
    }
    kind.check_kind(&object).map_err(unusable)?;
    if api_version_of(&object) != kind.api_version {
        let why = format!("must be {}", kind.api_version);
        let cause = Cause::invalid("apiVersion", &api_version_of(&object).into(), &why);
        return Err(Status::invalid(call.resource.named_kind(), &call.target.name, vec![cause]));
    }
    let mut unknown = Vec::new();
    let mut object = kind.shaped(source, object, &mut unknown).map_err(unusable)?;
    let warnings =
        call.validation.judge(codec::problems(patch.problems.clone(), &unknown)).map_err(unusable)?;
    warnings.iter().for_each(|warning| call.warn(warning));
    call.strategy()?.default(&mut object);
    Ok(object)
}
