//! Commands for developers:
//!
//! `cargo xtask changed [BASE]`, `cargo xtask fuzz [--minutes M] [--seconds N] [--target NAME]`,
//! `cargo xtask sim --seed N | --hours H | --minutes M`, `cargo xtask manual`,
//! `cargo xtask instructions [--write]`, `cargo xtask bench`, `cargo xtask dist`,
//! `cargo xtask release`, `cargo xtask train`, `cargo xtask kube-tables [--check]`.
//!
//! For fuzzing, Cargo also calls this program in place of rustc: see [`instrument`].

mod bench;
mod changed;
mod dist;
mod fuzz;
mod instructions;
mod instrument;
mod kube_tables;
mod manual;
mod report;
mod sim;
mod train;

use std::{
    env,
    path::{Path, PathBuf},
    process::{Command, ExitCode},
};

use anyhow::{Context, Result};

const USAGE: &str = "usage: cargo xtask changed [BASE]

  lints, and tests the crates with uncommitted changes and their dependants. With a branch or commit, all changes since then count

usage: cargo xtask manual

  builds the manual as a site in target/manual; needs mdbook 0.5

usage: cargo xtask sim --seed N | --hours H | --minutes M

  see tests/sim/README.md

usage: cargo xtask fuzz [--minutes M] [--seconds N] [--target NAME]

  gives each target one turn. Adds the figures to tests/fuzz/README.md, and the new inputs to tests/fuzz/corpus

  --minutes M     instead, for this long, gives each turn to the target with the fewest executions
  --seconds N     the length of a turn; 60 if not given
  --target NAME   only this one

usage: cargo xtask instructions [--write]

  counts instructions with valgrind and compares them with the stored ones: see tests/bench/README.md

  --write         store them

usage: cargo xtask bench [PART...] [--binary FILE --commit COMMIT] [--generator FILE] [--rows FILE] [--smoke]

  measures us beside etcd 3.7 for 60 to 90 minutes and writes docs/performance.md; the machine should do nothing else.
  With parts of docs/performance/figures.json, such as everyday or soak, only these are measured; readme names those of the README

  --binary FILE     measures this binary, which was built from COMMIT, instead of building one
  --generator FILE  the program of tests/bench, instead of building it
  --rows FILE       for the part wide: stores these rows of the --binary, instead of measuring
  --smoke           tries the tools in one short round, and writes only to copies of the pages

usage: cargo xtask bench NAME [--binary FILE] [--generator FILE] [FLAGS]

  runs a benchmark that only prints its figures, such as compare or scale: see tests/bench/README.md

usage: cargo xtask bench pages

  measures nothing, and writes the README and docs/performance.md from the records

usage: cargo xtask bench failover [FLAGS]

  only the tables of faults; tests/bench/README.md describes the flags

usage: cargo xtask dist [--out FOLDER] [--arch LIST] [--binary FILE]... [--profile NAME] [--url URL]

  makes the files of a release: tarball, Debian packages, RPMs, container image, compose file, chart, list of parts, checksums

  --out FOLDER    where they go; target/packages if not given
  --arch LIST     amd64, arm64, or both with a comma; if not given, those of --binary, or all that this machine can build
  --binary FILE   packs this binary instead of building one; once for each architecture
  --profile NAME  builds with this profile of Cargo, for tests; dist if not given
  --url URL       where FOLDER will be served, for the index of setup-envtest; http://127.0.0.1:8000 if not given

usage: cargo xtask release [--key KEY] [--registry ADDRESS] [--built FOLDER]... [--out FOLDER] [--arch LIST] [--profile NAME] [--url URL]

  runs dist here and in a new clone, and fails unless the files are equal: see .ci/README.md

  --key KEY       signs with this key of cosign, whose password is in COSIGN_PASSWORD
  --registry ADDRESS
                  pushes and signs ADDRESS/mainstay and ADDRESS/mainstay-chart; without TLS only if it begins with http://
  --built FOLDER  takes these files of dist instead of a build; once or twice
  --out FOLDER    an empty folder for the files; target/mainstay-VERSION if not given

usage: cargo xtask train

  records the profile with which the compiler optimises a release: see tests/bench/README.md

usage: cargo xtask kube-tables [--check]

  derives the tables of Kubernetes' built-in API from the release that tests/interop/kube-apiserver/go.mod names

  --check         writes nothing, and fails if a table differs";

fn main() -> ExitCode {
    let args: Vec<String> = env::args().skip(1).collect();
    if env::var_os(instrument::MARK).is_some() {
        return instrument::run(&args);
    }
    let result = match args.split_first() {
        Some((command, [])) if command == "changed" => Some(changed::run("HEAD")),
        Some((command, [base])) if command == "changed" && !base.starts_with('-') => Some(changed::run(base)),
        Some((command, [])) if command == "manual" => Some(manual::run()),
        Some((command, rest)) if command == "fuzz" => fuzz::Options::parse(rest).map(fuzz::run),
        Some((command, rest)) if command == "sim" => Some(sim::run(rest)),
        Some((command, [])) if command == "train" => Some(train::run()),
        Some((command, rest)) if command == "dist" => dist::Options::parse(rest).map(dist::run),
        Some((command, rest)) if command == "release" => {
            dist::release::Options::parse(rest).map(dist::release::run)
        }
        Some((command, [part, flags @ ..])) if command == "bench" && part == "failover" => {
            Some(bench::failover(flags))
        }
        Some((command, parts)) if command == "bench" => Some(bench::run(parts)),
        Some((command, [])) if command == "instructions" => Some(instructions::run(false)),
        Some((command, [write])) if command == "instructions" && write == "--write" => {
            Some(instructions::run(true))
        }
        Some((command, [])) if command == "kube-tables" => Some(kube_tables::run(false)),
        Some((command, [check])) if command == "kube-tables" && check == "--check" => {
            Some(kube_tables::run(true))
        }
        _ => None,
    };
    match result {
        Some(Ok(true)) => ExitCode::SUCCESS,
        Some(Ok(false)) => ExitCode::FAILURE,
        Some(Err(error)) => {
            eprintln!("{error:#}");
            ExitCode::FAILURE
        }
        None => {
            eprintln!("{USAGE}");
            ExitCode::from(2)
        }
    }
}

/// The root of the repository.
fn root() -> Result<PathBuf> {
    let here = env::var("CARGO_MANIFEST_DIR").context("run this as cargo xtask")?;
    Ok(Path::new(&here).parent().context("xtask is in the workspace")?.to_owned())
}

/// Cargo's target directory.
fn target(root: &Path) -> PathBuf {
    env::var("CARGO_TARGET_DIR").map_or_else(|_| root.join("target"), |dir| root.join(dir))
}

/// Runs Cargo without the variables that it has set for this package. Build scripts depend on these variables and
/// would otherwise all run again.
fn cargo() -> Command {
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    let of_package = |name: &str| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    for (name, _) in env::vars_os().filter(|(name, _)| name.to_str().is_some_and(of_package)) {
        cargo.env_remove(name);
    }
    cargo
}
