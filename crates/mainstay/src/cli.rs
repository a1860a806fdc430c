//! Selects the program and its command. Messages, output streams and exit codes match etcd's
//! (contract/semantics.md 11.8).

#[cfg_attr(not(feature = "kubernetes"), path = "cli/kubernetes/absent.rs")]
mod kubernetes;

use std::{
    ffi::OsString,
    io::{self, Write},
    path::Path,
    process::ExitCode,
};

use cmdline::words;
use config::{Command, LoadError, Notice, Sources};
use mainstay_server::program::{certificate_for_proxy, log_notices, text_of};

use crate::{check, logging};

/// The configuration is invalid, or the member has failed.
const FAILED: u8 = 1;
/// The command line is invalid.
const MISUSED: u8 = 2;
/// Standard output is a closed pipe. Shells return this code for programs that were killed by SIGPIPE.
const CLOSED_PIPE: u8 = 141;

/// Runs a member until it exits. The log has already been started, and contains the notices of the settings.
pub(crate) type RunServer = fn(config::Settings) -> anyhow::Result<ExitCode>;

/// Runs the program for these arguments, of which the first is the name of the program.
pub(crate) fn run(args: impl Iterator<Item = OsString>, run_server: RunServer) -> ExitCode {
    let args: Vec<String> = args.map(|argument| words::from_os(&argument)).collect();
    let variables = std::env::vars_os().map(|(name, value)| (words::from_os(&name), words::from_os(&value)));
    usertext::secret::learn(&args, variables);
    let program = args.first().and_then(|path| Path::new(path).file_name()?.to_str()).unwrap_or_default();
    match program {
        "etcd" => etcd(&args, run_server),
        "etcdctl" => etcdctl::run(&args, etcdctl::Usual::default()),
        "etcdutl" => as_text(&args[1..], |args| ExitCode::from(etcdutl::run(args))),
        "kube-apiserver" => as_text(&args[1..], kubernetes::kube_apiserver),
        _ => mainstay(&args, run_server),
    }
}

/// Runs a program that only accepts UTF-8 arguments. In contrast, etcdctl and Mainstay's own commands accept any bytes
/// in keys, values and file names.
fn as_text(args: &[String], run: impl FnOnce(&[String]) -> ExitCode) -> ExitCode {
    match args.iter().find(|argument| !words::is_text(argument)) {
        None => run(args),
        Some(argument) => {
            complain(&format!("{} is not valid UTF-8\n", golang::quote_bytes(&words::to_bytes(argument))));
            ExitCode::from(MISUSED)
        }
    }
}

fn mainstay(args: &[String], run_server: RunServer) -> ExitCode {
    // Flags may precede the command: `mainstay --endpoints a:2379 etcdctl alarm list`.
    let at = cli::command_at(&args[1..]).map_or(1, |at| at + 1);
    let args = &match args.get(at) {
        Some(command) if at > 1 && cli::is_elsewhere(command) => {
            [&args[..1], &args[at..=at], &args[1..at], &args[at + 1..]].concat()
        }
        _ => args.to_vec(),
    };
    match args.get(1).map(String::as_str) {
        Some("server") if args.iter().any(|word| word == check::FLAG) => {
            as_text(args, |args| check::run(&[&args[..1], &args[2..]].concat(), &variables()))
        }
        Some("server") => etcd(&[&args[..1], &args[2..]].concat(), run_server),
        Some("demo") => demo(&args[1..]),
        Some("apiserver") => as_text(&args[2..], kubernetes::apiserver),
        // Other words have always been ignored.
        Some("version") if cli::check_words(&args[1..]).is_ok() => cli::version(&args[1..], &version()),
        Some("version" | "--version") => {
            print(&version());
            ExitCode::SUCCESS
        }
        Some("etcdctl") => {
            let mut words = args[1..].to_vec();
            match cli::usual_flags(&mut words) {
                Ok(cli::UsualFlags { flags, certs_dir, ignored }) => {
                    etcdctl::run(&words, etcdctl::Usual { flags, certs_dir, ignored })
                }
                Err(code) => code,
            }
        }
        Some("etcdutl") => as_text(&args[2..], |args| ExitCode::from(etcdutl::run(args))),
        Some("bbolt") => as_text(&args[2..], |args| ExitCode::from(etcdutl::run_bbolt(args))),
        Some("migrate") => migrate(&args[1..]),
        Some("trial") => as_text(&args[1..], trial),
        Some("repair") => as_text(&args[2..], |args| ExitCode::from(etcdutl::repair(args))),
        Some("gateway" | "grpc-proxy") => as_text(args, proxy),
        _ => cli::run(&args[1..]),
    }
}

/// Runs the demonstration with the flags in `mainstay help demo`.
fn demo(args: &[String]) -> ExitCode {
    let flags = match cli::flags_of(args) {
        Ok(flags) => flags,
        Err(code) => return code,
    };
    match mainstay::demo::run(&flags) {
        Ok(code) => code,
        Err(error) if is_closed_pipe(&error) => ExitCode::from(CLOSED_PIPE),
        Err(error) => {
            complain(&format!("Error: {}\n", text_of(&error)));
            ExitCode::from(FAILED)
        }
    }
}

/// `migrate check` reads files, like etcdutl. `migrate from` is a client, like the other commands.
fn migrate(args: &[String]) -> ExitCode {
    let words = &args[1..];
    match cli::command_at(words).filter(|at| words[*at] == "from") {
        Some(at) => cli::run(&[&args[..1], &words[at..], &words[..at]].concat()),
        None if words == ["help", "from"] => cli::run(&["migrate", "from", "--help"].map(str::to_owned)),
        None => as_text(words, |words| ExitCode::from(etcdutl::migrate_check(words))),
    }
}

/// Runs a trial, or one of its subcommands.
fn trial(args: &[String]) -> ExitCode {
    let command = cli::command_at(&args[1..]).map(|at| args[at + 1].as_str());
    let (own, server) = match command {
        Some("report" | "remove") => (args[1..].to_vec(), Vec::new()),
        _ => mainstay::trial::split(&args[1..]),
    };
    let flags = match cli::flags_of(&[&args[..1], &own].concat()) {
        Ok(flags) => flags,
        Err(code) => return code,
    };
    // The declared flags tell which command the parser has chosen.
    let ended = match (flags.find("join"), flags.find("for")) {
        (None, _) => mainstay::trial::report(&flags),
        (Some(_), None) => mainstay::trial::remove(&flags),
        (Some(_), Some(_)) => match trial_settings(&[&args[..1], &server].concat()) {
            Ok(settings) => mainstay::trial::run(&flags, settings, logging::start),
            Err(why) => {
                complain(&format!("Error: {why}\nTry:   mainstay trial --help\n"));
                return ExitCode::from(MISUSED);
            }
        },
    };
    telemetry::log::flush();
    ended.unwrap_or_else(|error| {
        complain(&usertext::escape::controls(format!("Error: {}\n", text_of(&error))));
        ExitCode::from(FAILED)
    })
}

fn trial_settings(args: &[String]) -> Result<config::Settings, String> {
    let sources = Sources {
        args,
        variables: &variables(),
        read: &usertext::read_file,
        default_host: &config::default_host,
    };
    match config::load(&sources) {
        Ok(Command::Start(settings)) => Ok(*settings),
        Ok(Command::Help | Command::Version) => Err("these flags start no member".to_owned()),
        Err(LoadError::Logged { notices, .. }) => Err(mainstay_server::program::reason(&notices)),
        Err(error) => Err(error.to_string()),
    }
}

fn is_closed_pipe(error: &anyhow::Error) -> bool {
    error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::BrokenPipe)
}

fn etcd(args: &[String], run_server: RunServer) -> ExitCode {
    as_text(args, |args| etcd_of_text(args, run_server))
}

/// The server's usage text, with the name by which the program was called.
fn usage(args: &[String]) -> String {
    let mut text = config::usage().replace("are\n    then", "are then");
    if !config::is_called_etcd(args) {
        text = text.replace("  etcd g", "  mainstay g").replace("  etcd ", "  mainstay server ");
        text.push_str(check::USAGE);
    }
    cli::wrap_help(&text)
}

fn etcd_of_text(args: &[String], run_server: RunServer) -> ExitCode {
    let arch = go_arch(std::env::consts::ARCH);
    let asked = std::env::var("ETCD_UNSUPPORTED_ARCH").ok();
    let mut variables = variables();
    match check_arch(arch, asked.as_deref()) {
        Arch::Supported => {}
        Arch::AskedFor => variables.retain(|(name, _)| name != "ETCD_UNSUPPORTED_ARCH"),
        Arch::Refused => {
            let message =
                "Refusing to run etcd on unsupported architecture since ETCD_UNSUPPORTED_ARCH is not set";
            return fail(&[Notice::fatal(message).with("arch", arch)], None);
        }
    }
    if let Some("gateway" | "grpc-proxy") = args.get(1).map(String::as_str) {
        return proxy(args);
    }
    let sources = Sources {
        args,
        variables: &variables,
        read: &usertext::read_file,
        default_host: &config::default_host,
    };
    match config::load(&sources) {
        Ok(Command::Start(mut settings)) => {
            settings.cluster.majority_founds = config::is_called_etcd(args);
            start(*settings, run_server)
        }
        Ok(Command::Help) => {
            complain(&format!("{}\n", usage(args)));
            print(&format!("{}\n", cli::wrap_help(&config::flags_help())));
            ExitCode::SUCCESS
        }
        Ok(Command::Version) => {
            print(&version());
            ExitCode::SUCCESS
        }
        Err(LoadError::Usage(text)) => {
            complain(&format!("{text}\n{}\n", usage(args)));
            ExitCode::from(MISUSED)
        }
        Err(LoadError::Plain(text)) => {
            complain(&format!("{text}\n"));
            ExitCode::from(FAILED)
        }
        Err(LoadError::Logged { notices, log }) => fail(&notices, log.as_deref()),
    }
}

fn proxy(args: &[String]) -> ExitCode {
    mainstay::server::use_all_files();
    proxy::run(
        args,
        proxy::Process { ready: mainstay::systemd::notify_ready, certificate: certificate_for_proxy },
    )
}

fn start(mut settings: config::Settings, run_server: RunServer) -> ExitCode {
    let notices = std::mem::take(&mut settings.notices);
    if let Err(error) = logging::start(&settings.log) {
        let notice = Notice::warn("failed to verify flags").with("error", format!("log-outputs: {error}"));
        return fail(&[notices, vec![notice]].concat(), None);
    }
    log_notices(&notices);
    match run_server(settings) {
        Ok(code) => {
            telemetry::log::flush();
            code
        }
        Err(error) => {
            let error = text_of(&error);
            let notice = Notice::fatal("discovery failed").with("error", error.as_str());
            let notice = match mainstay::advice::about(&error) {
                Some(advice) => notice.with("advice", advice),
                None => notice,
            };
            fail(&[notice], None)
        }
    }
}

/// Logs why startup has failed. Uses the configured log, or JSON on standard error if there is none.
fn fail(notices: &[Notice], log: Option<&config::Log>) -> ExitCode {
    let started = log.map_or_else(logging::start_default, logging::start);
    if let Err(error) = started.or_else(|_| logging::start_default()) {
        complain(&format!("{error}\n"));
    }
    log_notices(notices);
    telemetry::log::flush();
    ExitCode::from(FAILED)
}

/// The output of `etcd --version`, with Mainstay's version in place of Go's. A last line names the features that were left out.
fn version() -> String {
    let features = [
        ("discovery", cfg!(feature = "discovery")),
        ("kubernetes", cfg!(feature = "kubernetes")),
        ("object-stores", cfg!(feature = "object-stores")),
    ];
    let missing: Vec<&str> =
        features.iter().filter(|(_, is_built)| !is_built).map(|(name, _)| *name).collect();
    let without =
        if missing.is_empty() { String::new() } else { format!("Built Without: {}\n", missing.join(", ")) };
    format!(
        "etcd Version: {}\nGit SHA: {}\nMainstay Version: {}\nOS/Arch: {}/{}\n{without}",
        node::SERVER_VERSION,
        option_env!("GIT_SHA").unwrap_or("Not provided"),
        env!("CARGO_PKG_VERSION"),
        std::env::consts::OS,
        go_arch(std::env::consts::ARCH),
    )
}

/// The environment variables. Invalid UTF-8 is replaced, because no flag needs it.
fn variables() -> Vec<(String, String)> {
    let lossy = |text: OsString| text.to_string_lossy().into_owned();
    std::env::vars_os().map(|(name, value)| (lossy(name), lossy(value))).collect()
}

/// Whether this architecture is supported.
#[derive(Debug, PartialEq, Eq)]
enum Arch {
    Supported,
    AskedFor,
    Refused,
}

fn check_arch(arch: &str, asked: Option<&str>) -> Arch {
    match arch {
        "amd64" | "arm64" | "ppc64le" | "s390x" => Arch::Supported,
        _ if asked == Some(arch) => Arch::AskedFor,
        _ => Arch::Refused,
    }
}

/// The name of an architecture in Go, which etcd uses.
fn go_arch(arch: &'static str) -> &'static str {
    match arch {
        "x86_64" => "amd64",
        "x86" => "386",
        "aarch64" => "arm64",
        "powerpc64" if cfg!(target_endian = "little") => "ppc64le",
        "powerpc64" => "ppc64",
        "loongarch64" => "loong64",
        other => other,
    }
}

/// Prints to standard output. Errors are ignored, because they only mean that the stream was closed.
fn print(text: &str) {
    let _ = io::stdout().write_all(text.as_bytes());
}

/// Prints to standard error.
fn complain(text: &str) {
    let _ = io::stderr().write_all(usertext::secret::scrub(text).as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn architectures() {
        assert_eq!(check_arch("amd64", None), Arch::Supported);
        assert_eq!(check_arch("riscv64", None), Arch::Refused);
        assert_eq!(check_arch("riscv64", Some("arm")), Arch::Refused);
        assert_eq!(check_arch("riscv64", Some("riscv64")), Arch::AskedFor);
    }
}
