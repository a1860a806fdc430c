//! Holds values back until they can be decoded, so that decoding never has to wait.

use std::{fmt::Debug, pin::Pin, sync::Arc, time::Duration};

use mainstay_client::{Changes, Entry, Event, LeaseId, Revision};

use crate::backend::{Answer, Backend, Feed, Next, Outcome, Span, Write};

/// Completes when a value may pass.
pub type Passage = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Inspects each value that is read from the store before any other code sees it.
pub trait Gate: Debug + Send + Sync {
    /// `None` if the value may pass immediately. Otherwise the read waits; for a watch, all later changes wait, too.
    fn hold(&self, value: &[u8]) -> Option<Passage>;
}

#[derive(Debug)]
pub(crate) struct Gated {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) gate: Arc<dyn Gate>,
}

async fn pass(gate: &dyn Gate, entry: &Entry) {
    if let Some(passage) = gate.hold(&entry.value) {
        passage.await;
    }
}

impl Backend for Gated {
    fn get(&self, key: &str) -> Answer<Option<Entry>> {
        let answer = self.backend.get(key);
        let gate = Arc::clone(&self.gate);
        Box::pin(async move {
            let entry = answer.await?;
            if let Some(entry) = &entry {
                pass(&*gate, entry).await;
            }
            Ok(entry)
        })
    }

    fn list(&self, span: Span) -> Answer<(Revision, Vec<Entry>)> {
        let answer = self.backend.list(span);
        let gate = Arc::clone(&self.gate);
        Box::pin(async move {
            let (revision, entries) = answer.await?;
            for entry in &entries {
                pass(&*gate, entry).await;
            }
            Ok((revision, entries))
        })
    }

    fn watch(&self, prefix: &str, after: Revision, with_previous: bool) -> Answer<Box<dyn Feed>> {
        let answer = self.backend.watch(prefix, after, with_previous);
        let gate = Arc::clone(&self.gate);
        Box::pin(async move { Ok(Box::new(GatedFeed { feed: answer.await?, gate, held: None }) as _) })
    }

    fn revision(&self, probe: &str) -> Answer<Revision> {
        self.backend.revision(probe)
    }

    fn commit(&self, write: Write) -> Answer<Outcome> {
        self.backend.commit(write)
    }

    fn delete_if(&self, key: &str, revision: Revision) -> Answer<Revision> {
        self.backend.delete_if(key, revision)
    }

    fn lease(&self, ttl: Duration) -> Answer<LeaseId> {
        self.backend.lease(ttl)
    }

    fn compact(&self, revision: Revision) -> Answer<()> {
        self.backend.compact(revision)
    }
}

struct GatedFeed {
    feed: Box<dyn Feed>,
    gate: Arc<dyn Gate>,
    /// The changes that are being held back. They are stored here so that they are not lost if the caller cancels its
    /// wait.
    held: Option<Changes>,
}

impl Feed for GatedFeed {
    fn next(&mut self) -> Next<'_> {
        Box::pin(async {
            let changes = match self.held.take() {
                Some(changes) => changes,
                None => self.feed.next().await?,
            };
            for event in &self.held.insert(changes).events {
                let (Event::Put { previous, .. } | Event::Delete { previous, .. }) = event;
                for entry in [event.entry(), previous.as_ref()].into_iter().flatten() {
                    pass(&*self.gate, entry).await;
                }
            }
            Ok(self.held.take().expect("it was set above"))
        })
    }

    fn ask_progress(&mut self) {
        self.feed.ask_progress();
    }

    fn reports_progress(&self) -> bool {
        self.feed.reports_progress()
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use tokio::sync::watch;

    use super::*;
    use crate::memory::Memory;

    /// A gate that holds back the value `locked` until the test opens the gate.
    #[derive(Debug)]
    struct Door(watch::Receiver<bool>);

    impl Gate for Door {
        fn hold(&self, value: &[u8]) -> Option<Passage> {
            let mut is_open = self.0.clone();
            (value == b"locked")
                .then(|| Box::pin(async move { drop(is_open.wait_for(|open| *open).await) }) as _)
        }
    }

    #[tokio::test]
    async fn reads_wait_at_the_gate_and_lose_nothing() {
        let (open, door) = watch::channel(false);
        let store = Gated { backend: Arc::new(Memory::default()), gate: Arc::new(Door(door)) };
        let mut feed = store.watch("/", store.revision("/").await.unwrap(), false).await.unwrap();
        for key in ["locked", "free"] {
            store.commit(Write::new((format!("/{key}"), Revision(0)), key)).await.unwrap();
        }
        let span = || Span { start: b"/".into(), end: b"0".into(), at: None, limit: 10 };
        let context = &mut Context::from_waker(Waker::noop());
        assert!(store.get("/free").as_mut().poll(context).is_ready());
        assert!(store.get("/locked").as_mut().poll(context).is_pending());
        assert!(store.list(span()).as_mut().poll(context).is_pending());
        assert!((0..2).all(|_| feed.next().as_mut().poll(context).is_pending()));

        open.send_replace(true);
        assert_eq!(store.list(span()).await.unwrap().1.len(), 2);
        for key in ["/locked", "/free"] {
            assert_eq!(feed.next().await.unwrap().events[0].key().to_string(), key);
        }
    }
}
