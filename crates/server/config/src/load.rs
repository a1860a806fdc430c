//! Creates [`Settings`] from the command line, the environment and the configuration file.

use std::{
    io,
    net::{IpAddr, SocketAddr, UdpSocket},
    path::Path,
};

use golang::quote;

use crate::{
    argv::{self, Argv, Stop},
    env::{self, EnvError},
    file::{self, FileError},
    ignored,
    notice::Notice,
    protection,
    settings::{self, Context, Failure, Log, Problem, Settings},
    values::Values,
};

/// The sources of a configuration. They are parameters, so that tests need no separate process.
pub struct Sources<'a> {
    /// The arguments, starting with the name of the program.
    pub args: &'a [String],
    /// The environment variables, in order.
    pub variables: &'a [(String, String)],
    /// Reads a file; see [`usertext::read_file`].
    pub read: &'a dyn Fn(&Path) -> io::Result<Vec<u8>>,
    /// Returns the address at which other machines can probably reach this one, or the reason if there is
    /// none; see [`default_host`].
    pub default_host: &'a dyn Fn() -> Result<String, String>,
}

/// The action that the command line requests.
#[derive(Debug)]
pub enum Command {
    /// Start a member.
    Start(Box<Settings>),
    /// Print the help text.
    Help,
    /// Print the version.
    Version,
}

/// Why the member cannot start. The variants correspond to the ways in which etcd reports the error.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The command line is invalid. The text and [`crate::usage`] must be printed to standard error, and the
    /// exit code is 2.
    #[error("{0}")]
    Usage(String),
    /// A value is invalid. The text must be printed to standard error without a log line, and the exit code
    /// is 1.
    #[error("{0}")]
    Plain(String),
    /// The notices must be logged, and the exit code is 1. The last one contains the reason.
    #[error("{}", .notices.last().map_or("", |notice| notice.message.as_str()))]
    Logged {
        /// The lines to log.
        notices: Vec<Notice>,
        /// The log settings if they are known; otherwise JSON on standard error is used.
        log: Option<Box<Log>>,
    },
}

impl LoadError {
    /// The reason in one line.
    pub fn reason(&self) -> String {
        match self {
            LoadError::Usage(text) | LoadError::Plain(text) => text.clone(),
            LoadError::Logged { notices, .. } => notices.last().map(Notice::line).unwrap_or_default(),
        }
    }
}

/// Reads and checks the configuration. The notices must be logged in order, even if there is an error.
///
/// # Errors
/// See [`LoadError`]. The texts are those of etcd (contract/errors.tsv, contract/flags.tsv).
pub fn load(sources: &Sources<'_>) -> Result<Command, LoadError> {
    let args = sources.args.get(1..).unwrap_or_default();
    let argv = match argv::parse(args) {
        Ok(argv) => argv,
        Err(Stop::Help) => return Ok(Command::Help),
        Err(Stop::Mistake(text)) => return Err(LoadError::Usage(text)),
    };
    let mut notices = Vec::new();
    let running = [Notice::info("Running: ").with("args", argv::without_passwords(sources.args))];
    if let Some(stray) = argv.stray {
        let problem = Problem::Flags(format!("{} is not a valid flag", quote(&stray)));
        return Err(rejected(problem.into(), notices, &running));
    }
    if argv.given.is_true("version") {
        return Ok(Command::Version);
    }
    let path = &*config_path(&argv, sources).unwrap_or_default();
    let from_file = !path.is_empty();
    let dropped = |text| Refusal::Problem(Problem::Flags(text));
    let given = if let Err(text) = protection::check_variables(sources.variables) {
        Err(dropped(text))
    } else if from_file {
        read_configuration(path, sources, &mut notices).and_then(|file| {
            protection::check_silenced(&file, &argv.given, sources.variables).map_err(dropped)?;
            Ok(file)
        })
    } else {
        let mut given = argv.given;
        match env::apply(&mut given, &argv.names, sources.variables, &mut notices) {
            Ok(()) => Ok(given),
            Err(EnvError::Value(text)) => Err(Refusal::Problem(Problem::Flags(text))),
            Err(EnvError::Conflict(variable)) => return Err(conflict(variable, notices)),
        }
    };
    let values = given
        .and_then(|given| given.settle(&mut notices).map_err(|text| Refusal::Problem(Problem::Flags(text))))
        .map_err(|refusal| match refusal {
            Refusal::Plain(text) => LoadError::Plain(text),
            Refusal::Problem(problem) => rejected(problem.into(), std::mem::take(&mut notices), &running),
        })?;
    let mut settings = finish(values, from_file.then_some(path), sources, notices, running.clone())?;
    protection::check_spelling(&settings, sources.args, sources.variables)
        .map_err(|text| rejected(Problem::Flags(text).into(), Vec::new(), &running))?;
    settings.config_file = from_file.then(|| path.into());
    settings.ignored = ignored::find(&settings, from_file, &argv.names, sources.variables, &settings.notices);
    settings.origin = (sources.args.to_vec(), sources.variables.to_vec()).into();
    Ok(Command::Start(Box::new(settings)))
}

/// The configuration file, if there is one.
pub(crate) fn config_path(argv: &Argv, sources: &Sources<'_>) -> Option<String> {
    let from_variable = usertext::value_of(sources.variables, "ETCD_CONFIG_FILE").unwrap_or_default();
    [argv.given.text("config-file"), from_variable]
        .into_iter()
        .find(|path| !path.is_empty())
        .map(String::from)
}

/// What a start with the same arguments and variables would load now.
///
/// # Errors
/// As [`load`].
pub fn load_again(settings: &Settings) -> Result<Command, LoadError> {
    let (args, variables) = settings.origin.expose();
    // Reading a pipe again could wait for ever.
    let read = |path: &Path| {
        if std::fs::metadata(path)?.is_file() {
            usertext::read_file(path)
        } else {
            Err(io::Error::other("it is not a regular file"))
        }
    };
    load(&Sources { args, variables, read: &read, default_host: &default_host })
}

enum Refusal {
    Plain(String),
    Problem(Problem),
}

fn read_configuration(
    path: &str,
    sources: &Sources<'_>,
    notices: &mut Vec<Notice>,
) -> Result<crate::values::Given, Refusal> {
    let flags = |text| Refusal::Problem(Problem::Flags(text));
    let bytes =
        (sources.read)(Path::new(path)).map_err(|e| flags(settings::open_error(Path::new(path), &e)))?;
    file::parse(&bytes, notices).map_err(|error| match error {
        FileError::Url { .. } => Refusal::Plain(error.to_string()),
        FileError::Yaml(_) | FileError::Type { .. } | FileError::Value(_) => flags(error.to_string()),
    })
}

fn finish(
    values: Values,
    file: Option<&str>,
    sources: &Sources<'_>,
    mut notices: Vec<Notice>,
    running: [Notice; 1],
) -> Result<Settings, LoadError> {
    let mut early_notices = Vec::new();
    if let Some(path) = file {
        let message = "loaded server configuration, other configuration command line flags and environment variables \
                       will be ignored if provided";
        early_notices.push(Notice::info(message).with("path", path));
    }
    early_notices.extend(running.clone());
    let context =
        Context { from_file: file.is_some(), read: sources.read, default_host: sources.default_host };
    let has_backup_flag = values.is_set("backup-to");
    let mut settings = settings::build(values, &context, &early_notices, &mut notices)
        .map_err(|failure| rejected(failure, std::mem::take(&mut notices), &running))?;
    if settings.backup.is_none() && has_backup_flag {
        notices.push(Notice::warn("--backup-to is empty, so this member takes no backups"));
    }
    for name in settings.without_effect() {
        notices.push(Notice::warn("flag has no effect; docs/flags.md says why").with("flag-name", name));
    }
    settings.notices = notices;
    Ok(settings)
}

/// The log lines of etcd for an invalid configuration.
fn rejected(failure: Failure, mut notices: Vec<Notice>, running: &[Notice]) -> LoadError {
    let text = failure.problem.to_string();
    match failure.problem {
        Problem::Start(_) => notices.push(Notice::fatal("discovery failed").with("error", text)),
        Problem::Flags(_) => {
            notices.extend_from_slice(running);
            notices.push(Notice::warn("failed to verify flags").with("error", text));
        }
        Problem::UnsetAdvertiseClientUrls => {
            notices.extend_from_slice(running);
            notices.push(Notice::warn("failed to verify flags").with("error", text.as_str()));
            notices.push(Notice::warn("advertise client URLs are not set").with("error", text));
        }
    }
    LoadError::Logged { notices, log: failure.log.map(Box::new) }
}

fn conflict(variable: String, mut notices: Vec<Notice>) -> LoadError {
    let message = "conflicting environment variable is shadowed by corresponding command-line flag (either unset \
                   environment variable or disable flag))";
    notices.push(Notice::fatal(message).with("environment-variable", variable));
    LoadError::Logged { notices, log: None }
}

/// The source address that the operating system would choose for outgoing connections. No packet is sent.
///
/// # Errors
/// Returns etcd's error text if there is no route.
pub fn default_host() -> Result<String, String> {
    // Addresses reserved for documentation (RFC 5737, RFC 3849): routed normally, but never assigned.
    let addresses = [IpAddr::from([192, 0, 2, 1]), IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, 1])];
    addresses
        .into_iter()
        .find_map(|address| source_address((address, 9).into()).ok())
        .map(|ip| ip.to_string())
        .ok_or_else(|| "could not find default route".to_string())
}

/// The source address that the operating system would choose for connections to `to`. No packet is sent.
///
/// # Errors
/// Fails if there is no route.
pub fn source_address(to: SocketAddr) -> io::Result<IpAddr> {
    let from: IpAddr = if to.is_ipv4() { [0, 0, 0, 0].into() } else { [0u16; 8].into() };
    let socket = UdpSocket::bind((from, 0))?;
    socket.connect(to)?;
    Ok(socket.local_addr()?.ip())
}
