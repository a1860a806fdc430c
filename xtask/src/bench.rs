//! `cargo xtask bench`: compares our performance with etcd 3.7, stores all figures in `docs/performance`, and writes
//! the tables of `docs/performance.md` from them. `cargo xtask bench PART...` measures only these parts, and keeps the
//! figures of the others. `cargo xtask bench failover` measures only what `docs/failover.md` shows.

mod tables;

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::{cargo, dist, report, root, target};

/// The parts: the key in `figures.json`, and the command of `bench` with its options.
const PARTS: [(&str, &str); 13] = [
    (
        "everyday",
        "compare --rounds 3 --members 3 --tls 1 --secs 3 --only everyday-0,everyday-50,everyday-300",
    ),
    ("cold", "compare --rounds 3 --members 3 --tls 1 --only cold-50,cold-300"),
    ("quiet", "compare --rounds 3 --only quiet"),
    (APISERVER, "-mix 1000 -rounds 3"),
    ("one-member", "compare --rounds 3 --requests 60000 --only put,put-4k,latency,get,update,list"),
    ("million-keys", "compare --rounds 1 --keys 1000000 --only memory"),
    ("maintenance", "compare --rounds 1 --keys 500000 --only stalls"),
    ("three-members", "compare --rounds 1 --members 3 --requests 30000 --only put,get"),
    ("one-member-tls", "compare --rounds 1 --tls 1 --requests 60000 --only put,steady,get"),
    ("three-members-tls", "compare --rounds 3 --members 3 --tls 1 --requests 30000 --only put,steady"),
    (
        "others",
        "compare --rounds 1 --only serializable,kubernetes,watch-100,watch-1000,watch-keys,leases,catch-up,compactions",
    ),
    ("threads", "threads"),
    (SOAK, "soak"),
];
/// The soak test needs 55 GB and 40 minutes, so it only runs when it is named.
const SOAK: &str = "soak";
/// Its options are those of the interop suite's `cmd/apiservers`.
const APISERVER: &str = "apiserver";

pub(crate) const SUITE: &str = "tests/interop/suite";

/// The load generators.
pub(crate) struct Tools {
    bench: PathBuf,
    /// etcd's Go clients with the everyday load.
    clients: PathBuf,
}

impl Tools {
    pub(crate) fn build(root: &Path) -> Result<Tools> {
        done(cargo().args(["build", "--release", "--locked", "--package", "bench"]).current_dir(root))?;
        let clients = target(root).join("bench/everyday");
        done(
            Command::new("go")
                .args(["build", "-o"])
                .arg(&clients)
                .arg("./cmd/everyday")
                .current_dir(root.join(SUITE)),
        )?;
        Ok(Tools { bench: target(root).join("release/bench"), clients })
    }

    /// The command that compares two servers.
    pub(crate) fn compare(&self, ours: &str, theirs: &str, options: &str) -> Command {
        let mut bench = Command::new(&self.bench);
        bench.args(["compare", ours, theirs]).args(options.split(' ')).arg("--clients").arg(&self.clients);
        bench
    }
}

/// Builds both servers, measures the parts with these names, or all, and writes the page. The machine should be
/// otherwise idle.
///
/// # Errors
/// Returns an error if a build or a server fails.
pub(crate) fn run(names: &[String]) -> Result<bool> {
    let known = PARTS.map(|(name, _)| name);
    for name in names {
        ensure!(
            known.contains(&name.as_str()),
            "there is no part {name}; use {} or failover",
            known.join(", ")
        );
    }
    let is_wanted =
        |name: &str| if names.is_empty() { name != SOAK } else { names.iter().any(|own| own == name) };
    let root = root()?;
    let program = dist::build(&root)?;
    let mainstay = format!("{} server", program.display());
    let tools = Tools::build(&root)?;
    let out = target(&root).join("bench");
    done(Command::new("go").args(["run", "./cmd/build", "etcd-3.7"]).current_dir(root.join(SUITE)))?;
    for (name, words) in PARTS.into_iter().filter(|(name, _)| is_wanted(name)) {
        let figures = if let Some(options) = words.strip_prefix("compare ") {
            let mut bench = tools.compare(&mainstay, "tests/interop/bin/etcd-3.7", options);
            done(bench.arg("--out").arg(&out).current_dir(&root))?;
            fs::read(out.join("bench.json"))?
        } else if name == APISERVER {
            compare_apiservers(&root, &program, words)?
        } else {
            // The figures of a run that missed a target are stored too.
            Command::new(&tools.bench).args([words, &mainstay]).stderr(Stdio::inherit()).output()?.stdout
        };
        let figures =
            serde_json::from_slice(&figures).with_context(|| format!("measuring {name} has failed"))?;
        store(&root, name, figures)?;
        if let Ok(plot) = fs::read(out.join("latency.svg")) {
            fs::write(root.join("docs/performance/latency.svg"), plot)?;
            fs::remove_file(out.join("latency.svg"))?;
        }
    }
    if names.is_empty() { failover(&[]) } else { Ok(true) }
}

/// Builds upstream's API server, and returns the figures of the comparison as JSON.
fn compare_apiservers(root: &Path, program: &Path, options: &str) -> Result<Vec<u8>> {
    done(&mut Command::new(root.join("tests/interop/kube-apiserver/build")))?;
    let mut compare = Command::new("go");
    compare.args(["run", "./cmd/apiservers"]).args(options.split(' ')).arg(program);
    compare.args(["../bin/kube-apiserver", "../bin/etcd-3.7"]).current_dir(root.join(SUITE));
    Ok(compare.stderr(Stdio::inherit()).output()?.stdout)
}

const FIGURES: &str = "docs/performance/figures.json";
const PAGE: &str = "docs/performance.md";

/// The page that has a table.
fn page_of(table: &str) -> &'static str {
    if table == SOAK { "docs/benchmarks.md" } else { PAGE }
}

/// Replaces the figures of one part, and writes the tables again.
fn store(root: &Path, part: &str, figures: Value) -> Result<()> {
    let mut all: Value = serde_json::from_slice(&fs::read(root.join(FIGURES))?)?;
    all[part] = figures;
    fs::write(root.join(FIGURES), format!("{all:#}\n"))?;
    tables::all(&all).iter().try_for_each(|(name, table)| {
        report::replace(&root.join(page_of(name)), &tables::begin(name), tables::END, table)
    })
}

/// Measures how long clients wait when a member is in trouble, and writes `docs/failover.md`. `flags` are
/// those of `tests/interop/suite/cmd/failover`.
///
/// # Errors
/// Returns an error if a build or a measurement fails.
pub(crate) fn failover(flags: &[String]) -> Result<bool> {
    let root = root()?;
    let mainstay = dist::build(&root)?;
    let suite = root.join(SUITE);
    done(Command::new("go").args(["run", "./cmd/build", "etcd-3.7"]).current_dir(&suite))?;
    let rows = if env::var_os("KUBE_APISERVER").is_some() {
        "all"
    } else {
        eprintln!("KUBE_APISERVER is not set, so the rows with kube-apiserver keep their old figures");
        "table,plot,elections"
    };
    let mut measure = Command::new("go");
    measure.args(["run", "./cmd/failover", "-write", "-rows", rows]).args(flags);
    done(measure.env("MAINSTAY_BIN", mainstay).env_remove("TARGET_BIN").current_dir(suite))?;
    Ok(true)
}

pub(crate) fn done(command: &mut Command) -> Result<()> {
    let status = command.status().with_context(|| format!("cannot run {command:?}"))?;
    ensure!(status.success(), "{command:?}: {status}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_is_short_and_shows_the_stored_figures() {
        let read = |name| fs::read_to_string(root().unwrap().join(name)).unwrap();
        let figures = serde_json::from_str(&read(FIGURES)).unwrap();
        for (name, table) in tables::all(&figures) {
            assert!(
                read(page_of(name)).contains(&format!("{}\n{table}\n{}", tables::begin(name), tables::END)),
                "{table}"
            );
            assert!(!table.contains("NaN"), "a figure is missing: {table}");
        }
        assert!(read(PAGE).lines().count() <= 100);
    }
}
