//! `etcd gateway` and `etcd grpc-proxy`: processes between clients and a cluster.
//!
//! The gateway forwards TCP connections without reading their content. The gRPC proxy understands etcd's API,
//! see [`grpc`](self).

mod endpoints;
mod failure;
mod flag;
mod gateway;
mod grpc;
mod signals;
mod tree;

use std::{
    io::{self, Write},
    path::{Path, PathBuf},
    process::ExitCode,
};

use cmdline::{Flags, Outcome};
use failure::Failure;

/// Creates a certificate and a private key for the host of an address, unless they already exist in the directory. The
/// last argument is the validity in years.
pub type Certify = fn(&Path, &str, u32) -> Result<(PathBuf, PathBuf), String>;

/// Functions that the binary provides to a proxy.
#[derive(Clone, Copy, Debug)]
pub struct Process {
    /// Reports to the init system that the proxy is ready.
    pub ready: fn(),
    /// Creates certificates for `--auto-tls`.
    pub certificate: Certify,
}

/// One run of a proxy.
struct Context {
    flags: Flags,
    /// The whole command line, for the log.
    words: Vec<String>,
    process: Process,
}

type Run = fn(&Context) -> Result<(), Failure>;

/// Runs `gateway ...` or `grpc-proxy ...` until a signal or an error stops it. The first word is the program's name.
pub fn run(words: &[String], process: Process) -> ExitCode {
    match tree::PROGRAM.parse(words.get(1..).unwrap_or_default()) {
        Outcome::Run(call) => {
            let context = Context { flags: call.flags, words: words.to_vec(), process };
            let ended = (call.run)(&context);
            telemetry::log::flush();
            match ended {
                Ok(()) => ExitCode::SUCCESS,
                Err(failure) => failure.report(),
            }
        }
        Outcome::Print { stdout, stderr } => {
            write(&mut io::stdout(), &stdout);
            write(&mut io::stderr(), &stderr);
            ExitCode::SUCCESS
        }
        Outcome::Failed(failure) => {
            // etcd also prints the reason twice, before and after the usage text.
            write(
                &mut io::stderr(),
                &format!("{}\n{}\n", failure.text().trim_end_matches('\n'), failure.error),
            );
            ExitCode::FAILURE
        }
    }
}

/// Writes to a stream. Ignores errors, so that a closed stream does not cause a panic.
fn write(stream: &mut dyn Write, text: &str) {
    let _ = stream.write_all(usertext::secret::scrub(text).as_bytes());
}
