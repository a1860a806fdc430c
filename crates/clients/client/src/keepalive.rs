//! Renews leases.

use std::time::Duration;

use mainstay_client::raw::{Demands, Pause, Renewal, Step};
use proto::etcdserverpb as pb;
use tokio::time::{Instant, sleep, timeout_at};

use crate::{Client, Code, Error, Replies, Status};

const PATH: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
/// Maximum time until the first renewal of a lease.
const FIRST_TIMEOUT: Duration = Duration::from_secs(5);

/// A lease that is renewed each time a third of its TTL has passed.
#[derive(Debug)]
pub struct KeepAlive {
    client: Client,
    id: i64,
    exchange: Option<Replies<pb::LeaseKeepAliveResponse>>,
    /// All times are relative to this instant.
    begun: Instant,
    renewal: Renewal,
    /// The time when the unanswered request was sent, if there is one.
    asked: Option<Duration>,
    pause: Pause,
}

impl KeepAlive {
    pub(crate) fn new(client: Client, id: i64) -> KeepAlive {
        KeepAlive {
            client,
            id,
            exchange: None,
            begun: Instant::now(),
            renewal: Renewal::new(Duration::ZERO, FIRST_TIMEOUT),
            asked: None,
            pause: Pause::default(),
        }
    }

    pub(crate) async fn once(client: &Client, id: i64) -> Result<pb::LeaseKeepAliveResponse, Error> {
        let mut pause = Pause::default();
        loop {
            let first = pb::LeaseKeepAliveRequest { id };
            let mut exchange: Replies<pb::LeaseKeepAliveResponse> =
                client.exchange(PATH, &[first], Demands::default()).await?;
            match exchange.next().await {
                Ok(Some(reply)) if reply.ttl <= 0 => {
                    return Err(Status::not_found("etcdserver: requested lease not found").into());
                }
                Ok(Some(reply)) => return Ok(reply),
                Ok(None) => {}
                Err(error) if breaks(&error) => {}
                Err(error) => return Err(error),
            }
            sleep(pause.grow()).await;
        }
    }

    /// The next reply; `None` if the lease has expired, or may expire soon because no server responds. Cancel-safe.
    pub async fn next(&mut self) -> Option<pb::LeaseKeepAliveResponse> {
        loop {
            let now = self.begun.elapsed();
            let until = self.begun + self.renewal.until();
            let request = pb::LeaseKeepAliveRequest { id: self.id };
            let Some(exchange) = &mut self.exchange else {
                match timeout_at(until, self.client.exchange(PATH, &[request], Demands::default())).await {
                    Ok(Ok(exchange)) => (self.exchange, self.asked) = (Some(exchange), Some(now)),
                    Ok(Err(_)) => self.rest().await,
                    Err(_) => return None,
                }
                continue;
            };
            let Some(asked) = self.asked else {
                match self.renewal.step(now) {
                    Step::Lost => return None,
                    Step::Wait(time) => sleep(time).await,
                    Step::Renew(_) => {
                        exchange.send(&request);
                        self.asked = Some(now);
                    }
                }
                continue;
            };
            match timeout_at(until, exchange.next()).await {
                Err(_) => return None,
                Ok(Ok(Some(reply))) if reply.ttl <= 0 => return None,
                Ok(Ok(Some(reply))) => {
                    self.renewal.renewed(asked, Duration::from_secs(reply.ttl.unsigned_abs()));
                    (self.asked, self.pause) = (None, Pause::default());
                    return Some(reply);
                }
                Ok(Ok(None) | Err(_)) => {
                    self.exchange = None;
                    self.rest().await;
                }
            }
        }
    }

    /// Waits before the next attempt, but at most until the lease expires.
    async fn rest(&mut self) {
        let left = self.renewal.until().saturating_sub(self.begun.elapsed());
        sleep(self.pause.grow().min(left)).await;
    }
}

/// Whether a retry on a new stream may succeed.
fn breaks(error: &Error) -> bool {
    error.status().is_some_and(|status| matches!(status.code(), Code::Unavailable | Code::Internal))
}

impl Client {
    /// Keeps a lease alive for as long as the caller keeps polling for replies.
    pub fn keep_alive(&self, id: i64) -> KeepAlive {
        KeepAlive::new(self.clone(), id)
    }

    /// Renews a lease once.
    ///
    /// # Errors
    /// Returns `TimeUp` or `Refused`. An unknown lease counts as `Refused`.
    pub async fn keep_alive_once(&self, id: i64) -> Result<pb::LeaseKeepAliveResponse, Error> {
        KeepAlive::once(self, id).await
    }
}
