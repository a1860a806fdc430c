//! Registers the address of a service.

use std::time::Duration;

use mainstay_client::{Client, Error, Event, Key, Session};
use tokio::{sync::oneshot, task::JoinHandle, time::sleep};

use crate::{Endpoint, Endpoints};

/// The default of [`Service::ttl`].
const TTL: Duration = Duration::from_secs(10);
/// Pause before a lost address is registered again.
const AGAIN: Duration = Duration::from_millis(500);

/// A service that is offered by several processes.
#[derive(Clone, Debug)]
pub struct Service {
    client: Client,
    name: Key,
    ttl: Duration,
}

impl Service {
    /// The service with this name, such as `services/greeter`.
    #[must_use]
    pub fn new(client: &Client, name: impl Into<Key>) -> Service {
        Service { client: client.clone(), name: name.into(), ttl: TTL }
    }

    /// Sets how long a registered address remains after its process has died or was disconnected; the default is 10
    /// seconds. The store raises a value below its minimum, which is usually 2 seconds.
    ///
    /// ```no_run
    /// # async fn example(client: mainstay_client::Client) -> Result<(), mainstay_client::Error> {
    /// let greeter = mainstay_registry::Service::new(&client, "services/greeter");
    /// let registration = greeter.ttl(std::time::Duration::from_secs(3)).register("10.0.0.7:80").await?;
    /// # registration.withdraw().await
    /// # }
    /// ```
    #[must_use]
    pub fn ttl(self, ttl: Duration) -> Service {
        Service { ttl, ..self }
    }

    /// Registers an address until the returned `Registration` is dropped. If the address is lost, for example because
    /// the store was unreachable for a while or its key was deleted, it is registered again. A later registration of
    /// the same address replaces this one, until that one ends.
    ///
    /// # Errors
    /// As for any write.
    pub async fn register(&self, endpoint: impl Into<Endpoint>) -> Result<Registration, Error> {
        let endpoint = endpoint.into();
        let offer = Offer {
            client: self.client.clone(),
            key: [&self.name[..], b"/", endpoint.address.as_bytes()].concat().into(),
            value: endpoint.to_json(),
            ttl: self.ttl,
        };
        let session = offer.make().await?;
        let (stop, stopped) = oneshot::channel();
        let key = offer.key.clone();
        let task = tokio::spawn(offer.keep(session, stopped));
        Ok(Registration { key, stop, task })
    }

    /// Follows the addresses of the service.
    ///
    /// # Errors
    /// Fails for the same reasons as a list or a watch.
    pub async fn follow(&self) -> Result<Endpoints, Error> {
        Endpoints::open(&self.client, [&self.name[..], b"/"].concat().into()).await
    }
}

/// A registered address, created by [`Service::register`]. Dropping it removes the address in the background.
#[derive(Debug)]
pub struct Registration {
    key: Key,
    /// Dropped to end the registration.
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<(), Error>>,
}

impl Registration {
    /// The key of the address.
    #[must_use]
    pub fn key(&self) -> &Key {
        &self.key
    }

    /// Removes the address, and waits for the result. After that, new clients no longer use the address.
    ///
    /// # Errors
    /// As for any write. If the write fails, the address expires after its [TTL](Service::ttl).
    pub async fn withdraw(self) -> Result<(), Error> {
        drop(self.stop);
        self.task.await.unwrap_or(Ok(()))
    }
}

struct Offer {
    client: Client,
    key: Key,
    value: String,
    ttl: Duration,
}

impl Offer {
    async fn make(&self) -> Result<Session, Error> {
        let session = self.client.session(self.ttl).await?;
        if let Err(error) = self.client.put(&self.key, &self.value).lease(&session).await {
            // The put may still arrive later. Revoking the lease first ensures that it then has no effect.
            session.close().await?;
            return Err(error);
        }
        Ok(session)
    }

    /// Waits until the key does not exist. A key that another registration has overwritten is left alone, or the two
    /// would overwrite each other forever.
    async fn missing(&self) {
        loop {
            match self.deleted().await {
                Ok(()) => return,
                Err(Error::Compacted { .. } | Error::Unavailable { .. }) => sleep(AGAIN).await,
                // The user may only have the permission to write.
                Err(_) => sleep(self.ttl.max(AGAIN)).await,
            }
        }
    }

    async fn deleted(&self) -> Result<(), Error> {
        let list = self.client.range(&self.key).await?;
        let Some(entry) = list.entries.first() else { return Ok(()) };
        let mut watch = self.client.watch(&self.key).after(list.revision, Some(entry)).await?;
        while !matches!(watch.next().await?.events.last(), Some(Event::Delete { .. })) {}
        Ok(())
    }

    /// Keeps the address registered until the registration is dropped or withdrawn.
    async fn keep(self, mut session: Session, mut stopped: oneshot::Receiver<()>) -> Result<(), Error> {
        loop {
            tokio::select! {
                _ = &mut stopped => return session.close().await,
                () = session.lost() => {}
                () = self.missing() => {}
            }
            // `make` is not interrupted when the registration ends: its write cannot be cancelled, and the
            // address of the lost session may still exist.
            session = loop {
                match self.make().await {
                    Ok(session) => break session,
                    Err(error) => tokio::select! {
                        _ = &mut stopped => return Err(error),
                        () = sleep(AGAIN) => {}
                    },
                }
            };
        }
    }
}
