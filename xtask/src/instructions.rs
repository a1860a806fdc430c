//! Counts the instructions of each workload in `tests/micro`, and compares them with the stored figures.
//!
//! Valgrind gives the same count for the same program on any machine, even a busy one. A different compiler produces a
//! different program, so the stored figures only apply to the compiler that they were made with.

use std::{
    env, fmt, fs,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use anyhow::{Context, Result, ensure};

/// Path of the stored figures, relative to the repository's root.
const STORED: &str = "tests/micro/instructions.tsv";
/// Allowed difference from the stored figure, in percent. A larger change must be intentional, and the new figure must
/// then be stored.
const SLACK_PERCENT: f64 = 5.0;

/// A workload in the program's list.
struct Work {
    name: String,
    count: u64,
    /// The name pattern of the only function whose instructions are counted; empty if all instructions are counted.
    counted: String,
    each: String,
}

/// The stored figures, and the compiler they apply to.
#[derive(Default)]
struct Stored {
    compiler: String,
    /// Names and instruction counts.
    rows: Vec<(String, u64)>,
}

/// Counts, prints a table, and with `write` stores the figures. Returns whether all figures are within the
/// allowed difference, or do not apply.
pub(crate) fn run(write: bool) -> Result<bool> {
    let root = crate::root()?;
    let program = build(&root)?;
    let compiler = compiler()?;
    let path = root.join(STORED);
    let stored = match Stored::read(&path) {
        Err(error) if !write => return Err(error),
        stored => stored.unwrap_or_default(),
    };
    let mut strays = 0;
    let mut now = Stored { compiler, rows: Vec::new() };
    for work in works(&program)? {
        let count = instructions(&program, &work)?;
        let change = stored.get(&work.name).map(|before| (count as f64 / before as f64 - 1.0) * 100.0);
        let strays_far = change.is_none_or(|change| change.abs() > SLACK_PERCENT);
        strays += usize::from(strays_far);
        let shown = change.map_or("new".into(), |change| format!("{change:+.1} %"));
        println!(
            "{:<14}{count:>9}{shown:>10} {} {}",
            work.name,
            if strays_far { "!" } else { " " },
            work.each
        );
        now.rows.push((work.name, count));
    }
    for (name, _) in stored.rows.iter().filter(|(name, _)| now.get(name).is_none()) {
        println!("{name:<14}is stored and does not exist");
        strays += 1;
    }
    if write {
        fs::write(&path, now.to_string()).with_context(|| path.display().to_string())?;
        return Ok(true);
    }
    if stored.compiler != now.compiler {
        eprintln!("NOT CHECKED: the instruction counts in {STORED} are of another compiler.");
        eprintln!("  stored: {}\n  here:   {}", stored.compiler, now.compiler);
        return Ok(true);
    }
    if strays > 0 {
        eprintln!(
            "{strays} figures are more than {SLACK_PERCENT} % away from {STORED}. If that is meant, store the new ones \
             with `cargo xtask instructions --write`, and say why in the commit."
        );
    }
    Ok(strays == 0)
}

/// Builds the program with the release profile.
fn build(root: &Path) -> Result<PathBuf> {
    let status = crate::cargo()
        .current_dir(root)
        .args(["build", "--quiet", "--profile", "dist", "--locked", "--package", "micro", "--bin", "micro"])
        .status()
        .context("cannot run cargo")?;
    ensure!(status.success(), "the works cannot be built");
    Ok(crate::target(root).join("dist/micro"))
}

/// Returns the compiler's version and target.
fn compiler() -> Result<String> {
    let rustc = env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let output = Command::new(rustc).arg("-vV").output().context("cannot run rustc")?;
    let text = String::from_utf8(output.stdout)?;
    let host = text.lines().find_map(|line| line.strip_prefix("host: "));
    let version = text.lines().next();
    version
        .zip(host)
        .map(|(version, host)| format!("{version}, {host}"))
        .context("rustc does not print its version")
}

fn works(program: &Path) -> Result<Vec<Work>> {
    let output = Command::new(program).output().with_context(|| program.display().to_string())?;
    let read = |line: &str| {
        let mut columns = line.splitn(4, '\t').map(str::to_owned);
        let name = columns.next()?;
        let count = columns.next()?.parse().ok()?;
        Some(Work { name, count, counted: columns.next()?, each: columns.next()? })
    };
    let list = String::from_utf8(output.stdout)?;
    list.lines().map(|line| read(line).with_context(|| format!("this is not a benchmark: {line}"))).collect()
}

/// The cost of one repetition: the difference between N and 2N repetitions, which excludes the start-up.
fn instructions(program: &Path, work: &Work) -> Result<u64> {
    // Starts both runs in parallel, since counting is slow.
    let runs = [work.count, 2 * work.count].map(|count| start(program, work, count));
    let [some, twice] = runs.map(|run| run.and_then(|run| counted(run, &work.name)));
    let more = twice?
        .checked_sub(some?)
        .with_context(|| format!("{} costs less when done more often", work.name))?;
    Ok(more / work.count)
}

fn start(program: &Path, work: &Work, count: u64) -> Result<Child> {
    let mut valgrind = Command::new("valgrind");
    if work.counted.is_empty() {
        valgrind.args(["--tool=cachegrind", "--cache-sim=no", "--cachegrind-out-file=/dev/null"]);
    } else {
        // Cachegrind cannot count only one function and its callees.
        valgrind.args(["--tool=callgrind", "--callgrind-out-file=/dev/null"]);
        valgrind.arg(format!("--toggle-collect={}", work.counted));
    }
    valgrind.arg(program).args([&work.name, &count.to_string()]).stdout(Stdio::null()).stderr(Stdio::piped());
    // Environment variables are stored on the stack and shift it, which changes the count.
    valgrind.env_clear().envs(env::var_os("PATH").map(|path| ("PATH", path)));
    valgrind.spawn().context("cannot run valgrind: install it (apt-get install valgrind)")
}

fn counted(run: Child, name: &str) -> Result<u64> {
    let output = run.wait_with_output()?;
    let log = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{name} failed:\n{log}");
    total(&log).with_context(|| format!("valgrind does not say what {name} cost:\n{log}"))
}

/// Finds the total in the log: `==7== I   refs:      1,234`.
fn total(log: &str) -> Option<u64> {
    let line = log.lines().find(|line| line.contains(" I ") && line.contains("refs:"))?;
    line.split("refs:").nth(1)?.trim().replace(',', "").parse().ok()
}

impl Stored {
    fn read(path: &Path) -> Result<Stored> {
        let text = fs::read_to_string(path).with_context(|| path.display().to_string())?;
        Stored::parse(&text).with_context(|| format!("{} is not as it was written", path.display()))
    }

    fn parse(text: &str) -> Option<Stored> {
        let (head, rows) = text.split_once('\n')?;
        let rows = rows.lines().map(|line| {
            let (name, count) = line.split_once('\t')?;
            Some((name.to_owned(), count.parse().ok()?))
        });
        Some(Stored { compiler: head.strip_prefix("# ")?.to_owned(), rows: rows.collect::<Option<_>>()? })
    }

    fn get(&self, name: &str) -> Option<u64> {
        self.rows.iter().find(|(known, _)| known == name).map(|(_, count)| *count)
    }
}

impl fmt::Display for Stored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "# {}", self.compiler)?;
        self.rows.iter().try_for_each(|(name, count)| writeln!(f, "{name}\t{count}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_are_read() {
        assert_eq!(total("==7== Cachegrind\n==7== \n==7== I   refs:      1,234,567\n"), Some(1_234_567));
        assert_eq!(total("==7== I refs:        12\n==7== Branches: 5\n"), Some(12));
        assert_eq!(total("==7== killed\n"), None);
    }

    #[test]
    fn figures_are_read_as_written() {
        let text = "# rustc 1.0, here\na\t1\nb\t22\n";
        let stored = Stored::parse(text).unwrap();
        assert_eq!((stored.get("b"), stored.get("c")), (Some(22), None));
        assert_eq!(stored.to_string(), text);
        assert!(Stored::parse("a\t1\n").is_none());
    }
}
