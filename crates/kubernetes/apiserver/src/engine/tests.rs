//! The write path over an in-memory store. The expected results match kube-apiserver.

mod backends;
mod controllers;
mod definitions;
mod deletions;
mod repairs;
mod services;
mod slow_store;
mod subresources;
mod unreadable;
mod updates;

use std::sync::Arc;

use http::Method;
use kube_json::json;
use kube_model::codec::{BodyKind, Media, read_body};

use super::*;

const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const PODS: &str = "/api/v1/namespaces/default/pods";

struct Api(Arc<Engine>);

/// The code, the object or the error, and the warnings.
#[derive(Debug)]
struct Reply {
    code: u16,
    body: Value,
    warnings: Vec<String>,
}

impl Api {
    async fn start() -> Api {
        Api(crate::testing::engine(&["--disable-admission-plugins=ServiceAccount"]).await)
    }

    async fn with_controllers() -> Api {
        Api(crate::testing::engine_with_controllers(&[], Default::default()).await)
    }

    /// `method` is an HTTP method, or `JSON`, `MERGE`, `STRATEGIC` or `APPLY` for a patch. A string body is sent as is.
    async fn ask(&self, method: &str, uri: &str, body: &Value) -> Reply {
        let kinds = [
            ("JSON", PatchKind::Json),
            ("MERGE", PatchKind::Merge),
            ("STRATEGIC", PatchKind::Strategic),
            ("APPLY", PatchKind::Apply),
        ];
        let kind = kinds.into_iter().find(|(name, _)| *name == method).map(|(_, kind)| kind);
        let method = if kind.is_some() { Method::PATCH } else { method.parse().unwrap() };
        let (path, query) = uri.split_once('?').unwrap_or((uri, ""));
        let query = Query::parse(query);
        let catalog = self.0.registry.catalog();
        let user = User::default();
        let target = Target::read(&method, path, &query);
        let resource = catalog.resource(&target.group, &target.version, &target.resource).unwrap();
        let call = Call::new(&self.0, resource, &target, &query, &user, "test/1").unwrap();
        let bytes = body.as_str().map_or_else(|| body.to_string(), str::to_owned).into_bytes();
        let sent = BodyKind::of(resource, &target.subresource);
        let decoded = || read_body(Media::Json, &bytes, sent.kind, &sent.api_version);
        let written = Box::pin(async {
            let deletion = || Deletion::read(&call, Some(body).filter(|body| !body.is_null()));
            match (kind, method) {
                (Some(kind), _) => patch(&call, kind, &bytes).await,
                (_, Method::POST) => create(&call, decoded()?).await,
                (_, Method::PUT) => update(&call, decoded()?, decoded).await,
                (_, Method::GET) => get_below(&call).await.map(Written::changed),
                _ if target.name.is_empty() => {
                    let mut items = Vec::new();
                    let mut take = |stored: &kube_storage::Object, _: Option<Value>| {
                        call.load(stored).map(|item| items.push(item))
                    };
                    let metadata = delete_collection(&call, &deletion()?, &mut take).await?;
                    Ok(Written::changed(json!({"metadata": metadata, "items": items})))
                }
                _ => delete(&call, &deletion()?).await,
            }
        });
        let (code, body) = match written.await {
            Ok(written) => (written.code, written.object),
            Err(status) => (status.code, status.to_json()),
        };
        Reply { code, body, warnings: call.take_warnings() }
    }

    async fn ok(&self, method: &str, uri: &str, body: &Value) -> Value {
        let reply = self.ask(method, uri, body).await;
        assert!(reply.code < 300, "{method} {uri}: {reply:?}");
        reply.body
    }

    async fn refused(&self, method: &str, uri: &str, body: &Value, code: u16, text: &str) {
        let reply = self.ask(method, uri, body).await;
        let message = reply.body["message"].as_str().unwrap_or_default();
        assert!(reply.code == code && message.contains(text), "{method} {uri} {body}: {reply:?}");
    }

    /// The stored object; null if there is none.
    async fn get(&self, path: &str) -> Value {
        Some(self.ask("GET", path, &Value::Null).await)
            .filter(|reply| reply.code == 200)
            .map_or(Value::Null, |reply| reply.body)
    }
}

/// Waits until background work has had an effect.
async fn until(what: &str, condition: impl AsyncFn() -> bool) {
    let waited = timeout(Duration::from_secs(60), async {
        while !condition().await {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    });
    assert!(waited.await.is_ok(), "{what}");
}

/// A namespaced CRD with the kind `Gear`.
fn crd(plural: &str, group: &str) -> Value {
    let version = json!({"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}});
    let approval = json!({"api-approved.kubernetes.io": "unapproved, a test"});
    json!({
        "metadata": {"name": format!("{plural}.{group}"), "annotations": approval},
        "spec": {"group": group, "scope": "Namespaced", "names": {"plural": plural, "kind": "Gear"}, "versions": [version]},
    })
}

fn gear(name: &str) -> Value {
    json!({"apiVersion": "example.com/v1", "kind": "Gear", "metadata": {"name": name}})
}

fn map(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"a": "1"}})
}

fn pod(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": {"containers": [{"name": "c", "image": "i:1"}]}})
}

/// An object with a merge patch applied.
fn with(mut object: Value, change: &Value) -> Value {
    kube_model::patches::merge_patch(&mut object, change);
    object
}

fn managers(object: &Value) -> Vec<&str> {
    meta(object).managed_fields().iter().map(|entry| entry.manager().get()).collect()
}
