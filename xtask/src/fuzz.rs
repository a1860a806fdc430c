//! Builds the targets of `tests/fuzz` with coverage and runs each under libFuzzer.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::{
    instrument,
    report::{self, Figures},
};

/// The same stack size as the product's threads (`proto::STACK_BYTES`).
const STACK_BYTES: u64 = 64 << 20;
/// An input that takes longer than this counts as a hang.
const HANG_SECONDS: u32 = 10;

/// Options from the command line.
pub(crate) struct Options {
    seconds: u32,
    target: Option<String>,
    write: bool,
}

impl Options {
    /// Parses the options. Returns `None` if they are invalid.
    pub(crate) fn parse(args: &[String]) -> Option<Options> {
        let mut options = Options { seconds: 60, target: None, write: false };
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            match arg.as_str() {
                "--seconds" => options.seconds = args.next()?.parse().ok()?,
                "--target" => options.target = Some(args.next()?.clone()),
                "--write" => options.write = true,
                _ => return None,
            }
        }
        Some(options)
    }
}

struct Target {
    name: String,
    len_max: String,
    what: String,
}

/// Runs the targets. Returns whether no fault was found.
pub(crate) fn run(options: Options) -> Result<bool> {
    let root = crate::root()?;
    let program = build(&root)?;
    let targets: Vec<Target> = targets(&program)?
        .into_iter()
        .filter(|target| options.target.as_ref().is_none_or(|name| *name == target.name))
        .collect();
    ensure!(!targets.is_empty(), "there is no such target");
    let stack = getrlimit(Resource::Stack);
    let enough = stack.maximum.map_or(STACK_BYTES, |maximum| maximum.min(STACK_BYTES));
    setrlimit(Resource::Stack, Rlimit { current: Some(enough), ..stack })?;
    let mut all = Vec::new();
    for target in &targets {
        let figures = fuzz(&root, &program, target, options.seconds)?;
        println!("{}", report::row(&target.name, &target.what, &figures));
        all.push((target, figures));
    }
    let rows: Vec<String> =
        all.iter().map(|(target, figures)| report::row(&target.name, &target.what, figures)).collect();
    if options.write {
        report::write(&root.join("RELIABILITY.md"), options.seconds, &rows, options.target.is_none())?;
    }
    Ok(all.iter().all(|(_, figures)| figures.finding.is_none()))
}

/// Builds the fuzzing program.
fn build(root: &Path) -> Result<PathBuf> {
    let status = crate::cargo()
        .current_dir(root)
        .args([
            "build",
            "--locked",
            "--package",
            "fuzz",
            "--features",
            "libfuzzer",
            "--bin",
            "fuzz-libfuzzer",
        ])
        .env("RUSTC_WORKSPACE_WRAPPER", env::current_exe()?)
        .env(instrument::MARK, "1")
        .status()?;
    ensure!(status.success(), "the targets cannot be built");
    Ok(crate::target(root).join("debug/fuzz-libfuzzer"))
}

fn targets(program: &Path) -> Result<Vec<Target>> {
    let output = Command::new(program).env("FUZZ_COMMAND", "list").output()?;
    ensure!(output.status.success(), "the targets cannot be listed");
    let read = |line: &str| {
        let mut columns = line.splitn(3, '\t').map(str::to_owned);
        let name = columns.next()?;
        let len_max = columns.next()?;
        let what = columns.next()?;
        Some(Target { name, len_max, what })
    };
    String::from_utf8(output.stdout)?
        .lines()
        .map(|line| read(line).context("a line of the list is not a target"))
        .collect()
}

fn fuzz(root: &Path, program: &Path, target: &Target, seconds: u32) -> Result<Figures> {
    let dir = root.join("target/fuzz").join(&target.name);
    let corpus = dir.join("corpus");
    let findings = dir.join("findings");
    fs::create_dir_all(&corpus)?;
    fs::create_dir_all(&findings)?;
    let seeded = Command::new(program)
        .env("FUZZ_COMMAND", "seeds")
        .env("FUZZ_TARGET", &target.name)
        .env("FUZZ_DIR", &corpus)
        .status()?;
    ensure!(seeded.success(), "{} has no seeds", target.name);
    let log = dir.join("log");
    let status = Command::new(program)
        .env("FUZZ_TARGET", &target.name)
        .arg(&corpus)
        .arg(format!("-artifact_prefix={}/", findings.display()))
        .arg(format!("-max_total_time={seconds}"))
        .arg(format!("-timeout={HANG_SECONDS}"))
        .arg(format!("-max_len={}", target.len_max))
        .args(["-print_final_stats=1", "-rss_limit_mb=4096", "-use_value_profile=0"])
        .stdout(Stdio::null())
        .stderr(fs::File::create(&log)?)
        .status()?;
    let text = String::from_utf8_lossy(&fs::read(&log)?).into_owned();
    let figures = Figures::of(&text, status.success());
    if figures.executions == 0 && figures.finding.is_none() {
        bail!("{} did not run: see {}", target.name, log.display());
    }
    if figures.finding.is_some() {
        eprintln!("{}: a finding, see {}", target.name, log.display());
    }
    Ok(figures)
}
