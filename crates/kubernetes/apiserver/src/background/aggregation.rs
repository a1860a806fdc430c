//! Writes the rules of aggregated cluster roles into the stored roles, so that users can see them.

use serde_json::json;

use super::{all, cleaning, system::itself};
use crate::{
    auth::aggregate,
    engine::Call,
    object::{list, name},
    query::Query,
    shared::Shared,
    status::{Result, Status},
};

/// Updates the aggregated roles whose rules are out of date.
pub(super) async fn run(shared: &Shared) -> Result<()> {
    let catalog = shared.catalog();
    let resource = catalog.resource("rbac.authorization.k8s.io", "v1", "clusterroles");
    let resource = resource.ok_or_else(Status::unknown_path)?;
    let stored = all(shared, resource, "");
    let mut roles = stored.clone();
    aggregate(&mut roles);
    for (role, old) in roles.iter().zip(&stored) {
        let rules = list(role, "rules");
        if rules == list(old, "rules") {
            continue;
        }
        let target = cleaning::target("patch", resource, name(role));
        let (user, query) = (itself(), Query::default());
        let call = Call::new(shared, resource, &target, &query, &user, "clusterrole-aggregation-controller")?;
        cleaning::patch(&call, &json!({ "rules": rules })).await?;
    }
    Ok(())
}
