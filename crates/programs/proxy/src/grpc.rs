//! `etcd grpc-proxy start`: a proxy that understands etcd's API.
//!
//! Most calls are forwarded as raw bytes, and the proxy decodes only what it needs. It answers serializable
//! ranges from a cache, merges the watches of many clients ([`watch`]), and shares streams for lease
//! renewals. With a namespace, it adds a prefix to the keys in requests, and removes it from the keys in
//! replies.
//!
//! Network threads serve clients. Each has its own connections to the members. The main thread runs the tasks
//! that do not belong to a single client: shared streams, the registration, and leasing.

mod cache;
mod calls;
mod claims;
mod keepalive;
mod kv;
mod leasing;
mod members;
mod methods;
mod namespace;
mod pages;
mod settings;
mod store;
mod upstream;
mod watch;
mod watching;
mod writes;

use std::{
    rc::Rc,
    sync::{Arc, Mutex, MutexGuard},
    thread::available_parallelism,
    time::Duration,
};

use bytes::Bytes;
use client::Reason;
use cmdline::Flags;
use os::IgnorePoison;
use prost::Message;
use proto::etcdserverpb::{LeaseTimeToLiveResponse, RangeRequest};
use serve::{Answer, App, Code, Config, Notice, Peer, RequestBody, Routes, Sockets, Status, Thread};
use telemetry::{
    log,
    log::{Format, Level, Output},
};
use tokio::{
    runtime::Handle,
    time::{sleep, timeout},
};

use self::{
    cache::RangeCache,
    calls::Calls,
    keepalive::KeepAlives,
    leasing::Leasing,
    members::Members,
    namespace::Namespace,
    store::Store,
    upstream::{Caller, Upstream},
    watch::Hub,
};
use crate::{
    Context, endpoints,
    failure::Failure,
    flag,
    signals::{StopSignals, end_by},
};

/// Maximum number of threads that serve clients.
const THREADS_MAX: usize = 8;
/// Time for running calls to finish after a signal.
const GRACE: Duration = Duration::from_millis(500);
/// Interval between checks whether all network threads still run.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// State shared by all calls.
pub(crate) struct Proxy {
    store: Store,
    members: Members,
    leasing: Option<Arc<Leasing>>,
    cache: Mutex<RangeCache>,
    hub: Mutex<Hub>,
    keepalives: KeepAlives,
    calls: Calls,
    logs_messages: bool,
    /// The runtime for tasks that do not belong to a client.
    background: Handle,
}

impl Proxy {
    fn cache(&self) -> MutexGuard<'_, RangeCache> {
        self.cache.lock().ignore_poison()
    }

    fn hub(&self) -> MutexGuard<'_, Hub> {
        self.hub.lock().ignore_poison()
    }

    /// Translates the reply to a `LeaseTimeToLive`: removes the namespace from its keys.
    fn attached(&self, reply: Bytes) -> Result<Bytes, Status> {
        if self.store.namespace.is_empty() {
            return Ok(reply);
        }
        let mut lease: LeaseTimeToLiveResponse = store::decode_reply(reply)?;
        self.store.namespace.attached(&mut lease.keys);
        Ok(lease.encode_to_vec().into())
    }
}

/// Runs the proxy until a signal ends it.
///
/// # Errors
/// When a flag is invalid, or the proxy cannot listen on the address.
pub(crate) fn start(context: &Context) -> Result<(), Failure> {
    let flags = &context.flags;
    settings::check(flags)?;
    let level = if flags.get(flag::DEBUG) { Level::Debug } else { Level::Info };
    telemetry::log::start(level, Format::Json, &[Output::Stderr]).map_err(Failure::stderr)?;
    let sockets = serve::open(&settings::listen(flags, context.process)?).map_err(Failure::stderr)?;
    let address = sockets.addresses()[0].to_string();
    log!(Info, "listening for gRPC proxy client requests", "address" => address.clone());
    for further in &sockets.addresses()[1..] {
        log!(Info, "gRPC proxy listening for metrics", "address" => further.to_string());
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let signal = runtime.map_err(Failure::stderr)?.block_on(run(context, sockets, address.clone()))?;
    log!(Info, "stop listening gRPC proxy client requests", "address" => address);
    end_by(signal);
    Ok(())
}

async fn run(context: &Context, sockets: Sockets, address: String) -> Result<i32, Failure> {
    let flags = &context.flags;
    let mut signals = StopSignals::catch().map_err(Failure::stderr)?;
    let threads = available_parallelism().map_or(1, usize::from).min(THREADS_MAX);
    let proxy = prepare(flags, threads).await?;
    let upstream = Arc::clone(&proxy.store.upstream);
    tokio::spawn(Arc::clone(&upstream).stay_connected(upstream.background()));
    let interval = settings::time(flags, flag::ENDPOINTS_AUTO_SYNC_INTERVAL);
    if !interval.is_zero() {
        tokio::spawn(Arc::clone(&upstream).sync(interval));
    }
    if flags.get(flag::EXPERIMENTAL_SERIALIZABLE_ORDERING) {
        tokio::select! {
            () = recover_ordering(&proxy) => {}
            signal = signals.came() => return Ok(signal),
        }
    }
    if let Some(leasing) = &proxy.leasing {
        tokio::spawn(Arc::clone(leasing).run(Arc::clone(&proxy)));
    }
    let (stop, stopped) = tokio::sync::watch::channel(false);
    let mut registered = None;
    if !flags.get(flag::RESOLVER_PREFIX).is_empty() {
        tokio::spawn(members::follow(Arc::clone(&proxy)));
        registered =
            Some(tokio::spawn(members::register(Arc::clone(&proxy), flags.get(flag::RESOLVER_TTL), stopped)));
    }
    let config = Config {
        limits: settings::limits(flags),
        threads,
        stack_bytes: proto::STACK_BYTES,
        keepalive: settings::keepalive(flags),
        notify: Arc::new(notify),
    };
    let routes = routes(&proxy, flags);
    let make_app = move |thread: &Rc<Thread>| ProxyApp {
        routes: routes.clone(),
        upstream: Arc::clone(&upstream),
        thread: thread.index,
    };
    let server = serve::start(config, sockets, make_app).map_err(Failure::stderr)?;
    log!(Info, "started gRPC proxy", "address" => address);
    (context.process.ready)();
    let failed = async {
        while !server.has_ended() {
            sleep(CHECK_INTERVAL).await;
        }
    };
    let signal = tokio::select! {
        signal = signals.came() => signal,
        () = failed => {
            return Err(Failure::stderr("a network thread has panicked: standard error contains the reason"));
        }
    };
    if let Some(registered) = registered {
        // An error means that the task has ended.
        let _ = stop.send(true);
        let _ = timeout(GRACE, registered).await;
    }
    if let Some(leasing) = &proxy.leasing {
        let upstream = &proxy.store.upstream;
        leasing.give_up_all(&upstream.client(upstream.background())).await;
    }
    server.shutdown(GRACE);
    Ok(signal)
}

async fn prepare(flags: &Flags, threads: usize) -> Result<Arc<Proxy>, Failure> {
    let found = endpoints::discover(flags, flags.get(flag::CACERT)).await?;
    let mut endpoints: Vec<String> = found.iter().map(ToString::to_string).collect();
    if endpoints.is_empty() {
        endpoints = flags.get(flag::ENDPOINTS).to_vec();
    }
    if endpoints.is_empty() {
        return Err(Failure::stderr("etcdclient: no available endpoints"));
    }
    let upstream = Arc::new(Upstream::open(settings::upstream(flags, endpoints)?, threads).await?);
    let namespace = Namespace::new(flags.get(flag::NAMESPACE));
    let leasing = flags.get(flag::EXPERIMENTAL_LEASING_PREFIX);
    Ok(Arc::new(Proxy {
        store: Store::new(upstream, namespace.clone(), flags.get(flag::EXPERIMENTAL_SERIALIZABLE_ORDERING)),
        members: Members::new(flags.get(flag::ADVERTISE_CLIENT_URL), flags.get(flag::RESOLVER_PREFIX)),
        leasing: (!leasing.is_empty()).then(|| Arc::new(Leasing::new(leasing))),
        cache: Mutex::default(),
        hub: Mutex::new(Hub::new(namespace)),
        keepalives: KeepAlives::default(),
        calls: Calls::default(),
        logs_messages: flags.get(flag::EXPERIMENTAL_ENABLE_GRPC_LOGGING),
        background: Handle::current(),
    }))
}

/// Reads the cluster's revision, which becomes the lower bound for all later replies. If reads require a login, the
/// first reply to a client sets the bound instead, because the proxy has no credentials.
async fn recover_ordering(proxy: &Proxy) {
    log!(Info, "waiting for linearized read from cluster to recover ordering");
    let caller = Caller { thread: proxy.store.upstream.background(), ..Caller::default() };
    let request = RangeRequest { key: "_".into(), keys_only: true, ..RangeRequest::default() };
    while let Err(status) = proxy.store.read(&caller, &request).await {
        if wants_user(&status) {
            let message = "ordering starts with the first reply, because reads require a login";
            log!(Warn, message, "error" => status.message.to_string());
            return;
        }
        log!(Warn, "ordering recovery failed, retrying in 1s", "error" => status.message.to_string());
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// Whether a member refused a call because the caller is not authenticated or lacks permission.
fn wants_user(status: &Status) -> bool {
    let codes = [Code::Unauthenticated, Code::PermissionDenied];
    codes.contains(&status.code) || Reason::of(&status.message) == Some(Reason::NoUser)
}

fn routes(proxy: &Arc<Proxy>, flags: &Flags) -> Routes {
    let mut routes = Routes::default();
    for service in methods::SERVICES {
        let proxy = Arc::clone(proxy);
        routes = routes.service(service, move |call| calls::serve(Arc::clone(&proxy), call));
    }
    pages::add(routes, proxy, &settings::itself(flags), flags.get(flag::ENABLE_PPROF))
}

fn notify(notice: Notice) {
    match notice {
        Notice::Rejected { remote, error, .. } => {
            log!(Warn, "rejected connection", "remote-addr" => remote, "error" => error);
        }
        Notice::AcceptFailed { error } => log!(Warn, "cannot accept a connection", "error" => error),
        Notice::TlsReloadFailed { error } => {
            log!(Warn, "changed TLS files cannot be used; the old ones stay in force", "error" => error);
        }
    }
}

/// Handles the requests of one network thread.
struct ProxyApp {
    routes: Routes,
    upstream: Arc<Upstream>,
    thread: usize,
}

impl App for ProxyApp {
    type Note = ();

    async fn call(self: Rc<Self>, thread: Rc<Thread>, peer: Rc<Peer>, request: http2::Request<()>) {
        // Watch events and keepalives come from the thread of the background tasks.
        thread.relayed(std::pin::pin!(self.routes.call(Rc::clone(&thread), peer, request))).await;
    }

    async fn answer(self: Rc<Self>, peer: Rc<Peer>, request: http::Request<RequestBody>) -> Answer {
        routes::answer_open(routes::Program::Proxy, &self.routes, peer, request).await
    }

    async fn run(self: Rc<Self>) {
        Arc::clone(&self.upstream).stay_connected(self.thread).await;
    }
}
