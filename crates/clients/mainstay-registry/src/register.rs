//! Registers the address of a service.

use std::time::Duration;

use mainstay_client::{Client, Error, Key, Session};
use tokio::{sync::oneshot, task::JoinHandle, time::sleep};

use crate::{Endpoint, Endpoints};

/// How long an address remains after its process has died or was disconnected.
const TTL: Duration = Duration::from_secs(10);
/// Pause before a lost address is registered again.
const AGAIN: Duration = Duration::from_millis(500);

/// A service that is offered by several processes.
#[derive(Clone, Debug)]
pub struct Service {
    client: Client,
    name: Key,
}

impl Service {
    /// The service with this name, such as `services/greeter`.
    #[must_use]
    pub fn new(client: &Client, name: impl Into<Key>) -> Service {
        Service { client: client.clone(), name: name.into() }
    }

    /// Registers an address until the returned `Registration` is dropped. If the address is lost, for example because
    /// the store was unreachable for a while, it is registered again.
    ///
    /// # Errors
    /// As for any write.
    pub async fn register(&self, endpoint: impl Into<Endpoint>) -> Result<Registration, Error> {
        let endpoint = endpoint.into();
        let offer = Offer {
            client: self.client.clone(),
            key: [&self.name[..], b"/", endpoint.address.as_bytes()].concat().into(),
            value: endpoint.to_json(),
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
    /// As for any write. If the write fails, the address expires after 10 seconds.
    pub async fn withdraw(self) -> Result<(), Error> {
        drop(self.stop);
        self.task.await.unwrap_or(Ok(()))
    }
}

struct Offer {
    client: Client,
    key: Key,
    value: String,
}

impl Offer {
    async fn make(&self) -> Result<Session, Error> {
        let session = self.client.session(TTL).await?;
        if let Err(error) = self.client.put(&self.key, &self.value).lease(&session).await {
            // The put may still arrive later. Revoking the lease first ensures that it then has no effect.
            session.close().await?;
            return Err(error);
        }
        Ok(session)
    }

    /// Keeps the address registered until the registration is dropped or withdrawn.
    async fn keep(self, mut session: Session, mut stopped: oneshot::Receiver<()>) -> Result<(), Error> {
        loop {
            tokio::select! {
                _ = &mut stopped => return session.close().await,
                () = session.lost() => {}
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
