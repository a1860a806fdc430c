//! Authenticates and authorizes a request.

use std::{sync::Arc, time::Duration};

use http::HeaderMap;
use kube_access::{
    audit::Record,
    authentication::ClientCertificate,
    authorization::{Decision, Effort, Impersonated},
    node_of,
};
use kube_model::user::User;
use serve::{Credential, Peer};
use tls::validity::Validity;

use crate::engine::Engine;
use kube_model::{request::Target, status::Result};

/// How long a request waits for a thread on which it can ask an authorization webhook.
const DECISION_WAIT: Duration = Duration::from_secs(15);

/// The effective user of a request, and whether that user is authorized to make it.
pub(super) async fn decided_user(
    engine: &Arc<Engine>,
    peer: &Peer,
    headers: &HeaderMap,
    target: &Target,
    record: Option<&Record>,
) -> Result<(User, Decision)> {
    let certificate = match peer.credential.as_ref().map(|own| own.verify().zip(own.certificate())) {
        None => ClientCertificate::Absent,
        Some(None) => ClientCertificate::Invalid,
        Some(Some((names, der))) => ClientCertificate::verified(names, der),
    };
    if let Some(validity) = peer.credential.as_ref().and_then(Credential::certificate).and_then(Validity::of)
    {
        engine.cluster.metrics.client_certificate(validity.not_after);
    }
    let authenticators = &engine.access.authenticators;
    let proxy = peer.credential.as_ref().and_then(Credential::verify_proxy);
    let mut user = match proxy.and_then(|proxy| authenticators.named_by(proxy, headers)) {
        Some(user) => user,
        None => authenticators.authenticate(&engine.cluster, certificate, headers, &target.path).await?,
    };
    if user.name != kube_access::ANONYMOUS {
        peer.note_login();
    }
    record.map(|record| record.authenticated(&user)).transpose()?;
    let effort = Effort::small();
    let mut decided = decide(engine, &user, headers, target, &effort);
    // A kubelet asks for a pod's secrets as soon as it sees the pod, which may be before the pod is indexed.
    let is_refused_node = |(other, decision): &(Option<Impersonated>, Decision)| {
        node_of(other.as_ref().map_or(&user, |other| &other.user)).is_some()
            && !matches!(decision, Decision::Allow(_))
    };
    let needs_index = decided.as_ref().is_ok_and(is_refused_node);
    if effort.is_spent() || needs_index {
        let may_block = engine.access.authorizers.may_block();
        let slot =
            if may_block { Some(engine.memory.decisions.take(&user, DECISION_WAIT).await?) } else { None };
        let own = Arc::clone(engine);
        let user = user.clone();
        let headers = headers.clone();
        let target = target.clone();
        let again = async move || {
            let _slot = slot;
            if needs_index {
                own.index_nodes();
            }
            decide(&own, &user, &headers, &target, &Effort::unlimited())
        };
        // A slow webhook must not occupy one of the few worker slots.
        decided = if engine.access.authorizers.may_block() {
            engine.workers.run_beside(again).await
        } else {
            engine.workers.run(0, again).await
        };
    }
    let (other, decision) = decided?;
    if let Some(other) = other {
        record.inspect(|record| record.impersonates(&other));
        user = other.user;
    }
    record.inspect(|record| record.decided(&decision));
    Ok((user, decision))
}

/// The user that is impersonated, if any, and the decision about the request.
fn decide(
    engine: &Engine,
    user: &User,
    headers: &HeaderMap,
    target: &Target,
    effort: &Effort,
) -> Result<(Option<Impersonated>, Decision)> {
    let authorizers = &engine.access.authorizers;
    let other = authorizers.impersonate(user, target, headers, effort)?;
    let decision =
        authorizers.decide_within(other.as_ref().map_or(user, |other| &other.user), target, effort);
    Ok((other, decision))
}
