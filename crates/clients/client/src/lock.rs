//! Locks as in etcd: callers get the lock in the order in which they asked.

use mainstay_client::{Value, raw::Standing};

use crate::{Error, Session};

/// A lock held by a session. Dropping it does not release the lock.
#[derive(Debug)]
pub struct Mutex {
    standing: Standing,
    revision: i64,
}

impl Mutex {
    /// Acquires the lock with this name after all earlier callers have released it. The lock is released when
    /// the session ends.
    ///
    /// # Errors
    /// As for a call; `Lost` when our key disappears while we wait.
    pub async fn lock(session: &Session, name: impl AsRef<[u8]>) -> Result<Mutex, Error> {
        Mutex::lock_as(session, name, "").await
    }

    /// Like [`Mutex::lock`], with `holder` as the value of the key.
    ///
    /// # Errors
    /// As [`Mutex::lock`].
    pub async fn lock_as(session: &Session, name: impl AsRef<[u8]>, holder: &str) -> Result<Mutex, Error> {
        let name = name.as_ref().to_vec();
        let lost = "mutex: session is expired";
        let standing = Standing::join(&session.typed, name, Value::from(holder.to_owned()), lost).await?;
        match standing.wait().await {
            Ok(revision) => Ok(Mutex { standing, revision: revision.0 }),
            Err(error) => {
                // The first error is the one to report. Even if leaving fails, the key is deleted when the session
                // ends.
                let _ = standing.leave().await;
                Err(error.into())
            }
        }
    }

    /// The key that represents the holder.
    pub fn key(&self) -> &[u8] {
        self.standing.key()
    }

    /// The revision at which the session got the lock. Each later holder has a greater revision, so it serves
    /// as a fencing token. It is not the create revision of the key.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Waits until the lock is lost: its key was deleted, or the session has expired.
    pub async fn lost(&self) {
        self.standing.lost().await;
    }

    /// Releases the lock.
    ///
    /// # Errors
    /// As for a call.
    pub async fn unlock(&self) -> Result<(), Error> {
        Ok(self.standing.leave().await?)
    }
}
