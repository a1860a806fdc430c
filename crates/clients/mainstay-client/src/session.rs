//! Sessions: leases that are renewed as long as their owner exists.

use std::{
    sync::{Arc, PoisonError},
    time::Duration,
};

use tokio::{
    sync::{Mutex, watch},
    task::AbortHandle,
    time::{Instant, sleep},
};

use crate::{
    Client, Error, Key, LeaseId,
    decide::{
        renewal::{Renewal, Step},
        retry::Pause,
    },
    lease::{Revoker, renew},
};

/// Per-key mutexes that serialize the tasks of one session.
type LocalLocks = std::sync::Mutex<std::collections::HashMap<Key, Arc<Mutex<()>>>>;

/// A lease that is renewed as long as the session exists. Clones share it. When the last clone is dropped,
/// the lease is revoked in the background, which deletes its keys. Call [`Session::close`] before the program
/// exits; otherwise the keys may remain until the lease expires.
///
/// ```no_run
/// # async fn example(client: mainstay_client::Client) -> Result<(), mainstay_client::Error> {
/// let session = client.session(std::time::Duration::from_secs(10)).await?;
/// client.put("workers/me", "http://10.0.0.7:80").lease(&session).await?;
/// session.lost().await; // the key may be gone
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Session(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    revoker: Revoker,
    lost: watch::Receiver<bool>,
    task: AbortHandle,
    local_locks: LocalLocks,
}

impl Client {
    /// Opens a new session. `ttl` determines how long its keys remain after the process dies or is
    /// disconnected; 10 seconds suit most programs.
    ///
    /// # Errors
    /// As for any write.
    pub async fn session(&self, ttl: Duration) -> Result<Session, Error> {
        let begun = Instant::now();
        let lease = self.lease(ttl).await?;
        let (sender, lost) = watch::channel(false);
        let renewal = Renewal::new(Duration::ZERO, lease.ttl());
        let client = self.clone();
        let id = lease.id();
        let task = tokio::spawn(async move {
            keep_alive(&client, id, renewal, begun).await;
            // An error means that the session was already dropped.
            let _ = sender.send(true);
        });
        let revoker = Revoker::new(self.clone(), id);
        Ok(Session(Arc::new(Inner {
            revoker,
            lost,
            task: task.abort_handle(),
            local_locks: LocalLocks::default(),
        })))
    }
}

/// Renews the lease. Returns when the server may let it expire.
async fn keep_alive(client: &Client, id: LeaseId, mut renewal: Renewal, begun: Instant) {
    let mut pause = Pause::default();
    loop {
        match renewal.step(begun.elapsed()) {
            Step::Lost => return,
            Step::Wait(time) => sleep(time).await,
            Step::Renew(limit) => {
                let asked = begun.elapsed();
                match renew(&client.timeout(limit), id).await {
                    Ok(ttl) => {
                        renewal.renewed(asked, ttl);
                        pause = Pause::default();
                    }
                    Err(Error::LeaseNotFound) => return,
                    Err(_) => sleep(pause.next().min(limit)).await,
                }
            }
        }
    }
}

impl Session {
    /// The id of the lease.
    #[must_use]
    pub fn id(&self) -> LeaseId {
        self.0.revoker.id
    }

    /// Waits until the session is lost. This is reported before the server deletes its keys.
    pub async fn lost(&self) {
        self.end().await;
    }

    /// Whether the session is lost.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        *self.0.lost.borrow() || self.0.lost.has_changed().is_err()
    }

    /// Closes the session now and deletes its keys. Other clones are lost, too.
    ///
    /// # Errors
    /// As for any write.
    pub async fn close(self) -> Result<(), Error> {
        self.0.task.abort();
        // Tasks that hold locks through other clones must learn of the loss before the server grants these
        // locks again.
        self.lost().await;
        crate::lease::revoke(&self.0.revoker.client, self.0.revoker.id).await?;
        self.0.revoker.keep();
        Ok(())
    }
}

impl Session {
    /// The client that opened the session.
    pub(crate) fn client(&self) -> &Client {
        &self.0.revoker.client
    }

    /// Prevents the revocation of the lease when the last clone is dropped.
    pub(crate) fn keep_lease(&self) {
        self.0.revoker.keep();
    }

    /// Waits until the session is lost, without keeping it alive.
    pub(crate) fn end(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut lost = self.0.lost.clone();
        async move {
            // An error means that the task that renews the lease has ended.
            let _ = lost.wait_for(|lost| *lost).await;
        }
    }

    /// The mutex that serializes this session's tasks on a key.
    pub(crate) fn local_lock(&self, key: &Key) -> Arc<Mutex<()>> {
        let mut local_locks = self.0.local_locks.lock().unwrap_or_else(PoisonError::into_inner);
        if local_locks.len() == local_locks.capacity() {
            // Removes locks that no task uses. The map then has room for twice the remaining locks, so
            // cleanups are rare and a call takes amortized constant time.
            local_locks.retain(|_, local_lock| Arc::strong_count(local_lock) > 1);
            let kept = local_locks.len();
            local_locks.reserve(kept + 1);
        }
        Arc::clone(local_locks.entry(key.clone()).or_default())
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl From<&Session> for LeaseId {
    fn from(session: &Session) -> LeaseId {
        session.0.revoker.id
    }
}
