//! Maintains the default flow schemas and priority levels, and reports in each schema whether its level exists.

use std::{sync::Arc, time::Duration};

use kube_access::Lookup;
use kube_json::{Value, json};
use kube_model::{
    clock::Moment,
    object::{list, meta, text},
};
use telemetry::log;
use tokio::time::{Instant, timeout_at};

use super::{all, cleaning, system};
use crate::{
    engine::{Call, Engine, PatchKind, patch},
    flow_control::{AUTO_UPDATE, GROUP, LEVELS, SCHEMAS, defaults},
};
use kube_model::{
    query::Query,
    request::{Target, Verb},
    status::{Result, Status},
};

/// How often default objects are restored, as in Kubernetes.
const PAUSE: Duration = Duration::from_secs(60);
/// The owner of the conditions.
const MANAGER: &str = "api-priority-and-fairness-config-consumer-v1";

fn stored(engine: &Engine, plural: &str) -> Lookup<Vec<Value>> {
    let catalog = engine.registry.catalog();
    catalog.resource(GROUP, "v1", plural).map_or(Ok(Vec::new()), |resource| all(engine, resource, ""))
}

/// Applies the cached flow schemas and priority levels to flow control. While one of them is unreadable, the previous
/// configuration stays in effect: without that object, its requests could get a level with more seats.
pub(super) fn refresh(engine: &Engine) {
    if let Some(control) = &engine.flow_control
        && let Ok(levels) = stored(engine, LEVELS)
        && let Ok(schemas) = stored(engine, SCHEMAS)
    {
        control.configure(levels, schemas);
        engine.flows_changed.notify_one();
    }
}

/// Never returns.
pub(super) async fn run(engine: &Arc<Engine>) {
    let mut due = Instant::now() + PAUSE;
    loop {
        if timeout_at(due, engine.flows_changed.notified()).await.is_err() {
            due = Instant::now() + PAUSE;
            report(restore_defaults(engine).await);
        }
        if engine.flow_control.is_some() {
            report(report_levels(engine).await);
        }
    }
}

/// Logs errors other than conflicts. After a conflict, the conflicting write triggers a retry.
fn report(result: Result<()>) {
    if let Some(status) = result.err().filter(|status| status.code != 409) {
        log!(Warn, "cannot maintain the flow schemas and priority levels", "error" => status.message.as_str());
    }
}

async fn restore_defaults(engine: &Engine) -> Result<()> {
    for plural in [LEVELS, SCHEMAS] {
        let objects = stored(engine, plural)?;
        for wanted in defaults(plural) {
            match objects.iter().find(|own| meta(own).name() == meta(&wanted).name().get()) {
                None => system::create(engine, GROUP, plural, wanted).await?,
                Some(own)
                    if own["metadata"]["annotations"][AUTO_UPDATE] == "true"
                        && own["spec"] != wanted["spec"] =>
                {
                    replace(engine, plural, "", own, "/spec", &wanted["spec"]).await?;
                }
                Some(_) => {}
            }
        }
    }
    Ok(())
}

async fn report_levels(engine: &Engine) -> Result<()> {
    let levels = stored(engine, LEVELS)?;
    let mut result = Ok(());
    for schema in stored(engine, SCHEMAS)? {
        let level = text(&schema, "spec.priorityLevelConfiguration.name");
        let (status, reason, end) = if levels.iter().any(|own| meta(own).name() == level) {
            ("False", "Found", "and it exists")
        } else {
            ("True", "NotFound", "but there is no such object")
        };
        let message =
            format!("This FlowSchema references the PriorityLevelConfiguration object named {level:?} {end}");
        let mut conditions = list(&schema, "status.conditions").to_vec();
        if conditions
            .iter()
            .any(|own| own["type"] == "Dangling" && own["status"] == status && own["message"] == message)
        {
            continue;
        }
        conditions.retain(|own| own["type"] != "Dangling");
        conditions.push(json!({
            "type": "Dangling", "status": status, "lastTransitionTime": Moment::now().text(), "reason": reason,
            "message": message,
        }));
        // A webhook that rejects one schema must not block the conditions of the other schemas.
        let written =
            replace(engine, SCHEMAS, "status", &schema, "/status", &json!({"conditions": conditions})).await;
        result = result.and(written);
    }
    result
}

/// Replaces a part of an object, unless the object has changed or is gone.
async fn replace(
    engine: &Engine,
    plural: &str,
    subresource: &str,
    old: &Value,
    path: &str,
    value: &Value,
) -> Result<()> {
    let catalog = engine.registry.catalog();
    let resource = catalog.resource(GROUP, "v1", plural).ok_or_else(Status::unknown_path)?;
    let whole = cleaning::target(Verb::Patch, resource, meta(old).name().get());
    let target = Target { subresource: subresource.to_owned(), ..whole };
    let user = system::itself();
    let query = Query::default();
    let manager = if subresource.is_empty() { system::MANAGER } else { MANAGER };
    let change = json!([
        {"op": "add", "path": "/metadata/resourceVersion", "value": meta(old).resource_version().get()},
        {"op": "add", "path": path, "value": value},
    ]);
    let call = Call::new(engine, resource, &target, &query, &user, manager)?;
    match patch(&call, PatchKind::Json, change.to_string().as_bytes()).await {
        Err(status) if status.code != 404 => Err(status),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn defaults_return_unless_their_annotation_is_changed() {
        let engine = crate::testing::engine(&["--enable-priority-and-fairness=false"]).await;
        let find = async |name: &str| {
            engine.store.cache.latest().await.unwrap();
            stored(&engine, SCHEMAS).unwrap().into_iter().find(|own| meta(own).name() == name)
        };
        let set = async |name: &str, path: &str, value: Value| {
            replace(&engine, SCHEMAS, "", &find(name).await.unwrap(), path, &value).await.unwrap();
        };
        set("probes", "/spec/matchingPrecedence", 7.into()).await;
        set("system-nodes", "/spec/matchingPrecedence", 7.into()).await;
        set("system-nodes", "/metadata/annotations", json!({AUTO_UPDATE: "false"})).await;
        let catalog = engine.registry.catalog();
        let resource = catalog.resource(GROUP, "v1", SCHEMAS).unwrap();
        let target = cleaning::target(Verb::Delete, resource, "global-default");
        let user = system::itself();
        let query = Query::default();
        let call = Call::new(&engine, resource, &target, &query, &user, "").unwrap();
        let uid = meta(&find("global-default").await.unwrap()).uid().get().to_owned();
        crate::engine::delete(&call, &crate::engine::Deletion::exact(&uid, "Background")).await.unwrap();
        assert_eq!(find("global-default").await, None);

        restore_defaults(&engine).await.unwrap();
        for (name, precedence) in [("probes", 2), ("system-nodes", 7), ("global-default", 9900)] {
            assert_eq!(find(name).await.unwrap()["spec"]["matchingPrecedence"], precedence, "{name}");
        }
        let before = engine.store.cache.latest().await.unwrap().revision();
        restore_defaults(&engine).await.unwrap();
        assert_eq!(engine.store.cache.latest().await.unwrap().revision(), before);
    }
}
