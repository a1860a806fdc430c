//! Serves one connection: detects its protocol, then answers its requests.

use std::{cell::Cell, future::poll_fn, rc::Rc, sync::Arc, task::Poll, time::Duration};

use bytes::BytesMut;
use http2::PREFACE;
use telemetry::log;
use tokio::{
    io::AsyncReadExt,
    time::{Instant, timeout},
};

use crate::{
    acceptor::{Acceptor, HANDSHAKE_TIMEOUT, Identity},
    app::App,
    calls::HandOver,
    close,
    config::{Notice, Traffic},
    driver::{Driver, Verdict},
    frame_police::FramePolice,
    head, http1, http2_page, idle,
    link::Link,
    peer::Peer,
    thread::Thread,
    wire::{Rewound, Socket},
};

/// Timeout for the first bytes, which show the protocol. Load balancers and browsers connect before they have
/// a request, and people type requests by hand; etcd waits for them without a limit. A silent connection only
/// takes up one slot of [`crate::Limits::connections_max`], like any idle connection.
const FIRST_BYTES_TIMEOUT: Duration = Duration::from_secs(60);
/// Flow-control window of a stream, in bytes: how much of a request may arrive before its handler reads it.
const STREAM_WINDOW: u32 = 256 << 10;
/// Flow-control window of a connection, in bytes. All its requests share it.
///
/// In the worst case, a client opens the maximum number of streams with the longest headers, and reads nothing. It then
/// occupies about 2.5 MiB per connection: this window, 512 KiB of replies (after which the server stops reading), 80
/// KiB of an unfinished header block, eight cached header blocks, and one page. All other memory of its requests and
/// replies is charged to the budget that all clients share ([`crate::Limits::bytes_in_flight_max`]).
const CONNECTION_WINDOW: u32 = 1 << 20;

/// An accepted connection.
pub(crate) struct Incoming {
    pub(crate) socket: Socket,
    pub(crate) remote: String,
    pub(crate) traffic: Traffic,
    /// Present when the listener uses TLS.
    pub(crate) tls: Option<Arc<Acceptor>>,
    /// Whether the listener also serves clients without TLS. The first byte tells them apart.
    pub(crate) mixed: bool,
    /// See [`crate::Sockets::for_pages`].
    pub(crate) pages_only: bool,
    /// Set once a request has been authenticated.
    pub(crate) has_login: Rc<Cell<bool>>,
}

/// Serves a connection until it ends.
pub(crate) async fn serve<A: App>(thread: Rc<Thread>, app: Rc<A>, incoming: Incoming) {
    let Incoming { socket, remote, traffic, tls, mixed, pages_only, has_login } = incoming;
    let tls = match tls {
        Some(tls) if mixed => {
            match until_stop(&thread, timeout(FIRST_BYTES_TIMEOUT, socket.begins_tls())).await {
                Some(Ok(Ok(begins))) => begins.then_some(tls),
                // The client sent nothing, or is gone.
                Some(Ok(Err(_)) | Err(_)) | None => return,
            }
        }
        tls => tls,
    };
    let secure = tls.is_some();
    let local = socket.local_address();
    let (socket, identity) = match handshake(&thread, socket, &remote, tls, pages_only).await {
        Ok(Some(done)) => done,
        Ok(None) => {
            return log!(Debug, "a connection has ended before its first byte", "remote-addr" => remote);
        }
        Err(error) => {
            return (thread.common.notify)(Notice::Rejected { traffic, remote, error });
        }
    };
    if traffic == Traffic::Peer {
        // Members always read, so a connection whose data stays unacknowledged is dead.
        socket.demand_acknowledgement(thread.common.keepalive);
    }
    let Identity { common_name, certificate, counted: _counted, is_member, credential, standing } = identity;
    let peer = Rc::new(Peer {
        common_name,
        certificate,
        is_member,
        credential,
        secure,
        traffic,
        remote: remote.into(),
        local,
        must_reconnect: false.into(),
        has_login,
    });
    let remote = Rc::clone(&peer.remote);
    let served = std::pin::pin!(answer(Rc::clone(&thread), app, peer, socket, pages_only));
    let Some(mut standing) = standing else { return served.await };
    if let Some(why) = standing.guard(served).await {
        (thread.common.notify)(Notice::Rejected { traffic, remote: remote.to_string(), error: why.into() });
    }
}

async fn answer<A: App>(thread: Rc<Thread>, app: Rc<A>, peer: Rc<Peer>, socket: Socket, pages_only: bool) {
    let Some(Some((stream, is_http2))) = until_stop(&thread, sniff(socket, FIRST_BYTES_TIMEOUT)).await else {
        return;
    };
    match (is_http2, peer.traffic) {
        // Only a client that offers no protocol in its TLS handshake gets here; see `held`.
        (true, _) if pages_only => {}
        // Web pages use HTTP/2 only where ALPN can select it.
        (true, Traffic::Http | Traffic::Metrics) if !peer.secure => {}
        (true, Traffic::Peer) | (false, Traffic::Grpc) => {}
        (true, _) => serve_http2(thread, app, peer, stream.into_socket()).await,
        (false, _) => http1::serve(thread, app, peer, stream).await,
    }
}

/// Returns `None` if the server stops before `work` is done, so that silent clients do not delay the stop.
async fn until_stop<T>(thread: &Thread, work: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        // Polls `work` first, so that data which has already arrived is still answered.
        biased;
        done = work => Some(done),
        () = thread.draining() => None,
    }
}

/// `None` if the client has left without sending anything, as the checks of load balancers do.
async fn handshake(
    thread: &Thread,
    socket: Socket,
    remote: &str,
    tls: Option<Arc<Acceptor>>,
    pages_only: bool,
) -> Result<Option<(Socket, Identity)>, String> {
    let Some(acceptor) = tls else {
        return Ok(Some((socket, Identity::default())));
    };
    let begun = Instant::now();
    // The handshake below reports a client that stays silent.
    if let Ok(Err(_)) = timeout(HANDSHAKE_TIMEOUT, socket.begins_tls()).await {
        return Ok(None);
    }
    let time_limit = HANDSHAKE_TIMEOUT.saturating_sub(begun.elapsed());
    thread.handshake_permit().await;
    macro_rules! accept {
        ($stream:expr, $secured:ident) => {{
            let (result, reload_error) = acceptor.accept($stream, remote, time_limit, pages_only).await;
            if let Some(error) = reload_error {
                (thread.common.notify)(Notice::TlsReloadFailed { error });
            }
            let (stream, identity) = result.map_err(|error| error.to_string())?;
            Ok(Some((Socket::$secured(Box::new(stream)), identity)))
        }};
    }
    match socket {
        Socket::Tcp(stream) => accept!(stream, TlsTcp),
        Socket::Unix(stream) => accept!(stream, TlsUnix),
        secured @ (Socket::TlsTcp(_) | Socket::TlsUnix(_)) => Ok(Some((secured, Identity::default()))),
    }
}

/// Whether the client's first bytes are the HTTP/2 preface; `None` if too few bytes arrive within `timeout`.
async fn sniff(mut socket: Socket, timeout: Duration) -> Option<(Rewound, bool)> {
    let deadline = Instant::now() + timeout;
    let mut seen = BytesMut::with_capacity(PREFACE.len());
    while seen.len() < PREFACE.len() && PREFACE.starts_with(&seen) {
        let read = tokio::time::timeout_at(deadline, socket.read_buf(&mut seen)).await.ok()?.ok()?;
        if read == 0 {
            return None;
        }
    }
    let is_http2 = seen.starts_with(PREFACE);
    Some((Rewound::new(seen.freeze(), socket), is_http2))
}

async fn serve_http2<A: App>(thread: Rc<Thread>, app: Rc<A>, peer: Rc<Peer>, socket: Socket) {
    let limits = &thread.common.limits;
    let frames = http2::Connection::new(http2::Limits {
        stream_window: STREAM_WINDOW,
        connection_window: CONNECTION_WINDOW,
        header_bytes_max: limits.header_bytes_max,
        streams_max: limits.streams_max,
    });
    let grpc_only = !peer.secure || peer.traffic == Traffic::Grpc;
    if grpc_only {
        // The timeout for unacknowledged data is only set for gRPC, because readers of web pages may pause, as in `curl
        // | less`.
        socket.demand_acknowledgement(thread.common.keepalive);
    }
    let open_pages = Rc::new(());
    let timeout = limits.reader_timeout;
    let takes_calls = !matches!(peer.traffic, Traffic::Metrics | Traffic::Http);
    let is_call = |request: &http2::Request<A::Note>| {
        takes_calls && (grpc_only || head::wants_grpc(&request.head.parts.headers))
    };
    let thread_of = &thread;
    let app_of = &app;
    let peer_of = &peer;
    let open_pages = &open_pages;
    let (begun, ended) = (&Cell::new(0_u64), &Cell::new(0_u64));
    let hire = |hand_over: Rc<HandOver<http2::Request<A::Note>>>| async move {
        loop {
            let (request, is_call) = hand_over.next(is_call).await;
            let thread = Rc::clone(thread_of);
            let app = Rc::clone(app_of);
            let peer = Rc::clone(peer_of);
            if is_call {
                app.call(thread, peer, request).await;
            } else {
                let memory = http2_page::Memory::new(&thread.share, open_pages);
                begun.set(begun.get() + 1);
                // Boxed, because the future for a page would otherwise enlarge the future of every gRPC call.
                Box::pin(http2_page::serve(app, peer, request, timeout, memory)).await;
                ended.set(ended.get() + 1);
            }
        }
    };
    let credit = thread.common.offenders.credit(&peer.remote, Instant::now());
    let mut driver = Driver::new(
        Link::new(frames, socket),
        hire,
        Rc::clone(&thread),
        grpc_only,
        FramePolice::new(credit, Instant::now()),
    );
    let mut idleness = limits.idle_timeout.map(|timeout| {
        let requests = || (begun == ended).then(|| begun.get());
        Box::pin(async move {
            idle::elapsed(Some(timeout), requests).await;
            peer_of.ask_to_reconnect();
            idle::elapsed(Some(timeout / 10), requests).await;
        })
    });
    let verdict = poll_fn(|cx| {
        let polled = driver.poll(cx);
        if polled.is_pending()
            && idleness.as_mut().is_some_and(|idleness| idleness.as_mut().poll(cx).is_ready())
        {
            return Poll::Ready(Verdict::Closed);
        }
        if peer.must_reconnect.take() {
            driver.leave(cx);
        }
        polled
    })
    .await;
    close::end(&thread, &peer, driver.into_link(), verdict).await;
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::AsyncWriteExt,
        net::{TcpListener, TcpStream},
    };

    use super::*;

    #[tokio::test]
    async fn half_a_preface_is_not_waited_for_forever() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let cases: [(&[u8], Duration, Option<bool>); 3] = [
            (&PREFACE[..10], Duration::from_millis(5), None),
            (PREFACE, Duration::from_secs(60), Some(true)),
            (b"GET /", Duration::from_secs(60), Some(false)),
        ];
        for (sent, timeout, expected) in cases {
            let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            client.write_all(sent).await.unwrap();
            let socket = Socket::Tcp(listener.accept().await.unwrap().0);
            assert_eq!(sniff(socket, timeout).await.map(|(_, is_http2)| is_http2), expected);
        }
    }
}
