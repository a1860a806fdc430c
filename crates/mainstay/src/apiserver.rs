//! Runs the Kubernetes API server, with the store of a cluster or with a store in this process.

pub mod past;

use std::{
    io::{self, Write},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail};
use apiserver::{ApiServer, Settings, StartError};
use mainstay_server::program::{Running, maintain_own_store, memory_limit, new_dir};
use usertext::escape::{shell_path, shell_word};

use crate::{memory, server::use_all_files, signals::StopSignal, systemd};

/// Maximum length of a socket path, in bytes. The limit of most systems is slightly higher.
const SOCKET_PATH_MAX: usize = 100;

/// Serves until a signal arrives, or until the store exits or is lost.
///
/// # Errors
/// Fails if the store or the server does not start, or if the store cannot continue.
pub fn run(mut settings: Settings) -> Result<()> {
    crate::demo::end_with_demo()?;
    complete(&mut settings)?;
    memory::use_small_pages();
    use_all_files();
    // The tables are read while the store starts. Code that needs them sooner blocks until this thread has read them.
    std::thread::spawn(apiserver::read_tables);
    // Signals are caught from now on, so that a signal during startup is not lost.
    let stop = StopSignal::catch()?;
    let (store, endpoints) = match &settings.data_dir {
        Some(dir) => {
            let Some(store) = start_store(dir, &settings, &stop)? else { return Ok(()) };
            let endpoints =
                mainstay_client::Settings::new([format!("unix://{}", store.socket.path.display())]);
            (Some(store), endpoints)
        }
        None => (None, settings.endpoints(&settings.etcd_servers)),
    };
    let kubeconfig = settings.write_kubeconfig.clone().unwrap_or_default();
    let server = match apiserver::start(settings, endpoints, &|| stop.came().is_some()) {
        Err(StartError::Interrupted) => return store.map_or(Ok(()), OwnStore::stop),
        started => started.context("cannot start the API server")?,
    };
    let lines =
        format!("the Kubernetes API is served at {}\n{}", server.url(), context_line(&server, &kubeconfig));
    io::stdout().write_all(lines.as_bytes())?;
    systemd::notify_ready();
    stop.wait(|| server.has_ended() || store.as_ref().is_some_and(|store| store.running.has_ended()));
    let is_lost = server.has_ended();
    server.stop();
    store.map_or(Ok(()), OwnStore::stop)?;
    if is_lost {
        bail!("the API server has lost its store or a thread: the log says why");
    }
    Ok(())
}

/// Prints what would not work with these settings. `flags` has all that were given, with their values.
///
/// # Errors
/// Fails if there is any such thing.
pub fn check(mut settings: Settings, flags: &[(String, String)]) -> Result<()> {
    if let Some(dir) = &settings.data_dir {
        let socket = std::path::absolute(dir.join("kubernetes/store.sock"))?;
        let socket = shell_path(&socket);
        bail!(
            "--check starts no store: while the server runs, replace --data-dir by --etcd-servers unix://{socket}"
        );
    }
    complete(&mut settings)?;
    let scratch = new_dir(&std::env::temp_dir(), "apiserver")?;
    let report = apiserver::check(settings, flags, &scratch);
    // A leftover temporary directory is harmless.
    let _ = std::fs::remove_dir_all(scratch);
    let report = report?;
    io::stdout().write_all(report.to_string().as_bytes())?;
    if !report.has_passed() {
        bail!("this server cannot take over the cluster as it is");
    }
    Ok(())
}

/// Adds what the environment says.
fn complete(settings: &mut Settings) -> Result<()> {
    let variable = |name: &str| std::env::var_os(name).unwrap_or_default().to_string_lossy().into_owned();
    settings.apply_environment(variable).map_err(anyhow::Error::msg)?;
    settings.select_release().map_err(anyhow::Error::msg)?;
    settings.select_address(config::source_address);
    settings.memory_limit = memory_limit();
    Ok(())
}

/// Says which context is the server's, and whether kubectl now uses it. Empty if the kubeconfig has no other.
fn context_line(server: &ApiServer, kubeconfig: &Path) -> String {
    let Some(written) = server.kubeconfig().filter(|written| written.is_shared) else { return String::new() };
    let state = match &written.displaced {
        Some(old) => format!("is now the current one, instead of {}", shell_word(old)),
        None if written.is_current => "is the current one".to_owned(),
        None => "is not the current one".to_owned(),
    };
    format!("its context {} in {} {state}\n", shell_word(&written.context), shell_path(kubeconfig))
}

/// Starts the store as a cluster with a single member. Only this process uses the store, through a socket that only
/// the owner may open: a client of the store could change everything that the API protects. Returns `None` if
/// a signal arrived during the start.
fn start_store(dir: &Path, settings: &Settings, stop: &StopSignal) -> Result<Option<OwnStore>> {
    let socket = Socket::new(dir)?;
    let url = format!("unix://{}", socket.path.display());
    let mut node = node::Config { advertise_client_urls: vec![url], ..node::Config::new("default", dir) };
    if settings.quota_bytes != 0 {
        node.quota_bytes = u64::try_from(settings.quota_bytes).ok();
        node.quota_reported = settings.quota_bytes;
    }
    let request_bytes_max = node.request_bytes_max as u64;
    let running = match &settings.store_flags[..] {
        [] => Running::alone(node, false, &stop.stop),
        flags => Running::alone_with(node, flags, &stop.stop),
    };
    let running = running.context("cannot start the store")?;
    let Some(running) = running else { return Ok(None) };
    maintain_own_store(&running, request_bytes_max, !settings.compaction.is_zero())
        .context("cannot start the maintenance of the store")?;
    Ok(Some(OwnStore { running, socket }))
}

/// The store in this process.
struct OwnStore {
    running: Running,
    socket: Socket,
}

impl OwnStore {
    fn stop(self) -> Result<()> {
        self.running.stop()
    }
}

/// The path of the socket.
struct Socket {
    path: PathBuf,
    /// A directory that was created only for the socket, and is removed with the socket.
    dir: Option<PathBuf>,
}

impl Socket {
    /// The socket is in the data directory, which only its owner may enter. If that path is too long for a socket, a
    /// new temporary directory is used instead.
    fn new(data_dir: &Path) -> Result<Socket> {
        let private = |path: &Path| std::fs::DirBuilder::new().recursive(true).mode(0o700).create(path);
        let make = |path: &Path| private(path).with_context(|| format!("creating {}", path.display()));
        let own = data_dir.join("kubernetes");
        make(&own)?;
        let path = own.join("store.sock");
        if path.as_os_str().len() <= SOCKET_PATH_MAX {
            return Ok(Socket { path, dir: None });
        }
        let dir = new_dir(&std::env::temp_dir(), "apiserver")?;
        Ok(Socket { path: dir.join("store.sock"), dir: Some(dir) })
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        if let Some(dir) = &self.dir {
            // A leftover temporary directory is harmless.
            let _ = std::fs::remove_dir_all(dir);
        }
    }
}
