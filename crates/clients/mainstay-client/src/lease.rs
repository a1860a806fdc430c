//! Leases. When a lease expires, the server deletes its keys.

use std::{
    hash::BuildHasher,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use tokio::{runtime::Handle, sync::oneshot};

use crate::{
    Client, Error, LeaseId,
    call::Method,
    decide::retry::{Class, LEASE_EXISTS},
    net::Shape,
    wire,
};

/// A lease, which expires after its TTL unless it is renewed. The server then deletes the keys that were
/// written with it. A [`crate::Session`] renews its lease automatically.
///
/// ```no_run
/// # async fn example(client: mainstay_client::Client) -> Result<(), mainstay_client::Error> {
/// let lease = client.lease(std::time::Duration::from_secs(60)).await?;
/// client.put("seen/me", "1").lease(&lease).await?; // deleted after a minute
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Lease {
    client: Client,
    id: LeaseId,
    ttl: Duration,
}

impl Lease {
    /// The id of the lease.
    #[must_use]
    pub fn id(&self) -> LeaseId {
        self.id
    }

    /// The TTL, which each renewal resets. The server may have raised a TTL that was too short.
    #[must_use]
    pub fn ttl(&self) -> Duration {
        self.ttl
    }

    /// Renews the lease for its full TTL.
    ///
    /// # Errors
    /// `LeaseNotFound` if the lease has expired.
    pub async fn renew(&self) -> Result<(), Error> {
        renew(&self.client, self.id).await.map(drop)
    }

    /// Revokes the lease now, which deletes its keys.
    ///
    /// # Errors
    /// As for any write. It is not an error if the lease has already expired.
    pub async fn revoke(self) -> Result<(), Error> {
        revoke(&self.client, self.id).await
    }
}

impl From<&Lease> for LeaseId {
    fn from(lease: &Lease) -> LeaseId {
        lease.id
    }
}

impl Client {
    /// Grants a new lease. The TTL is rounded to whole seconds.
    ///
    /// # Errors
    /// As for any write.
    pub async fn lease(&self, ttl: Duration) -> Result<Lease, Error> {
        let seconds = ttl.as_secs().saturating_add(u64::from(ttl.subsec_nanos() > 0));
        let request =
            wire::LeaseGrant { ttl: i64::try_from(seconds).unwrap_or(i64::MAX).max(1), id: new_id().0 };
        let client = self.clone();
        let (revoker, ttl) = finish(async move { grant(client, request).await }).await?;
        revoker.keep();
        Ok(Lease { client: self.clone(), id: revoker.id, ttl })
    }
}

/// The client chooses the id, so that retrying the request cannot create a second lease.
async fn grant(client: Client, request: wire::LeaseGrant) -> Result<(Revoker, Duration), Error> {
    let method = Method::new("/etcdserverpb.Lease/LeaseGrant", Class::Read);
    let answer = client.call::<wire::LeaseReply>(method, &request).await;
    let revoker = Revoker::new(client, LeaseId(request.id));
    match answer {
        Ok(reply) => Ok((revoker, seconds_of(reply.ttl))),
        Err(Error::Refused { message, .. }) if message == LEASE_EXISTS => {
            Ok((revoker, seconds_of(request.ttl)))
        }
        Err(error) => Err(error),
    }
}

/// Runs a task to completion even if the caller stops waiting, because a sent request cannot be cancelled. If
/// the caller has stopped waiting, the result is dropped, and its destructor undoes the request.
pub(crate) async fn finish<T: Send + 'static>(
    work: impl Future<Output = Result<T, Error>> + Send + 'static,
) -> Result<T, Error> {
    let (sender, receiver) = oneshot::channel();
    tokio::spawn(async move {
        let _ = sender.send(work.await);
    });
    receiver
        .await
        .unwrap_or_else(|_| Err(Error::Unavailable { reason: "the runtime is shutting down".to_owned() }))
}

fn seconds_of(ttl: i64) -> Duration {
    Duration::from_secs(u64::try_from(ttl).unwrap_or_default())
}

/// Renews a lease and returns its TTL.
pub(crate) async fn renew(client: &Client, id: LeaseId) -> Result<Duration, Error> {
    let method =
        Method { shape: Shape::Held, ..Method::new("/etcdserverpb.Lease/LeaseKeepAlive", Class::Read) };
    let reply: wire::LeaseReply = client.call(method, &wire::LeaseId { id: id.0 }).await?;
    match reply.ttl {
        ..=0 => Err(Error::LeaseNotFound),
        ttl => Ok(seconds_of(ttl)),
    }
}

pub(crate) async fn revoke(client: &Client, id: LeaseId) -> Result<(), Error> {
    let method = Method::new("/etcdserverpb.Lease/LeaseRevoke", Class::Read);
    match client.call::<wire::Done>(method, &wire::LeaseId { id: id.0 }).await {
        Ok(_) | Err(Error::LeaseNotFound) => Ok(()),
        Err(error) => Err(error),
    }
}

/// A random positive id, which is practically unique.
fn new_id() -> LeaseId {
    // The random keys of the hasher are the only source of random numbers in the standard library.
    let random = std::hash::RandomState::new().hash_one(std::time::SystemTime::now());
    LeaseId(i64::try_from(random >> 1).unwrap_or(i64::MAX).max(1))
}

/// Revokes a lease in the background when it is dropped.
#[derive(Debug)]
pub(crate) struct Revoker {
    pub(crate) client: Client,
    pub(crate) id: LeaseId,
    kept: AtomicBool,
    /// Needed because a thread without a runtime may drop this value.
    runtime: Handle,
}

impl Revoker {
    pub(crate) fn new(client: Client, id: LeaseId) -> Revoker {
        Revoker { client, id, kept: AtomicBool::new(false), runtime: Handle::current() }
    }

    /// Prevents the revocation.
    pub(crate) fn keep(&self) {
        self.kept.store(true, Ordering::Relaxed);
    }
}

impl Drop for Revoker {
    fn drop(&mut self) {
        // If the runtime has shut down, nothing is sent, and the lease expires.
        if !self.kept.load(Ordering::Relaxed) {
            let client = self.client.clone();
            let id = self.id;
            self.runtime.spawn(async move { revoke(&client, id).await });
        }
    }
}

#[cfg(test)]
mod tests {
    use http::{HeaderMap, HeaderValue, Response};
    use tokio::net::TcpListener;

    use super::*;
    use crate::net::framed;

    #[test]
    fn a_renewal_stays_open_until_it_is_answered() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap().to_string();
            let server = tokio::spawn(async move {
                let (socket, _) = listener.accept().await.unwrap();
                let mut connection = h2::server::handshake(socket).await.unwrap();
                let (request, mut answer) = connection.accept().await.unwrap().unwrap();
                let open = tokio::spawn(async move {
                    let mut requests = request.into_body();
                    requests.data().await.unwrap().unwrap();
                    let open = !requests.is_end_stream();
                    let mut replies = answer.send_response(Response::new(()), false).unwrap();
                    replies.send_data(framed(&wire::LeaseReply { id: 7, ttl: 5 }), false).unwrap();
                    while let Some(Ok(_)) = requests.data().await {}
                    // etcd's gRPC proxy ends a keepalive call with `CANCELLED` once its request stream ends.
                    let mut end = HeaderMap::new();
                    end.insert("grpc-status", HeaderValue::from_static("1"));
                    replies.send_trailers(end).unwrap();
                    open
                });
                // The connection only makes progress while it is polled.
                while let Some(Ok(_)) = connection.accept().await {}
                open.await.unwrap()
            });
            let client = Client::connect(&address).await.unwrap();
            assert_eq!(renew(&client, LeaseId(7)).await.unwrap(), Duration::from_secs(5));
            drop(client);
            assert!(server.await.unwrap(), "the request was ended before the reply");
        });
    }
}
