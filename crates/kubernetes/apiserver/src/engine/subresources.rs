//! Reads subresources, and handles create requests that store no object: bindings, evictions, tokens and reviews.

use kube_json::{Value, json};
use kube_model::{
    api::authentication_v1::TokenRequest,
    clock::Moment,
    object::{kind_of, meta, meta_mut},
    status::{Cause, Named, Result, Status},
    view::View,
};
use kube_validation::Write;

use super::{Call, binding::bind, eviction::evict, reviews::review, scale};
use crate::engine::admission;

const TOKEN_REQUEST: Named<'static> = Named { group: "authentication.k8s.io", kind: "TokenRequest" };

/// Reads a subresource.
pub(crate) async fn get_below(call: &Call<'_>) -> Result<Value> {
    let object = super::get(call).await?;
    scale::paths(call).map(|paths| scale::read(call, paths, &object)).unwrap_or(Ok(object))
}

/// Carries out a decoded request, and returns the response.
pub(super) async fn answer(call: &Call<'_>, mut request: Value) -> Result<Value> {
    Write::drop_repeated_owners(&mut request).inspect(|warning| call.warn(warning));
    match kind_of(&request) {
        "Binding" => {
            admit_for_pod(call, &mut request).await?;
            let causes = validate(call, &request)?;
            if !causes.is_empty() {
                return Err(Status::unclassified(Cause::joined(&causes)));
            }
            bind(call, &request).await?;
        }
        "Eviction" => {
            admit_for_pod(call, &mut request).await?;
            evict(call, &request).await?;
        }
        "TokenRequest" => return token(call, request).await,
        _ => {
            refuse(Named { group: &call.resource.group, kind: "" }, "", validate(call, &request)?)?;
            return review(call, request).await;
        }
    }
    Ok(json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "code": 201}))
}

/// Admission sees the body, so the body must name the pod that the request changes, both before and after admission.
async fn admit_for_pod(call: &Call<'_>, request: &mut Value) -> Result<()> {
    let name =
        if call.target.name.is_empty() { meta(request).name().get() } else { &call.target.name }.to_owned();
    let check = |request: &Value| match meta(request).name().get() {
        "" if name.is_empty() => Err(Status::bad_request("Name parameter required.")),
        sent if sent == name => Ok(()),
        _ => Err(Status::bad_request(format!(
            "name in URL does not match name in {} object",
            kind_of(request)
        ))),
    };
    check(request)?;
    admission::part(call, request).await?;
    check(request)
}

async fn token(call: &Call<'_>, mut request: Value) -> Result<Value> {
    let name = call.target.name.as_str();
    let account = call.read(name).await?.ok_or_else(|| call.not_found())?;
    let sent = meta(&request);
    let stored = meta(&account);
    if sent.name().is_set() && sent.name() != name {
        let why = "must match the service account name if specified";
        refuse(TOKEN_REQUEST, name, vec![Cause::invalid(sent.name().field_path(), sent.name().json(), why)])?;
    }
    if sent.uid().is_set() && sent.uid() != stored.uid() {
        let sent = sent.uid();
        let stored = stored.uid();
        let why = format!(
            "the UID in the token request ({sent}) does not match the UID of the service account ({stored})"
        );
        return Err(Status::conflict(TOKEN_REQUEST, name, &why));
    }
    meta_mut(&mut request).name().set(name);
    admission::part(call, &mut request).await?;
    refuse(TOKEN_REQUEST, "", validate(call, &request)?)?;
    let mut answer =
        call.engine.access.authenticators.accounts.issue(&call.engine.cluster, &account, &request).await?;
    let [asked, given] =
        [&request, &answer].map(|request| TokenRequest::of(request).spec().expiration_seconds().get());
    if asked > given {
        call.warn(&format!("requested expiration of {asked} seconds shortened to {given} seconds"));
    }
    meta_mut(&mut answer).copy_from(meta(&request));
    meta_mut(&mut answer).uid().copy_from(meta(&account).uid());
    meta_mut(&mut answer).creation_timestamp().set(Moment::now());
    Ok(answer)
}

fn validate(call: &Call<'_>, request: &Value) -> Result<Vec<Cause>> {
    Ok(call.strategy()?.validate(request, None, &call.context(&call.rule_options())))
}

fn refuse(kind: Named<'_>, name: &str, causes: Vec<Cause>) -> Result<()> {
    if causes.is_empty() { Ok(()) } else { Err(Status::invalid(kind, name, causes)) }
}
