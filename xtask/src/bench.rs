//! `cargo xtask bench`: compares our performance with etcd 3.7, and writes tables, figures and a plot to
//! `docs/performance`. `cargo xtask bench failover` measures only what `docs/failover.md` shows.

use std::{
    env, fs,
    process::{Command, Stdio},
};

use anyhow::{Context, Result, ensure};

use crate::{cargo, dist, report, root, target};

const BEGIN: &str = "<!-- bench: written by cargo xtask bench -->";
const END: &str = "<!-- end of bench -->";

/// The directory for the files of both servers, or `None` for the default.
type Place = Option<&'static str>;
const DISK: Place = None;
/// A directory in memory, so that the speed of the disk has no influence.
const MEMORY: Place = Some("/dev/shm");

/// The comparisons. Each becomes a table: its title, the arguments of `bench compare`, and the directory.
const PARTS: [(&str, &str, Place); 9] = [
    ("One member", "--rounds 3 --requests 60000 --only put,latency,get,list", DISK),
    ("Watchers", "--rounds 3 --requests 300000 --only watch-100", DISK),
    ("One member, a million keys", "--rounds 3 --keys 1000000 --only memory", DISK),
    ("Maintenance", "--rounds 3 --keys 500000 --only stalls", DISK),
    ("One member, files in memory", "--rounds 1 --keys 500000 --only put,latency,stalls", MEMORY),
    ("Three members", "--rounds 1 --members 3 --only put,get", DISK),
    ("One member, mutual TLS", "--rounds 1 --tls 1 --only put,steady,get", DISK),
    ("Three members, mutual TLS", "--rounds 1 --members 3 --tls 1 --requests 60000 --only put,steady", DISK),
    (
        "Other works, once",
        "--rounds 1 --only put-4k,serializable,update,kubernetes,watch-1000,watch-keys,leases,catch-up,compactions",
        DISK,
    ),
];

/// Measurements without etcd. Each becomes a table: its title, and the command of `bench`.
const OTHERS: [(&str, &str); 2] = [("Processor time of each thread", "threads"), ("Beside Redis", "redis")];

/// Builds both servers, runs all comparisons, and writes the page. Takes 15 to 60 minutes on an otherwise
/// idle machine.
///
/// # Errors
/// Returns an error if a build or a server fails.
pub(crate) fn run() -> Result<bool> {
    let root = root()?;
    // Better now than after all other measurements.
    done(Command::new("redis-server").arg("--version"))?;
    let mainstay = format!("{} server", dist::build(&root)?.display());
    done(cargo().args(["build", "--release", "--locked", "--package", "bench"]).current_dir(&root))?;
    let suite = root.join("tests/interop/suite");
    done(Command::new("go").args(["run", "./cmd/build", "etcd-3.7"]).current_dir(suite))?;
    let folder = root.join("docs/performance");
    fs::create_dir_all(&folder)?;
    let (mut tables, mut figures) = (Vec::new(), Vec::new());
    let (bench, out) = (target(&root).join("release/bench"), root.join("target/bench"));
    for (title, arguments, place) in PARTS {
        let mut compare = Command::new(&bench);
        compare
            .args(["compare", &mainstay, "tests/interop/bin/etcd-3.7"])
            .args(arguments.split(' '))
            .arg("--out")
            .arg(&out)
            .envs(place.map(|dir| ("TMPDIR", dir)))
            .current_dir(&root);
        tables.push(table(title, &mut compare)?);
        figures.push(fs::read_to_string(out.join("bench.json"))?.trim().to_owned());
        let plot = out.join("latency.svg");
        if plot.exists() {
            let name = if place == DISK { "latency.svg" } else { "latency-memory.svg" };
            fs::rename(plot, folder.join(name))?;
        }
    }
    for (title, command) in OTHERS {
        tables.push(table(title, Command::new(&bench).args([command, &mainstay]))?);
    }
    fs::write(folder.join("figures.json"), format!("[\n{}\n]\n", figures.join(",\n")))?;
    report::replace(&root.join("docs/performance.md"), (BEGIN, END), &tables.join("\n"))?;
    failover(&[])
}

/// Measures how long clients wait when a member is in trouble, and writes `docs/failover.md`. `flags` are
/// those of `tests/interop/suite/cmd/failover`.
///
/// # Errors
/// Returns an error if a build or a measurement fails.
pub(crate) fn failover(flags: &[String]) -> Result<bool> {
    let root = root()?;
    let (mainstay, suite) = (dist::build(&root)?, root.join("tests/interop/suite"));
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

/// Runs a measurement. Prints its table, and returns it under a heading.
fn table(title: &str, command: &mut Command) -> Result<String> {
    let output = command.stderr(Stdio::inherit()).output()?;
    ensure!(output.status.success(), "the measurement has failed: {title}");
    let table = format!("### {title}\n\n{}\n", String::from_utf8(output.stdout)?.trim());
    println!("{table}");
    Ok(table)
}

fn done(command: &mut Command) -> Result<()> {
    let status = command.status().with_context(|| format!("cannot run {command:?}"))?;
    ensure!(status.success(), "{command:?}: {status}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_has_a_place_for_the_tables() {
        let page = root().unwrap().join("docs/performance.md");
        let text = fs::read_to_string(page).unwrap();
        assert!(text.contains(BEGIN) && text.contains(END));
    }
}
