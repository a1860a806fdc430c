//! A client of one cluster.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use tokio::time::timeout;

use crate::{
    Error, Key, Settings,
    decide::retry::RetryLimits,
    engine::{Engine, Failed},
    identity::Identity,
    keys::join,
    net::{Pool, PoolOptions, Silence},
};

/// A client of one cluster. Clones are cheap and share connections.
#[derive(Clone, Debug)]
pub struct Client {
    pub(crate) inner: Arc<Engine>,
    /// The prefix that is added to each key.
    pub(crate) namespace: Bytes,
    pub(crate) timeout: Duration,
}

impl Client {
    /// Connects to the first endpoint that responds, and logs in if a user is set.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), mainstay_client::Error> {
    /// use mainstay_client::{Client, Settings};
    ///
    /// let simple = Client::connect("http://127.0.0.1:2379").await?;
    /// let other = Client::connect(Settings::new(["a.example:2379", "b.example:2379"]).login("app", "secret")).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// `Settings` or `Unauthenticated`, or `Unavailable` if no endpoint can be reached.
    pub async fn connect(settings: impl Into<Settings>) -> Result<Client, Error> {
        let settings = settings.into();
        if settings.endpoints.is_empty() {
            return Err(Error::Settings("there are no endpoints".to_owned()));
        }
        let pool_options = PoolOptions {
            secure: settings.tls.is_some(),
            endpoints: settings.endpoints,
            tls: settings.tls.unwrap_or_default(),
            silence: Silence::default(),
        };
        let pool = Pool::new(&pool_options).map_err(|error| Error::Settings(error.to_string()))?;
        let identity = Identity::new(settings.login);
        let engine = Engine::new(pool, identity, RetryLimits::ENDLESS);
        let client = Client { inner: Arc::new(engine), namespace: Bytes::new(), timeout: settings.timeout };
        let mut all = client.inner.pool.all();
        let connected = timeout(client.timeout, client.inner.pool.connection(&mut all)).await;
        let connected = connected.unwrap_or_else(|_| Err("no endpoint answers".to_owned()));
        let (at, _) = connected.map_err(|reason| Error::Unavailable { reason })?;
        client.inner.pool.prefer(at);
        client.log_in(0).await?;
        Ok(client)
    }

    /// The same client, limited to keys with a prefix. The prefix is added to each key that is sent, and
    /// removed from each key that is received. Namespaces can be nested.
    ///
    /// ```no_run
    /// # async fn example(client: mainstay_client::Client) -> Result<(), mainstay_client::Error> {
    /// let app = client.namespace("app/");
    /// app.put("name", "1").await?; // writes app/name
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn namespace(&self, prefix: impl Into<Key>) -> Client {
        Client { namespace: join(&self.namespace, &prefix.into().into_bytes()), ..self.clone() }
    }

    /// The same client with a different time limit for each call.
    #[must_use]
    pub fn timeout(&self, timeout: Duration) -> Client {
        Client { timeout, ..self.clone() }
    }

    /// Gets a new token, unless another call has already replaced token number `used`.
    pub(crate) async fn log_in(&self, used: u64) -> Result<(), Error> {
        let logged_in = timeout(self.timeout, self.inner.log_in(used)).await;
        Ok(logged_in
            .unwrap_or_else(|_| Err(Failed::TimeUp { last: self.inner.trouble(), in_doubt: false }))?)
    }
}
