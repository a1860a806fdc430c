//! The configuration of an embedded member. It consists of the server's flags, so it follows the same rules as the
//! binary's configuration.

mod setters;

use std::{fmt, path::PathBuf, sync::Arc, time::Duration};

use config::{Command, LoadError, Settings, Sources};
use telemetry::{log, scope::Sink};

use crate::{Error, configure::features, embed::port::Port, setup::Embedded, support::causes::reason};

/// Much shorter than the binary's timeout. A client often runs on the same thread that waits for the stop, and then
/// cannot confirm that it has no more calls.
const STOP_TIMEOUT: Duration = Duration::from_millis(250);

/// Name prefixes of the flags that affect the whole process or need the binary, and what to do instead.
const REFUSED: [(&str, &str); 6] = [
    ("log-", "use Config::log"),
    ("logger", "use Config::log"),
    ("enable-log-rotation", "use Config::log"),
    ("memory-mlock", "lock the memory of your process yourself"),
    ("ui", "only the program `mainstay` serves the web page"),
    ("config-file", "it would replace all other settings; set them with Config::flag"),
];

/// Flags with which the caller, or `--join`, decides where the member listens.
const PLACING: [&str; 9] = [
    "listen-client-urls",
    "listen-peer-urls",
    "advertise-client-urls",
    "initial-advertise-peer-urls",
    "initial-cluster",
    "join",
    "certs-dir",
    "discovery-srv",
    "discovery-token",
];

/// The minimum severity that is logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// Details for debugging.
    Debug,
    /// Normal events.
    Info,
    /// Events that may need attention.
    Warn,
    /// Failed operations.
    Error,
}

/// How a [`Member`](crate::Member) runs.
#[derive(Clone)]
#[must_use]
pub struct Config {
    data_dir: PathBuf,
    flags: Vec<(String, String)>,
    pub(crate) log: Option<(log::Level, Sink)>,
    pub(crate) start_timeout: Duration,
    pub(crate) embedded: Embedded,
    pub(crate) has_free_ports: bool,
}

impl Config {
    /// A cluster of one member, with its data in this directory, which is created if necessary.
    ///
    /// It listens on Unix sockets in the temporary directory, which only this user can reach. If a flag that affects its
    /// addresses is set, such as `listen-client-urls` or `join`, the server's default ports apply instead: 2379 and 2380.
    pub fn new(data_dir: impl Into<PathBuf>) -> Config {
        Config {
            data_dir: data_dir.into(),
            flags: Vec::new(),
            log: None,
            start_timeout: Duration::from_secs(60),
            embedded: Embedded { grace: Some(STOP_TIMEOUT), ..Embedded::default() },
            has_free_ports: false,
        }
    }

    /// Listens on free ports of the loopback address instead of private sockets. Every user of the machine can connect there.
    pub fn free_ports(self) -> Config {
        Config { has_free_ports: true, ..self }
    }

    /// Sets a flag of `mainstay server`, such as `.flag("max-txn-ops", 512)`. Flags for the log, the web
    /// page, locked memory and a configuration file are refused at the start.
    pub fn flag(mut self, name: &str, value: impl fmt::Display) -> Config {
        self.flags.push((name.trim_start_matches('-').to_owned(), value.to_string()));
        self
    }

    /// Passes the member's log to `write`, as lines of JSON. `write` is called on the member's threads, and blocks them
    /// until it returns. By default, nothing is logged.
    pub fn log(mut self, level: Level, write: impl Fn(&str) + Send + Sync + 'static) -> Config {
        let level = match level {
            Level::Debug => log::Level::Debug,
            Level::Info => log::Level::Info,
            Level::Warn => log::Level::Warn,
            Level::Error => log::Level::Error,
        };
        self.log = Some((level, Arc::new(write)));
        self
    }

    /// The timeout for the start. The default is one minute.
    pub fn start_timeout(mut self, timeout: Duration) -> Config {
        self.start_timeout = timeout;
        self
    }

    /// How long a stop waits for open calls to finish and for clients to disconnect. The default is 250 ms.
    pub fn stop_timeout(mut self, timeout: Duration) -> Config {
        self.embedded.grace = Some(timeout);
        self
    }

    /// Makes the member listen at these URLs, which may be those of reserved ports.
    pub(crate) fn at(self, client: &str, peer: &str) -> Config {
        self.client_urls([client]).peer_urls([peer]).flag(Port::FLAG, client.starts_with("http"))
    }

    /// Like [`Config::at`], for a cluster of one.
    pub(crate) fn alone_at(self, client: &str, peer: &str) -> Config {
        let name = self.flags.iter().rfind(|(flag, _)| flag == "name").map_or("default", |(_, name)| name);
        let initial = format!("{name}={peer}");
        self.at(client, peer).flag("initial-cluster", initial)
    }

    /// Whether flags say where the member listens.
    pub(crate) fn is_placed(&self) -> bool {
        self.flags.iter().any(|(name, _)| PLACING.contains(&name.as_str()))
    }

    /// The flags as a command line, and the settings that follow from them.
    pub(crate) fn load(&self) -> Result<(Vec<String>, Settings), Error> {
        let Some(data_dir) = self.data_dir.to_str().filter(|dir| !dir.is_empty()) else {
            return Err(Error::Config(format!(
                "the data directory {:?} is empty or not UTF-8",
                self.data_dir
            )));
        };
        let mut args = vec!["mainstay".to_owned(), format!("--data-dir={data_dir}")];
        for (name, value) in &self.flags {
            if let Some((_, advice)) = REFUSED.iter().find(|(start, _)| name.starts_with(start)) {
                return Err(Error::Config(format!(
                    "--{name} does not apply to an embedded member: {advice}"
                )));
            }
            // A program passes the peers that it knows, and the first member has none.
            if name != "join" || !value.is_empty() {
                args.push(format!("--{name}={value}"));
            }
        }
        let sources = Sources {
            args: &args,
            variables: &[],
            read: &usertext::read_file,
            default_host: &config::default_host,
        };
        match config::load(&sources) {
            Ok(Command::Start(settings)) => {
                features::check(&settings).map_err(|error| Error::Config(error.to_string()))?;
                Ok((config::without_passwords(&args), *settings))
            }
            Ok(Command::Help | Command::Version) => {
                Err(Error::Config("these flags do not start a member".into()))
            }
            Err(LoadError::Logged { notices, .. }) => Err(Error::Config(reason(&notices))),
            Err(error) => Err(Error::Config(error.to_string())),
        }
    }
}

impl fmt::Debug for Config {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Values may be secret.
        let flags: Vec<&String> = self.flags.iter().map(|(name, _)| name).collect();
        formatter.debug_struct("Config").field("data_dir", &self.data_dir).field("flags", &flags).finish()
    }
}
