//! Calls webhooks over HTTPS. The address and the timeout come from the object that configures the webhook.

mod connection;
mod endpoint;
pub mod service;

use std::{
    collections::BTreeMap,
    future::{Future, poll_fn},
    sync::{Arc, Mutex, PoisonError},
    task::Poll,
    time::Duration,
};

use http::{Request, header};
use kube_model::webhook::Address;
use kube_model::{footprint, json, object::DEPTH_MAX};
use rustls::ClientConfig;
use serde_json::Value;
use tokio::time::timeout;

use self::connection::exchange;
pub use self::connection::{Stream, Trust, connect};
pub(crate) use self::endpoint::Endpoint;
use crate::cluster::Cluster;

/// Maximum number of cached TLS configurations.
const TRUSTED_MAX: usize = 64;
const AGENT: &str = "kube-apiserver-admission";

/// Opens connections to webhooks.
#[derive(Debug, Default)]
pub struct Outbound {
    /// TLS configurations, keyed by CA bundle (PEM). They are cached because reading the system's CAs is slow, and so
    /// that TLS sessions can be resumed.
    trusted: Mutex<BTreeMap<Vec<u8>, Arc<ClientConfig>>>,
}

impl Outbound {
    /// Sends a review to a webhook, and returns the response.
    ///
    /// # Errors
    /// Says why the call failed. Errors that clients recognize use the same text as Kubernetes.
    pub async fn ask(
        &self,
        cluster: &dyn Cluster,
        address: &Address,
        question: &Value,
        time: Duration,
    ) -> Result<Value, String> {
        let url = address.url()?;
        let path = format!("{}?timeout={}s", url.path, time.as_secs());
        let exchange = async {
            let (host, port) = match address {
                Address::Service(wanted, _) => {
                    service::find(cluster, wanted).map_err(|missing| missing.why)?
                }
                Address::Url(..) => (url.host.clone(), url.port),
            };
            let stream = connect(&host, port, Some((self.config(address.authorities())?, &url.host))).await?;
            let request =
                Request::post(&path).header(header::HOST, url.authority()).header(header::USER_AGENT, AGENT);
            exchange(stream, request, Some(question)).await
        };
        let answer =
            timeout(time, exchange).await.unwrap_or_else(|_| Err("context deadline exceeded".to_owned()));
        let bytes = answer.map_err(|why| format!("Post \"https://{}{path}\": {why}", url.authority()))?;
        parse_answer(&bytes).map_err(|why| format!("the response is not JSON: {why}"))
    }

    /// The TLS configuration that trusts these CAs, or the system's CAs if none are given.
    fn config(&self, authorities: &[u8]) -> Result<Arc<ClientConfig>, String> {
        let known = || self.trusted.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(config) = known().get(authorities) {
            return Ok(Arc::clone(config));
        }
        let config = Trust::Pem(authorities).config(None)?;
        let mut known = known();
        if known.len() >= TRUSTED_MAX {
            known.clear();
        }
        known.insert(authorities.to_owned(), Arc::clone(&config));
        Ok(config)
    }
}

/// Runs several futures concurrently, and returns their results in the same order.
pub async fn concurrently<T, W: Future<Output = T>>(work: impl IntoIterator<Item = W>) -> Vec<T> {
    let mut running: Vec<_> = work.into_iter().map(|work| (Box::pin(work), None)).collect();
    poll_fn(|cx| {
        let mut waits = false;
        for (work, done) in running.iter_mut().filter(|(_, done)| done.is_none()) {
            match work.as_mut().poll(cx) {
                Poll::Ready(value) => *done = Some(value),
                Poll::Pending => waits = true,
            }
        }
        if waits { Poll::Pending } else { Poll::Ready(()) }
    })
    .await;
    running.into_iter().filter_map(|(_, done)| done).collect()
}

/// Parses what a webhook has sent. It can contain objects, a few levels down.
pub(crate) fn parse_answer(bytes: &[u8]) -> Result<Value, String> {
    const MEMORY_MAX: usize = 256 << 20;
    if footprint::of_json(bytes, json::Shape::Any) > MEMORY_MAX {
        return Err(format!("it would take more than {} MiB of memory", MEMORY_MAX >> 20));
    }
    json::value(bytes, DEPTH_MAX + 3)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn authorities_are_pem() {
        let outbound = Outbound::default();
        assert!(outbound.config(b"\n").unwrap_err().contains("unable to parse bytes as PEM block"));
        let own = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let pem = own.cert.pem().into_bytes();
        let first = outbound.config(&pem).unwrap();
        assert!(Arc::ptr_eq(&first, &outbound.config(&pem).unwrap()));
    }

    #[tokio::test]
    async fn futures_run_concurrently() {
        let barrier = tokio::sync::Barrier::new(3);
        let wait = |number: usize| {
            let barrier = &barrier;
            async move {
                barrier.wait().await;
                number
            }
        };
        assert_eq!(concurrently((0..3).map(wait)).await, [0, 1, 2]);
    }
}
