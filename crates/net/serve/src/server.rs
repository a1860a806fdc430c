//! Starts the network threads and stops them in order.

use std::{
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
        mpsc as std_mpsc,
    },
    thread::JoinHandle,
    time::{Duration, Instant as StdInstant},
};

use tokio::{
    net::{TcpStream, UnixStream},
    runtime,
    sync::{Semaphore, mpsc, watch},
    task::{JoinSet, LocalSet},
};

use crate::{
    anonymous,
    app::App,
    budget::{Budget, Share},
    config::Config,
    connection::{self, Incoming},
    held::RawStream,
    listen::{Accepted, Bound, Dispatcher, Listening, Purpose, ThreadQueue},
    offenders::Offenders,
    sockets::Sockets,
    thread::{Clock, Common, Phase, Scheduler, Thread, read_buffer},
    wire::Socket,
};

/// Maximum number of threads for blocking work, for each network thread.
const BLOCKING_THREADS_MAX: usize = 4;
/// Timeout for the threads to exit after [`Phase::Closing`] has begun.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a server cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The number of threads is zero.
    #[error("at least one network thread is needed")]
    NoThread,
    /// A thread or its runtime cannot be started.
    #[error("cannot start a network thread: {0}")]
    Thread(std::io::Error),
}

/// The running network threads.
pub struct Server {
    addresses: Vec<Bound>,
    phase: watch::Sender<Phase>,
    /// The number of connections of each thread.
    loads: Vec<Arc<AtomicUsize>>,
    threads: Vec<JoinHandle<()>>,
    /// Closed when the last thread has exited.
    ended: std_mpsc::Receiver<()>,
}

/// Starts threads that serve connections to `sockets`. `make_app` is called once on each thread, before
/// this returns.
///
/// # Errors
/// Fails if a thread cannot be started. No thread is left running then.
pub fn start<A: App>(
    config: Config,
    sockets: Sockets,
    make_app: impl Fn(&Rc<Thread>) -> A + Send + Clone + 'static,
) -> Result<Server, StartError> {
    if config.threads == 0 {
        return Err(StartError::NoThread);
    }
    let Sockets { listening, purposes, addresses } = sockets;
    let (phase, phase_receiver) = watch::channel(Phase::Serving);
    let (ended_sender, ended) = std_mpsc::channel();
    let loads = (0..config.threads).map(|_| Arc::default()).collect();
    let shared = Shared {
        budget: Budget::new(config.limits.bytes_in_flight_max),
        permits: Arc::new(Semaphore::new(config.limits.connections_max.min(Semaphore::MAX_PERMITS))),
        purposes: purposes.into(),
        phase: phase_receiver,
        stack_bytes: config.stack_bytes,
        common: Arc::new(Common {
            limits: config.limits,
            keepalive: config.keepalive,
            notify: config.notify,
            offenders: Offenders::default(),
        }),
    };
    let mut server = Server { addresses, phase, loads, threads: Vec::new(), ended };
    server.start(&shared, listening, make_app, ended_sender)?;
    Ok(server)
}

/// Arguments that are the same for all threads.
#[derive(Clone)]
struct Shared {
    common: Arc<Common>,
    purposes: Arc<[Purpose]>,
    budget: Arc<Budget>,
    permits: Arc<Semaphore>,
    phase: watch::Receiver<Phase>,
    stack_bytes: usize,
}

/// Returns the blocks that this thread has allocated and others have freed, such as the cached pages of a database.
async fn release_memory() {
    const INTERVAL: Duration = Duration::from_secs(5);
    loop {
        tokio::time::sleep(INTERVAL).await;
        os::allocator::release_unused();
    }
}

impl Server {
    fn start<A: App>(
        &mut self,
        shared: &Shared,
        listening: Vec<Listening>,
        make_app: impl Fn(&Rc<Thread>) -> A + Send + Clone + 'static,
        ended: std_mpsc::Sender<()>,
    ) -> Result<(), StartError> {
        let (queues, inboxes): (Vec<_>, Vec<_>) = self
            .loads
            .iter()
            .map(|load| {
                let (sender, inbox) = mpsc::unbounded_channel();
                (ThreadQueue { sender, load: Arc::clone(load) }, (inbox, Arc::clone(load)))
            })
            .unzip();
        // The first thread accepts connections for all.
        let mut listening = Some(listening);
        let (starting, started) = std_mpsc::channel::<()>();
        for (index, (inbox, load)) in inboxes.into_iter().enumerate() {
            let runtime = runtime::Builder::new_current_thread()
                .enable_all()
                .max_blocking_threads(BLOCKING_THREADS_MAX)
                .on_thread_start(telemetry::scope::handed_on())
                .build()
                .map_err(StartError::Thread)?;
            let shared = shared.clone();
            let queues = queues.clone();
            let make_app = make_app.clone();
            let ended = ended.clone();
            let sockets = listening.take().unwrap_or_default();
            let stack_bytes = shared.stack_bytes;
            let starting = starting.clone();
            let make_app = move |thread: &Rc<Thread>| {
                let _starting = starting;
                make_app(thread)
            };
            let body = move || {
                let thread = NetworkThread { index, inbox, load, queues, sockets };
                // Spawned as a task, because the future of `block_on` is polled whenever any task is woken.
                let tasks = LocalSet::new();
                let main = tasks.spawn_local(thread.run(shared, make_app));
                tasks.spawn_local(release_memory());
                // A panic has already been reported.
                let _ = tasks.block_on(&runtime, main);
                drop(tasks);
                runtime.shutdown_background();
                drop(ended);
            };
            let thread = std::thread::Builder::new()
                .name(format!("net-{index}"))
                .stack_size(stack_bytes)
                .spawn(telemetry::scope::inherit(body));
            self.threads.push(thread.map_err(StartError::Thread)?);
        }
        drop(starting);
        // Nothing is ever sent: `recv` returns when every thread has created its `App` or has panicked.
        let _ = started.recv();
        Ok(())
    }

    /// The actual addresses of the listeners, in the order of the configuration.
    pub fn addresses(&self) -> &[Bound] {
        &self.addresses
    }

    /// The number of connections of each thread.
    pub fn connections(&self) -> Vec<usize> {
        self.loads.iter().map(|load| load.load(Relaxed)).collect()
    }

    /// Whether a network thread has exited unexpectedly, after a panic in code that all its connections
    /// share. The server then serves only some of its clients, or none, and must be stopped.
    pub fn has_ended(&self) -> bool {
        self.threads.iter().any(JoinHandle::is_finished)
    }

    /// Stops the server. New connections and calls are refused, streams end, and calls may finish within
    /// `grace`; then everything is closed. Blocks until all threads have exited.
    pub fn shutdown(mut self, grace: Duration) {
        self.stop(grace);
    }

    fn stop(&mut self, grace: Duration) {
        for (phase, timeout) in [(Phase::Draining, grace), (Phase::Closing, CLOSE_TIMEOUT)] {
            // An error means that all threads have exited.
            let _ = self.phase.send(phase);
            let start = StdInstant::now();
            while let Err(std_mpsc::RecvTimeoutError::Timeout) =
                self.ended.recv_timeout(timeout.saturating_sub(start.elapsed()))
            {
                if start.elapsed() >= timeout {
                    break;
                }
            }
        }
        for thread in self.threads.drain(..) {
            // A panic of the thread has already been reported.
            let _ = thread.join();
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop(Duration::ZERO);
    }
}

/// The arguments of one network thread.
struct NetworkThread {
    index: usize,
    inbox: mpsc::UnboundedReceiver<Accepted>,
    load: Arc<AtomicUsize>,
    queues: Vec<ThreadQueue>,
    /// The listeners. Only the first thread has any, and accepts connections for all.
    sockets: Vec<Listening>,
}

impl NetworkThread {
    async fn run<A: App>(self, shared: Shared, make_app: impl FnOnce(&Rc<Thread>) -> A + 'static) {
        let NetworkThread { index, mut inbox, load, queues, sockets } = self;
        let (detached_sender, mut detached_new) = mpsc::unbounded_channel();
        let thread = Rc::new(Thread {
            index,
            share: Share::new(Arc::clone(&shared.budget)),
            phase: shared.phase.clone(),
            common: Arc::clone(&shared.common),
            buffer: read_buffer(),
            buffers: Rc::default(),
            clock: Clock::default(),
            scheduler: Scheduler::default(),
            detached: detached_sender,
        });
        let app = Rc::new(make_app(&thread));
        let mut helpers = JoinSet::new();
        helpers.spawn_local(Rc::clone(&app).run());
        let dispatcher = Rc::new(Dispatcher {
            queues,
            permits: Arc::clone(&shared.permits),
            phase: shared.phase.clone(),
            notify: Arc::clone(&shared.common.notify),
        });
        for (listener, socket) in sockets.into_iter().enumerate() {
            let held = shared.purposes[listener].held.clone();
            helpers.spawn_local(Rc::clone(&dispatcher).run(listener, socket, held));
        }
        let mut phase = shared.phase.clone();
        let mut connections = JoinSet::new();
        let mut detached = JoinSet::new();
        let mut draining = false;
        // An error from `wait_for` means that the server has stopped, which we treat like draining.
        while !draining || !connections.is_empty() || !detached.is_empty() || !detached_new.is_empty() {
            tokio::select! {
                            _ = phase.wait_for(|phase| *phase >= Phase::Draining), if !draining => draining = true,
                            Some(accepted) = inbox.recv(), if !draining => {
                                let purpose = shared.purposes[accepted.listener].clone();
                                let guard = Load(Arc::clone(&load));
            let thread = Rc::clone(&thread);
            let app = Rc::clone(&app);
                                connections.spawn_local(serve_one(thread, app, accepted, purpose, guard));
                            }
                            Some(_) = connections.join_next(), if !connections.is_empty() => {}
                            Some(task) = detached_new.recv() => drop(detached.spawn_local(task)),
                            Some(_) = detached.join_next(), if !detached.is_empty() => {}
                            // These tasks may finish normally. If one panics, connections or calls would go unserved, so
                            // the thread exits.
                            Some(ended) = helpers.join_next(), if !helpers.is_empty() => if ended.is_err() { break },
                            _ = shared_closing(shared.phase.clone()), if draining => break,
                        }
        }
    }
}

async fn shared_closing(mut phase: watch::Receiver<Phase>) {
    let _ = phase.wait_for(|phase| *phase >= Phase::Closing).await;
}

/// Counts a connection until it is dropped.
struct Load(Arc<AtomicUsize>);

impl Drop for Load {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

async fn serve_one<A: App>(
    thread: Rc<Thread>,
    app: Rc<A>,
    accepted: Accepted,
    purpose: Purpose,
    _load: Load,
) {
    let Accepted { socket, remote, permit, .. } = accepted;
    let Purpose { traffic, tls, mixed, pages_only, held } = purpose;
    let connection = if pages_only {
        Box::pin(held.unless_for_pages(socket, remote)).await
    } else {
        Some((socket, remote))
    };
    let Some((socket, remote)) = connection else { return };
    let socket = match socket {
        RawStream::Tcp(stream) => TcpStream::from_std(stream).map(Socket::Tcp),
        RawStream::Unix(stream) => UnixStream::from_std(stream).map(Socket::Unix),
    };
    // A socket that cannot be registered is closed.
    if let Ok(socket) = socket {
        let has_login = Rc::default();
        let incoming =
            Incoming { socket, remote, traffic, tls, mixed, pages_only, has_login: Rc::clone(&has_login) };
        let timeout = thread.limits().anonymous_timeout;
        tokio::select! {
            biased;
            () = connection::serve(thread, app, incoming) => {}
            () = anonymous::evicted(timeout, &has_login, permit.semaphore()) => {}
        }
    }
    drop(permit);
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;
    use crate::{Answer, Listen, Listener, Peer, RequestBody, Traffic};

    struct Failing;

    impl App for Failing {
        type Note = ();

        async fn call(self: Rc<Self>, _: Rc<Thread>, _: Rc<Peer>, _: http2::Request<()>) {}

        async fn answer(self: Rc<Self>, _: Rc<Peer>, _: Request<RequestBody>) -> Answer {
            Answer::text("")
        }

        async fn run(self: Rc<Self>) {
            std::panic::resume_unwind(Box::new("a part of the test"));
        }
    }

    #[test]
    fn all_apps_are_made_before_the_start_returns() {
        let made = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&made);
        let make_app = move |_: &Rc<Thread>| {
            count.fetch_add(1, Relaxed);
            crate::Routes::default()
        };
        let sockets = crate::open(&Listen::default()).unwrap();
        let _server = start(Config { threads: 8, ..Config::default() }, sockets, make_app).unwrap();
        assert_eq!(made.load(Relaxed), 8);
    }

    #[test]
    fn a_failure_of_the_app_is_noticed() {
        let listeners = vec![Listener::parse("http://127.0.0.1:0", Traffic::All).unwrap()];
        let sockets = crate::open(&Listen { listeners, ..Listen::default() }).unwrap();
        let server = start(Config::default(), sockets, |_: &Rc<Thread>| Failing).unwrap();
        let ends = StdInstant::now() + Duration::from_secs(60);
        while !server.has_ended() {
            assert!(StdInstant::now() < ends, "the thread continues without its app");
            std::thread::sleep(Duration::from_millis(1));
        }
    }
}
