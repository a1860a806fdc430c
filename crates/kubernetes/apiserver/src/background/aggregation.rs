//! Writes the rules of the cluster roles that an aggregated role selects into that role.

use kube_access::{
    Cluster,
    authorization::{Aggregation, RbacKind},
};
use kube_model::{api::rbac_v1::ClusterRole, request::Verb, view::View};
use serde_json::{Value, json};

use super::{cleaning, system::itself};
use crate::{
    engine::{Call, Engine},
    query::Query,
    status::{Result, Status},
};

/// Updates the aggregated roles that are out of date. One that cannot be written does not hold up the others.
pub(super) async fn run(engine: &Engine) -> Result<()> {
    engine.index_roles();
    let (rbac, mut result) = (&engine.access.authorizers.rbac, Ok(()));
    let outdated = rbac.aggregation().outdated();
    for role in outdated {
        match update(engine, &role.name, &role.members).await {
            Ok(()) => rbac.aggregation().settle(&role),
            Err(status) => result = Err(status),
        }
    }
    result
}

async fn update(engine: &Engine, name: &str, members: &[String]) -> Result<()> {
    let catalog = engine.registry.catalog();
    let resource = catalog.resource(RbacKind::GROUP, "v1", RbacKind::ClusterRole.plural());
    let resource = resource.ok_or_else(Status::unknown_path)?;
    let Some(stored) = engine.cluster.cached(resource, "", name) else { return Ok(()) };
    let members: Vec<Value> =
        members.iter().filter_map(|member| engine.cluster.cached(resource, "", member)).collect();
    let (role, rules) = (ClusterRole::of(&stored), Aggregation::rules_of(members.iter()));
    if !role.aggregation_rule().is_set() || role.rules().iter().map(|rule| rule.json()).eq(&rules) {
        return Ok(());
    }
    let (target, user, query) = (cleaning::target(Verb::Patch, resource, name), itself(), Query::default());
    let call = Call::new(engine, resource, &target, &query, &user, "clusterrole-aggregation-controller")?;
    cleaning::patch(&call, &json!({"metadata": cleaning::exactly(&stored), "rules": rules})).await.map(drop)
}
