//! Discovers the addresses of a service.

use std::{
    collections::BTreeMap,
    pin::Pin,
    task::{Context, Poll},
};

use futures_core::Stream;
use mainstay_cache::{Cache, Snapshot};
use mainstay_client::{Changes, Client, Entry, Error, Key};
use tokio::sync::mpsc;
use tower::discover::Change;

use crate::Endpoint;

/// Maximum number of changes that are buffered for a slow reader. Further changes stay in the cache.
const WAITING: usize = 16;

/// The addresses of a service as a stream of changes, created by [`Service::follow`](crate::Service::follow).
/// It starts with the existing addresses. While the store cannot be reached, the addresses do not change.
///
/// If the value of an address is invalid, the address is ignored, or keeps its last valid value.
#[derive(Debug)]
pub struct Endpoints(mpsc::Receiver<Result<Change<Key, Endpoint>, Error>>);

impl Endpoints {
    pub(crate) async fn open(client: &Client, prefix: Key) -> Result<Endpoints, Error> {
        let cache = Cache::open(client, prefix).await?;
        let (sender, receiver) = mpsc::channel(WAITING);
        tokio::spawn(async move {
            tokio::select! {
                error = follow(cache, &sender) => drop(sender.send(Err(error)).await),
                () = sender.closed() => {}
            }
        });
        Ok(Endpoints(receiver))
    }

    /// The next change; `None` after an error. Cancel-safe.
    ///
    /// # Errors
    /// Fails if the store refuses the watch. An unreachable store is not an error.
    pub async fn next(&mut self) -> Option<Result<Change<Key, Endpoint>, Error>> {
        self.0.recv().await
    }

    /// Creates a client service for each address, for a load balancer of `tower`.
    ///
    /// ```no_run
    /// # async fn example(greeter: mainstay_registry::Service) -> Result<(), mainstay_client::Error> {
    /// let endpoints = greeter.follow().await?.connect(|endpoint| {
    ///     let address = endpoint.address.clone();
    ///     tower::service_fn(move |request: String| {
    ///         let sent = format!("{request} to {address}");
    ///         async move { Ok::<_, std::io::Error>(sent) }
    ///     })
    /// });
    /// # let _ = endpoints;
    /// # Ok(())
    /// # }
    /// ```
    pub fn connect<S, F: FnMut(&Endpoint) -> S + Unpin>(self, connect: F) -> Connected<F> {
        Connected { endpoints: self, connect }
    }
}

impl Stream for Endpoints {
    type Item = Result<Change<Key, Endpoint>, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_recv(context)
    }
}

/// A stream of client services, created by [`Endpoints::connect`].
#[derive(Debug)]
pub struct Connected<F> {
    endpoints: Endpoints,
    connect: F,
}

impl<S, F: FnMut(&Endpoint) -> S + Unpin> Stream for Connected<F> {
    type Item = Result<Change<Key, S>, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.endpoints.0.poll_recv(context).map(|next| {
            next.map(|change| {
                Ok(match change? {
                    Change::Insert(key, endpoint) => Change::Insert(key, (self.connect)(&endpoint)),
                    Change::Remove(key) => Change::Remove(key),
                })
            })
        })
    }
}

/// Sends the changes. Returns the error that stopped the cache.
async fn follow(cache: Cache, sender: &mpsc::Sender<Result<Change<Key, Endpoint>, Error>>) -> Error {
    let mut known = Known::default();
    let mut all = cache.any();
    'anew: loop {
        let mut receiver = known.replace(&all);
        let mut follower = cache.follow_from(&all);
        loop {
            for change in receiver {
                if sender.send(Ok(change)).await.is_err() {
                    // The receiver was dropped. The caller detects this as well and drops this future.
                    std::future::pending::<()>().await;
                }
            }
            receiver = match follower.next().await {
                Ok(changes) => known.apply(&changes),
                Err(Error::Compacted { .. }) => {
                    all = cache.any();
                    continue 'anew;
                }
                Err(error) => return error,
            };
        }
    }
}

/// The endpoints that were sent to the reader.
#[derive(Debug, Default)]
struct Known(BTreeMap<Key, Endpoint>);

impl Known {
    fn apply(&mut self, changes: &Changes) -> Vec<Change<Key, Endpoint>> {
        changes.events.iter().filter_map(|event| self.set(event.key(), event.entry())).collect()
    }

    fn replace(&mut self, all: &Snapshot) -> Vec<Change<Key, Endpoint>> {
        let gone: Vec<Key> = self.0.keys().filter(|key| all.get(key).is_none()).cloned().collect();
        let mut receiver: Vec<_> = gone.iter().filter_map(|key| self.set(key, None)).collect();
        receiver.extend(all.iter().filter_map(|entry| self.set(&entry.key, Some(entry))));
        receiver
    }

    fn set(&mut self, key: &Key, entry: Option<&Entry>) -> Option<Change<Key, Endpoint>> {
        let Some(entry) = entry else {
            return self.0.remove(key).map(|_| Change::Remove(key.clone()));
        };
        let endpoint = Endpoint::from_json(&entry.value)?;
        // If an address is registered again unchanged, clients keep their connection.
        if self.0.get(key) == Some(&endpoint) {
            return None;
        }
        self.0.insert(key.clone(), endpoint.clone());
        Some(Change::Insert(key.clone(), endpoint))
    }
}

#[cfg(test)]
mod tests {
    use mainstay_client::{Event, Revision};

    use super::*;

    #[test]
    fn only_differences_are_reported() {
        let mut known = Known::default();
        let mut put = |value: &str| {
            let key = Key::from("s/a");
            let revision = Revision(1);
            let value = value.into();
            let entry = Entry {
                key,
                value,
                create_revision: revision,
                mod_revision: revision,
                version: 1,
                lease: None,
            };
            let receiver =
                known.apply(&Changes { revision, events: vec![Event::Put { entry, previous: None }] });
            receiver.into_iter().next().map(|change| match change {
                Change::Insert(_, endpoint) => endpoint.address,
                Change::Remove(_) => "removed".to_owned(),
            })
        };
        assert_eq!(put("nonsense"), None);
        assert_eq!(put(r#"{"Addr":"a:1"}"#).as_deref(), Some("a:1"));
        assert_eq!(put(r#"{"Op":0,"Addr":"a:1","Metadata":null}"#), None);
        assert_eq!(put("nonsense"), None);
        assert_eq!(put(r#"{"Addr":"a:2"}"#).as_deref(), Some("a:2"));
        let gone = Event::Delete { key: "s/a".into(), previous: None };
        let receiver = known.apply(&Changes { revision: Revision(2), events: vec![gone.clone(), gone] });
        assert!(matches!(receiver[..], [Change::Remove(_)]));
    }
}
