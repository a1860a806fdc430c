//! The binary. If it is called `etcd`, it has etcd's command line; otherwise the first argument is a command.

mod cli;
mod logging;

use std::process::ExitCode;

fn main() -> ExitCode {
    mainstay::allocator::return_memory_soon();
    os::names::use_files_and_dns();
    cli::run(std::env::args_os(), mainstay::server::run_server)
}
