//! A proxy whose connections can be broken.

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicBool, AtomicUsize, Ordering},
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy},
    net::{TcpListener, TcpStream},
    sync::broadcast,
    task::JoinHandle,
};

/// A listener that forwards connections to a server.
pub(crate) struct Relay {
    address: String,
    state: Arc<State>,
    task: JoinHandle<()>,
}

struct State {
    server: Mutex<String>,
    /// Whether the next data from the server breaks the connection instead of being forwarded.
    lose: AtomicBool,
    lost: AtomicUsize,
    /// Whether new connections are closed immediately.
    refuse: AtomicBool,
    /// Whether the server's version is changed to etcd 3.4.
    old: AtomicBool,
    cut: broadcast::Sender<()>,
}

impl Relay {
    pub(crate) async fn to(server: &str) -> Relay {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let state = Arc::new(State {
            server: Mutex::new(server.to_owned()),
            lose: AtomicBool::new(false),
            lost: AtomicUsize::new(0),
            refuse: AtomicBool::new(false),
            old: AtomicBool::new(false),
            cut: broadcast::channel(1).0,
        });
        let shared = Arc::clone(&state);
        let task = tokio::spawn(async move {
            loop {
                let (client, _) = listener.accept().await.unwrap();
                if shared.refuse.load(Ordering::Relaxed) {
                    continue;
                }
                let server = shared.server.lock().unwrap().clone();
                let server = TcpStream::connect(&server).await.unwrap();
                tokio::spawn(pass(client, server, Arc::clone(&shared)));
            }
        });
        Relay { address, state, task }
    }

    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// Discards the next data from the server, and breaks its connection.
    pub(crate) fn lose_next_answer(&self) {
        self.state.lose.store(true, Ordering::Relaxed);
    }

    /// Number of lost replies.
    pub(crate) fn lost(&self) -> usize {
        self.state.lost.load(Ordering::Relaxed)
    }

    /// Breaks all connections. While `refuse` is set, also closes new ones.
    #[allow(dead_code, reason = "not all tests need it")]
    pub(crate) fn refuse(&self, refuse: bool) {
        self.state.refuse.store(refuse, Ordering::Relaxed);
        if refuse {
            self.cut();
        }
    }

    /// Breaks all connections, and forwards new ones to another server.
    pub(crate) fn switch_to(&self, server: &str) {
        server.clone_into(&mut self.state.server.lock().unwrap());
        self.cut();
    }

    /// Changes the server's version to etcd 3.4.
    #[allow(dead_code, reason = "not all tests need it")]
    pub(crate) fn make_old(&self) {
        self.state.old.store(true, Ordering::Relaxed);
    }

    /// Breaks all current connections.
    pub(crate) fn cut(&self) {
        // Fails if there are no connections.
        let _ = self.state.cut.send(());
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.task.abort();
        self.cut();
    }
}

async fn pass(client: TcpStream, server: TcpStream, state: Arc<State>) {
    let mut cut = state.cut.subscribe();
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_server, mut to_server) = server.into_split();
    let back = async {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(count @ 1..) = from_server.read(&mut buffer).await {
            if answers(&buffer[..count]) && state.lose.swap(false, Ordering::Relaxed) {
                state.lost.fetch_add(1, Ordering::Relaxed);
                return;
            }
            if state.old.load(Ordering::Relaxed) {
                make_old(&mut buffer[..count]);
            }
            if to_client.write_all(&buffer[..count]).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        _ = copy(&mut from_client, &mut to_server) => {}
        () = back => {}
        _ = cut.recv() => {}
    }
}

/// Replaces `3.7.1` with `3.4.1`.
fn make_old(bytes: &mut [u8]) {
    for at in 3..bytes.len() {
        if matches!(bytes[at - 3..=at], [b'3', b'.', b'0'..=b'9', b'.']) {
            bytes[at - 1] = b'4';
        }
    }
}

/// Whether complete HTTP/2 frames contain headers or data. Other frames only acknowledge the request.
fn answers(mut frames: &[u8]) -> bool {
    const HEAD: usize = 9;
    const DATA_AND_HEADERS: std::ops::RangeInclusive<u8> = 0..=1;
    while let [a, b, c, kind, ..] = *frames {
        if DATA_AND_HEADERS.contains(&kind) {
            return true;
        }
        let len = usize::from(a) << 16 | usize::from(b) << 8 | usize::from(c);
        frames = frames.get(HEAD + len..).unwrap_or_default();
    }
    false
}
