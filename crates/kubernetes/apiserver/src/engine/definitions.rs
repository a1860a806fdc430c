//! Establishes definitions of custom resources, with a write of their status.
//!
//! In Kubernetes a controller does that a moment after the request. Here the request does it before it is answered, so
//! that the next request finds the resource. The controller only catches up if the server stopped in between.

use kube_model::{
    catalog::Resource, clock::Moment, query::Query, request::Target, status::Result, user::User,
};
use kube_validation::kinds::established;

use super::{Call, commit, owners::Owners, revision_of};
use crate::engine::Engine;

/// Attempts, if other writes come first. Each of these establishes the definition, too.
const TRIES: usize = 4;

/// `resource` is that of the definitions.
pub(crate) async fn establish(engine: &Engine, resource: &Resource, name: &str) -> Result<()> {
    let target = Target { name: name.to_owned(), subresource: "status".to_owned(), ..Target::default() };
    let (query, user) = (Query::default(), User::default());
    let call = Call::new(engine, resource, &target, &query, &user, "kube-apiserver")?;
    for _ in 0..TRIES {
        let Some(old) = call.read(name).await? else { break };
        let Some(mut new) =
            established(&old, Moment::now()).filter(|new| engine.registry.names_are_free(new).is_ok())
        else {
            // The controller may have been faster.
            engine.readiness.wait_for_force(resource, revision_of(&old)?.unwrap_or_default()).await;
            break;
        };
        Owners::of(&call)?.manager().update(Some(&old), &mut new).await;
        if commit::replace(&call, new, &old, false).await?.is_some() {
            break;
        }
    }
    Ok(())
}
