//! Serves requests of other members for raft and for repairs, with etcd's checks and refusals
//! (upstream: rafthttp/http.go).

mod snapshot;

use std::{pin::Pin, sync::Arc};

use bytes::{Bytes, BytesMut};
use consensus::{Message, MessageKind};
use http::{HeaderValue, Method, Request, Response, StatusCode, request::Parts};
use http_body_util::BodyExt;
use routes::{Port, Program, Route};
use telemetry::{log, metrics};
use tls::der::Names;
use tokio::{sync::OwnedSemaphorePermit, time::timeout};
use types::MemberId;

use crate::{
    Body, Stream,
    compat::{self, CLUSTER_ID, RAFT_TO, SERVER_VERSION},
    confirm,
    confirmations::Confirmation,
    founding,
    peer::Peer,
    permits::BatchPermits,
    pipeline::body_of,
    posted::{Posted, allow_only},
    recognise::Recogniser,
    refusal::{self, Refusal, refuse},
    repair,
    shared::Shared,
    wire::{Decoded, MESSAGE_BYTES_MAX, decode_message},
    writer::Writing,
};

/// Answers requests of other members. Clones share their state.
#[derive(Clone)]
pub struct Server {
    shared: Arc<Shared>,
}

/// Why the body of a request was not received.
#[derive(Debug, thiserror::Error)]
enum Unread {
    #[error("{0}")]
    Broken(String),
    #[error("too much data is already being received")]
    TooMuch,
}

impl Unread {
    fn status(&self) -> StatusCode {
        match self {
            Unread::Broken(_) => StatusCode::BAD_REQUEST,
            Unread::TooMuch => StatusCode::SERVICE_UNAVAILABLE,
        }
    }
}

impl Server {
    pub(crate) fn new(shared: Arc<Shared>) -> Server {
        Server { shared }
    }

    /// The routes that are served here.
    pub const ROUTES: [Route; 7] = [
        Route::Raft,
        Route::RaftSnapshot,
        Route::RaftStream,
        Route::RepairEntries,
        Route::RepairDatabase,
        Route::Confirm,
        Route::Standing,
    ];

    /// Judges the certificates of callers. `own` is the one that this member shows to the others.
    pub fn recogniser<'a>(&'a self, own: Option<&'a Names>) -> Recogniser<'a> {
        Recogniser { shared: &self.shared, own }
    }

    /// The other member that the headers of a request name as its sender.
    pub fn named_member(&self, head: &Parts) -> Option<MemberId> {
        let named = compat::parse_id(compat::text(&head.headers, compat::SERVER_FROM))?;
        self.shared.peer(named).map(|peer| peer.id)
    }

    /// The other member that a request claims to come from; `None` if it names none.
    ///
    /// # Errors
    /// The refusal, if the route needs a sender and the request has no valid one. Other members act on these refusals,
    /// such as that of a removed member, so they come before any confirmation.
    pub fn sender(&self, route: Route, head: &Parts) -> Result<Option<MemberId>, Box<Response<Body>>> {
        let member = self.named_member(head);
        let sender = match route {
            Route::RaftStream => match self.dialer_of(head) {
                Ok((peer, _)) => Ok(Some(peer.id)),
                Err(refusal) => Err(self.stream_page(head, refusal.page())),
            },
            Route::RepairEntries | Route::RepairDatabase => {
                let unknown = || refuse(StatusCode::FORBIDDEN, "the sender is not a member of the cluster");
                self.check(head).and_then(|()| member.ok_or_else(unknown)).map(Some).map_err(Refusal::page)
            }
            _ => Ok(member),
        };
        sender.map_err(|page| Box::new(self.with_cluster(page)))
    }

    /// Asks `sender` at its peer URLs whether it has sent the request. Without a sender, finds out whether a member
    /// that names none could have sent it.
    pub async fn confirm(&self, sender: Option<MemberId>, head: &Parts) -> Confirmation {
        match sender.map(|id| self.shared.peer(id.0)) {
            Some(Some(peer)) => {
                confirm::by_member(&self.shared, &peer, head.headers.get(compat::PROOF)).await
            }
            Some(None) => Confirmation::Denied,
            None => confirm::by_anyone(&self.shared).await,
        }
    }

    /// Answers one request from `remote` (`host:port`). The response to a dial continues until the member is
    /// removed or the connection closes. The owner of the connection must close it if nothing can be written
    /// for five seconds.
    ///
    /// The future is boxed, so that it is compiled once in this crate and not again in every crate that uses it.
    pub fn answer<'a>(
        &'a self,
        remote: &'a str,
        request: Request<Posted>,
    ) -> Pin<Box<dyn Future<Output = Response<Body>> + 'a>> {
        Box::pin(self.page(remote, request))
    }

    async fn page(&self, remote: &str, request: Request<Posted>) -> Response<Body> {
        let (head, body) = request.into_parts();
        let page = match Route::find(Program::Member, Port::Peer, head.uri.path()) {
            Some(Route::Raft) => self.message(remote, &head, body).await,
            Some(Route::RaftSnapshot) => self.snapshot(remote, &head, body).await,
            Some(Route::RaftStream) => Ok(self.stream(&head)),
            Some(Route::RepairEntries) => repair::entries(&self.shared, &head, body).await,
            Some(Route::RepairDatabase) => repair::database(&self.shared, &head).await,
            Some(Route::Confirm) => Ok(self.shared.config.secret.answer(&head.headers)),
            Some(Route::Standing) => self.standing(&head),
            _ => return refuse(StatusCode::NOT_FOUND, "404 page not found").page(),
        };
        self.with_cluster(page.unwrap_or_else(Refusal::page))
    }

    fn standing(&self, head: &Parts) -> Result<Response<Body>, Refusal> {
        allow_only(head, Method::GET, "GET")?;
        let own = self.shared.announcement(self.shared.config.id);
        let own = own.ok_or_else(|| refuse(StatusCode::SERVICE_UNAVAILABLE, "the member is starting"))?;
        Ok(Response::new(body_of(own.encode())))
    }

    fn with_cluster(&self, mut page: Response<Body>) -> Response<Body> {
        if page.status() != StatusCode::METHOD_NOT_ALLOWED {
            let cluster = HeaderValue::from_str(&self.shared.config.cluster.to_string());
            page.headers_mut().insert(CLUSTER_ID, cluster.expect("digits are plain"));
            self.shared.founding.add_to(page.headers_mut());
        }
        page
    }

    fn check(&self, head: &Parts) -> Result<(), Refusal> {
        self.check_cluster(head)?;
        self.check_founding(head)
    }

    fn check_cluster(&self, head: &Parts) -> Result<(), Refusal> {
        compat::check(&self.shared.config, &head.headers)
            .map_err(|mismatch| refuse(StatusCode::PRECONDITION_FAILED, mismatch.to_string()))
    }

    fn check_founding(&self, head: &Parts) -> Result<(), Refusal> {
        if self.shared.founding.differs_from(&mut founding::Claims::of(&head.headers)) {
            return Err(refuse(StatusCode::PRECONDITION_FAILED, founding::MISMATCH));
        }
        Ok(())
    }

    fn stream(&self, head: &Parts) -> Response<Body> {
        let page = match self.dialer_of(head) {
            Ok((peer, stream)) => Response::new(
                Writing::begin(&self.shared, peer, stream, founding::Claims::of(&head.headers))
                    .boxed_unsync(),
            ),
            Err(refusal) => refusal.page(),
        };
        self.stream_page(head, page)
    }

    /// Adds the headers of the response to a dial.
    fn stream_page(&self, head: &Parts, mut page: Response<Body>) -> Response<Body> {
        if page.status() == StatusCode::METHOD_NOT_ALLOWED {
            return page;
        }
        page.headers_mut()
            .insert(SERVER_VERSION, HeaderValue::from_static(self.shared.config.release.text()));
        page.headers_mut().insert(compat::FAILOVER, HeaderValue::from_static("true"));
        page.headers_mut().insert(compat::ETCD_TOKENS, HeaderValue::from_static("true"));
        let sender = compat::parse_id(compat::text(&head.headers, compat::SERVER_FROM));
        let is_refused = page.status() == StatusCode::PRECONDITION_FAILED;
        if is_refused && sender.is_some_and(|id| self.shared.is_removed(id)) {
            page.headers_mut().insert(compat::SUCCESSOR, HeaderValue::from_static("true"));
        }
        page
    }

    /// The member in whose name a stream is dialed, and the stream.
    fn dialer_of(&self, head: &Parts) -> Result<(Arc<Peer>, Stream), Refusal> {
        allow_only(head, Method::GET, "GET")?;
        self.check_cluster(head)?;
        let local = || self.shared.config.id.to_string();
        let (dir, from) = head.uri.path().rsplit_once('/').unwrap_or_default();
        let streams = [Stream::MsgApp, Stream::Message];
        let Some(stream) = streams.into_iter().find(|stream| stream.path() == dir) else {
            log!(Debug, "ignored unexpected streaming request path", "local-member-id" => local(),
                "path" => head.uri.path());
            return Err(refuse(StatusCode::NOT_FOUND, "invalid path"));
        };
        let Some(id) = compat::parse_id(from) else {
            log!(Warn, "failed to parse path into ID", "local-member-id" => local(), "path" => from);
            return Err(refuse(StatusCode::NOT_FOUND, "invalid from"));
        };
        if self.shared.is_removed(id) {
            log!(Warn, "rejected stream from remote peer because it was removed",
                "local-member-id" => local(), "remote-peer-id-from" => from);
            return Err(refuse(StatusCode::GONE, "removed member"));
        }
        // A removal comes first, because it stops the member. Otherwise both foundings would go on serving.
        self.check_founding(head)?;
        let Some(peer) = self.shared.peer(id) else {
            self.shared.add_remote_of(id, &head.headers);
            log!(Warn, "failed to find remote peer in cluster", "local-member-id" => local(),
                "remote-peer-id-from" => from, "cluster-id" => self.shared.config.cluster.to_string());
            return Err(refuse(StatusCode::NOT_FOUND, "error sender not found"));
        };
        let to = compat::text(&head.headers, RAFT_TO);
        if to != local() {
            log!(Warn, "ignored streaming request; ID mismatch", "local-member-id" => local(),
                "remote-peer-id-header" => to, "remote-peer-id-from" => from,
                "cluster-id" => self.shared.config.cluster.to_string());
            return Err(refuse(StatusCode::PRECONDITION_FAILED, "to field mismatch"));
        }
        Ok((peer, stream))
    }

    /// The first member of a grown cluster founds it again if it loses its directory. It then knows no other member, and
    /// only the messages of the real leader tell it to stop.
    async fn report_foreign_leader(&self, body: Posted) {
        if let Ok((bytes, _permit)) = self.collect(body).await
            && let Ok(Decoded::Message(message)) = decode_message(bytes, MESSAGE_BYTES_MAX)
            && matches!(message.kind, MessageKind::Heartbeat | MessageKind::Append)
            && self.shared.screen(message.from, message.to).is_ok()
        {
            (self.shared.config.deliver)(node::PeerInput::ForeignLeader(MemberId(message.from)));
        }
    }

    async fn message(&self, remote: &str, head: &Parts, body: Posted) -> Result<Response<Body>, Refusal> {
        allow_only(head, Method::POST, "POST")?;
        self.check_cluster(head)?;
        if let Err(refusal) = self.check_founding(head) {
            self.report_foreign_leader(body).await;
            return Err(refusal);
        }
        self.shared.add_sender(&head.headers);
        let failed = |what: &'static str, text: &'static str, status, error: String| {
            log!(Warn, what, "local-member-id" => self.shared.config.id.to_string(), "error" => error);
            metrics().network_peer_received_failures_total.with(&[remote]).inc();
            refuse(status, text)
        };
        let (bytes, permit) = self.collect(body).await.map_err(|error| {
            failed(
                "failed to read Raft message",
                "error reading raft message",
                error.status(),
                error.to_string(),
            )
        })?;
        let len = bytes.len();
        let decoded = decode_message(bytes, MESSAGE_BYTES_MAX).map_err(|error| {
            let text = "error unmarshalling raft message";
            failed("failed to unmarshal Raft message", text, StatusCode::BAD_REQUEST, error.to_string())
        })?;
        self.count(decoded_from(&decoded), len as u64);
        match decoded {
            Decoded::LinkHeartbeat => {
                self.shared.screen(0, 0).map_err(Refusal::Unwanted)?;
            }
            // Raft would ignore this message too.
            Decoded::Ignored { .. } => {}
            Decoded::Message(message) => {
                self.shared.screen(message.from, message.to).map_err(Refusal::Unwanted)?;
                self.hand_over(message).await?;
            }
        }
        drop(permit);
        Ok(refusal::no_content())
    }

    /// Passes a message to raft, and waits until raft has taken it.
    async fn hand_over(&self, message: Message) -> Result<(), Refusal> {
        let permits = BatchPermits::new();
        permits.come().await;
        if !self.shared.hand_over(vec![message], permits.next()) {
            let text = "error processing raft message";
            return Err(refuse(StatusCode::INTERNAL_SERVER_ERROR, text));
        }
        permits.come().await;
        Ok(())
    }

    /// Reads a posted message completely. The permit counts its bytes against the memory limit for all posted messages.
    async fn collect(&self, mut body: Posted) -> Result<(Bytes, Option<OwnedSemaphorePermit>), Unread> {
        let mut whole = BytesMut::new();
        let mut held: Option<OwnedSemaphorePermit> = None;
        loop {
            let frame = match timeout(self.shared.config.read_timeout, body.frame()).await {
                Ok(Some(frame)) => frame.map_err(|error| Unread::Broken(error.to_string()))?,
                Ok(None) => return Ok((whole.freeze(), held)),
                Err(_) => return Err(Unread::Broken("i/o timeout".into())),
            };
            let Ok(bytes) = frame.into_data() else { continue };
            if (whole.len() + bytes.len()) as u64 > MESSAGE_BYTES_MAX {
                return Err(Unread::Broken("the message is too long".into()));
            }
            let wanted = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
            let posted = Arc::clone(&self.shared.posted);
            let Ok(more) = posted.try_acquire_many_owned(wanted) else {
                return Err(Unread::TooMuch);
            };
            match &mut held {
                Some(permit) => permit.merge(more),
                None => held = Some(more),
            }
            whole.extend_from_slice(&bytes);
        }
    }

    fn count(&self, from: u64, bytes: u64) {
        metrics().network_peer_received_bytes_total.with(&[&MemberId(from).to_string()]).add(bytes);
    }
}

fn decoded_from(decoded: &Decoded) -> u64 {
    match decoded {
        Decoded::Message(message) => message.from,
        Decoded::Ignored { from, .. } => *from,
        Decoded::LinkHeartbeat => 0,
    }
}
