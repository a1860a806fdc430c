//! Connections to the members.

use std::{
    sync::{Arc, RwLock},
    time::Duration,
};

use bytes::Bytes;
use client::{Client, Relay, RelayedReplies, Settings};
use http::{HeaderMap, HeaderValue, header::AUTHORIZATION};
use os::IgnorePoison;
use proto::etcdserverpb::MemberListRequest;
use serve::{Code, Status};
use telemetry::log;
use tokio::time::sleep;
use tokio_stream::Stream;

use super::watch::Identity;
use crate::failure::Failure;

/// Interval between attempts to reach endpoints without a connection.
const RECONNECT: Duration = Duration::from_secs(5);
/// Request metadata that is passed on to etcd.
const PASSED_ON: [&str; 4] = ["token", "authorization", "hasleader", "client-api-version"];

/// Connections to the members. Each network thread has its own connections, so that a call stays on its thread.
/// Background tasks have a separate set.
#[derive(Debug)]
pub(crate) struct Upstream {
    clients: RwLock<Vec<Client>>,
    settings: Settings,
}

/// The caller's metadata, and the network thread that serves it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Caller {
    pub(crate) thread: usize,
    pub(crate) metadata: HeaderMap,
}

impl Caller {
    pub(crate) fn new(thread: usize, headers: &HeaderMap) -> Caller {
        let mut passed = HeaderMap::new();
        for name in PASSED_ON {
            if let Some(value) = headers.get(name) {
                passed.insert(name, value.clone());
            }
        }
        Caller { thread, metadata: passed }
    }

    /// The caller's token. The permissions depend on it.
    pub(crate) fn token(&self) -> Option<&str> {
        let token = self.metadata.get("token").or_else(|| self.metadata.get(AUTHORIZATION));
        token.and_then(|token| token.to_str().ok())
    }

    /// The identity of the caller. Callers with the same identity can share watches.
    pub(crate) fn identity(&self) -> Identity {
        let needs_leader = self.metadata.get("hasleader").is_some_and(|value| value == "true");
        Identity { token: self.token().map(str::to_owned), needs_leader }
    }

    /// The caller for background calls of an identity.
    pub(crate) fn of_identity(identity: &Identity, thread: usize) -> Caller {
        let mut metadata = HeaderMap::new();
        if let Some(token) = identity.token.as_deref().and_then(|token| token.parse().ok()) {
            metadata.insert("token", token);
        }
        if identity.needs_leader {
            metadata.insert("hasleader", HeaderValue::from_static("true"));
        }
        Caller { thread, metadata }
    }
}

impl Upstream {
    /// Prepares the clients, without connecting yet.
    ///
    /// # Errors
    /// When endpoints or certificates are invalid.
    pub(crate) async fn open(settings: Settings, threads: usize) -> Result<Upstream, Failure> {
        let clients = RwLock::new(open_all(&settings, threads).await.map_err(Failure::stderr)?);
        Ok(Upstream { clients, settings })
    }

    /// The client of a thread.
    pub(crate) fn client(&self, thread: usize) -> Client {
        self.clients.read().ignore_poison()[thread].clone()
    }

    /// The index of the client for background tasks.
    pub(crate) fn background(&self) -> usize {
        self.clients.read().ignore_poison().len() - 1
    }

    /// The current settings, with the endpoints of the last synchronization.
    pub(crate) fn settings(&self) -> Settings {
        self.client(0).settings().clone()
    }

    /// Sends a call with one request and one reply.
    ///
    /// # Errors
    /// The member's error, or an error saying that no member can be reached.
    pub(crate) async fn unary(
        &self,
        caller: &Caller,
        path: &'static str,
        repeatable: bool,
        message: Bytes,
    ) -> Result<Bytes, Status> {
        let relay = Relay::new(path, caller.metadata.clone(), repeatable);
        self.client(caller.thread).relay(&relay, message).await.map_err(status_of)
    }

    /// Sends a call with one request and many replies.
    ///
    /// # Errors
    /// As [`Upstream::unary`].
    pub(crate) async fn replies(
        &self,
        caller: &Caller,
        path: &'static str,
        message: Bytes,
    ) -> Result<Replies, Status> {
        let relay = Relay::new(path, caller.metadata.clone(), true);
        self.client(caller.thread).relay_replies(&relay, message).await.map(Replies).map_err(status_of)
    }

    /// Opens a bidirectional stream. `requests` creates the requests for each endpoint that is tried.
    ///
    /// # Errors
    /// As [`Upstream::unary`].
    pub(crate) async fn stream<S: Stream<Item = Bytes> + Send + 'static>(
        &self,
        caller: &Caller,
        path: &'static str,
        requests: impl Fn() -> S + Send + Sync,
    ) -> Result<Replies, Status> {
        let relay = Relay::new(path, caller.metadata.clone(), true);
        self.client(caller.thread).relay_stream(&relay, requests).await.map(Replies).map_err(status_of)
    }

    /// Keeps a connection to each reachable endpoint. Runs on the thread that uses the connections.
    pub(crate) async fn stay_connected(self: Arc<Self>, thread: usize) {
        loop {
            self.client(thread).connect_all().await;
            sleep(RECONNECT).await;
        }
    }

    /// Requests the member list regularly, and uses its endpoints (`--endpoints-auto-sync-interval`).
    pub(crate) async fn sync(self: Arc<Self>, interval: Duration) {
        loop {
            sleep(interval).await;
            let client = self.client(self.background());
            let asked =
                tokio::time::timeout(interval, client.member_list(MemberListRequest { linearizable: true }));
            let members = match asked.await {
                Ok(Ok(reply)) => reply.members,
                Ok(Err(error)) => {
                    log!(Warn, "Auto sync endpoints failed.", "error" => error.to_string());
                    continue;
                }
                Err(_) => continue,
            };
            // Learners serve almost no requests, and members that have not started yet have no URL.
            let voters = members.into_iter().filter(|member| !member.is_learner);
            let endpoints: Vec<String> = voters.flat_map(|member| member.client_ur_ls).collect();
            if endpoints.is_empty() || endpoints == client.settings().endpoints {
                continue;
            }
            log!(Info, "the cluster's endpoints have changed", "endpoints" => endpoints.clone());
            let settings = Settings { endpoints, ..self.settings.clone() };
            match open_all(&settings, self.background()).await {
                Ok(clients) => *self.clients.write().ignore_poison() = clients,
                Err(error) => log!(Warn, "Auto sync endpoints failed.", "error" => error.to_string()),
            }
        }
    }
}

async fn open_all(settings: &Settings, threads: usize) -> Result<Vec<Client>, client::Error> {
    let mut clients = Vec::new();
    for _ in 0..=threads {
        clients.push(Client::open(settings).await?);
    }
    Ok(clients)
}

/// The replies of a member.
pub(crate) struct Replies(RelayedReplies);

impl Replies {
    /// The next reply; `None` after the last. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        self.0.next().await.map_err(status_of)
    }
}

/// Converts a member's error to the status type that the proxy returns to clients.
pub(crate) fn status_of(status: client::Status) -> Status {
    let code = Code::ALL.get(status.code() as usize).copied().unwrap_or(Code::Unknown);
    Status::new(code, status.message().to_owned())
}
