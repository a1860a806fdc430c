//! Cluster role aggregation: copies the rules of the selected cluster roles into the aggregated role.

use kube_access::{
    Cluster, Lookup,
    authorization::{Aggregation, RbacKind},
};
use kube_json::{Value, json};
use kube_model::{api::rbac_v1::ClusterRole, codec, request::Verb, view::View};
use kube_storage::raw;

use super::{
    cleaning,
    system::{self, itself},
};
use crate::engine::{Call, Engine};
use kube_model::{
    catalog::Resource,
    query::Query,
    status::{Result, Status},
};

const MANAGER: &str = "clusterrole-aggregation-controller";

/// Updates the aggregated roles that are out of date. A failed write does not block the other roles.
pub(super) async fn run(engine: &Engine) -> Result<()> {
    let catalog = engine.registry.catalog();
    let resource = catalog.resource(RbacKind::GROUP, "v1", RbacKind::ClusterRole.plural());
    let resource = resource.ok_or_else(Status::unknown_path)?;
    if engine.index_roles().is_err() {
        // Without the rules of an unreadable cluster role, this would revoke rights on all servers.
        super::all(engine, resource, "")?;
    }
    let rbac = &engine.access.authorizers.rbac;
    let mut result = Ok(());
    let outdated = rbac.aggregation().outdated();
    for role in outdated {
        match update(engine, resource, &role.name, &role.members).await {
            Ok(()) => rbac.aggregation().settle(&role),
            Err(status) => result = Err(status),
        }
    }
    result
}

async fn update(engine: &Engine, resource: &Resource, name: &str, members: &[String]) -> Result<()> {
    let state = engine.store.cache.any();
    let Some(entry) = state.get(engine.store.key(&resource.storage, "", name)) else { return Ok(()) };
    let stored = codec::load(resource, raw(entry))?;
    let members = members.iter().filter_map(|member| engine.cluster.cached(resource, "", member).transpose());
    let members = members.collect::<Lookup<Vec<Value>>>()?;
    let role = ClusterRole::of(&stored);
    let rules = Aggregation::rules_of(members.iter());
    let is_current = role.rules().iter().map(|rule| rule.json()).eq(&rules);
    if !role.aggregation_rule().is_set() || is_current || (rules.is_empty() && has_own_rules(role)) {
        return Ok(());
    }
    let target = cleaning::target(Verb::Patch, resource, name);
    let user = itself();
    let query = Query::default();
    let call = Call::new(engine, resource, &target, &query, &user, MANAGER)?;
    cleaning::patch(&call, &json!({"metadata": cleaning::exactly(&stored), "rules": rules})).await.map(drop)
}

/// Whether a client wrote the role's rules. As in Kubernetes, such rules stay until aggregation yields at least one
/// rule.
fn has_own_rules(role: ClusterRole<'_>) -> bool {
    let mut owners = role.metadata().managed_fields().iter();
    owners.any(|owner| {
        !owner.manager().is_any(&[MANAGER, system::MANAGER])
            && owner.fields_v1().json().get("f:rules").is_some()
    })
}
