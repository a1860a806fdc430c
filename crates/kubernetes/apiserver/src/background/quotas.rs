//! Updates the usage in the status of quotas. The limits are enforced by an admission plugin.

use kube_access::quota::hard;
use kube_json::{Map, Value, json};

use super::{all, cleaning, system::itself};
use crate::engine::{Call, Engine};
use kube_model::{
    object::{at, name},
    query::Query,
    request::{Target, Verb},
    status::{Result, Status},
};

/// Updates the status of a namespace's quotas if it has changed.
pub(super) async fn run(engine: &Engine, namespace: &str) -> Result<()> {
    let catalog = engine.registry.catalog();
    let resource = catalog.resource("", "v1", "resourcequotas").ok_or_else(Status::unknown_path)?;
    for quota in all(engine, resource, namespace)? {
        let limits: Map = hard(&quota).map(|(name, max)| (name.to_owned(), max.into())).collect();
        let amounts = engine.quotas.used(resource, namespace, &quota)?.into_iter();
        let amounts: Map = amounts.map(|(name, amount)| (name, amount.into())).collect();
        let status = json!({"hard": limits, "used": amounts});
        if at(&quota, "status") == Some(&status) {
            continue;
        }
        let target = Target {
            namespace: namespace.to_owned(),
            subresource: "status".to_owned(),
            ..cleaning::target(Verb::Patch, resource, name(&quota))
        };
        let user = itself();
        let query = Query::default();
        let call = Call::new(engine, resource, &target, &query, &user, "kube-controller-manager")?;
        // Names that are no longer limited are removed from the status.
        let mut change = status;
        for part in ["hard", "used"] {
            let old = at(&quota, &format!("status.{part}")).and_then(Value::as_object).into_iter().flatten();
            for (name, _) in old {
                if change[part].get(name).is_none() {
                    change[part][name] = Value::Null;
                }
            }
        }
        // If a write was charged in the meantime, the usage that it stored is newer, so this patch must fail.
        cleaning::patch(&call, &json!({"metadata": cleaning::exactly(&quota), "status": change})).await?;
    }
    Ok(())
}
