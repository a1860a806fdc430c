//! Deletes lock and election keys that a delayed request creates after their owner has left the queue.
//!
//! After a broken connection, the request that creates a key is sent again. The first request may still be
//! executed much later, after the key was deleted. The new key would then block all other sessions until its own
//! session ends.

use std::time::Duration;

use tokio::{
    sync::Mutex,
    time::{sleep, timeout},
};

use super::line::wait_for_end;
use crate::{Client, Compare, Error, Key, LeaseId, Op, Session, decide::retry::Pause};

/// Maximum delay of a request. Members execute requests within seconds, unless they are suspended.
const LATE_MAX: Duration = Duration::from_secs(600);

/// Deletes the key whenever it appears. Does not keep the session alive.
pub(super) fn delete(session: &Session, key: &Key) -> impl Future<Output = ()> + Send + use<> {
    let client = session.client().clone();
    let lease = session.id();
    let key = key.clone();
    let local_lock = session.local_lock(&key);
    let lost = session.end();
    async move {
        let deleting = async {
            let mut pause = Pause::default();
            loop {
                match delete_next(&client, lease, &key, &local_lock).await {
                    Ok(()) => pause = Pause::default(),
                    Err(Error::Unavailable { .. } | Error::OutcomeUnknown { .. }) => {
                        sleep(pause.next()).await;
                    }
                    // Another attempt would be refused, too.
                    Err(_) => return,
                }
            }
        };
        tokio::select! {
            _ = timeout(LATE_MAX, deleting) => {}
            // The session's keys are deleted when it ends.
            () = lost => {}
        }
    }
}

/// Waits until the key exists, and deletes it unless a task of the session uses it.
async fn delete_next(
    client: &Client,
    lease: LeaseId,
    key: &Key,
    local_lock: &Mutex<()>,
) -> Result<(), Error> {
    let list = client.range(key).await?;
    let Some(entry) = list.entries.first() else {
        return match client.watch(key).after(list.revision, None).await {
            Ok(mut watch) => watch.next().await.map(drop).or_else(compacted),
            Err(error) => compacted(error),
        };
    };
    {
        // Once this lock is acquired, any task that was using the key has deleted the key.
        let _guard = local_lock.lock().await;
        let same = Compare::create_revision(key).equals(entry.create_revision);
        let txn = client.txn().when(same).when(Compare::lease(key).equals(lease)).then(Op::delete(key));
        txn.idempotent().commit().await?;
    }
    wait_for_end(client, entry, list.revision).await
}

/// Ignores compacted revisions, because the next call reads the key again.
fn compacted(error: Error) -> Result<(), Error> {
    match error {
        Error::Compacted { .. } => Ok(()),
        error => Err(error),
    }
}
