//! Ends a connection: sends the client the reason, and delays clients that have misbehaved.

use std::{future::poll_fn, time::Duration};

use tokio::time::{Instant, sleep, timeout};

use crate::{
    config::Notice,
    driver::Verdict,
    link::Link,
    peer::Peer,
    thread::{Phase, Thread},
};

/// Timeout for sending the last bytes of a connection.
const FAREWELL_TIMEOUT: Duration = Duration::from_secs(1);

/// Ends a connection whose driver has stopped.
pub(crate) async fn end<T>(thread: &Thread, peer: &Peer, mut link: Link<T>, verdict: Verdict) {
    if let Some(text) = goaway_text(verdict) {
        link.frames.send_away(http2::Code::ENHANCE_YOUR_CALM, text);
    }
    if verdict == Verdict::Evicted {
        // The memory is needed now, so the reason is sent only if the socket takes it at once.
        let _ = poll_fn(|cx| std::task::Poll::Ready(link.poll_drain(cx))).await;
        return;
    }
    if verdict == Verdict::Closed {
        // The connection ends in any case, so errors and timeouts are ignored.
        let _ = timeout(FAREWELL_TIMEOUT, poll_fn(|cx| link.poll_drain(cx))).await;
        return;
    }
    if verdict == Verdict::Left {
        let farewell = async {
            if poll_fn(|cx| link.poll_shutdown(cx)).await.is_ok() {
                poll_fn(|cx| link.poll_end(cx)).await;
            }
        };
        // The timeout is for clients that keep their side open.
        let _ = timeout(FAREWELL_TIMEOUT, farewell).await;
        return;
    }
    let penalty = thread.common.offenders.offence(&peer.remote, Instant::now());
    if penalty.offences.is_power_of_two() {
        // There may be many offences, so only the 1st, 2nd, 4th, 8th and so on are logged.
        (thread.common.notify)(Notice::Rejected {
            traffic: peer.traffic,
            remote: peer.remote.to_string(),
            error: format!(
                "{} (violation {} from this address)",
                goaway_text(verdict).unwrap_or(BROKEN),
                penalty.offences
            ),
        });
    }
    // Closes only our side at first. If the socket were closed while the client still sends, the kernel would
    // reset the connection, and the client might not receive the reason.
    let _ = timeout(FAREWELL_TIMEOUT, poll_fn(|cx| link.poll_shutdown(cx))).await;
    if let Some((time, held)) = penalty.hold {
        let mut phase = thread.phase.clone();
        tokio::select! {
            () = sleep(time) => {}
            // An error means that the server has stopped.
            _ = phase.wait_for(|phase| *phase >= Phase::Draining) => {}
        }
        drop(held);
    }
}

/// Log text for a connection that breaks the protocol.
const BROKEN: &str = "malformed HTTP/2 frames";

/// The reason for the GOAWAY frame; `None` if no further frame is needed.
fn goaway_text(verdict: Verdict) -> Option<&'static str> {
    match verdict {
        Verdict::Closed | Verdict::Left | Verdict::Broken => None,
        // gRPC clients know this text, and ping less often afterwards.
        Verdict::TooManyPings => Some("too_many_pings"),
        Verdict::Evicted => Some("the server is short of memory, and this connection has stalled"),
        Verdict::Flood => Some("too many control frames"),
    }
}
