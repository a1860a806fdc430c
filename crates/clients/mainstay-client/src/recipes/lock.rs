//! Exclusive locks and read-write locks.

use std::time::{SystemTime, UNIX_EPOCH};

use super::line::{Claim, Ticket};
use crate::{Compare, Error, Key, Keys, Revision, Session, Value};

const LOCK: &str = "the lock";

/// A held lock. Dropping it unlocks in the background.
///
/// If a process is suspended for longer than the TTL of its session, it does not notice that another process
/// has acquired the lock. Critical writes should therefore use a transaction with [`Lock::fence`].
///
/// ```no_run
/// # async fn example(client: mainstay_client::Client) -> Result<(), mainstay_client::Error> {
/// use mainstay_client::Op;
///
/// let session = client.session(std::time::Duration::from_secs(10)).await?;
/// let lock = session.lock("jobs/cleanup").await?;
/// tokio::select! {
///     () = lock.lost() => println!("stopped: another one may hold the lock"),
///     () = async { /* the work */ } => {}
/// }
/// let written = client.txn().when(lock.fence()).then(Op::put("jobs/last", "cleanup")).commit().await?;
/// assert!(written.succeeded, "the lock was lost");
/// lock.unlock().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Lock(Ticket);

impl Session {
    /// Waits for a lock. Compatible with `concurrency.NewMutex(session, name).Lock` in Go. Tasks that share a
    /// session also exclude each other. Dropping the future stops waiting.
    ///
    /// Do not nest names: the lock `a` also waits for the owners of `a/b`.
    ///
    /// # Errors
    /// `Lost` if the session ends first.
    pub async fn lock(&self, name: impl Into<Key>) -> Result<Lock, Error> {
        let claim = Claim::of(self, &name.into(), Value::default(), LOCK);
        let ticket = Ticket::take(self, claim).await?.ok_or(Error::Lost { what: LOCK })?;
        Lock::won(ticket).await
    }

    /// Acquires a lock if it is free; otherwise returns `None`.
    ///
    /// # Errors
    /// As for any write.
    pub async fn try_lock(&self, name: impl Into<Key>) -> Result<Option<Lock>, Error> {
        let claim = Claim::of(self, &name.into(), Value::default(), LOCK);
        let Ok(local_lock) = self.local_lock(&claim.key).try_lock_owned() else { return Ok(None) };
        let ticket = Ticket::take_with_guard(self, claim, Some(local_lock))
            .await?
            .ok_or(Error::Lost { what: LOCK })?;
        if !ticket.is_first().await? {
            ticket.leave().await?;
            return Ok(None);
        }
        Lock::won(ticket).await.map(Some)
    }

    /// Waits for a shared lock: it can have any number of readers, but excludes [`Session::write_lock`].
    /// Compatible with `recipe.NewRWMutex(session, name).RLock` in Go.
    ///
    /// # Errors
    /// `Lost` if the session ends first.
    pub async fn read_lock(&self, name: impl Into<Key>) -> Result<Lock, Error> {
        let folder = folder(&name.into());
        let ticket = self.join_unique(&with(&folder, "read/"), Keys::prefix(with(&folder, "write"))).await?;
        Lock::won(ticket).await
    }

    /// Waits for an exclusive lock, which excludes readers and other writers. Compatible with
    /// `recipe.NewRWMutex(session, name).Lock` in Go.
    ///
    /// # Errors
    /// `Lost` if the session ends first.
    pub async fn write_lock(&self, name: impl Into<Key>) -> Result<Lock, Error> {
        let folder = folder(&name.into());
        let ticket = self.join_unique(&with(&folder, "write/"), Keys::prefix(folder)).await?;
        Lock::won(ticket).await
    }

    /// Joins with a key that contains the time, because one session may hold several of these locks.
    async fn join_unique(&self, folder: &Key, others: Keys) -> Result<Ticket, Error> {
        loop {
            let key = unique(folder);
            let value = Value::default();
            let others = others.clone();
            if let Some(ticket) = Ticket::take(self, Claim { key, value, others, what: LOCK }).await?
                && !ticket.found
            {
                return Ok(ticket);
            }
        }
    }
}

impl Claim {
    /// A claim on the queue with this name, using the session's own key.
    pub(super) fn of(session: &Session, name: &Key, value: Value, what: &'static str) -> Claim {
        let folder = folder(name);
        let key = with(&folder, &session.id().to_string());
        Claim { key, value, others: Keys::prefix(folder), what }
    }
}

/// `name/`
pub(super) fn folder(name: &Key) -> Key {
    with(name, "/")
}

fn with(start: &Key, end: &str) -> Key {
    [&start[..], end.as_bytes()].concat().into()
}

/// A key that is practically unique.
pub(super) fn unique(folder: &Key) -> Key {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    with(folder, &now.as_nanos().to_string())
}

impl Lock {
    async fn won(mut ticket: Ticket) -> Result<Lock, Error> {
        ticket.front = Some(ticket.wait().await?);
        Ok(Lock(ticket))
    }

    /// The fencing token: the revision at which the lock was acquired. Each later holder has a greater token.
    /// Send it with each write to another system, which must refuse tokens below the greatest it has seen.
    /// Compatible with the revisions of `mainstay lock`, `etcdctl lock` and `Mutex.Header` in Go.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.0.front.unwrap_or(self.0.since)
    }

    /// A condition for [`crate::Txn::when`] that is true while the lock is held.
    #[must_use]
    pub fn fence(&self) -> Compare {
        self.0.fence()
    }

    /// Waits until the lock is lost: either the session ends, which is reported before the server grants the
    /// lock to another session, or the key is deleted.
    pub async fn lost(&self) {
        self.0.lost().await;
    }

    /// The key that represents the lock holder.
    #[must_use]
    pub fn key(&self) -> &Key {
        &self.0.key
    }

    /// Releases the lock.
    ///
    /// # Errors
    /// As for any write. If the write fails, the lock is released in the background.
    pub async fn unlock(self) -> Result<(), Error> {
        self.0.leave().await
    }
}
