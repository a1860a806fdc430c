//! Runs the watch streams of clients, and the streams to the members that supply them with events.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use client::Reason;
use prost::Message;
use proto::etcdserverpb::{RangeRequest, WatchRequest};
use serve::{Call, Code, End, Status};
use telemetry::{log, metrics};
use tokio::{
    sync::{Notify, mpsc::unbounded_channel},
    time::sleep,
};
use tokio_stream::wrappers::UnboundedReceiverStream;

use super::{
    Proxy,
    store::RANGE,
    upstream::Caller,
    watch::{ClientId, Next, SessionId},
};

pub(crate) const WATCH: &str = "/etcdserverpb.Watch/Watch";
/// Pause before a new stream to a member is opened.
const PAUSE: Duration = Duration::from_millis(50);

/// A client's watch stream in the hub. Dropping it closes the stream.
struct Open {
    proxy: Arc<Proxy>,
    id: ClientId,
}

impl Drop for Open {
    fn drop(&mut self) {
        let mut hub = self.proxy.hub();
        hub.close(self.id);
        count(&hub);
    }
}

fn count(hub: &super::watch::Hub) {
    metrics().grpc_proxy_watchers_coalescing_total.set(hub.coalesced() as i64);
}

/// Serves the watch stream of a client.
pub(crate) async fn serve(proxy: &Arc<Proxy>, caller: &Caller, call: Call) -> Result<(), End> {
    let Call { mut requests, mut replies, thread, .. } = call;
    thread.stream_permit().await;
    let (id, wake, begun) = proxy.hub().open(caller.identity());
    let open = Open { proxy: Arc::clone(proxy), id };
    if let Some(session) = begun {
        proxy.background.spawn(run_session(Arc::clone(proxy), session));
    }
    let taken = Notify::new();
    let read = async {
        loop {
            while !open.proxy.hub().takes_requests(id) {
                taken.notified().await;
            }
            let Some(message) = requests.next().await? else { break };
            let request: WatchRequest =
                proto::decode(message).map_err(|why| End::from(Status::stream_not_protobuf(why)))?;
            let mut hub = open.proxy.hub();
            hub.ask(id, request);
            count(&hub);
        }
        // Events continue after the client has sent its last request.
        std::future::pending::<Result<(), End>>().await
    };
    let write = async {
        loop {
            let next = open.proxy.hub().take(id);
            match next {
                Next::Reply(reply) => {
                    replies.send(reply).await?;
                    taken.notify_one();
                }
                Next::Later => wake.notified().await,
                Next::Ended(code, message) => return Err(Status::new(code, message).into()),
            }
        }
    };
    tokio::select! {
        ended = read => ended,
        ended = write => ended,
        () = thread.draining() => Err(Status::new(Code::Unavailable, "etcdserver: server stopped").into()),
    }
}

/// Keeps a stream to a member open while clients need it.
async fn run_session(proxy: Arc<Proxy>, session: SessionId) {
    let Some(over) = proxy.hub().over(session) else { return };
    tokio::select! {
        () = feed(&proxy, session) => {}
        // Dropping the stream resets it.
        () = over.notified() => {}
    }
}

/// Passes the replies of members to the hub. When a stream ends, opens a new one.
async fn feed(proxy: &Proxy, session: SessionId) {
    // The newest revision of the earlier streams, until the cluster has shown that it still has that revision.
    let mut unconfirmed = 0;
    loop {
        unconfirmed = proxy.hub().revision(session).max(unconfirmed);
        let Some(identity) = proxy.hub().identity(session) else { return };
        let caller = Caller::of_identity(&identity, proxy.store.upstream.background());
        let requests = || {
            // A session without clients has no requests.
            let receiver = proxy.hub().connect(session).unwrap_or_else(|| unbounded_channel().1);
            UnboundedReceiverStream::new(receiver)
        };
        let opened = proxy.store.upstream.stream(&caller, WATCH, requests).await;
        let ended = match opened {
            Err(status) => Some(status),
            Ok(mut replies) => loop {
                match replies.next().await {
                    Ok(Some(reply)) => {
                        if let Err(status) = receive(proxy, session, reply) {
                            break Some(status);
                        }
                        if unconfirmed > 0 {
                            match check_history(proxy, &caller, session, unconfirmed).await {
                                Ok(()) => unconfirmed = 0,
                                Err(status) => break Some(status),
                            }
                        }
                    }
                    Ok(None) => break None,
                    Err(status) => break Some(status),
                }
            },
        };
        let refusal = ended
            .as_ref()
            .filter(|status| identity.needs_leader && Reason::of(&status.message) == Some(Reason::NoLeader));
        proxy.hub().disconnected(session, refusal.map(|status| (status.code, &*status.message)));
        if let Some(status) = ended {
            log!(Debug, "a watch stream to a member has ended", "error" => status.message.to_string());
        }
        sleep(PAUSE).await;
    }
}

fn receive(proxy: &Proxy, session: SessionId, reply: Bytes) -> Result<(), Status> {
    let mut hub = proxy.hub();
    let shared = hub.replies_shared();
    hub.receive(session, reply)
        .map_err(|error| Status::new(Code::Internal, format!("a member's reply cannot be read: {error}")))?;
    metrics().grpc_proxy_events_coalescing_total.add(hub.replies_shared() - shared);
    count(&hub);
    Ok(())
}

/// Ends the watchers of a session with a new stream, if the cluster was restored to a state before `revision`.
///
/// # Errors
/// If the cluster cannot tell now.
async fn check_history(
    proxy: &Proxy,
    caller: &Caller,
    session: SessionId,
    revision: i64,
) -> Result<(), Status> {
    if proxy.hub().revision(session) >= revision {
        return Ok(());
    }
    let Some(key) = proxy.hub().watched_key(session) else { return Ok(()) };
    // The member may only be lagging. It then catches up before it answers a linearizable read.
    let request = RangeRequest { key, revision, count_only: true, ..RangeRequest::default() };
    match proxy.store.upstream.unary(caller, RANGE, true, request.encode_to_vec().into()).await {
        Err(status) if Reason::of(&status.message) == Some(Reason::FutureRevision) => {
            log!(Warn, "the cluster was restored to an earlier revision: canceling watches", "old-revision" => revision);
            proxy.cache().restored();
            let mut hub = proxy.hub();
            hub.restored(session);
            count(&hub);
            Ok(())
        }
        Err(status) if status.code == Code::Unavailable => Err(status),
        // If a compaction or a lost permission affects the watches too, the member reports it on the stream.
        Ok(_) | Err(_) => Ok(()),
    }
}
