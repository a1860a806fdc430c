//! Starts and stops the server.

pub(crate) mod check;
mod identity;
mod manifests;
mod notices;
mod reload;
mod stores;

use std::{
    io,
    path::Path,
    rc::Rc,
    sync::{Arc, atomic::Ordering, mpsc},
    thread::{self, JoinHandle},
    time::{Duration, Instant, SystemTime},
};

use kube_access::{
    Access,
    admission::{self, Admission, PluginSettings},
    audit::Audit,
    authentication::{AuthenticationConfig, Authenticators, ServiceAccounts, TokenFile},
    authorization::Authorizers,
    certificates::CertificateError,
    files, kubeconfig,
    outbound::{Egress, Outbound},
};
use kube_storage::Options;
use serve::{Address, Listen, Listener, Traffic};
use telemetry::log;
use tokio::{sync::oneshot, task::spawn_blocking};

use crate::{
    backend_tls::BackendTls,
    background,
    encryption::Encryption,
    engine::{Engine, index_pods},
    handler, memory,
    metrics::Metrics,
    registry::Registry,
    settings::{Issuers, Settings, why_ignored},
};
use kube_model::{catalog::Catalog, defaults::on_read};

/// Time for running requests to finish when the server stops.
const GRACE: Duration = Duration::from_secs(2);
/// How often startup checks for a signal while it waits for the store.
const SIGNAL_PAUSE: Duration = Duration::from_millis(100);
/// Longest wait for the system objects. After that, `/readyz` says what is missing.
const SYSTEM_OBJECTS_TIMEOUT: Duration = Duration::from_secs(20);
/// How often startup checks whether they exist.
const READY_PAUSE: Duration = Duration::from_millis(2);
/// How often shutdown checks whether the background tasks have cleaned up.
const STOP_PAUSE: Duration = Duration::from_millis(10);
/// Maximum number of network threads. More do not help, since requests mostly wait for the store.
const THREADS_MAX: usize = 4;
/// Limits for the headers of a request: their size as in Kubernetes, and their number.
const HEADER_BYTES_MAX: u32 = (1 << 20) + (4 << 10);
const HEADERS_MAX: usize = 5000;
/// The stack size of threads that handle objects, with room for the deepest object, schema and expression.
pub(crate) const STACK_BYTES: usize = kube_model::object::STACK_BYTES;

/// Why the server does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Certificates cannot be created, or files cannot be written.
    #[error("{0}")]
    Certificates(String),
    /// `--write-kubeconfig` is used together with `--client-ca-file`.
    #[error("--write-kubeconfig needs the server's own CA: omit --client-ca-file")]
    ForeignAuthority,
    /// The file of tokens cannot be read.
    #[error("--token-auth-file: {0}")]
    Tokens(String),
    /// The encryption configuration is invalid.
    #[error("--encryption-provider-config: {0}")]
    Encryption(String),
    /// The file of a flag cannot be used.
    #[error("{0}")]
    File(String),
    /// The audit log cannot be opened.
    #[error("audit: {0}")]
    Audit(String),
    /// The server cannot listen on the address.
    #[error("{0}")]
    Listen(String),
    /// The store cannot be read.
    #[error("the store cannot be read: {0}")]
    Store(String),
    /// The store belongs to an older release of Kubernetes.
    #[error("{0}")]
    Release(String),
    /// The caller has interrupted the wait for the store.
    #[error("interrupted")]
    Interrupted,
    /// Threads cannot be started.
    #[error("cannot start: {0}")]
    Thread(#[from] io::Error),
    /// The network threads cannot be started.
    #[error("{0}")]
    Serve(#[from] serve::StartError),
}

impl From<CertificateError> for StartError {
    fn from(error: CertificateError) -> StartError {
        StartError::Certificates(error.to_string())
    }
}

/// A running server. It stops when it is dropped.
pub struct ApiServer {
    engine: Arc<Engine>,
    /// Stopped first, so that requests end before the store is closed.
    network: Option<serve::Server>,
    stop: Option<oneshot::Sender<()>>,
    background: Option<JoinHandle<()>>,
    kubeconfig: Option<kubeconfig::Written>,
}

impl ApiServer {
    /// The server's place in the file of `--write-kubeconfig`, as of its start.
    pub fn kubeconfig(&self) -> Option<&kubeconfig::Written> {
        self.kubeconfig.as_ref()
    }

    /// The URL of the server.
    pub fn url(&self) -> String {
        format!("https://{}", self.engine.address)
    }

    /// Whether one of the server's threads has exited. The server then has to be restarted.
    pub fn has_ended(&self) -> bool {
        self.background.as_ref().is_some_and(JoinHandle::is_finished)
            || self.network.as_ref().is_some_and(serve::Server::has_ended)
    }

    /// Tells load balancers that the server is shutting down, and then stops it. Running requests have a moment to
    /// finish.
    pub fn stop(mut self) {
        let stopping = &self.engine.readiness.stopping;
        let begun = Instant::now();
        stopping.send_replace(true);
        let delay = self.engine.settings.serving.shutdown_delay;
        let time = || if stopping.is_closed() { delay } else { delay.max(GRACE) };
        while begun.elapsed() < time() && !self.has_ended() {
            thread::sleep(STOP_PAUSE);
        }
        self.end(GRACE);
        self.engine.access.audit.iter().for_each(|audit| audit.flush());
    }

    /// A client that begins at once must find the namespace `default` and the default roles.
    fn wait_for_system_objects(&self, is_interrupted: &dyn Fn() -> bool) -> Result<(), StartError> {
        let readiness = &self.engine.readiness;
        let deadline = Instant::now() + SYSTEM_OBJECTS_TIMEOUT;
        while !readiness.has_begun()
            && readiness.start_failure().is_none()
            && !self.has_ended()
            && Instant::now() < deadline
        {
            if is_interrupted() {
                return Err(StartError::Interrupted);
            }
            thread::sleep(READY_PAUSE);
        }
        Ok(())
    }

    fn end(&mut self, grace: Duration) {
        if let Some(network) = self.network.take() {
            network.shutdown(grace);
        }
        drop(self.stop.take());
        // A panic was already reported by its thread.
        let _ = self.background.take().map(JoinHandle::join);
    }
}

impl Drop for ApiServer {
    fn drop(&mut self) {
        self.end(Duration::ZERO);
    }
}

/// Starts the server. `endpoints` point to the store, which can run in this process. The wait for the store ends early
/// when `is_interrupted` returns true. Returns when clients can use the server, or when it has failed to create the system
/// objects, which it then keeps trying.
///
/// # Errors
/// When the certificates, the address or the store cannot be used. The server has then been stopped
/// completely.
pub fn start(
    mut settings: Settings,
    endpoints: mainstay_client::Settings,
    is_interrupted: &dyn Fn() -> bool,
) -> Result<ApiServer, StartError> {
    for flag in &settings.ignored {
        log!(Warn, "a flag has no effect here", "flag" => format!("--{flag}"), "reason" => why_ignored(flag));
    }
    if settings.write_kubeconfig.is_some() && settings.client_ca.is_some() {
        return Err(StartError::ForeignAuthority);
    }
    if let Some(path) = &settings.write_kubeconfig {
        kubeconfig::check(path).map_err(|error| StartError::File(format!("--write-kubeconfig {error}")))?;
    }
    // Before the files are used, so that no change in between is missed.
    let mut followed = reload::files(&settings);
    let encryption = settings.encryption.as_deref().map(Encryption::read).transpose();
    let encryption =
        encryption.map_err(|error| StartError::Encryption(error.to_string()))?.unwrap_or_default();
    let (tls, authority) = identity::create(&settings)?;
    settings.own_ca = authority.as_ref().map(|own| own.path.clone());
    let access = access(&settings, &identity::directory(&settings))?;
    followed.extend(reload::manifests(&access.admission).map_err(StartError::File)?);
    let backends = BackendTls::read(&settings).map_err(StartError::File)?;
    let address =
        serve::Address::Tcp(std::net::SocketAddr::new(settings.bind_address, settings.port).to_string());
    // Binds without listening yet. Otherwise thousands of kubelets would wait in the backlog, and all be served at the
    // same moment.
    let sockets =
        serve::reserve(&listen(address, tls, &settings)).map_err(|error| unusable_listener(&error))?;
    let address = if settings.bind_address.is_unspecified() {
        format!("127.0.0.1:{}", port_of(&sockets))
    } else {
        std::net::SocketAddr::new(settings.bind_address, port_of(&sockets)).to_string()
    };
    let secrets = Secrets { access, backends, encryption, followed, created: SystemTime::now() };
    let (engine, stop, background) = begin(settings, endpoints, secrets, address, is_interrupted)?;
    let mut server = ApiServer {
        engine: Arc::clone(&engine),
        network: None,
        stop: Some(stop),
        background: Some(background),
        kubeconfig: None,
    };
    // The first request must find the custom resources, because nobody waits for `/readyz` of such a server.
    while engine.settings.past.is_some() && !engine.readiness.has_begun() && !server.has_ended() {
        if is_interrupted() {
            return Err(StartError::Interrupted);
        }
        thread::sleep(STOP_PAUSE);
    }
    engine.readiness.lacks_kubeconfig.store(engine.settings.write_kubeconfig.is_some(), Ordering::Relaxed);
    let limits = network_limits(&engine);
    let notices = notices::Notices::default();
    let notify = Arc::new(move |notice| notices.log(notice));
    let config = serve::Config {
        limits,
        notify,
        threads: threads(),
        stack_bytes: STACK_BYTES,
        ..serve::Config::default()
    };
    let api = Arc::new(handler::Api::new(engine));
    let make_app = move |thread: &Rc<serve::Thread>| handler::ApiApp {
        api: Arc::clone(&api),
        thread: Rc::clone(thread),
    };
    let sockets = sockets.open().map_err(|error| StartError::Listen(error.to_string()))?;
    server.network = Some(serve::start(config, sockets, make_app)?);
    server.wait_for_system_objects(is_interrupted)?;
    server.kubeconfig = identity::write_kubeconfig(
        &server.engine.settings,
        authority.as_ref(),
        &server.url(),
        kubeconfig::Occasion::Start,
    )?;
    server.engine.readiness.lacks_kubeconfig.store(false, Ordering::Relaxed);
    Ok(server)
}

/// Reads the access configuration files. A token signing key is created in `dir` if the settings name none.
pub(crate) fn access(settings: &Settings, dir: &Path) -> Result<Access, StartError> {
    let tokens = settings.token_file.as_deref().map(TokenFile::read).transpose();
    let tokens = tokens.map_err(|error| StartError::Tokens(error.to_string()))?.unwrap_or_default();
    let egress = &egress(settings)?;
    let audit = Audit::open(&settings.audit, egress).map_err(|error| StartError::Audit(error.to_string()))?;
    let accounts = ServiceAccounts::open(dir, &settings.accounts).map_err(CertificateError::from)?;
    let outbound = Arc::new(Outbound::new(egress.clone()));
    let mut authenticators = Authenticators::new(tokens, accounts, settings.anonymous);
    authenticators.trust(settings.front_proxy.clone());
    if settings.bootstrap_tokens {
        authenticators.add_bootstrap_tokens();
    }
    let unusable = |error: files::FileError| StartError::File(error.to_string());
    match &settings.issuers {
        Some(Issuers::File(path)) => {
            authenticators.configure(AuthenticationConfig::read(path, egress).map_err(unusable)?);
        }
        Some(Issuers::Flags(flags)) => {
            let config = AuthenticationConfig::of_flags(flags, egress);
            authenticators.configure(config.map_err(|why| StartError::File(format!("--oidc-*: {why}")))?);
        }
        None => {}
    }
    if let Some(webhook) = &settings.token_webhook {
        authenticators.add_webhook(webhook, egress).map_err(unusable)?;
    }
    let authorizers = match &settings.authorization_config {
        Some(path) => Authorizers::read(path, egress),
        None => Authorizers::new(&settings.authorization, egress),
    };
    let is_enabled =
        |plugin: &str| admission::is_known(plugin) && !settings.plugins_off.iter().any(|off| off == plugin);
    let mut plugins = PluginSettings::new(settings.controllers, settings.toleration_seconds);
    if let Some(path) = &settings.admission_config {
        plugins
            .configure(path, is_enabled)
            .map_err(|why| StartError::File(format!("--admission-control-config-file: {why}")))?;
    }
    if is_enabled("EventRateLimit") && !plugins.has_event_limits() {
        let why =
            "the plugin EventRateLimit needs limits: give it a section in --admission-control-config-file";
        return Err(StartError::File(why.to_owned()));
    }
    Ok(Access {
        authenticators,
        authorizers: authorizers.map_err(unusable)?,
        admission: Admission::new(&settings.plugins_off, plugins, Arc::clone(&outbound)),
        outbound,
        audit: audit.map(Arc::new),
    })
}

fn egress(settings: &Settings) -> Result<Egress, StartError> {
    let read = settings.egress_config.as_deref().map(Egress::read).transpose();
    let mut egress = read
        .map_err(|error| StartError::File(format!("--egress-selector-config-file: {error}")))?
        .unwrap_or_default();
    egress.set_proxy(&settings.proxy.https_proxy, &settings.proxy.no_proxy).map_err(StartError::File)?;
    Ok(egress)
}

/// How long a connection without a request may stay, as in Kubernetes.
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);
/// How long a connection without a login may stay while others wait to be accepted.
const ANONYMOUS_TIMEOUT: Duration = Duration::from_secs(5);

fn network_limits(engine: &Engine) -> serve::Limits {
    let memory = &engine.memory.limits;
    serve::Limits {
        streams_max: engine.settings.serving.streams_max,
        connections_max: memory.connections,
        anonymous_timeout: Some(ANONYMOUS_TIMEOUT),
        idle_timeout: Some(IDLE_TIMEOUT),
        header_bytes_max: HEADER_BYTES_MAX,
        http1_headers_max: Some(HEADERS_MAX),
        buffer_bytes_max: Some(memory.buffers / threads()),
        bytes_in_flight_max: memory.streams,
        ..serve::Limits::default()
    }
}

fn threads() -> usize {
    let processors = thread::available_parallelism().map_or(1, usize::from);
    (processors / 2).clamp(1, THREADS_MAX)
}

fn listen(address: Address, tls: serve::Tls, settings: &Settings) -> Listen {
    let own = settings.handshakes.clone();
    let tls = serve::Tls { version_min: own.version_min, cipher_suites: own.cipher_suites, ..tls };
    let client_extras = serve::TlsExtras { proxy_ca: settings.front_proxy.ca.clone(), named: own.named };
    let listener = Listener { address, secure: true, traffic: Traffic::All };
    Listen {
        listeners: vec![listener],
        client_tls: Some(tls),
        client_extras,
        reuse_port: settings.serving.shares_port,
        ..Listen::default()
    }
}

/// The errors of listeners name the flags of a member.
fn unusable_listener(error: &dyn std::error::Error) -> StartError {
    let flags = [
        ("--cert-file", "--tls-cert-file"),
        ("--key-file", "--tls-private-key-file"),
        ("--trusted-ca-file", "--client-ca-file"),
    ];
    StartError::Listen(flags.iter().fold(error.to_string(), |text, (other, own)| text.replace(other, own)))
}

fn port_of(sockets: &serve::Reserved) -> u16 {
    let text = sockets.addresses().first().map(ToString::to_string).unwrap_or_default();
    text.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).unwrap_or_default()
}

/// The configuration that is read from files before the store is opened.
struct Secrets {
    access: Access,
    backends: BackendTls,
    encryption: Encryption,
    followed: Vec<reload::Followed>,
    /// When the server created its certificates.
    created: SystemTime,
}

/// Reads the stores into their caches. Nothing is written until the background tasks run.
async fn open_engine(
    settings: Settings,
    endpoints: &mainstay_client::Settings,
    access: Access,
    backends: BackendTls,
    encryption: Encryption,
    address: String,
) -> Result<Engine, kube_storage::Error> {
    on_read::select_family(settings.addresses.first().is_ipv6());
    let built_in = Catalog::built_in();
    let metrics = Arc::new(Metrics::new(&built_in));
    let plugins = encryption.plugins();
    let history = memory::Limits::within(settings.memory_limit).history;
    let options = Options {
        prefix: settings.etcd_prefix.clone(),
        uncached: stores::uncached_paths(&settings, &built_in),
        brief_history: stores::brief_paths(),
        history_bytes_max: history.map(|bytes| bytes / (1 + settings.etcd_overrides.len())),
        observer: Some(Arc::clone(&metrics) as _),
        gate: (!plugins.is_empty()).then(|| Arc::new(plugins.clone()) as _),
    };
    let (store, ()) = tokio::join!(stores::open(&settings, endpoints, &options), plugins.start());
    let registry = Registry::new(built_in, encryption, settings.runtime_config.clone());
    Ok(Engine::new(settings, store?, registry, access, backends, metrics, address))
}

type Begun = (Arc<Engine>, oneshot::Sender<()>, JoinHandle<()>);

/// Opens the store on a new thread. That thread then talks to the store and fills the cache, and leaves all other work
/// to the workers, so that health checks never wait for it.
fn begin(
    settings: Settings,
    endpoints: mainstay_client::Settings,
    secrets: Secrets,
    address: String,
    is_interrupted: &dyn Fn() -> bool,
) -> Result<Begun, StartError> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    // Most worker threads wait, for the store or for a webhook.
    let workers_max = memory::Limits::within(settings.memory_limit).threads;
    runtime.thread_name("worker").thread_stack_size(STACK_BYTES).max_blocking_threads(workers_max);
    let runtime = runtime.on_thread_start(telemetry::panics::watch_thread).enable_all().build()?;
    let (opened, wait) = mpsc::channel();
    let (stop, mut stopped) = oneshot::channel::<()>();
    // The future is created on the thread that runs it, and does not have to be `Send`.
    let work = move || async move {
        let Secrets { access, backends, encryption, .. } = secrets;
        let engine = tokio::select! {
            _ = &mut stopped => return,
            engine = open_engine(settings, &endpoints, access, backends, encryption, address) => engine,
        };
        let engine = match engine {
            Ok(engine) => Arc::new(engine),
            // The starting thread waits for the result.
            Err(error) => return drop(opened.send(Err(StartError::Store(error.to_string())))),
        };
        if let Some(why) = check::cluster::refuse_unnamed(&engine) {
            return drop(opened.send(Err(StartError::Release(why))));
        }
        // Both indexes read all pods. They are built up front, because every kubelet request would otherwise wait for
        // them.
        if engine.access.authorizers.nodes.is_some() {
            let own = Arc::clone(&engine);
            let (indexed, ()) = tokio::join!(spawn_blocking(move || own.index_nodes()), index_pods(&engine));
            // Startup fails, because the server must not serve with a partial index. The indexing thread has reported
            // the panic.
            if indexed.is_err() {
                return;
            }
        }
        if opened.send(Ok(Arc::clone(&engine))).is_ok() {
            let url = format!("https://{}", engine.address);
            tokio::select! {
                () = identity::renew(&engine.settings, &url, secrets.created) => {}
                () = reload::run(&engine, secrets.followed) => {}
                () = crate::expiry::announce(&engine.settings) => {}
                // An error means that the server was dropped.
                _ = stopped => {}
                () = background::run(&engine) => {}
            }
        }
        // Keeps the runtime alive until the running jobs have finished, because they use its timers.
        let _ = tokio::time::timeout(GRACE, engine.workers.idle()).await;
    };
    let background =
        thread::Builder::new().name("apiserver".into()).stack_size(STACK_BYTES).spawn(move || {
            telemetry::panics::watch_thread();
            runtime.block_on(work());
            runtime.shutdown_background();
        })?;
    loop {
        match wait.recv_timeout(SIGNAL_PAUSE) {
            Ok(Ok(engine)) => return Ok((engine, stop, background)),
            Ok(Err(error)) => return Err(error),
            Err(mpsc::RecvTimeoutError::Timeout) if is_interrupted() => return Err(StartError::Interrupted),
            Err(mpsc::RecvTimeoutError::Timeout) => {}
            Err(mpsc::RecvTimeoutError::Disconnected) => {
                return Err(io::Error::other("the store's thread has exited").into());
            }
        }
    }
}
