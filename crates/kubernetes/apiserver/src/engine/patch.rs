//! Patches: JSON patch, merge patch, strategic merge patch, and server-side apply.

use http::HeaderMap;
use serde_json::{Value, json};

use super::{Call, Written, scale, update::Change, with_node};
use crate::{
    catalog::{ScalePaths, Schema},
    clock::Moment,
    codec::{self, Body, Validation, read_body},
    fields,
    media::Media,
    object::{self, at, set, text},
    patches::{json_patch, merge_patch, strategic_patch},
    status::{Cause, Named, Result, Status},
};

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

impl PatchKind {
    /// # Errors
    /// `UnsupportedMediaType` for any other content type.
    pub(crate) fn of_body(headers: &HeaderMap) -> Result<PatchKind> {
        let text =
            headers.get(http::header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let name = text.split(';').next().unwrap_or_default().trim();
        let found = KINDS.iter().find(|(known, _)| *known == name).map(|(_, kind)| *kind);
        found.ok_or_else(|| Status::unsupported_media(&KINDS.map(|(name, _)| name)))
    }
}

/// Patches an object. Server-side apply creates it if it does not exist.
pub(crate) async fn patch(call: &Call<'_>, kind: PatchKind, bytes: &[u8]) -> Result<Written> {
    if kind == PatchKind::Apply {
        return apply(call, bytes).await;
    }
    let change = crate::json::read(bytes)
        .map_err(|error| Status::bad_request(format!("error decoding patch: {error}")))?;
    let (change, duplicates) = (change.value, change.duplicates);
    if call.target.subresource == "scale" {
        return scale::patch(call, kind, &change).await;
    }
    let problems = std::cell::RefCell::new(Vec::new());
    let make = |old: Option<&Value>| {
        let mut object = old.cloned().ok_or_else(|| call.not_found())?;
        patched(call, kind, &mut object, &change)?;
        let mut unknown = Vec::new();
        let shaped = codec::shaped(call.resource, object, &mut unknown);
        let judged =
            shaped.and_then(|object| Ok((object, codec::judge(&unknown, &duplicates, call.validation)?)));
        let (object, warnings) = judged.map_err(|why| unusable(&change, &why))?;
        *problems.borrow_mut() = warnings;
        if object::name(&object) != call.target.name {
            let cause = Cause::invalid("metadata.name", &object["metadata"]["name"], "field is immutable");
            return Err(Status::invalid(call.resource.named_kind(), &call.target.name, vec![cause]));
        }
        Ok(object)
    };
    let conditional = at(&change, "metadata.resourceVersion").is_some()
        || change
            .as_array()
            .is_some_and(|list| list.iter().any(|step| text(step, "path") == "/metadata/resourceVersion"));
    let (object, created) = Change { upsert: false, conditional, applied: false }.make(call, &make).await?;
    Ok(Written { object, created, warnings: problems.into_inner() })
}

/// The error when the patched object does not fit its kind.
fn unusable(change: &Value, why: &str) -> Status {
    let cause = Cause::invalid("patch", &change.to_string().into(), why);
    Status::invalid(Named { group: "", kind: "" }, "", vec![cause])
}

/// Applies a patch other than server-side apply.
pub(super) fn patched(call: &Call<'_>, kind: PatchKind, object: &mut Value, change: &Value) -> Result<()> {
    match (kind, &call.resource.schema) {
        (PatchKind::Json, _) => json_patch(object, change).map_err(|why| {
            let mut status = Status::invalid(Named { group: "", kind: "" }, "", Vec::new());
            status.message = format!("the server rejected our request due to an error in our request: {why}");
            status
        }),
        (PatchKind::Strategic, Schema::BuiltIn(id)) => {
            strategic_patch(*id, object, change).map_err(Status::bad_request)
        }
        (PatchKind::Strategic, Schema::Custom(_)) => {
            Err(Status::unsupported_media(&[KINDS[0].0, KINDS[1].0, KINDS[3].0]))
        }
        _ if !change.is_object() => Err(Status::bad_request("a merge patch is an object")),
        _ => {
            merge_patch(object, change);
            Ok(())
        }
    }
}

async fn apply(call: &Call<'_>, bytes: &[u8]) -> Result<Written> {
    if call.query.get("fieldManager").is_none() {
        let message = "PatchOptions.meta.k8s.io \"\" is invalid: fieldManager: Required value: is required for apply patch";
        return Err(Status {
            message: message.to_owned(),
            ..Status::invalid(Named { group: "meta.k8s.io", kind: "PatchOptions" }, "", Vec::new())
        });
    }
    let force = call.query.flag("force");
    // JSON is valid YAML, but its own parser is faster.
    let media = if bytes.first() == Some(&b'{') { Media::Json } else { Media::Yaml };
    let body = read_body(media, bytes, "", "")?;
    if !object::list(&body.object, "metadata.managedFields").is_empty() {
        return Err(Status::bad_request("metadata.managedFields must be nil"));
    }
    let (body, is_scale) = match &call.resource.scale {
        Some(paths) if call.target.subresource == "scale" => (scaled(call, paths, &body.object), true),
        _ => (body, false),
    };
    let config = body.object.clone();
    check_config(call, &body)?;
    let name = object::name(&config);
    if !name.is_empty() && name != call.target.name {
        return Err(Status::bad_request(format!(
            "the name of the object ({name}) does not match the name on the URL ({})",
            call.target.name
        )));
    }
    let version = text(&config, "apiVersion").to_owned();
    let now = Moment::now().text();
    let write = kube_validation::Write::of(call.resource, &call.target.subresource);
    let reset = write.ok_or_else(Status::method_not_allowed)?.unowned();
    let make = |old: Option<&Value>| {
        let nothing = fields::nothing();
        let before = old.unwrap_or(&nothing);
        let who = call.writer(&version, &now);
        let mut merged =
            with_node(call.resource, |node| fields::apply(node, before, &config, &who, force, reset))?;
        set(&mut merged, "metadata.name", call.target.name.as_str());
        for (name, value) in
            [("kind", call.resource.kind.clone()), ("apiVersion", call.resource.api_version())]
        {
            set(&mut merged, name, value);
        }
        let managed = at(&merged, "metadata.managedFields").cloned().unwrap_or_else(|| json!([]));
        let mut object =
            codec::shaped(call.resource, merged, &mut Vec::new()).map_err(Status::bad_request)?;
        set(&mut object, "metadata.managedFields", managed);
        Ok(object)
    };
    let conditional = at(&config, "metadata.resourceVersion").is_some();
    let change = Change { upsert: call.target.subresource.is_empty(), conditional, applied: true };
    let (object, created) = change.make(call, &make).await?;
    let object = match call.resource.scale.as_ref().filter(|_| is_scale) {
        Some(paths) => scale::scale_of(paths, &object),
        None => object,
    };
    Ok(Written { object, created, warnings: Vec::new() })
}

/// Validates an applied configuration as an object of its kind. The validation uses a copy: the configuration
/// itself must not get default values, since its manager would then own them.
fn check_config(call: &Call<'_>, body: &Body) -> Result<()> {
    let (given, expected) = (text(&body.object, "apiVersion"), call.resource.api_version());
    if given != expected {
        return Err(Status::bad_request(format!(
            "Incorrect version specified in apply patch. Specified patch version: {given}, expected: {expected}"
        )));
    }
    let kind = text(&body.object, "kind");
    if kind != call.resource.kind {
        return Err(Status::bad_request(format!(
            "the kind in the data ({kind}) does not match the expected kind ({})",
            call.resource.kind
        )));
    }
    let mut unknown = Vec::new();
    let mut problems = match codec::shaped(call.resource, body.object.clone(), &mut unknown) {
        Ok(_) => unknown.iter().map(|path| format!(".{path}: field not declared in schema")).collect(),
        Err(why) => vec![why],
    };
    if problems.is_empty() {
        if call.validation == Validation::Strict && !body.duplicates.is_empty() {
            let why = format!("error strict decoding patch: duplicate field {:?}", body.duplicates[0]);
            return Err(Status::bad_request(why));
        }
        return Ok(());
    }
    if problems.len() > 1 {
        problems = problems.iter().map(|problem| format!("  {problem}")).collect();
        problems.insert(0, "errors:".to_owned());
    }
    let (group, version) = (&call.resource.group, &call.resource.version);
    let message = format!(
        "failed to create typed patch object ({}/{}; {group}/{version}, Kind={kind}): {}",
        call.namespace(),
        call.target.name,
        problems.join("\n")
    );
    Err(Status { code: 500, reason: "", message, details: None })
}

/// Translates an applied `Scale` into a configuration of the scaled object.
fn scaled(call: &Call<'_>, paths: &ScalePaths, scale: &Value) -> Body {
    let mut object =
        json!({"kind": call.resource.kind, "apiVersion": call.resource.api_version(), "metadata": {}});
    object::copy(scale, &mut object, "metadata.resourceVersion");
    if let Some(wanted) = at(scale, "spec.replicas") {
        set(&mut object, &paths.wanted, wanted.clone());
    }
    Body { object, duplicates: Vec::new() }
}
