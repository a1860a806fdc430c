//! `cargo xtask bench`: compares our performance with etcd 3.7, stores all figures in `docs/performance`, and writes
//! the tables of the README and of `docs/performance.md` from them. `cargo xtask bench PART...` measures only these parts,
//! and keeps the figures of the others. `cargo xtask bench failover` measures only the tables of faults.
//! The benchmarks of [`printed`] change no page.

mod headline;
mod pages;
mod printed;
mod subject;
mod tables;
mod wide;

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

use self::subject::Subject;
use crate::{cargo, root, target};

/// The parts: the key in `figures.json`, and the command of `bench` with its options.
const PARTS: [(&str, &str); 16] = [
    ("everyday", "compare --rounds 3 --members 3 --tls 1 --secs 3 --only everyday-300"),
    ("light", "compare --rounds 3 --members 3 --tls 1 --secs 3 --only everyday-0,everyday-50"),
    ("cold", "compare --rounds 3 --members 3 --tls 1 --only cold-50,cold-300"),
    ("quiet", "compare --rounds 3 --only quiet"),
    (APISERVER, "-mix 1000 -rounds 3"),
    ("full-load", "compare --rounds 3 --requests 60000 --only put-4k,get"),
    ("one-member", "compare --rounds 3 --requests 60000 --only put,latency,update,list"),
    ("maintenance", "compare --rounds 1 --keys 500000 --only stalls"),
    ("three-members", "compare --rounds 1 --members 3 --requests 30000 --only put,get"),
    ("one-member-tls", "compare --rounds 1 --tls 1 --requests 60000 --only put,steady,get"),
    ("three-members-tls", "compare --rounds 3 --members 3 --tls 1 --requests 30000 --only put,steady"),
    ("others", "compare --rounds 1 --only serializable,kubernetes,watch-100,leases,compactions"),
    ("threads", "threads"),
    (wide::PART, ""),
    (KILLS, "-rows kill,kills"),
    (SOAK, "soak --nodes 30000 --stored-percent 5 --compaction-secs 30 --minutes 3"),
];
/// The soak test needs 30 GB and ten minutes, so it only runs when it is named.
const SOAK: &str = "soak";
/// Its options are those of the interop suite's `cmd/apiservers`.
const APISERVER: &str = "apiserver";
/// Rows of `cmd/failover`, whose record is `failover.json`.
const KILLS: &str = "kills";
/// What the name `readme` stands for.
const README_PARTS: [&str; 4] = ["everyday", APISERVER, "full-load", KILLS];

pub(crate) const SUITE: &str = "tests/interop/suite";
const ETCD: &str = "tests/interop/bin/etcd-3.7";

/// The load generators.
pub(crate) struct Tools {
    bench: PathBuf,
    /// etcd's Go clients with the everyday load.
    clients: PathBuf,
}

impl Tools {
    pub(crate) fn build(root: &Path) -> Result<Tools> {
        Tools::with_generator(root, build_generator(root)?)
    }

    fn with_generator(root: &Path, bench: PathBuf) -> Result<Tools> {
        let clients = target(root).join("bench/everyday");
        done(
            Command::new("go")
                .args(["build", "-o"])
                .arg(&clients)
                .arg("./cmd/everyday")
                .current_dir(root.join(SUITE)),
        )?;
        Ok(Tools { bench, clients })
    }

    /// The command that compares two servers.
    pub(crate) fn compare<'a>(
        &self,
        ours: &str,
        theirs: &str,
        options: impl IntoIterator<Item = &'a str>,
    ) -> Command {
        let mut bench = Command::new(&self.bench);
        bench.args(["compare", ours, theirs]).args(options).arg("--clients").arg(&self.clients);
        bench
    }
}

/// Builds the program of `tests/bench`.
fn build_generator(root: &Path) -> Result<PathBuf> {
    let words = ["build", "--profile=dist", "--locked", "--package=bench", "--bin=bench"];
    done(cargo().args(words).current_dir(root))?;
    Ok(target(root).join("dist/bench"))
}

/// The words after `bench`.
#[derive(Default)]
struct Options {
    /// Empty for a whole run.
    parts: Vec<&'static str>,
    binary: Option<PathBuf>,
    commit: Option<String>,
    generator: Option<PathBuf>,
    /// What `cmd/wide` has already measured.
    rows: Option<PathBuf>,
    /// One short round, whose figures go to copies of the pages.
    is_smoke_test: bool,
}

impl Options {
    fn parse(words: &[String]) -> Result<Options> {
        let known = PARTS.map(|(name, _)| name);
        let file = |path: &String| fs::canonicalize(path).with_context(|| format!("cannot open {path}"));
        let mut options = Options::default();
        let mut words = words.iter();
        while let Some(word) = words.next() {
            let mut value = || words.next().with_context(|| format!("{word} needs a value"));
            match word.as_str() {
                "--binary" => options.binary = Some(file(value()?)?),
                "--commit" => options.commit = Some(value()?.clone()),
                "--generator" => options.generator = Some(file(value()?)?),
                "--rows" => options.rows = Some(file(value()?)?),
                "--smoke" => options.is_smoke_test = true,
                "readme" => options.parts.extend(README_PARTS),
                _ => match known.into_iter().find(|name| name == word) {
                    Some(name) => options.parts.push(name),
                    None => bail!(
                        "there is no part {word}; use readme or {}. These must be the first word: failover, {}",
                        known.join(", "),
                        printed::names()
                    ),
                },
            }
        }
        let is_readme =
            !options.parts.is_empty() && options.parts.iter().all(|part| README_PARTS.contains(part));
        ensure!(is_readme || !options.is_smoke_test, "--smoke is for readme and its parts");
        ensure!(
            options.rows.is_none() || options.parts == [wide::PART] && options.binary.is_some(),
            "--rows is for the part wide alone, and needs the --binary that was measured"
        );
        Ok(options)
    }

    fn wants(&self, part: &str) -> bool {
        // A whole run ends with all rows of `cmd/failover`.
        if self.parts.is_empty() { ![SOAK, KILLS].contains(&part) } else { self.parts.contains(&part) }
    }

    /// The words of a part. In a smoke test, `small` overrides its sizes.
    fn sized(&self, words: &str, small: &str) -> String {
        if self.is_smoke_test { format!("{words} {small}") } else { words.to_owned() }
    }
}

/// Measures the named parts, or all, and writes the pages. The machine should be otherwise idle.
///
/// # Errors
/// Returns an error if a build or a server fails.
pub(crate) fn run(words: &[String]) -> Result<bool> {
    let root = root()?;
    if words == ["pages"] {
        return pages::write(&root).map(|()| true);
    }
    if let Some(benchmark) = printed::Benchmark::parse(words)? {
        return benchmark.run(&root).map(|()| true);
    }
    let options = Options::parse(words)?;
    let subject = match (&options.binary, &options.commit) {
        (Some(binary), Some(commit)) => Subject::given(&root, binary.clone(), commit)?,
        (None, None) => Subject::build(&root)?,
        _ => bail!("give --binary together with --commit, from which it was built"),
    };
    let out = target(&root).join("bench");
    let pages_root = if options.is_smoke_test { out.join("smoke") } else { root.clone() };
    if options.is_smoke_test {
        pages::copy(&root, &pages_root)?;
        println!("the pages and records of this test go to {}", pages_root.display());
    }
    let mainstay = format!("{} server", subject.program.display());
    // Some parts need no generator, whose build takes minutes.
    let tools = || match &options.generator {
        Some(generator) => Tools::with_generator(&root, generator.clone()),
        None => Tools::build(&root),
    };
    if options.rows.is_none() {
        build_etcd(&root)?;
    }
    for (name, words) in PARTS.into_iter().filter(|(name, _)| options.wants(name)) {
        let figures = if let Some(words) = words.strip_prefix("compare ") {
            let words = options.sized(words, "--rounds 1 --secs 1 --requests 1000");
            let mut bench = tools()?.compare(&mainstay, ETCD, words.split(' '));
            done(bench.arg("--out").arg(&out).current_dir(&root))?;
            fs::read(out.join("bench.json"))?
        } else if name == APISERVER {
            compare_apiservers(&root, &subject.program, &options.sized(words, "-mix 16 -rounds 1"))?
        } else if name == wide::PART {
            let rows = options.rows.clone().map_or_else(|| wide::measure(&root, &subject.program), Ok)?;
            wide::figures(&root, &rows)?
        } else if name == KILLS {
            measure_faults(&root, &pages_root, &subject, options.sized(words, "-kills 2").split(' '))?;
            continue;
        } else {
            // The figures of a run that missed a target are stored too.
            let mut words = Vec::from_iter(words.split(' '));
            words.insert(1, &mainstay);
            Command::new(tools()?.bench).args(words).stderr(Stdio::inherit()).output()?.stdout
        };
        let mut figures: Value =
            serde_json::from_slice(&figures).with_context(|| format!("measuring {name} has failed"))?;
        if let Some(fields) = figures.as_object_mut() {
            fields.insert("build".to_owned(), subject.build.as_str().into());
        }
        pages::store(&pages_root, name, figures)?;
        if let Ok(plot) = fs::read(out.join("latency.svg")) {
            fs::write(pages_root.join("docs/performance/latency.svg"), plot)?;
            fs::remove_file(out.join("latency.svg"))?;
        }
    }
    if options.parts.is_empty() {
        measure_faults(&root, &root, &subject, all_faults())?;
    }
    Ok(true)
}

fn build_etcd(root: &Path) -> Result<()> {
    done(go_run(root, "./cmd/build").arg("etcd-3.7"))
}

/// Returns the figures of the comparison as JSON.
fn compare_apiservers(root: &Path, program: &Path, options: &str) -> Result<Vec<u8>> {
    Ok(apiservers(root, program, options.split(' '))?.stderr(Stdio::inherit()).output()?.stdout)
}

/// Builds upstream's API server, and returns the command that compares it with ours.
fn apiservers<'a>(root: &Path, program: &Path, flags: impl IntoIterator<Item = &'a str>) -> Result<Command> {
    done(&mut Command::new(root.join("tests/interop/kube-apiserver/build")))?;
    let mut compare = go_run(root, "./cmd/apiservers");
    compare.args(flags).arg(program).args(["../bin/kube-apiserver", "../bin/etcd-3.7"]);
    Ok(compare)
}

fn go_run(root: &Path, package: &str) -> Command {
    let mut go = Command::new("go");
    go.args(["run", package]).current_dir(root.join(SUITE));
    go
}

/// Measures how long clients wait when a member is in trouble, and writes those tables. `flags` are
/// those of `tests/interop/suite/cmd/failover`.
///
/// # Errors
/// Returns an error if a build or a measurement fails.
pub(crate) fn failover(flags: &[String]) -> Result<bool> {
    let root = root()?;
    let subject = Subject::build(&root)?;
    build_etcd(&root)?;
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    measure_faults(&root, &root, &subject, [&all_faults()[..], &flags].concat())?;
    Ok(true)
}

fn all_faults() -> [&'static str; 2] {
    if env::var_os("KUBE_APISERVER").is_some() {
        return ["-rows", "all"];
    }
    eprintln!("KUBE_APISERVER is not set, so the rows with kube-apiserver keep their old figures");
    ["-rows", "table,plot,elections"]
}

fn measure_faults<'a>(
    root: &Path,
    pages_root: &Path,
    subject: &Subject,
    flags: impl IntoIterator<Item = &'a str>,
) -> Result<()> {
    let mut measure = Command::new("go");
    measure
        .args(["run", "./cmd/failover", "-write", "-build", &subject.build, "-docs"])
        .arg(pages_root.join("docs"))
        .args(flags);
    let measured = done(
        measure.env("MAINSTAY_BIN", &subject.program).env_remove("TARGET_BIN").current_dir(root.join(SUITE)),
    );
    // If one row has failed, the others are stored.
    measured.and(pages::write(pages_root))
}

pub(crate) fn done(command: &mut Command) -> Result<()> {
    let status = command.status().with_context(|| format!("cannot run {command:?}"))?;
    ensure!(status.success(), "{command:?}: {status}");
    Ok(())
}
