//! Lease renewals. All clients with the same identity share a stream. Concurrent renewals of a lease share one upstream
//! request. That request must be sent after all of those renewals have arrived, because each client counts the TTL from
//! its own request.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use bytes::Bytes;
use os::IgnorePoison;
use prost::Message;
use proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use serve::{Call, Code, End, Status};
use tokio::{
    sync::{
        mpsc::{UnboundedReceiver, UnboundedSender, channel, unbounded_channel},
        oneshot,
    },
    time::{Instant, sleep, sleep_until, timeout},
};
use tokio_stream::wrappers::UnboundedReceiverStream;

use super::{
    Proxy,
    upstream::{Caller, Replies},
    watch::Identity,
};

const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
/// A stream without renewals is closed after this time.
const IDLE: Duration = Duration::from_secs(60);
/// Timeout for a member's reply to a renewal. It is needed because a hung process keeps its connection open.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// Pause before a broken stream is opened again.
const PAUSE: Duration = Duration::from_millis(50);
/// Maximum number of a client's renewals that wait for a reply. Further renewals are not read until some have been
/// answered.
const WAITING_MAX: usize = 1024;

type Answer = Result<Bytes, Status>;

/// A client's request to renew a lease.
struct Ask {
    lease: i64,
    answer: oneshot::Sender<Answer>,
}

/// The streams to the members, by the identity whose permissions they use.
#[derive(Default)]
pub(crate) struct KeepAlives(Mutex<BTreeMap<Identity, UnboundedSender<Ask>>>);

impl KeepAlives {
    fn streams(&self) -> MutexGuard<'_, BTreeMap<Identity, UnboundedSender<Ask>>> {
        self.0.lock().ignore_poison()
    }

    fn ask(&self, proxy: &Arc<Proxy>, identity: &Identity, lease: i64) -> oneshot::Receiver<Answer> {
        let (answer, answered) = oneshot::channel();
        let mut ask = Ask { lease, answer };
        let mut streams = self.streams();
        if let Some(stream) = streams.get(identity) {
            match stream.send(ask) {
                Ok(()) => return answered,
                Err(unsent) => ask = unsent.0,
            }
        }
        let (stream, asks) = unbounded_channel();
        // Cannot fail: the receiver is still alive.
        let _ = stream.send(ask);
        streams.insert(identity.clone(), stream);
        proxy.background.spawn(run(Arc::clone(proxy), identity.clone(), asks));
        answered
    }
}

/// Serves the renewals of one client in order.
pub(crate) async fn serve(proxy: &Arc<Proxy>, caller: &Caller, call: Call) -> Result<(), End> {
    let Call { mut requests, mut replies, .. } = call;
    let identity = caller.identity();
    let (sender, mut answers) = channel(WAITING_MAX);
    let read = async move {
        while let Some(message) = requests.next().await? {
            let request: LeaseKeepAliveRequest =
                proto::decode(message).map_err(|why| End::from(Status::stream_not_protobuf(why)))?;
            if sender.send(proxy.keepalives.ask(proxy, &identity, request.id)).await.is_err() {
                break;
            }
        }
        Ok(())
    };
    let write = async {
        while let Some(answer) = answers.recv().await {
            let lost = || Status::new(Code::Unavailable, "the renewal was abandoned");
            let answer: Answer = answer.await.unwrap_or_else(|_| Err(lost()));
            replies.send(answer?).await?;
        }
        Ok(())
    };
    // A client that has half-closed its stream still gets the remaining replies.
    tokio::try_join!(read, write).map(|((), ())| ())
}

/// Waiting clients, by lease.
type Pending = BTreeMap<i64, Vec<oneshot::Sender<Answer>>>;

/// The waiting clients of an open stream. At most one request for each lease is in flight.
#[derive(Default)]
struct Renewals {
    sent: Pending,
    /// Clients that asked while a request for their lease was in flight.
    unsent: Pending,
}

impl Renewals {
    /// Adds a client. Returns whether a request must be sent.
    fn add(&mut self, ask: Ask) -> bool {
        let is_first = !self.sent.contains_key(&ask.lease);
        let waiting = if is_first { &mut self.sent } else { &mut self.unsent };
        waiting.entry(ask.lease).or_default().push(ask.answer);
        is_first
    }

    /// Passes on a reply. Returns whether another request must be sent for the lease.
    fn replied(&mut self, lease: i64, reply: Bytes) -> bool {
        answer(self.sent.remove(&lease).unwrap_or_default(), &Ok(reply));
        let mut next = self.unsent.remove(&lease).unwrap_or_default();
        next.retain(|answer| !answer.is_closed());
        let is_needed = !next.is_empty();
        if is_needed {
            self.sent.insert(lease, next);
        }
        is_needed
    }

    /// All waiting clients, for the next stream.
    fn into_pending(mut self) -> Pending {
        for (lease, waiting) in self.unsent {
            self.sent.entry(lease).or_default().extend(waiting);
        }
        self.sent
    }
}

async fn run(proxy: Arc<Proxy>, identity: Identity, mut asks: UnboundedReceiver<Ask>) {
    let caller = Caller::of_identity(&identity, proxy.store.upstream.background());
    let mut pending = Pending::new();
    loop {
        if pending.is_empty() {
            match timeout(IDLE, asks.recv()).await {
                Ok(Some(ask)) => pending.entry(ask.lease).or_default().push(ask.answer),
                Ok(None) => return,
                Err(_) => {
                    let mut streams = proxy.keepalives.streams();
                    if asks.is_empty() {
                        streams.remove(&identity);
                        return;
                    }
                    continue;
                }
            }
        }
        forget_gone(&mut pending);
        if pending.is_empty() {
            continue;
        }
        let leases = pending.keys().copied().collect();
        let ended = match timeout(SILENCE_MAX, open(&proxy, &caller, leases)).await {
            Ok(Ok((requests, replies))) => {
                let mut renewals = Renewals { sent: std::mem::take(&mut pending), unsent: Pending::new() };
                let ended = renew(&mut renewals, &mut asks, &requests, replies).await;
                pending = renewals.into_pending();
                ended
            }
            Ok(Err(status)) => {
                refuse(std::mem::take(&mut pending), &status);
                continue;
            }
            Err(_) => None,
        };
        match ended {
            // Retries with a new stream, which goes to the next member.
            None => sleep(PAUSE).await,
            Some(status) if status.code == Code::Unavailable => sleep(PAUSE).await,
            // A refusal ends the whole stream, and does not identify the lease. If only one lease is pending, that
            // lease was refused.
            Some(status) if pending.len() == 1 => refuse(std::mem::take(&mut pending), &status),
            Some(_) => {
                for (lease, waiting) in std::mem::take(&mut pending) {
                    proxy.background.spawn(renew_alone(Arc::clone(&proxy), caller.clone(), lease, waiting));
                }
            }
        }
    }
}

/// Removes clients that have disconnected while there was no stream, so that their leases are not renewed.
fn forget_gone(pending: &mut Pending) {
    pending.retain(|_, waiting| {
        waiting.retain(|answer| !answer.is_closed());
        !waiting.is_empty()
    });
}

fn refuse(pending: Pending, status: &Status) {
    answer(pending.into_values().flatten(), &Err(status.clone()));
}

fn answer(waiting: impl IntoIterator<Item = oneshot::Sender<Answer>>, with: &Answer) {
    for sender in waiting {
        // The client may have disconnected.
        let _ = sender.send(with.clone());
    }
}

/// Opens a stream that begins with renewals of these leases.
async fn open(
    proxy: &Proxy,
    caller: &Caller,
    leases: Vec<i64>,
) -> Result<(UnboundedSender<Bytes>, Replies), Status> {
    let latest = Mutex::new(None);
    let requests = || {
        let (sender, receiver) = unbounded_channel();
        for lease in &leases {
            // Cannot fail: the receiver is still alive.
            let _ = sender.send(request(*lease));
        }
        *latest.lock().ignore_poison() = Some(sender);
        UnboundedReceiverStream::new(receiver)
    };
    let replies = proxy.store.upstream.stream(caller, KEEP_ALIVE, requests).await?;
    let requests = latest.into_inner().ignore_poison();
    Ok((requests.ok_or_else(|| Status::new(Code::Internal, "a stream without requests"))?, replies))
}

fn request(id: i64) -> Bytes {
    LeaseKeepAliveRequest { id }.encode_to_vec().into()
}

/// Renews leases over one stream until it ends. Returns the error, or `None` if the stream is no longer
/// needed, or the member has stopped replying.
async fn renew(
    renewals: &mut Renewals,
    asks: &mut UnboundedReceiver<Ask>,
    requests: &UnboundedSender<Bytes>,
    mut replies: Replies,
) -> Option<Status> {
    let mut due = Instant::now() + SILENCE_MAX;
    loop {
        tokio::select! {
            ask = asks.recv() => {
                let ask = ask?;
                if ask.answer.is_closed() {
                    continue;
                }
                if renewals.sent.is_empty() {
                    due = Instant::now() + SILENCE_MAX;
                }
                let lease = ask.lease;
                if renewals.add(ask) {
                    // An error means that the stream has just ended; the next read reports that.
                    let _ = requests.send(request(lease));
                }
            }
            reply = replies.next() => match reply {
                Ok(Some(reply)) => {
                    due = Instant::now() + SILENCE_MAX;
                    let renewed = LeaseKeepAliveResponse::decode(reply.clone()).map_or(0, |reply| reply.id);
                    if renewals.replied(renewed, reply) {
                        let _ = requests.send(request(renewed));
                    }
                }
                Ok(None) => return None,
                Err(status) => return Some(status),
            },
            () = sleep(IDLE), if renewals.sent.is_empty() => return None,
            () = sleep_until(due), if !renewals.sent.is_empty() => return None,
        }
    }
}

/// Renews one lease over its own stream.
async fn renew_alone(proxy: Arc<Proxy>, caller: Caller, lease: i64, waiting: Vec<oneshot::Sender<Answer>>) {
    let renewed = async {
        let (_requests, mut replies) = open(&proxy, &caller, vec![lease]).await?;
        let ended = || Status::new(Code::Unavailable, "the member has ended the stream");
        replies.next().await?.ok_or_else(ended)
    };
    let silent = |_| Err(Status::new(Code::Unavailable, "the member does not answer"));
    let renewed = timeout(SILENCE_MAX, renewed).await.unwrap_or_else(silent);
    answer(waiting, &renewed);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renewal_never_gets_the_reply_to_an_earlier_one() {
        let mut renewals = Renewals::default();
        let mut ask = |lease| {
            let (answer, answered) = oneshot::channel();
            (renewals.add(Ask { lease, answer }), answered)
        };
        let mut first = ask(1);
        let mut second = ask(1);
        let mut third = ask(1);
        let other = ask(2);
        let late = ask(2);
        assert_eq!([first.0, second.0, third.0, other.0, late.0], [true, false, false, true, false]);
        assert!(renewals.replied(1, "early".into()));
        assert_eq!(first.1.try_recv().unwrap().unwrap(), "early");
        assert!(second.1.try_recv().is_err());
        assert!(!renewals.replied(1, "shared".into()));
        for (_, answered) in [&mut second, &mut third] {
            assert_eq!(answered.try_recv().unwrap().unwrap(), "shared");
        }
        let left = renewals.into_pending();
        assert_eq!(left.iter().map(|(lease, all)| (*lease, all.len())).collect::<Vec<_>>(), [(2, 2)]);
    }

    #[test]
    fn leases_of_disconnected_clients_are_not_renewed() {
        let (stays, _answered) = oneshot::channel();
        let (goes, gone) = oneshot::channel();
        let (last, left) = oneshot::channel();
        drop((gone, left));
        let mut pending = Pending::from([(1, vec![stays, goes]), (2, vec![last])]);
        forget_gone(&mut pending);
        assert_eq!(pending.into_iter().map(|(lease, all)| (lease, all.len())).collect::<Vec<_>>(), [(1, 1)]);
    }
}
