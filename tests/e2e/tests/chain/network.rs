//! Interruptible connections between members, and from clients to members. Data sent during an interruption
//! is delayed until the connection works again.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard},
};

use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::watch,
};

pub(crate) const MEMBERS: usize = 3;
/// Maximum length of the headers of a member's first request, which contain its id.
const HEAD_MAX: usize = 8 << 10;

/// The members and clients that are disconnected.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cut {
    pub(crate) members: BTreeSet<usize>,
    pub(crate) clients: BTreeSet<usize>,
}

pub(crate) struct Network {
    pub(crate) cut: watch::Sender<Cut>,
    state: Mutex<State>,
    /// The peer URLs of the members.
    pub(crate) peer_urls: Vec<String>,
}

#[derive(Default)]
pub(crate) struct State {
    /// The current address of each member; `None` while it is stopped.
    pub(crate) peers: [Option<SocketAddr>; MEMBERS],
    pub(crate) clients: [Option<SocketAddr>; MEMBERS],
    /// The client number of the most recently elected controller.
    pub(crate) leader: usize,
    /// Members by the ids in their headers.
    pub(crate) ids: BTreeMap<String, usize>,
}

/// The two ends of a connection.
#[derive(Clone, Copy, Debug)]
enum Ends {
    Members { from: Option<usize>, to: usize },
    Client { who: usize, to: usize },
}

impl Ends {
    fn are_cut(self, cut: &Cut) -> bool {
        match self {
            Ends::Members { from, to } => {
                cut.members.contains(&to) || from.is_some_and(|from| cut.members.contains(&from))
            }
            Ends::Client { who, .. } => cut.clients.contains(&who),
        }
    }
}

impl Network {
    pub(crate) async fn new() -> Arc<Network> {
        let mut listeners = Vec::new();
        let mut peer_urls = Vec::new();
        for _ in 0..MEMBERS {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            peer_urls.push(format!("http://{}", listener.local_addr().unwrap()));
            listeners.push(listener);
        }
        let network =
            Arc::new(Network { cut: watch::channel(Cut::default()).0, state: Mutex::default(), peer_urls });
        for (to, listener) in listeners.into_iter().enumerate() {
            tokio::spawn(Arc::clone(&network).serve(listener, Ends::Members { from: None, to }));
        }
        network
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Gives client `who` its own endpoint for each member, so that it can be disconnected separately.
    pub(crate) async fn open(self: &Arc<Network>, who: usize) -> Vec<String> {
        let mut endpoints = Vec::new();
        for to in 0..MEMBERS {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            endpoints.push(listener.local_addr().unwrap().to_string());
            tokio::spawn(Arc::clone(self).serve(listener, Ends::Client { who, to }));
        }
        endpoints
    }

    async fn serve(self: Arc<Network>, listener: TcpListener, ends: Ends) {
        loop {
            let (socket, _) = listener.accept().await.unwrap();
            tokio::spawn(Arc::clone(&self).pass(socket, ends));
        }
    }

    async fn pass(self: Arc<Network>, mut socket: TcpStream, ends: Ends) {
        let (head, ends, to) = match ends {
            Ends::Members { to, .. } => {
                let head = head(&mut socket).await;
                let state = self.state();
                let from = state.ids.iter().find(|(id, _)| names(&head, id)).map(|(_, from)| *from);
                let target = state.peers[to];
                (head, Ends::Members { from, to }, target)
            }
            Ends::Client { to, .. } => (Vec::new(), ends, self.state().clients[to]),
        };
        let Some(to) = to else { return };
        let mut cut = self.cut.subscribe();
        drop(cut.wait_for(|cut| !ends.are_cut(cut)).await);
        let Ok(mut server) = TcpStream::connect(to).await else { return };
        // Forwarded data must be sent without delay.
        let quick = socket.set_nodelay(true).and(server.set_nodelay(true));
        if quick.is_err() || server.write_all(&head).await.is_err() {
            return;
        }
        let (from_client, to_client) = socket.into_split();
        let (from_server, to_server) = server.into_split();
        tokio::select! {
            () = copy(from_client, to_server, self.cut.subscribe(), ends) => {}
            () = copy(from_server, to_client, self.cut.subscribe(), ends) => {}
        }
    }
}

async fn copy(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    mut cut: watch::Receiver<Cut>,
    ends: Ends,
) {
    let mut buffer = vec![0; 16 << 10];
    while let Ok(count @ 1..) = from.read(&mut buffer).await {
        // The returned lock must not be held during the write.
        drop(cut.wait_for(|cut| !ends.are_cut(cut)).await);
        if to.write_all(&buffer[..count]).await.is_err() {
            return;
        }
    }
}

/// Reads until the end of the first headers.
async fn head(socket: &mut TcpStream) -> Vec<u8> {
    let mut head = Vec::new();
    while head.len() < HEAD_MAX && !head.windows(4).any(|end| end == b"\r\n\r\n") {
        if socket.read_buf(&mut head).await.unwrap_or(0) == 0 {
            break;
        }
    }
    head
}

fn names(head: &[u8], id: &str) -> bool {
    let head = String::from_utf8_lossy(head).to_lowercase();
    head.contains(&format!("x-server-from: {id}\r\n"))
}
