//! Watches that resume after a broken stream.

use std::time::Duration;

use mainstay_client::raw::{Demands, NO_WATCH, Reply, Together};
use proto::etcdserverpb::{self as pb, watch_request::RequestUnion};

use crate::{Client, Code, Error, Reason, Replies, Status, watch::PATH};

/// Pause before the next attempt if a server ends streams immediately.
const PAUSE: Duration = Duration::from_millis(50);

/// Several watches on one stream. If the stream breaks or its token expires, all watches resume at the next
/// revision on a new stream.
#[derive(Debug)]
pub struct Watches {
    client: Client,
    require_leader: bool,
    /// The requests for the watches, by number.
    creates: Vec<pb::WatchCreateRequest>,
    together: Together,
    exchange: Option<Replies<pb::WatchResponse>>,
}

/// A reply and the watches that it belongs to.
#[derive(Debug)]
pub struct WatchReply {
    /// The numbers of the watches that the reply is for. A requested progress reply is for all watches.
    pub watches: Vec<usize>,
    /// The reply. If it is a cancellation, there are no further replies for these watches.
    pub reply: pb::WatchResponse,
}

impl Watches {
    /// Creates an empty set. With `require_leader`, a member without a leader ends the watches.
    pub fn new(client: &Client, require_leader: bool) -> Watches {
        let creates = Vec::new();
        let together = Together::default();
        Watches { client: client.clone(), require_leader, creates, together, exchange: None }
    }

    /// Adds a watch and returns its number.
    pub async fn add(&mut self, create: pb::WatchCreateRequest) -> usize {
        let number = self.together.add(create.start_revision);
        if let Some(exchange) = &mut self.exchange {
            self.together.asked(number);
            exchange.send(&creation(&create, create.start_revision));
        }
        self.creates.push(create);
        number
    }

    /// Requests a progress reply for all watches. Such a reply contains no events.
    ///
    /// # Errors
    /// Fails if no stream can be opened.
    pub async fn ask_progress(&mut self) -> Result<(), Error> {
        self.open().await?;
        if let Some(exchange) = &mut self.exchange {
            exchange.send(&request(RequestUnion::ProgressRequest(pb::WatchProgressRequest {})));
        }
        Ok(())
    }

    /// Whether all watches have ended.
    pub fn is_over(&self) -> bool {
        self.together.is_over()
    }

    /// The next reply of any watch. Cancel-safe.
    ///
    /// # Errors
    /// Fails if the server refuses streams.
    pub async fn next(&mut self) -> Result<WatchReply, Error> {
        loop {
            self.open().await?;
            let Some(exchange) = &mut self.exchange else { return Err(Error::TimeUp(None)) };
            match exchange.next().await {
                Ok(Some(reply)) if self.client.raw.needs_login(&reply.cancel_reason) => {
                    // The stream is dropped first, because the caller may drop this future before there is a
                    // new token.
                    self.exchange = None;
                    if let Err(error) = self.client.raw.log_in().await.map_err(Error::from)
                        && !may_pass(&error)
                    {
                        return Err(error);
                    }
                }
                Ok(Some(reply)) => {
                    let watches = self.together.hear(summary(&reply));
                    if watches.is_empty() || self.is_unasked(&reply, &watches) {
                        continue;
                    }
                    return Ok(WatchReply { watches, reply });
                }
                Ok(None) => {}
                Err(error) if may_pass(&error) && error.reason() != Some(Reason::NoLeader) => {}
                Err(error) => return Err(error),
            }
            self.exchange = None;
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Opens a stream with all remaining watches, unless a stream is already open.
    async fn open(&mut self) -> Result<(), Error> {
        if self.exchange.is_some() {
            return Ok(());
        }
        let again = self.together.reopened().into_iter();
        let first: Vec<_> = again.map(|(number, from)| creation(&self.creates[number], from)).collect();
        let demands = Demands { leader: self.require_leader, ..Demands::default() };
        self.exchange = Some(self.client.exchange(PATH, &first, demands).await?);
        Ok(())
    }

    /// Whether a reply is a progress notification that the watch's creator did not ask for.
    fn is_unasked(&self, reply: &pb::WatchResponse, watches: &[usize]) -> bool {
        let of_one_watch = reply.watch_id != NO_WATCH && reply.events.is_empty() && !reply.canceled;
        of_one_watch && watches.iter().all(|number| !self.creates[*number].progress_notify)
    }
}

/// The request for a watch that starts at a revision. It always asks for progress, because the position of a
/// quiet watch could otherwise be compacted, and the watch would end after a broken connection.
fn creation(create: &pb::WatchCreateRequest, start_revision: i64) -> pb::WatchRequest {
    let create = pb::WatchCreateRequest { start_revision, progress_notify: true, ..create.clone() };
    request(RequestUnion::CreateRequest(create))
}

fn request(union: RequestUnion) -> pb::WatchRequest {
    pb::WatchRequest { request_union: Some(union) }
}

fn summary(reply: &pb::WatchResponse) -> Reply {
    Reply {
        id: reply.watch_id,
        created: reply.created,
        canceled: reply.canceled,
        revision: reply.header.as_ref().map_or(0, |header| header.revision),
        last_event: reply.events.last().map(|event| event.kv.as_ref().map_or(0, |kv| kv.mod_revision)),
    }
}

/// Whether a later attempt may succeed.
fn may_pass(error: &Error) -> bool {
    let code = error.status().map(Status::code);
    matches!(error, Error::TimeUp(_)) || matches!(code, Some(Code::Unavailable | Code::Internal))
}
