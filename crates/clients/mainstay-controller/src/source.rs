//! An interface to informers of any type: it reports keys that need processing, and waits for revisions.

use std::{
    pin::Pin,
    sync::{Arc, Mutex},
    time::Duration,
};

use mainstay_client::{Error, Key};
use tokio::time::sleep;

use crate::{Change, Handler, Informer, Priority, deletions::Deletions, informer::lock, own::Own};

type Answer<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;
/// Called for each key that needs processing.
pub(crate) type Enqueue = Arc<dyn Fn(Key, Priority) + Send + Sync>;
/// Returns the keys that a change affects.
type Concerns<T> = Arc<dyn Fn(&Change<T>) -> Vec<Key> + Send + Sync>;

/// Pause before the next attempt, if the store does not respond.
const AGAIN: Duration = Duration::from_millis(100);

pub(crate) trait Source: Send + Sync {
    /// Reports all existing keys, and then each change.
    fn listen(&self, enqueue: Enqueue) -> Handler;
    /// Records each key that is deleted.
    fn record(&self, deletions: Arc<Mutex<Deletions>>) -> Handler;
    /// Whether the key exists.
    fn has(&self, key: &Key) -> bool;
    /// Waits until the informer has received these writes.
    fn sees<'a>(&'a self, own: &'a Own) -> Answer<'a, Result<(), Error>>;
    /// Waits until the informer has stopped.
    fn ended(&self) -> Answer<'_, Error>;
}

pub(crate) struct Of<T> {
    pub(crate) informer: Informer<T>,
    pub(crate) concerns: Concerns<T>,
}

impl<T: Send + Sync + 'static> Source for Of<T> {
    fn listen(&self, enqueue: Enqueue) -> Handler {
        let concerns = Arc::clone(&self.concerns);
        self.informer.handle(move |change| {
            let priority = if change.initial { Priority::Low } else { Priority::Normal };
            concerns(change).into_iter().for_each(|key| enqueue(key, priority));
        })
    }

    fn record(&self, deletions: Arc<Mutex<Deletions>>) -> Handler {
        self.informer.handle(move |change| {
            if matches!(change.now, Ok(None)) {
                lock(&deletions).add(change.key.clone());
            }
        })
    }

    fn has(&self, key: &Key) -> bool {
        !matches!(self.informer.view().get(key), Ok(None))
    }

    fn sees<'a>(&'a self, own: &'a Own) -> Answer<'a, Result<(), Error>> {
        Box::pin(async move {
            loop {
                match sees(&self.informer, own).await {
                    Err(Error::Unavailable { .. }) => {
                        // A write that a restore has undone never arrives. The latest state has all others.
                        if self.informer.latest().await.is_ok() {
                            return Ok(());
                        }
                        sleep(AGAIN).await;
                    }
                    // Old servers only report changes, not progress: see `Cache::trusts_progress`.
                    Err(Error::Unsupported { .. }) => return Ok(()),
                    done => return done,
                }
            }
        })
    }

    fn ended(&self) -> Answer<'_, Error> {
        Box::pin(self.informer.ended())
    }
}

async fn sees<T: Send + Sync + 'static>(informer: &Informer<T>, own: &Own) -> Result<(), Error> {
    informer.at_least(own.below(informer.cache().prefix())).await?;
    if own.is_unknown() {
        informer.latest().await?;
    }
    if informer.view().revision() < own.anywhere() && informer.cache().trusts_progress().await? {
        informer.at_least(own.anywhere()).await?;
    }
    Ok(())
}
