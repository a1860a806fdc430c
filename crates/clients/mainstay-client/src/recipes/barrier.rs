//! Barriers: processes wait until another process removes the barrier.

use crate::{Client, Compare, Error, Event, Key, Op};

/// A barrier, created by [`Client::barrier`]. Compatible with `recipe.NewBarrier` in Go.
///
/// ```no_run
/// # async fn example(client: mainstay_client::Client) -> Result<(), mainstay_client::Error> {
/// let barrier = client.barrier("migration");
/// barrier.hold().await?;    // one process
/// barrier.wait().await?;    // others
/// barrier.release().await?; // lets them go
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Barrier {
    client: Client,
    key: Key,
}

impl Client {
    /// The barrier with this name.
    #[must_use]
    pub fn barrier(&self, name: impl Into<Key>) -> Barrier {
        Barrier { client: self.clone(), key: name.into() }
    }
}

impl Barrier {
    /// Creates the barrier.
    ///
    /// # Errors
    /// `Conflict` if it already exists.
    pub async fn hold(&self) -> Result<(), Error> {
        self.client.create(&self.key, "").await.map(drop)
    }

    /// Removes the barrier, so that all waiting processes continue.
    ///
    /// # Errors
    /// As for any write.
    pub async fn release(&self) -> Result<(), Error> {
        let Some(entry) = self.client.get(&self.key).await? else { return Ok(()) };
        // The condition prevents a delayed retry from removing a newer barrier.
        let same = Compare::create_revision(&self.key).equals(entry.create_revision);
        self.client.txn().when(same).then(Op::delete(&self.key)).idempotent().commit().await.map(drop)
    }

    /// Waits until the barrier is removed.
    ///
    /// # Errors
    /// As for a watch.
    pub async fn wait(&self) -> Result<(), Error> {
        loop {
            let list = self.client.range(&self.key).await?;
            if list.entries.is_empty() {
                return Ok(());
            }
            let mut watch =
                match self.client.watch(&self.key).after(list.revision, list.entries.first()).await {
                    Err(Error::Compacted { .. }) => continue,
                    watch => watch?,
                };
            loop {
                match watch.next().await {
                    Ok(changes) => {
                        if changes.events.iter().any(|event| matches!(event, Event::Delete { .. })) {
                            return Ok(());
                        }
                    }
                    Err(Error::Compacted { .. }) => break,
                    Err(error) => return Err(error),
                }
            }
        }
    }
}
