//! `cargo xtask sim`: builds the simulator fully optimised and runs it with the current commit's id.

use std::process::Command;

use anyhow::{Context, Result};

/// Runs the simulator with these arguments. Returns `false` if it found a fault or rejected the arguments.
///
/// # Errors
/// Returns an error if the simulator cannot be built or started.
pub(crate) fn run(args: &[String]) -> Result<bool> {
    println!("commit {}", commit());
    let mut command = crate::cargo();
    command.args(["run", "--quiet", "--profile=dist", "--locked", "--package", "sim", "--bin", "sim"]);
    if args.iter().any(|arg| arg == "--mutant") {
        command.args(["--features", "mutants"]);
    }
    let status = command.arg("--").args(args).status().context("cannot run cargo")?;
    Ok(status.success())
}

/// The id of the current commit, and whether the working tree has changes.
fn commit() -> String {
    let describe = Command::new("git").args(["describe", "--always", "--dirty", "--abbrev=40"]).output();
    match describe {
        Ok(output) if output.status.success() => String::from_utf8_lossy(&output.stdout).trim().to_string(),
        _ => "unknown".into(),
    }
}
