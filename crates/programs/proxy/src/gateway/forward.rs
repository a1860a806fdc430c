//! The connections of a gateway.

use std::{
    io,
    pin::pin,
    sync::{Arc, Mutex, MutexGuard},
    thread,
    time::{Duration, Instant},
};

use client::{CHECK_INTERVAL, Health, Roster};
use os::{IgnorePoison, relay::Chunk};
use socket2::{SockRef, TcpKeepalive};
use telemetry::log;
use tokio::{
    io::{AsyncWriteExt, Interest},
    net::{
        TcpListener, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    sync::{
        Notify,
        mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel},
    },
    task::LocalSet,
    time::{sleep, timeout},
};

use super::{
    probe::{Probe, Traffic},
    remotes::Remotes,
};
use crate::endpoints::Target;

/// Maximum number of threads that copy bytes.
const THREADS_MAX: usize = 8;
/// Timeout for connecting to an endpoint. etcd has none, so the kernel gives up after about two minutes.
const DIAL_TIMEOUT: Duration = Duration::from_secs(10);
/// Idle time before the kernel sends a keepalive probe, as in Go.
const KEEPALIVE: Duration = Duration::from_secs(15);
/// How long data sent to an endpoint may stay unacknowledged. Otherwise the kernel would retransmit for 15 minutes
/// after a machine is lost, and the client would wait just as long.
const UNACKNOWLEDGED_MAX: Duration = Duration::from_secs(20);
/// How long one side may keep sending after the other side has half-closed. etcd closes both sides immediately.
const LAST_WORDS: Duration = Duration::from_secs(10);
/// Pause after a failed accept. The usual reason is that file descriptors have run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The endpoints, shared by all threads.
struct Shared {
    remotes: Mutex<Remotes>,
    retry_delay: Duration,
    roster: Mutex<Roster>,
    /// Time zero for `roster`.
    begun: Instant,
    /// Indexed like the endpoints.
    links: Vec<Link>,
}

/// State shared by all connections to one endpoint.
#[derive(Default)]
struct Link {
    traffic: Traffic,
    /// Closes all these connections, so that their clients reconnect and reach a healthy member.
    close: Notify,
}

/// Forwards connections. Returns only if a thread cannot be started, with the error.
pub(super) async fn run(listener: TcpListener, targets: Vec<Target>, retry_delay: Duration) -> io::Error {
    let count = targets.len();
    let shared = Arc::new(Shared {
        remotes: Mutex::new(Remotes::new(targets)),
        retry_delay,
        roster: Mutex::new(Roster::new(count)),
        begun: Instant::now(),
        links: (0..count).map(|_| Link::default()).collect(),
    });
    // A single endpoint gets all connections anyway.
    if count > 1 {
        (0..count).for_each(|at| _ = tokio::spawn(Arc::clone(&shared).monitor(at)));
    }
    let workers = thread::available_parallelism().map_or(1, usize::from).min(THREADS_MAX);
    let workers: io::Result<Vec<_>> = (0..workers).map(|_| start_worker(&shared)).collect();
    let workers = match workers {
        Ok(workers) => workers,
        Err(error) => return error,
    };
    tokio::spawn(Arc::clone(&shared).retry());
    let mut round_robin = (0..workers.len()).cycle();
    loop {
        match listener.accept().await.and_then(|(client, _)| client.into_std()) {
            Ok(client) => {
                let worker_index = round_robin.next().unwrap_or_default();
                if workers[worker_index].send(client).is_err() {
                    return io::Error::other("a gateway thread has exited");
                }
            }
            Err(error) => {
                log!(Warn, "cannot accept a connection", "error" => error.to_string());
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Starts a thread that forwards the connections sent to it. The queue is bounded by the process's limit of
/// file descriptors.
fn start_worker(shared: &Arc<Shared>) -> io::Result<UnboundedSender<std::net::TcpStream>> {
    let (sender, receiver) = unbounded_channel();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let shared = Arc::clone(shared);
    let work = move || LocalSet::new().block_on(&runtime, shared.forward_all(receiver));
    thread::Builder::new().name("gateway".into()).spawn(work)?;
    Ok(sender)
}

impl Shared {
    fn remotes(&self) -> MutexGuard<'_, Remotes> {
        self.remotes.lock().ignore_poison()
    }

    async fn forward_all(self: Arc<Self>, mut clients: UnboundedReceiver<std::net::TcpStream>) {
        while let Some(client) = clients.recv().await {
            let shared = Arc::clone(&self);
            tokio::task::spawn_local(async move {
                // Either side can close the connection at any time. Both are then closed.
                let _ = shared.forward(client).await;
            });
        }
    }

    async fn forward(&self, client: std::net::TcpStream) -> io::Result<()> {
        let client = TcpStream::from_std(client)?;
        let Some((at, server)) = self.connect().await else { return Ok(()) };
        prepare(&client, &server)?;
        let link = &self.links[at];
        tokio::select! {
            ended = join(client, server, &link.traffic, LAST_WORDS) => ended,
            () = link.close.notified() => Ok(()),
        }
    }

    /// Connects to the next endpoint in round-robin order. Unreachable endpoints are marked as out of service. If all
    /// endpoints are out of service, each is tried once more before the client is refused.
    async fn connect(&self) -> Option<(usize, TcpStream)> {
        loop {
            let next = self.remotes().next();
            let Some(at) = next else { break };
            match self.dial(at).await {
                Ok(server) => return Some((at, server)),
                Err(error) => {
                    if self.remotes().set_in_service(at, false) {
                        log!(Warn, "deactivated endpoint", "address" => self.address(at),
                            "interval" => telemetry::log::duration(self.retry_delay), "error" => error.to_string());
                    }
                }
            }
        }
        let all = self.remotes().out_of_service();
        for at in all {
            if let Ok(server) = self.dial(at).await {
                self.activate(at);
                return Some((at, server));
            }
        }
        None
    }

    async fn dial(&self, at: usize) -> io::Result<TcpStream> {
        let target = self.remotes().target(at).clone();
        match timeout(DIAL_TIMEOUT, TcpStream::connect((target.host.as_str(), target.port))).await {
            Ok(connected) => connected,
            Err(_) => Err(io::ErrorKind::TimedOut.into()),
        }
    }

    fn address(&self, at: usize) -> String {
        self.remotes().target(at).address()
    }

    fn activate(&self, at: usize) {
        if self.remotes().set_in_service(at, true) {
            log!(Info, "activated", "address" => self.address(at));
        }
    }

    /// Checks regularly whether an endpoint can serve.
    async fn monitor(self: Arc<Self>, at: usize) {
        let link = &self.links[at];
        let mut probe = Probe::new(self.address(at));
        loop {
            sleep(CHECK_INTERVAL).await;
            let health = probe.check(&link.traffic).await;
            let before = self.remotes().set_health(at, health);
            match health {
                _ if health.rank() == before.rank() => {}
                Health::Silent => log!(Warn, "endpoint does not respond", "address" => self.address(at)),
                Health::NotServing => log!(Warn, "endpoint cannot serve", "address" => self.address(at)),
                Health::Serving => log!(Info, "endpoint serves again", "address" => self.address(at)),
                Health::Unknown => {}
            }
            let mut roster = self.roster.lock().ignore_poison();
            let now = self.begun.elapsed();
            roster.note(at, health, now);
            if roster.must_leave(at, now) {
                link.close.notify_waiters();
            }
        }
    }

    /// Checks regularly whether endpoints that are out of service can be reached again.
    async fn retry(self: Arc<Self>) {
        loop {
            sleep(self.retry_delay).await;
            let away = self.remotes().out_of_service();
            for at in away {
                match self.dial(at).await {
                    Ok(_) => self.activate(at),
                    Err(error) => {
                        log!(Warn, "failed to activate endpoint (stay inactive for another interval)",
                            "address" => self.address(at),
                            "interval" => telemetry::log::duration(self.retry_delay), "error" => error.to_string());
                    }
                }
            }
        }
    }
}

/// Sets the options of both sockets. Only the server socket gets a timeout for sent data, because clients may stop
/// reading indefinitely.
fn prepare(client: &TcpStream, server: &TcpStream) -> io::Result<()> {
    for socket in [client, server] {
        socket.set_nodelay(true)?;
        SockRef::from(socket)
            .set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE))?;
    }
    os::net::limit_unacknowledged(server, UNACKNOWLEDGED_MAX)
}

/// Copies bytes in both directions until both sides have closed. If only one side closes, the other must close
/// within `timeout`. Otherwise the connection of a client that is gone could stay open forever.
async fn join(
    mut client: TcpStream,
    mut server: TcpStream,
    traffic: &Traffic,
    time_limit: Duration,
) -> io::Result<()> {
    let (from_client, to_client) = client.split();
    let (from_server, to_server) = server.split();
    let mut there = pin!(pass(from_client, to_server, || traffic.note_request()));
    let mut back = pin!(pass(from_server, to_client, || traffic.note_reply()));
    tokio::select! {
        ended = &mut there => {
            ended?;
            timeout(time_limit, back).await?
        }
        ended = &mut back => {
            ended?;
            timeout(time_limit, there).await?
        }
    }
}

async fn pass(from: ReadHalf<'_>, mut to: WriteHalf<'_>, note: impl Fn()) -> io::Result<()> {
    let (source, sink): (&TcpStream, &TcpStream) = (from.as_ref(), to.as_ref());
    while let Some(mut chunk) = source.async_io(Interest::READABLE, || Chunk::receive(source)).await? {
        note();
        sink.async_io(Interest::WRITABLE, || chunk.send(sink)).await?;
    }
    to.shutdown().await
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;

    fn run(test: impl Future<Output = ()>) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(test);
    }

    async fn pair() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        let address = listener.local_addr().expect("it has an address");
        let near = TcpStream::connect(address).await.expect("it listens");
        (near, listener.accept().await.expect("a connection is waiting").0)
    }

    #[test]
    fn a_client_that_does_not_read_delays_no_other_and_loses_nothing() {
        run(async {
            let connect = async || {
                let ((client, near), (far, mut server)) = (pair().await, pair().await);
                SockRef::from(&near).set_send_buffer_size(64 << 10).expect("it has this option");
                let bytes = client.local_addr().expect("it has an address").to_string().repeat(200_000);
                let sent = bytes.clone();
                tokio::spawn(async { join(near, far, &Traffic::default(), LAST_WORDS).await });
                tokio::spawn(async move { server.write_all(sent.as_bytes()).await });
                (client, bytes)
            };
            let (stalled, other) = (connect().await, connect().await);
            for (mut client, bytes) in [other, stalled] {
                let mut received = String::new();
                client.read_to_string(&mut received).await.expect("it comes");
                assert!(received == bytes);
            }
        });
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn only_servers_must_acknowledge_data_in_time() {
        run(async {
            let (server, client) = pair().await;
            prepare(&client, &server).expect("sockets take these options");
            let limit =
                |socket: &TcpStream| SockRef::from(socket).tcp_user_timeout().expect("it has this option");
            assert_eq!((limit(&client), limit(&server)), (None, Some(UNACKNOWLEDGED_MAX)));
        });
    }

    #[test]
    fn a_reply_still_arrives_after_the_client_closes_its_direction() {
        run(async {
            let ((mut client, near), (far, mut server)) = (pair().await, pair().await);
            let joined =
                tokio::spawn(async { join(near, far, &Traffic::default(), Duration::from_secs(60)).await });
            client.write_all(b"question").await.expect("it is taken");
            client.shutdown().await.expect("it is taken");
            let mut text = String::new();
            server.read_to_string(&mut text).await.expect("it comes");
            server.write_all(b"answer").await.expect("it is taken");
            drop(server);
            client.read_to_string(&mut text).await.expect("it comes");
            assert_eq!(text, "questionanswer");
            assert!(joined.await.expect("no panic").is_ok());
        });
    }

    #[test]
    fn a_server_that_never_closes_is_disconnected() {
        run(async {
            let ((client, near), (far, _server)) = (pair().await, pair().await);
            drop(client);
            let ended = join(near, far, &Traffic::default(), Duration::from_millis(1)).await;
            assert_eq!(ended.map_err(|error| error.kind()), Err(io::ErrorKind::TimedOut));
        });
    }
}
