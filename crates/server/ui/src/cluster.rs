//! Collects the figures of all members.

use std::{
    future::Future,
    io::{self, ErrorKind},
    pin::Pin,
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use serde::Serialize;
use tokio::{sync::Mutex, task::JoinSet, time::Instant};
use types::MemberId;

use crate::{events::Event, facts::Facts};

/// How long answers are reused, so that many open pages cost no more than one.
const FRESH: Duration = Duration::from_millis(400);

/// The answer of another member to a request for its figures; `None` if the member does not serve them, as is the
/// case with etcd.
pub type Asked = Pin<Box<dyn Future<Output = io::Result<Option<Bytes>>> + Send>>;

/// Asks the other members.
pub trait Others: Send + Sync {
    /// The ids of the other members.
    fn ids(&self) -> Vec<MemberId>;
    /// Requests the page [`routes::Route::Facts`] from a member, with a short timeout.
    fn ask(&self, id: MemberId) -> Asked;
}

/// The state of a member, as seen by this one.
#[derive(Clone, Debug, Serialize)]
pub struct Seen {
    /// Its id, in hex.
    pub id: String,
    /// `None` if it did not answer, or does not have that page.
    pub facts: Option<Facts>,
    /// The reason why it did not answer.
    pub error: Option<String>,
}

impl Seen {
    /// The events that this member reports.
    pub(crate) fn events(&self) -> impl Iterator<Item = &Event> {
        self.facts.iter().flat_map(|facts| &facts.events)
    }
}

/// Asks all other members concurrently, and caches their answers for [`FRESH`].
#[derive(Default)]
pub(crate) struct Gatherer {
    last: Mutex<Option<(Instant, Arc<[Seen]>)>>,
}

impl Gatherer {
    /// All members, by id.
    pub(crate) async fn gather(
        &self,
        own: impl FnOnce() -> Facts,
        others: Option<&dyn Others>,
    ) -> Arc<[Seen]> {
        let mut last = self.last.lock().await;
        if let Some((at, seen)) = &*last
            && at.elapsed() < FRESH
        {
            return Arc::clone(seen);
        }
        let own = own();
        let mut seen = vec![Seen { id: own.id.clone(), facts: Some(own), error: None }];
        let mut asked = JoinSet::new();
        for id in others.map_or_else(Vec::new, Others::ids) {
            if let Some(answer) = others.map(|others| others.ask(id)) {
                asked.spawn(async move { read(id, answer.await) });
            }
        }
        seen.extend(asked.join_all().await);
        seen.sort_by(|a, b| a.id.cmp(&b.id));
        let seen: Arc<[Seen]> = seen.into();
        *last = Some((Instant::now(), Arc::clone(&seen)));
        seen
    }
}

fn read(id: MemberId, answer: io::Result<Option<Bytes>>) -> Seen {
    let (facts, error) = match answer {
        // Figures that cannot be parsed are ignored. The member did answer.
        Ok(page) => (page.and_then(|page| serde_json::from_slice(&page).ok()), None),
        Err(error) => (None, Some(reason(&error))),
    };
    Seen { id: id.to_string(), facts, error }
}

/// Explains why a member did not answer.
fn reason(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::ConnectionRefused => "nothing listens at its peer URL".into(),
        ErrorKind::TimedOut => "it does not answer in time".into(),
        _ => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    /// Three members: one returns figures, one does not have the page, and one is down.
    #[derive(Default)]
    struct Three(AtomicU32);

    impl Others for Three {
        fn ids(&self) -> Vec<MemberId> {
            vec![MemberId(2), MemberId(3), MemberId(4)]
        }

        fn ask(&self, id: MemberId) -> Asked {
            self.0.fetch_add(1, Ordering::Relaxed);
            Box::pin(async move {
                match id.0 {
                    2 => Ok(Some(Bytes::from_static(br#"{"id":"2","applied":7,"new":true}"#))),
                    3 => Ok(None),
                    _ => Err(ErrorKind::ConnectionRefused.into()),
                }
            })
        }
    }

    #[tokio::test]
    async fn members_are_asked_once_for_several_pages() {
        let gatherer = Gatherer::default();
        let others = Three::default();
        let own = || Facts { id: "1".into(), ..Facts::default() };
        let seen = gatherer.gather(own, Some(&others)).await;
        assert_eq!(seen[1].facts.as_ref().map(|facts| facts.applied), Some(7));
        assert!(seen[2].facts.is_none() && seen[2].error.is_none());
        assert_eq!(seen[3].error.as_deref(), Some("nothing listens at its peer URL"));
        gatherer.gather(own, Some(&others)).await;
        assert_eq!(others.0.load(Ordering::Relaxed), 3);
    }
}
