//! Asks other members for their server version, from which the leader determines the cluster version
//! (upstream: server/etcdserver/cluster_util.go).

use std::{io, sync::Arc, time::Duration};

use http::{Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use telemetry::log;
use tokio::time::{sleep, timeout};

use crate::{
    READ_TIMEOUT,
    dial::{Dialer, Link},
    peer::Peer,
    pipeline::body_of,
    urls::Url,
};

/// Pause between two requests to a member that responds.
const KNOWN_INTERVAL: Duration = Duration::from_secs(5);
/// Pause between two requests to a member that does not respond.
const UNKNOWN_INTERVAL: Duration = Duration::from_millis(500);
const ANSWER_BYTES_MAX: usize = 4 << 10;

/// Asks continuously, and switches to the next URL after a failure.
pub(crate) async fn run(dialer: Dialer, urls: Vec<Url>, peer: Arc<Peer>) {
    let mut pinned = 0;
    let mut link = None;
    let mut failures = 0u32;
    loop {
        let answer = match timeout(READ_TIMEOUT, ask(&dialer, &mut link, &urls[pinned])).await {
            Ok(answer) => answer,
            Err(_) => Err(io::ErrorKind::TimedOut.into()),
        };
        let pause = match answer {
            Ok(version) => {
                failures = 0;
                peer.status.set_version(Some(version));
                KNOWN_INTERVAL
            }
            Err(error) => {
                failures += 1;
                // Logged once when a member stops answering, not for each attempt.
                if failures == 1 {
                    log!(Warn, "failed to get version", "remote-member-id" => peer.id.to_string(),
                        "error" => error.to_string());
                }
                peer.status.set_version(None);
                pinned = (pinned + 1) % urls.len();
                link = None;
                UNKNOWN_INTERVAL
            }
        };
        sleep(pause).await;
    }
}

async fn ask(dialer: &Dialer, link: &mut Option<Link>, url: &Url) -> io::Result<String> {
    let request = Request::get("/version").body(body_of("")).map_err(io::Error::other)?;
    let response = dialer.request(link, url, request).await?;
    if response.status() != StatusCode::OK {
        return Err(io::Error::other(format!("unexpected status {} from {url}/version", response.status())));
    }
    let body = Limited::new(response.into_body(), ANSWER_BYTES_MAX).collect().await;
    let body = body.map_err(io::Error::other)?.to_bytes();
    let value: serde_json::Value = serde_json::from_slice(&body)?;
    let version = value["etcdserver"].as_str().map(str::to_owned);
    version.ok_or_else(|| io::Error::other("the answer has no version"))
}
