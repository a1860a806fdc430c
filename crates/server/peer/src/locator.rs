//! Asks another member for its [`Announcement`], and measures the round trip of that request. etcd and earlier releases
//! answer "not found", which takes a round trip too.

use std::{io, sync::Arc, time::Duration};

use http::{Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use routes::Route;
use tokio::time::{Instant, sleep, timeout};
use types::ClusterId;

use crate::{
    READ_TIMEOUT,
    announcement::Announcement,
    compat,
    dial::{Dialer, Link},
    founding,
    peer::Peer,
    pipeline::body_of,
    urls::Url,
};

/// The first pause after a member has connected. It doubles up to [`INTERVAL`], so a new member is ranked quickly.
const FIRST_INTERVAL: Duration = Duration::from_millis(20);
/// The usual pause between two requests. It is shorter than the timeout for idle connections.
const INTERVAL: Duration = Duration::from_secs(2);
/// Pause between two checks whether a member is connected again.
const ABSENT_INTERVAL: Duration = Duration::from_millis(50);
const ANSWER_BYTES_MAX: usize = 4 << 10;

/// Asks while the member is connected, and switches to the next URL after a failure.
pub(crate) async fn run(dialer: Dialer, urls: Vec<Url>, peer: Arc<Peer>, cluster: ClusterId) {
    let mut pinned = 0;
    let mut link = None;
    let mut connected_since = None;
    let mut pause = FIRST_INTERVAL;
    loop {
        let Some(since) = peer.status.active_since() else {
            sleep(ABSENT_INTERVAL).await;
            continue;
        };
        if connected_since.replace(since) != Some(since) {
            pause = FIRST_INTERVAL;
        }
        let begun = Instant::now();
        if let Ok(Ok(announcement)) =
            timeout(READ_TIMEOUT, ask(&dialer, &mut link, &urls[pinned], &peer, cluster)).await
        {
            let mut location = peer.status.location();
            location.measured(begun.elapsed());
            location.announcement = announcement;
        } else {
            // The stream readers log why a member cannot be reached.
            pinned = (pinned + 1) % urls.len();
            link = None;
        }
        sleep(pause).await;
        pause = INTERVAL.min(2 * pause);
    }
}

async fn ask(
    dialer: &Dialer,
    link: &mut Option<Link>,
    url: &Url,
    peer: &Peer,
    cluster: ClusterId,
) -> io::Result<Option<Announcement>> {
    let request = Request::get(Route::Standing.path()).body(body_of("")).map_err(io::Error::other)?;
    let asked_at = std::time::Instant::now();
    let (head, body) = dialer.request(link, url, request).await?.into_parts();
    // Another cluster may have taken over the address.
    let is_ours = compat::parse_id(compat::text(&head.headers, compat::CLUSTER_ID)) == Some(cluster.0);
    peer.status.set_founding(founding::claim_in(&head.headers).filter(|_| is_ours), asked_at);
    let body = Limited::new(body, ANSWER_BYTES_MAX).collect().await.map_err(io::Error::other)?.to_bytes();
    match head.status {
        StatusCode::OK => Ok(Announcement::decode(&body)),
        StatusCode::NOT_FOUND => Ok(None),
        status => Err(io::Error::other(format!("unexpected status {status} from {url}"))),
    }
}
