//! The server of a member's API.

use std::{sync::Arc, time::Duration};

use serve::{Bound, Sockets, StartError};

use crate::{
    config::{Common, Config},
    member::MemberClient,
    metrics::Metrics,
    thread::Thread,
};

/// Why the server cannot start.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The bcrypt cost is out of range.
    #[error("bcrypt cost must be from 4 to 31")]
    BcryptCost,
    /// The network threads cannot be started.
    #[error(transparent)]
    Start(#[from] StartError),
}

/// Network threads that serve clients and other members.
pub struct Server {
    network: serve::Server,
    metrics: Arc<Metrics>,
}

/// Starts threads that serve connections to `sockets`. `make_member` is called once on each thread.
///
/// # Errors
/// Fails if a thread cannot be started. No thread is left running then.
pub fn serve(
    config: Config,
    sockets: Sockets,
    make_member: impl Fn() -> MemberClient + Send + Sync + 'static,
) -> Result<Server, ServeError> {
    serve_member(config, sockets, Arc::new(make_member))
}

/// Not generic, so that the server is compiled with this crate, and not with the crate that starts it.
fn serve_member(
    config: Config,
    sockets: Sockets,
    make_member: Arc<dyn Fn() -> MemberClient + Send + Sync>,
) -> Result<Server, ServeError> {
    if !(4..=31).contains(&config.bcrypt_cost) {
        return Err(ServeError::BcryptCost);
    }
    let metrics = Arc::new(Metrics::new(config.network_threads));
    let network = config.network();
    let common = Arc::new(Common::new(config, &metrics));
    let make_app = move |net: &_| Thread::new(make_member(), Arc::clone(&common), net);
    Ok(Server { network: serve::start(network, sockets, make_app)?, metrics })
}

impl Server {
    /// The actual addresses of the listeners, in the order of the configuration.
    pub fn addresses(&self) -> &[Bound] {
        self.network.addresses()
    }

    /// The counters of this server.
    pub fn metrics(&self) -> &Arc<Metrics> {
        &self.metrics
    }

    /// The number of connections of each thread.
    pub fn connections(&self) -> Vec<usize> {
        self.network.connections()
    }

    /// Whether a network thread has exited unexpectedly. The server then has to be stopped.
    pub fn has_ended(&self) -> bool {
        self.network.has_ended()
    }

    /// Stops the server. New connections and calls are refused, streams end, and calls may finish within
    /// `grace`; then everything is closed. Blocks until all threads have exited.
    pub fn shutdown(self, grace: Duration) {
        self.network.shutdown(grace);
    }
}
