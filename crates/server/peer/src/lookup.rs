//! DNS lookups, at most one at a time for each host. A lookup cannot be cancelled and blocks a thread until
//! the name server answers, so a host with a dead name server must not use up the threads that look up other
//! hosts.
//!
//! When a dead name server is tried before a working one, each lookup takes longer than callers wait for a
//! connection. Results are therefore kept for a short time, for callers that retry after a timeout.

use std::{
    collections::BTreeMap,
    future::Future,
    io,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use os::IgnorePoison;
use tokio::net::lookup_host;

/// A result is reused for this long after its lookup. A changed address is noticed after that.
const FRESH: Duration = Duration::from_secs(2);

/// Locked while the host is being looked up. Holds the last result.
type Lookup = tokio::sync::Mutex<Option<Found>>;

/// Lookups in progress and their results, by host. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lookups(Arc<Mutex<BTreeMap<String, Arc<Lookup>>>>);

#[derive(Debug)]
struct Found {
    addresses: Vec<SocketAddr>,
    /// The time when the lookup ended.
    at: Instant,
}

impl Lookups {
    /// Resolves a host.
    pub(crate) async fn find(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        if let Ok(address) = host.parse::<IpAddr>() {
            return Ok(vec![(address, port).into()]);
        }
        let target = (host.to_owned(), port);
        let lookup = async move { lookup_host(target).await.map(Iterator::collect) };
        let mut addresses = self.share(host, lookup).await?;
        // The cached addresses may have the port of another caller.
        for address in &mut addresses {
            address.set_port(port);
        }
        Ok(addresses)
    }

    /// Runs `lookup`, or reuses another caller's result if that lookup finished during this call or shortly before it.
    async fn share(
        &self,
        host: &str,
        lookup: impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static,
    ) -> io::Result<Vec<SocketAddr>> {
        let came = Instant::now();
        let mut last = self.lookup_of(host).lock_owned().await;
        if let Some(found) = last.as_ref().filter(|found| came < found.at + FRESH) {
            return Ok(found.addresses.clone());
        }
        // A spawned task continues, and keeps the lock, even when the caller has given up.
        let lookup = tokio::spawn(async move {
            let found = lookup.await;
            if let Ok(addresses) = &found {
                *last = Some(Found { addresses: addresses.clone(), at: Instant::now() });
            }
            found
        });
        lookup.await.map_err(io::Error::other)?
    }

    fn lookup_of(&self, host: &str) -> Arc<Lookup> {
        let mut lookups = self.0.lock().ignore_poison();
        Arc::clone(lookups.entry(host.to_owned()).or_default())
    }
}

#[cfg(test)]
mod tests {
    use tokio::{sync::oneshot, time::timeout};

    use super::*;

    #[tokio::test]
    async fn a_slow_lookup_delays_only_callers_of_the_same_name() {
        let lookups = Lookups::default();
        let held = lookups.lookup_of("localhost").lock_owned().await;
        let found = lookups.find("127.0.0.1", 1).await.unwrap();
        assert_eq!(found, ["127.0.0.1:1".parse().unwrap()]);
        assert!(timeout(Duration::from_millis(1), lookups.find("localhost", 1)).await.is_err());
        drop(held);
        assert!(lookups.find("localhost", 1).await.unwrap().iter().all(|found| found.port() == 1));
    }

    #[tokio::test]
    async fn a_late_result_is_kept_for_the_next_caller() {
        let lookups = Lookups::default();
        let (server, answer) = oneshot::channel::<Vec<SocketAddr>>();
        let slow = async move { answer.await.map_err(io::Error::other) };
        assert!(timeout(Duration::from_millis(1), lookups.share("name", slow)).await.is_err());
        server.send(vec!["127.0.0.1:1".parse().unwrap()]).unwrap();
        // The name cannot be resolved, so the result must come from the cache.
        let found = lookups.find("name", 2).await.unwrap();
        assert_eq!(found, ["127.0.0.1:2".parse().unwrap()]);
    }
}
