//! Tells a member from a caller that only uses its id, where certificates cannot.
//!
//! A member adds a proof to its requests: a MAC of the receiver's id, with a key that never leaves the process. The
//! receiver sends the proof back to the peer URL that the cluster has registered for that member, and only the member
//! itself confirms it. No key is shared, and a receiver cannot use the proof at a third member. This does not protect
//! against somebody who can read the connections between members, or answer at a member's address.

use std::{io, sync::Arc};

use http::{HeaderMap, HeaderValue, Request, Response, StatusCode};
use node::RunningCluster;
use routes::Route;
use tokio::{task::JoinSet, time::timeout};
use types::MemberId;

use crate::{
    Body,
    compat::{self, CONFIRMED, PROOF, SERVER_FROM},
    config::Config,
    confirmations::Confirmation,
    join,
    peer::Peer,
    pipeline::body_of,
    refusal::{no_content, refuse},
    secret::{Secret, fingerprint},
    shared::Shared,
    urls::Url,
};

/// Asks a member whether it has sent a request with this proof, or without one.
pub(crate) async fn by_member(shared: &Shared, peer: &Peer, proof: Option<&HeaderValue>) -> Confirmation {
    let confirmations = &peer.confirmations;
    if let Some(answer) = confirmations.cached(proof) {
        return answer;
    }
    let Ok(Ok(_permit)) = timeout(shared.config.dial_timeout, confirmations.asking.acquire()).await else {
        return Confirmation::Failed("too many requests in its name are waiting".into());
    };
    if let Some(answer) = confirmations.cached(proof) {
        return answer;
    }
    let urls = peer.picker.pick_all();
    let mut answer = ask_each(shared, &urls, proof).await;
    if proof.is_some() && matches!(answer, Confirmation::Failed(_)) {
        // The member may have moved while this one was down. This one learns that from the log, which may need the
        // member's stream.
        let listed = timeout(shared.config.dial_timeout, urls_known_to_others(shared, peer.id)).await;
        let moved: Vec<Url> =
            listed.unwrap_or_default().into_iter().filter(|url| !urls.contains(url)).collect();
        if ask_each(shared, &moved, proof).await == Confirmation::Confirmed {
            answer = Confirmation::Confirmed;
        }
    }
    confirmations.record(&answer, proof);
    answer
}

/// Asks all other members but one for the members of this cluster.
pub(crate) fn ask_for_members(shared: &Shared, except: MemberId) -> JoinSet<Option<RunningCluster>> {
    let id = shared.config.cluster;
    let others = shared.peers().into_iter().filter(|peer| peer.id != except);
    let ask = |url: Url| {
        let dialer = shared.dialer.clone();
        async move { join::ask(&dialer, &url).await.ok().filter(|cluster| cluster.id == id) }
    };
    others.flat_map(|peer| peer.picker.pick_all()).map(ask).collect()
}

/// The peer URLs of `id` in the member lists of the remaining members, as soon as one of them differs from ours.
async fn urls_known_to_others(shared: &Shared, id: MemberId) -> Vec<Url> {
    let mut asked = ask_for_members(shared, id);
    while let Some(answer) = asked.join_next().await {
        let Ok(Some(cluster)) = answer else { continue };
        let listed = cluster.members.iter().filter(|member| member.id == id).flat_map(|member| &member.urls);
        let urls: Vec<Url> = listed.filter_map(|text| Url::parse(text)).collect();
        if urls.iter().any(|url| shared.member_at(url) != Some(id)) {
            return urls;
        }
    }
    Vec::new()
}

/// The first answer at any of the URLs of one member.
async fn ask_each(shared: &Shared, urls: &[Url], proof: Option<&HeaderValue>) -> Confirmation {
    let mut answer = Confirmation::Failed("it has no peer URL".into());
    for url in urls {
        answer = ask(shared, url, proof).await;
        if !matches!(answer, Confirmation::Failed(_)) {
            break;
        }
    }
    answer
}

/// Judges a request that names no sender, as some of etcd's do: `Unsupported` if any member cannot confirm.
pub(crate) async fn by_anyone(shared: &Arc<Shared>) -> Confirmation {
    let peers = shared.peers();
    if peers.iter().any(|peer| peer.confirmations.cached(None).is_some()) {
        return Confirmation::Unsupported;
    }
    let mut asked = JoinSet::new();
    for peer in peers {
        let shared = Arc::clone(shared);
        asked.spawn(async move { by_member(&shared, &peer, None).await });
    }
    while let Some(answer) = asked.join_next().await {
        if matches!(answer, Ok(Confirmation::Unsupported)) {
            return Confirmation::Unsupported;
        }
    }
    Confirmation::Denied
}

async fn ask(shared: &Shared, url: &Url, proof: Option<&HeaderValue>) -> Confirmation {
    let asked = async {
        let mut request =
            Request::get(Route::Confirm.path()).header(SERVER_FROM, shared.config.id.to_string());
        if let Some(proof) = proof {
            request = request.header(PROOF, proof);
        }
        let request = request.body(body_of("")).map_err(io::Error::other)?;
        shared.dialer.request(&mut None, url, request).await
    };
    // A sender with a proof can answer, but its link may be slow. One without may be silent, and would give up first.
    let Config { dial_timeout, read_timeout, .. } = shared.config;
    let time_limit = if proof.is_some() { dial_timeout.max(read_timeout) } else { dial_timeout };
    let response = match timeout(time_limit, asked).await {
        Ok(Ok(response)) => response,
        Ok(Err(error)) if error.kind() != io::ErrorKind::TimedOut => {
            return Confirmation::Failed(error.to_string());
        }
        Ok(Err(_)) | Err(_) => return Confirmation::Failed("it does not answer in time".into()),
    };
    match response.status() {
        StatusCode::NO_CONTENT if proof.is_some() && response.headers().contains_key(CONFIRMED) => {
            Confirmation::Confirmed
        }
        StatusCode::FORBIDDEN => Confirmation::Denied,
        StatusCode::NOT_FOUND => Confirmation::Unsupported,
        status => Confirmation::Failed(format!("unexpected status {status}")),
    }
}

impl Secret {
    /// Answers a member that asks whether a proof is this member's.
    pub fn answer(&self, headers: &HeaderMap) -> Response<Body> {
        let receiver = compat::parse_id(compat::text(headers, SERVER_FROM)).map(MemberId);
        let is_own = receiver
            .zip(headers.get(PROOF))
            .is_some_and(|(receiver, proof)| fingerprint(&self.proof(receiver)) == fingerprint(proof));
        if !is_own {
            return refuse(StatusCode::FORBIDDEN, "this member has not sent that request").page();
        }
        let mut page = no_content();
        page.headers_mut().insert(CONFIRMED, HeaderValue::from_static("true"));
        page
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::confirmations::Confirmations;

    #[test]
    fn a_proof_is_only_confirmed_by_its_maker_and_for_its_receiver() {
        let secret = Secret::generate().unwrap();
        let proof = secret.proof(MemberId(2));
        let status = |secret: &Secret, asker: &'static str, proof: Option<&HeaderValue>| {
            let mut headers = HeaderMap::new();
            headers.insert(SERVER_FROM, HeaderValue::from_static(asker));
            if let Some(proof) = proof {
                headers.insert(PROOF, proof.clone());
            }
            secret.answer(&headers).status()
        };
        assert_eq!(status(&secret, "2", Some(&proof)), StatusCode::NO_CONTENT);
        assert_eq!(status(&secret, "3", Some(&proof)), StatusCode::FORBIDDEN);
        assert_eq!(status(&secret, "", Some(&proof)), StatusCode::FORBIDDEN);
        assert_eq!(status(&secret, "2", None), StatusCode::FORBIDDEN);
        assert_eq!(status(&Secret::generate().unwrap(), "2", Some(&proof)), StatusCode::FORBIDDEN);
    }

    #[test]
    fn only_the_confirmed_proof_is_remembered() {
        let confirmations = Confirmations::new();
        let right = HeaderValue::from_static("right");
        let wrong = HeaderValue::from_static("wrong");
        confirmations.record(&Confirmation::Unsupported, None);
        assert_eq!(confirmations.cached(None), Some(Confirmation::Unsupported));
        confirmations.record(&Confirmation::Confirmed, Some(&right));
        confirmations.record(&Confirmation::Denied, Some(&wrong));
        assert_eq!(confirmations.cached(Some(&right)), Some(Confirmation::Confirmed));
        assert_eq!(confirmations.cached(Some(&wrong)), None);
        assert_eq!(confirmations.cached(None), None, "the member was upgraded");
    }
}
