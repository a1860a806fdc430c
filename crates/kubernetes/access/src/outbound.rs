//! Calls webhooks over HTTPS. The address and the timeout come from the object that configures the webhook.

mod service;

use std::{
    collections::BTreeMap,
    future::{Future, poll_fn},
    sync::{Arc, Mutex, PoisonError},
    task::Poll,
    time::Duration,
};

use bytes::Bytes;
use http::{Request, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use kube_model::webhook::{Address, Url};
use rustls::{
    ClientConfig,
    pki_types::{CertificateDer, ServerName, pem::PemObject},
};
use serde_json::Value;
use tls::Verifier;
use tokio::{net::TcpStream, task::AbortHandle, time::timeout};
use tokio_rustls::TlsConnector;

use crate::cluster::Cluster;

/// Largest response of a webhook, in bytes. It can contain a whole object in base64, or a page of converted
/// objects.
const ANSWER_MAX: usize = 32 << 20;
/// Longest error text of a webhook that is reported, in characters.
const REFUSAL_MAX: usize = 1 << 10;
/// Maximum number of cached TLS configurations.
const TRUSTED_MAX: usize = 64;
const AGENT: &str = "kube-apiserver-admission";
/// Opens connections to webhooks.
#[derive(Debug, Default)]
pub struct Outbound {
    /// TLS configurations by certificate authorities (PEM). They are cached because it takes a while to read
    /// the system's authorities, and so that TLS sessions can be resumed.
    trusted: Mutex<BTreeMap<Vec<u8>, Arc<ClientConfig>>>,
}

/// The task that drives a connection. It is aborted when the request ends.
struct Driver(AbortHandle);

impl Drop for Driver {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Outbound {
    /// Sends a review to a webhook, and returns the response.
    ///
    /// # Errors
    /// Why there is no response. Errors that clients know have the text of Kubernetes.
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
                Address::Service(wanted, _) => service::find(cluster, wanted)?,
                Address::Url(..) => (url.host.clone(), url.port),
            };
            exchange(self.config(address.authorities())?, (&host, port), &url, &path, question.to_string())
                .await
        };
        let answer =
            timeout(time, exchange).await.unwrap_or_else(|_| Err("context deadline exceeded".to_owned()));
        let bytes = answer.map_err(|why| format!("Post \"https://{}{path}\": {why}", url.authority()))?;
        serde_json::from_slice(&bytes).map_err(|error| format!("the response is not JSON: {error}"))
    }
}

async fn exchange(
    config: Arc<ClientConfig>,
    (host, port): (&str, u16),
    url: &Url,
    path: &str,
    question: String,
) -> Result<Bytes, String> {
    let stream = TcpStream::connect((host, port)).await.map_err(|error| match error.kind() {
        std::io::ErrorKind::ConnectionRefused => {
            format!("dial tcp {host}:{port}: connect: connection refused")
        }
        _ => format!("dial tcp {host}:{port}: {error}"),
    })?;
    let text = |error: hyper::Error| error.to_string();
    let name = ServerName::try_from(url.host.clone()).map_err(|error| error.to_string())?;
    let stream = TlsConnector::from(config).connect(name, stream).await;
    let stream = stream.map_err(|error| format!("tls: {}", tls::explain(&error)))?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(text)?;
    // The request itself reports a failed connection.
    let _driver = Driver(tokio::spawn(async move { drop(connection.await) }).abort_handle());
    let request = Request::post(path)
        .header(header::HOST, url.authority())
        .header(header::CONTENT_TYPE, "application/json")
        .header(header::ACCEPT, "application/json, */*")
        .header(header::USER_AGENT, AGENT)
        .body(Full::new(Bytes::from(question)))
        .map_err(|error| error.to_string())?;
    let response = sender.send_request(request).await.map_err(text)?;
    let status = response.status();
    let body = Limited::new(response.into_body(), ANSWER_MAX).collect().await;
    let body = body.map_err(|error| format!("the answer cannot be read: {error}"))?.to_bytes();
    // Redirects are errors, too: they would lead to an address that is not in the configuration.
    if status.is_success() {
        return Ok(body);
    }
    let said: String = String::from_utf8_lossy(&body).chars().take(REFUSAL_MAX).collect();
    Err(format!("the webhook answered {status}: {}", said.trim()))
}

impl Outbound {
    /// The TLS configuration that trusts these authorities, or those of the system if there are none.
    fn config(&self, authorities: &[u8]) -> Result<Arc<ClientConfig>, String> {
        let known = || self.trusted.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(config) = known().get(authorities) {
            return Ok(Arc::clone(config));
        }
        let builder = ClientConfig::builder_with_provider(Arc::new(tls::provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?;
        let verifier = Arc::new(verifier(authorities)?);
        let config = builder.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth();
        let config = Arc::new(config);
        let mut known = known();
        if known.len() >= TRUSTED_MAX {
            known.clear();
        }
        known.insert(authorities.to_owned(), Arc::clone(&config));
        Ok(config)
    }
}

fn verifier(authorities: &[u8]) -> Result<Verifier, String> {
    if authorities.is_empty() {
        return Ok(Verifier::of_the_machine(tls::CertNames::default()));
    }
    let wrong = "unable to load root certificates: unable to parse bytes as PEM block";
    let certificates: Vec<CertificateDer<'static>> =
        CertificateDer::pem_slice_iter(authorities).filter_map(Result::ok).collect();
    if certificates.is_empty() {
        return Err(wrong.to_owned());
    }
    Verifier::new(certificates, &[], tls::CertNames::default()).map_err(|error| format!("{wrong}: {error}"))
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
