//! Non-raft requests between members: lease and promotion requests to the leader, hash requests to any member.
//!
//! They run on the transport's thread, over connections that are kept for reuse. Each [`Lane`] limits how
//! many run concurrently; the rest wait. Dropping the future cancels a request.

mod hash;
mod leases;
mod page;
mod promote;

use std::{
    future::Future,
    io,
    sync::{Arc, Mutex, MutexGuard},
};

use bytes::Bytes;
use http::{HeaderValue, Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use os::IgnorePoison;
use tokio::{sync::Semaphore, task::JoinHandle};
use types::MemberId;

pub use hash::{HashAnswer, HashRefusal};
pub use promote::PromoteRefusal;

use crate::{
    Body, announcement::Announcement, compat, dial::Link, shared::Shared, stranger::Stranger, urls::Url,
};

/// Maximum number of concurrent requests of the rare and expensive kinds: hashes, promotions, and the keys of
/// a lease.
const RARE_MAX: usize = 16;
/// Maximum number of concurrent requests of the remaining kinds, all about leases. A follower forwards each client
/// keepalive as one such request, which takes a round trip. A lease expires if its renewal waits here too long.
/// (Upstream has no limit and keeps the same number of idle connections.)
const LEASES_MAX: usize = 1024;

/// Sends requests to other members. Clones share their connections.
#[derive(Clone)]
pub struct Questions {
    shared: Arc<Shared>,
    /// See [`RARE_MAX`].
    rare: Arc<Lane>,
    /// See [`LEASES_MAX`].
    leases: Arc<Lane>,
}

/// Requests that share one limit. Requests in different lanes never wait for each other.
struct Lane {
    /// Limit for concurrent requests to all members together, and for idle connections.
    max: usize,
    under_way: Semaphore,
    idle: Mutex<Vec<Link>>,
}

/// Aborts the task when the caller has given up.
struct Task<T>(JoinHandle<T>);

impl<T> Drop for Task<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Questions {
    pub(crate) fn new(shared: Arc<Shared>) -> Questions {
        Questions { shared, rare: Arc::new(Lane::new(RARE_MAX)), leases: Arc::new(Lane::new(LEASES_MAX)) }
    }

    /// The runtime of the transport's thread.
    pub fn runtime(&self) -> tokio::runtime::Handle {
        self.shared.runtime.clone()
    }

    /// What a member, which may be this one, has last announced. `None` for etcd and earlier releases.
    pub fn announcement(&self, id: MemberId) -> Option<Announcement> {
        self.shared.announcement(id)
    }

    /// Whether messages reach another member now.
    pub fn is_connected(&self, id: MemberId) -> bool {
        self.shared.peer(id.0).is_some_and(|peer| peer.status.is_active())
    }

    /// The servers of other clusters that currently answer at the addresses of members.
    pub fn strangers(&self) -> Vec<Stranger> {
        self.shared.peer_ids().into_iter().filter_map(|id| self.shared.peer(id.0)?.stranger()).collect()
    }

    /// The members that currently refuse to send messages to this one, and why.
    pub fn rejections(&self) -> Vec<(MemberId, crate::rejection::Rejection)> {
        let rejection = |id: MemberId| Some((id, self.shared.peer(id.0)?.status.rejection()?));
        self.shared.peer_ids().into_iter().filter_map(rejection).collect()
    }

    /// The URLs of that member; empty when it is not another member of the configuration.
    fn urls_of(&self, id: MemberId) -> Vec<Url> {
        self.shared.peer(id.0).map(|peer| peer.picker.pick_all()).unwrap_or_default()
    }

    /// Sends one request and returns at most `bytes_max` bytes of the answer.
    async fn ask(
        &self,
        lane: &Arc<Lane>,
        url: &Url,
        mut request: Request<Body>,
        bytes_max: usize,
    ) -> io::Result<(StatusCode, Bytes)> {
        if let Some(receiver) = self.shared.member_at(url) {
            let config = &self.shared.config;
            let own = HeaderValue::try_from(config.id.to_string()).map_err(io::Error::other)?;
            request.headers_mut().insert(compat::SERVER_FROM, own);
            request.headers_mut().insert(compat::PROOF, config.secret.proof(receiver));
        }
        let shared = Arc::clone(&self.shared);
        let lane = Arc::clone(lane);
        let url = url.clone();
        self.on_thread(async move {
            let _permit = lane.under_way.acquire().await.map_err(io::Error::other)?;
            let mut link = lane.take_idle(&url);
            let response = shared.dialer.request(&mut link, &url, request).await?;
            let status = response.status();
            let body = Limited::new(response.into_body(), bytes_max).collect().await;
            let body = body.map_err(io::Error::other)?.to_bytes();
            // The answer was read completely, so the connection can be reused.
            lane.keep_idle(link);
            Ok((status, body))
        })
        .await
    }

    /// Runs a task on the transport's runtime. Connections must belong to it, because the caller's runtime
    /// may shut down sooner.
    async fn on_thread<T: Send + 'static>(
        &self,
        work: impl Future<Output = io::Result<T>> + Send + 'static,
    ) -> io::Result<T> {
        let mut task = Task(self.shared.runtime.spawn(work));
        // The task is cancelled when the transport has stopped.
        (&mut task.0).await.unwrap_or_else(|ended| Err(io::Error::other(ended)))
    }
}

impl Lane {
    fn new(max: usize) -> Lane {
        Lane { max, under_way: Semaphore::new(max), idle: Mutex::default() }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Link>> {
        self.idle.lock().ignore_poison()
    }

    fn take_idle(&self, url: &Url) -> Option<Link> {
        let mut idle = self.idle();
        let at = idle.iter().rposition(|link| link.url() == url)?;
        Some(idle.remove(at))
    }

    fn keep_idle(&self, link: Option<Link>) {
        let mut idle = self.idle();
        if idle.len() >= self.max {
            idle.remove(0);
        }
        idle.extend(link);
    }
}

/// The response as text.
fn text(body: &[u8]) -> String {
    String::from_utf8_lossy(body).trim_end_matches('\n').to_owned()
}

/// Parses an arbitrary response of another member.
pub(crate) fn fuzz_answer(status: StatusCode, body: &[u8]) {
    let _ = hash::judge(status, body);
    let _ = promote::judge(status, body);
}
