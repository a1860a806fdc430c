//! Establishes CRDs by writing their status.
//!
//! In Kubernetes a controller does that a moment after the request. Here the request does it before it is answered, so
//! that the next request finds the resource. The controller only catches up if the server stopped in between.

use kube_json::Value;
use kube_model::{
    catalog::Resource, clock::Moment, codec, object::meta, query::Query, request::Target, status::Result,
    user::User,
};
use kube_storage::{At, raw};
use kube_validation::kinds::{is_waiting_for_names, with_accepted_names};

use super::{Call, commit, owners::Owners, revision_of};
use crate::engine::Engine;

/// Maximum attempts when other writes conflict. Each of those writes also establishes the definition.
const TRIES: usize = 4;

/// `resource` is the CRD resource itself.
pub(crate) async fn establish(engine: &Engine, resource: &Resource, name: &str) -> Result<()> {
    let (plural, group) = name.split_once('.').unwrap_or_default();
    write_status(engine, resource, name, |old| {
        let catalog = engine.registry.catalog();
        let others = catalog.preferred().filter(|other| other.group == group && other.plural != plural);
        with_accepted_names(old, &others.map(|other| &**other).collect::<Vec<_>>(), Moment::now())
    })
    .await
}

/// Establishes the CRDs that were waiting for this CRD to release its names. Called after this CRD has changed or been
/// deleted.
pub(super) async fn establish_waiting(engine: &Engine, resource: &Resource, name: &str) -> Result<()> {
    let group = name.find('.').map_or(name, |at| &name[at..]);
    let state = engine.store.state(At::Latest).await?;
    let prefix = engine.store.prefix_of(&resource.storage, "");
    let mut waiting = Vec::new();
    for entry in state.prefix(&prefix).filter(|entry| entry.key.ends_with(group.as_bytes())) {
        // An unreadable CRD cannot be established, and must not hold up the others.
        let Ok(other) = codec::glance(resource, raw(entry), &["metadata", "status"]) else { continue };
        waiting.extend(is_waiting_for_names(&other).then(|| meta(&other).name().to_string()));
    }
    for other in waiting {
        establish(engine, resource, &other).await?;
    }
    Ok(())
}

/// Writes a status on behalf of the server. `changed` returns `None` if the status is already correct.
pub(crate) async fn write_status(
    engine: &Engine,
    resource: &Resource,
    name: &str,
    changed: impl Fn(&Value) -> Option<Value>,
) -> Result<()> {
    let target = Target { name: name.to_owned(), subresource: "status".to_owned(), ..Target::default() };
    let query = Query::default();
    let user = User::default();
    let call = Call::new(engine, resource, &target, &query, &user, "kube-apiserver")?;
    for _ in 0..TRIES {
        let Some(old) = call.read(name).await? else { break };
        let Some(mut new) = changed(&old) else {
            // The controller may have written the status first.
            engine.readiness.wait_until_applied(resource, revision_of(&old)?.unwrap_or_default()).await;
            break;
        };
        Owners::of(&call)?.manager().update(Some(&old), &mut new).await;
        if commit::replace(&call, new, &old, false).await?.is_some() {
            break;
        }
    }
    Ok(())
}
