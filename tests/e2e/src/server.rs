//! A server process. It is started on ports that the system chooses, polled until it is healthy, and stopped
//! at the end.

use std::{
    env, fs,
    net::SocketAddr,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Command, ExitStatus, Stdio},
    sync::{Arc, Mutex, PoisonError, Weak},
    time::Duration,
};

use starter::{NotReady, Process, Signal};
use tempfile::TempDir;

use crate::{
    TIMEOUT, binary,
    client::{Client, drive_connections},
    exposition::Page,
    http1,
};

/// The advertised peer URL of every server, so that all have the same ids. Nothing connects to it.
pub const PEER_URL: &str = "http://127.0.0.1:2380";
/// The name of every server.
pub const NAME: &str = "e2e";

/// The result of a program that has exited.
#[derive(Debug)]
pub struct Exit {
    /// Exit code; `None` after a signal.
    pub code: Option<i32>,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
}

impl Exit {
    /// The lines of a JSON log on standard error.
    pub fn log(&self) -> Vec<serde_json::Value> {
        json_lines(&self.stderr)
    }

    /// The fatal line of a JSON log.
    ///
    /// # Panics
    /// Panics if there is none.
    pub fn fatal(&self) -> serde_json::Value {
        let found = self.log().into_iter().find(|line| line["level"] == "fatal");
        found.unwrap_or_else(|| panic!("no fatal line: {self:?}"))
    }
}

/// The command of a server without flags, in a clean environment.
pub fn command() -> Command {
    let mut command = without_variables();
    if !binary::is_etcd() {
        command.arg("server");
    }
    command
}

/// Under this name, a new member creates its log and keeps its listeners without waiting for the other founders.
fn as_etcd() -> Command {
    let mut command = without_variables();
    command.arg0("etcd");
    command
}

fn without_variables() -> Command {
    let mut command = Command::new(binary::mainstay());
    for (name, _) in env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("ETCD_")) {
        command.env_remove(name);
    }
    command.stdin(Stdio::null());
    command
}

/// Runs a server with `flags` until it exits on its own.
///
/// # Panics
/// Panics if it takes too long.
pub fn run(flags: &[&str], environment: &[(&str, &str)]) -> Exit {
    run_command(command().args(flags).envs(environment.iter().copied()))
}

/// Runs a command in an empty directory until it exits on its own.
///
/// # Panics
/// Panics if it takes too long.
pub fn run_command(command: &mut Command) -> Exit {
    let dir = TempDir::new().expect("a directory for the output");
    let out = dir.path().join("out");
    let file = fs::File::create(&out).expect("a file for the output");
    let mut process =
        Process::start_with_stdout(command.current_dir(dir.path()), file).expect("the program starts");
    let status = process.wait(TIMEOUT).expect("the program ends");
    let stdout = String::from_utf8_lossy(&fs::read(&out).expect("the output is there")).into_owned();
    Exit { code: status.code(), stdout, stderr: process.log() }
}

/// Calls `ask` repeatedly until it returns a value, for at most [`TIMEOUT`].
pub fn poll<T>(ask: impl FnMut() -> Option<T>) -> Option<T> {
    poll_for(TIMEOUT, ask)
}

/// Calls `ask` repeatedly until it returns a value, for at most `timeout`.
pub fn poll_for<T>(timeout: Duration, ask: impl FnMut() -> Option<T>) -> Option<T> {
    starter::poll(timeout, ask)
}

/// The addresses on which a server listens.
#[derive(Clone, Copy, Debug, Default)]
pub struct Listeners {
    /// For gRPC.
    pub grpc: Option<SocketAddr>,
    /// For HTTP/1.1. The same as for gRPC unless the flags separate them.
    pub http: Option<SocketAddr>,
    /// For metrics and health checks only.
    pub metrics: Option<SocketAddr>,
    /// For other members.
    pub peer: Option<SocketAddr>,
}

/// A running server. Dropping it kills the process, and prints the end of its log if the test has failed.
pub struct Server {
    process: Process,
    listeners: Listeners,
    data: PathBuf,
    /// The working directory. Contains the data unless another directory is used.
    _dir: TempDir,
}

impl Server {
    /// Starts a server with an empty directory.
    ///
    /// # Panics
    /// Panics if it does not become healthy.
    pub fn start(flags: &[&str]) -> Server {
        Server::start_with(flags, &[])
    }

    /// Starts a server with the data directory `data`.
    ///
    /// # Errors
    /// Returns how the process exited.
    pub fn start_on(data: &Path, flags: &[&str]) -> Result<Server, Exit> {
        Server::spawn(TempDir::new().expect("a directory"), data.to_owned(), flags, &[])
    }

    /// Starts a server with the data directory `data`, without waiting.
    pub fn launch_on(data: &Path, flags: &[&str]) -> Server {
        Server::launch(TempDir::new().expect("a directory"), data.to_owned(), flags, &[])
    }

    /// Like [`Server::launch_on`], for one of several founders whose peer ports the system chooses.
    pub fn launch_founder(data: &Path, flags: &[&str]) -> Server {
        Server::launch_with(as_etcd(), TempDir::new().expect("a directory"), data.to_owned(), flags, &[])
    }

    /// Like [`Server::start`], for a server that requires TLS, so that its health page cannot be polled. It
    /// counts as ready when its log says so.
    ///
    /// # Errors
    /// Returns how the process exited.
    pub fn start_unasked(flags: &[&str]) -> Result<Server, Exit> {
        let dir = TempDir::new().expect("a directory");
        let data = dir.path().join("data");
        Server::launch(dir, data, flags, &[]).said()
    }

    /// Like [`Server::start_on`], for a server with an alarm, which is never healthy.
    ///
    /// # Errors
    /// Returns how the process exited.
    pub fn start_alarmed(data: &Path, flags: &[&str]) -> Result<Server, Exit> {
        Server::launch(TempDir::new().expect("a directory"), data.to_owned(), flags, &[]).said()
    }

    fn said(mut self) -> Result<Server, Exit> {
        match self.wait_logged_ready() {
            Some(code) => Err(Exit { code, stdout: String::new(), stderr: self.log() }),
            None => Ok(self),
        }
    }

    /// Like [`Server::start`], with environment variables.
    ///
    /// # Panics
    /// Panics if it does not become healthy.
    pub fn start_with(flags: &[&str], environment: &[(&str, &str)]) -> Server {
        let dir = TempDir::new().expect("a directory");
        let data = dir.path().join("data");
        Server::spawn(dir, data, flags, environment).unwrap_or_else(|exit| panic!("does not start: {exit:?}"))
    }

    /// Starts one of two members of a cluster. The other member never runs, so this member never becomes ready.
    ///
    /// # Panics
    /// Panics if it does not start to wait for the other.
    pub fn start_lonely(flags: &[&str]) -> Server {
        let dir = TempDir::new().expect("a directory");
        let data = dir.path().join("data");
        let cluster = format!("--initial-cluster={NAME}={PEER_URL},other=http://127.0.0.1:1");
        let server = Server::launch_with(as_etcd(), dir, data, &[&[&*cluster], flags].concat(), &[]);
        assert!(server.logs("serving peer traffic"), "no peer listener");
        server
    }

    /// A server that tests share. It runs as long as a test uses it.
    pub fn shared() -> Arc<Server> {
        static SHARED: Mutex<Weak<Server>> = Mutex::new(Weak::new());
        let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(server) = shared.upgrade() {
            return server;
        }
        let server = Arc::new(Server::start(&[]));
        *shared = Arc::downgrade(&server);
        server
    }

    fn spawn(
        dir: TempDir,
        data: PathBuf,
        flags: &[&str],
        environment: &[(&str, &str)],
    ) -> Result<Server, Exit> {
        let mut server = Server::launch(dir, data, flags, environment);
        if let Some(code) = server.wait_logged_ready() {
            return Err(Exit { code, stdout: String::new(), stderr: server.log() });
        }
        server.wait_healthy();
        Ok(server)
    }

    /// Starts the process without waiting.
    pub(crate) fn launch(
        dir: TempDir,
        data: PathBuf,
        flags: &[&str],
        environment: &[(&str, &str)],
    ) -> Server {
        Server::launch_with(command(), dir, data, flags, environment)
    }

    fn launch_with(
        mut command: Command,
        dir: TempDir,
        data: PathBuf,
        flags: &[&str],
        environment: &[(&str, &str)],
    ) -> Server {
        command
            .args(base_flags(&data, flags))
            .args(flags)
            .envs(environment.iter().copied())
            .current_dir(dir.path());
        let process = Process::start_with_stdout(&mut command, Stdio::null()).expect("the program starts");
        Server { process, listeners: Listeners::default(), data, _dir: dir }
    }

    /// Waits until the server is healthy. Returns the exit code if it exits instead.
    pub fn wait_ready(&mut self) -> Option<Option<i32>> {
        let ended = self.wait_logged_ready();
        if ended.is_none() {
            self.wait_healthy();
        }
        ended
    }

    fn wait_healthy(&self) {
        let healthy = poll(|| self.get("/health").text().contains(r#""health":"true""#).then_some(()));
        assert!(healthy.is_some(), "not healthy in time");
    }

    /// Waits until the server logs that it is ready. Returns the exit code if it exits instead.
    fn wait_logged_ready(&mut self) -> Option<Option<i32>> {
        let ready = self.process.wait_ready(TIMEOUT, |process| {
            let log = process.log();
            // Parsing the log at each poll would take more time than the start.
            if !log.contains("ready to serve client requests") {
                return None;
            }
            self.listeners = listeners(&json_lines(&log));
            (self.listeners.grpc.is_some() && self.listeners.http.is_some()).then_some(())
        });
        match ready {
            Ok(()) => None,
            Err(NotReady::Exited(status)) => Some(status.code()),
            Err(NotReady::TimedOut) => panic!("not ready in time"),
        }
    }

    /// Reads the addresses from the log of a server that may not be ready. Returns `false` while it has no
    /// listener for clients.
    pub(crate) fn find_listeners(&mut self) -> bool {
        self.listeners = listeners(&self.log_lines());
        self.listeners.grpc.is_some()
    }

    /// Reads the addresses from the log of a server that may not be ready.
    pub fn read_listeners(&mut self) -> Listeners {
        self.find_listeners();
        self.listeners
    }

    /// The addresses on which it listens.
    pub fn listeners(&self) -> Listeners {
        self.listeners
    }

    /// The address for clients.
    ///
    /// # Panics
    /// Panics if it does not listen.
    pub fn address(&self) -> SocketAddr {
        self.listeners.grpc.expect("a running server listens")
    }

    /// Opens a new gRPC connection.
    pub fn client(&self) -> Client {
        Client::connect(self.address())
    }

    /// Sends `GET path` to the HTTP listener.
    ///
    /// # Panics
    /// Panics if there is no response.
    pub fn get(&self, path: &str) -> http1::Answer {
        let http = self.listeners.http.expect("a running server listens");
        http1::get(http, path).unwrap_or_else(|e| panic!("GET {path}: {e}"))
    }

    /// The metrics page.
    pub fn metrics(&self) -> Page {
        let answer = self.get("/metrics");
        assert_eq!(answer.status, 200);
        Page::parse(answer.text())
    }

    /// The data directory.
    pub fn data(&self) -> &Path {
        &self.data
    }

    /// The log so far.
    pub fn log(&self) -> String {
        self.process.log()
    }

    /// Waits until the log contains `text`. A line about a request may be written after the response was
    /// sent.
    pub fn logs(&self, text: &str) -> bool {
        self.process.logs(TIMEOUT, text)
    }

    /// The lines of the log.
    pub fn log_lines(&self) -> Vec<serde_json::Value> {
        json_lines(&self.log())
    }

    /// Process id.
    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// Sends a signal, given by name (`TERM`).
    ///
    /// # Panics
    /// Panics if that fails.
    pub fn signal(&self, name: &str) {
        let signal = match name {
            "HUP" => Signal::HUP,
            "INT" => Signal::INT,
            "QUIT" => Signal::QUIT,
            "KILL" => Signal::KILL,
            "USR1" => Signal::USR1,
            "USR2" => Signal::USR2,
            "TERM" => Signal::TERM,
            "CONT" => Signal::CONT,
            "STOP" => Signal::STOP,
            _ => panic!("unknown signal {name}"),
        };
        self.process.signal(signal).unwrap_or_else(|error| panic!("signal {name}: {error}"));
    }

    /// Waits until the process has exited. Meanwhile the clients of this thread answer its last ping, for which it
    /// would wait for seconds.
    ///
    /// # Panics
    /// Panics if it takes too long.
    pub fn wait(&mut self) -> ExitStatus {
        let status = poll(|| {
            drive_connections();
            self.process.status()
        });
        status.expect("the server ends")
    }

    /// Kills the process.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Sends SIGTERM, and waits until the process has exited.
    pub fn stop(mut self) -> ExitStatus {
        self.signal("TERM");
        self.wait()
    }
}

/// The default flags of every server, except any that `flags` already sets.
fn base_flags(data: &Path, flags: &[&str]) -> Vec<String> {
    let base = [
        format!("--name={NAME}"),
        format!("--data-dir={}", data.display()),
        "--listen-client-urls=http://127.0.0.1:0".to_owned(),
        "--advertise-client-urls=http://127.0.0.1:2379".to_owned(),
        "--listen-peer-urls=http://127.0.0.1:0".to_owned(),
        format!("--initial-advertise-peer-urls={PEER_URL}"),
        format!("--initial-cluster={NAME}={PEER_URL}"),
    ];
    let discovers = flags.iter().any(|flag| flag.starts_with("--discovery-"));
    let given = |flag: &String| {
        let name = flag.split('=').next().unwrap_or_default();
        discovers && name == "--initial-cluster" || flags.iter().any(|f| f.split('=').next() == Some(name))
    };
    base.into_iter().filter(|flag| !given(flag)).collect()
}

/// Reads the addresses from the log lines that announce listeners. For metrics, etcd logs the requested port
/// instead of the actual one.
fn listeners(log: &[serde_json::Value]) -> Listeners {
    let mut found = Listeners::default();
    for line in log {
        let text = line["msg"].as_str().unwrap_or_default();
        let address = line["address"].as_str().unwrap_or_default();
        let address = address.trim_start_matches("http://").trim_start_matches("https://");
        let Some(address) = address.parse::<SocketAddr>().ok().filter(|address| address.port() != 0) else {
            continue;
        };
        match line["traffic"].as_str().unwrap_or_default() {
            "grpc" => found.grpc = Some(address),
            "http" => found.http = Some(address),
            "grpc+http" => (found.grpc, found.http) = (Some(address), Some(address)),
            _ if text == "serving metrics" => found.metrics = Some(address),
            _ if text == "serving peer traffic" => found.peer = Some(address),
            _ => {}
        }
    }
    found
}

fn json_lines(text: &str) -> Vec<serde_json::Value> {
    text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}
