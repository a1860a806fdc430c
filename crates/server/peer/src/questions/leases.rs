//! Requests about leases, whose deadlines only the leader knows (upstream: server/lease/leasehttp).

use std::sync::Arc;

use bytes::Bytes;
use http::{Request, StatusCode, header::CONTENT_TYPE};
use prost::Message;
use proto::{
    etcdserverpb::{
        LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
    },
    leasepb::{LeaseInternalRequest, LeaseInternalResponse},
};
use types::MemberId;

use super::{Lane, Questions, text};
use crate::{pipeline::body_of, urls::Url};

/// Maximum size of a response. A lease may have many keys (upstream: `maxLeaseHTTPResponseSize`).
const ANSWER_BYTES_MAX: usize = 100 << 20;
/// The leader's response for an unknown lease.
const NOT_FOUND: &str = "lease not found";

/// A response of the leader.
enum Answer {
    NotFound,
    Found(Bytes),
}

impl Questions {
    /// Asks the leader to renew a lease. Returns its TTL, or 0 if the lease no longer exists. `None` means
    /// that there was no usable response, so the request may be retried.
    pub async fn renew(&self, leader: MemberId, id: i64) -> Option<i64> {
        let request = Bytes::from(LeaseKeepAliveRequest { id }.encode_to_vec());
        for url in self.urls_of(leader) {
            match self.ask_about_lease(&self.leases, &url, "/leases", request.clone()).await {
                Some(Answer::NotFound) => return Some(0),
                Some(Answer::Found(body)) => {
                    let reply = proto::decode::<LeaseKeepAliveResponse>(body).ok();
                    if let Some(reply) = reply.filter(|reply| reply.id == id) {
                        return Some(reply.ttl);
                    }
                }
                None => {}
            }
        }
        None
    }

    /// Asks the leader for the remaining time of a lease. The TTL is -1 if the lease no longer exists. `None`
    /// means that there was no usable response, so the request may be retried.
    pub async fn time_to_live(
        &self,
        leader: MemberId,
        request: &LeaseTimeToLiveRequest,
    ) -> Option<LeaseTimeToLiveResponse> {
        let id = request.id;
        let asked = LeaseInternalRequest { lease_time_to_live_request: Some(*request) };
        let asked = Bytes::from(asked.encode_to_vec());
        let lane = if request.keys { &self.rare } else { &self.leases };
        for url in self.urls_of(leader) {
            match self.ask_about_lease(lane, &url, "/leases/internal", asked.clone()).await {
                Some(Answer::NotFound) => {
                    return Some(LeaseTimeToLiveResponse { id, ttl: -1, ..Default::default() });
                }
                Some(Answer::Found(body)) => {
                    let decode = move || proto::decode::<LeaseInternalResponse>(body).ok();
                    // A lease can have millions of keys, and the caller's thread serves other clients, too.
                    let reply = if request.keys {
                        self.shared.runtime.spawn_blocking(decode).await.ok()?
                    } else {
                        decode()
                    };
                    let reply = reply.and_then(|reply| reply.lease_time_to_live_response);
                    if let Some(reply) = reply.filter(|reply| reply.id == id) {
                        return Some(reply);
                    }
                }
                None => {}
            }
        }
        None
    }

    async fn ask_about_lease(&self, lane: &Arc<Lane>, url: &Url, path: &str, body: Bytes) -> Option<Answer> {
        let request = Request::post(path).header(CONTENT_TYPE, "application/protobuf").body(body_of(body));
        let (status, body) = self.ask(lane, url, request.ok()?, ANSWER_BYTES_MAX).await.ok()?;
        match status {
            StatusCode::OK => Some(Answer::Found(body)),
            // Any other 404 comes from a member that is not the leader or does not serve this path. It says
            // nothing about the lease.
            StatusCode::NOT_FOUND if text(&body) == NOT_FOUND => Some(Answer::NotFound),
            _ => None,
        }
    }
}
