//! The binary. If it is called `etcd`, it has etcd's command line; otherwise the first argument is a command.

mod check;
mod cli;
mod logging;

use std::process::ExitCode;

use telemetry::panics::{self, OnPanic};

fn main() -> ExitCode {
    // Tests run debug builds, some of them with an empty environment.
    panics::watch_process(if cfg!(debug_assertions) { OnPanic::Abort } else { OnPanic::Unwind });
    mainstay::allocator::return_memory_soon();
    os::names::use_files_and_dns();
    cli::run(std::env::args_os(), mainstay::server::run_server)
}
