//! Measures running members, and compares two clusters.
//!
//! `bench load ADDRESS ...` sends requests to a running server. `bench compare ...` starts clusters of two binaries in
//! turn with the same flags, runs the same loads on each, and prints a table with ratios. CPU time per request is read
//! from the operating system for all processes of all members, because it is the measure least affected by noise.
//!
//! `bench threads` shows which threads of a member use CPU time.
//!
//! `bench slow`, `bench scale` and `bench soak` test a server under excessive load. They fail if it exceeds its limits.

mod alarm;
mod authority;
mod client;
mod compare;
mod delays;
mod disk;
mod fanout;
mod floor;
mod followers;
mod large;
mod load;
mod maintenance;
mod process;
mod requests;
mod scale;
mod slow;
mod soak;
mod threads;

use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};

use crate::{
    client::Target,
    load::{Kind, Load},
};

/// The generator must cost less than the server that it measures.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const USAGE: &str = "usage:
  bench load ADDRESS[,ADDRESS...] KIND [--connections N] [--in-flight N] [--rate N] [--requests N] [--value BYTES] [--keys N]
  bench compare MAINSTAY ETCD [--requests N] [--secs N] [--rounds N] [--keys N] [--members N] [--tls 1] [--pinned 0] [--only WORK,...] [--clients PROGRAM] [--out DIR]
  bench threads SERVER [--requests N]                    processor time of each thread of a member
  bench slow SERVER [--watchers N] [--connections N] [--rate N] [--value BYTES] [--secs N]
  bench followers ADDRESS PREFIX WATCHERS SECS           readers of one cache, for tests/interop/suite/cmd/caches
  bench scale SERVER [--keys N] [--value BYTES] [--rate N]   ten million keys; 60 GB free at TMPDIR
  bench large SERVER [--gb N]                            puts beside a compaction, a backup and a restore; 80 GB free at TMPDIR
  bench soak SERVER [--nodes N] [--stored-percent N] [--minutes N] [--compaction-secs N] [--members 1] [--backup 0] [--faults 0]
KIND: put, get (linearizable), serializable, update (a transaction), list, pages, stream (of all keys), grant (a lease), kubernetes
(a mix). With --rate so many a second are asked, and timed from when due.
WORK: put, put-4k, latency, steady, get, serializable, update, list, kubernetes, watch-100, leases,
compactions, quiet (needs strace); with --keys also stalls; with --clients, --members 3 and --tls 1 also
everyday-0, -50, -300, cold-50 and cold-300";

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match words.as_slice() {
        ["load", addresses, kind, rest @ ..] => {
            let kind = Kind::from_name(kind).with_context(|| format!("unknown kind {kind}\n{USAGE}"))?;
            let targets: Vec<Target> = addresses.split(',').map(Target::plain).collect();
            let mut load = Load::new(kind);
            options(rest, |name, value| {
                match name {
                    "--connections" => load.connections = value as usize,
                    "--in-flight" => load.in_flight = value as usize,
                    "--rate" => load.rate = Some(value as f64),
                    "--requests" => load.requests = value,
                    "--value" => load.value_bytes = value as usize,
                    "--keys" => load.keys = value,
                    _ => bail!("unknown option {name}\n{USAGE}"),
                }
                Ok(())
            })?;
            println!("{}", load::run(&targets, &load)?);
            Ok(())
        }
        ["compare", mainstay, etcd, rest @ ..] => {
            let mut plan = compare::Plan::new(mainstay, etcd);
            let mut rest = rest.to_vec();
            plan.only = take(&mut rest, "--only")
                .map_or(Vec::new(), |names| names.split(',').map(str::to_string).collect());
            plan.clients = take(&mut rest, "--clients").map(PathBuf::from);
            plan.out = take(&mut rest, "--out").map(PathBuf::from);
            options(&rest, |name, value| {
                match name {
                    "--requests" => plan.requests = value,
                    "--secs" => plan.at_least = std::time::Duration::from_secs(value),
                    "--rounds" => plan.rounds = value as usize,
                    "--keys" => plan.keys = value,
                    "--members" => plan.members = value as usize,
                    "--tls" => plan.tls = value != 0,
                    "--pinned" => plan.pinned = value != 0,
                    _ => bail!("unknown option {name}\n{USAGE}"),
                }
                Ok(())
            })?;
            compare::run(&plan)
        }
        ["scale", server, rest @ ..] => {
            let mut plan = scale::Plan::default();
            options(rest, |name, value| {
                match name {
                    "--keys" => plan.keys = value,
                    "--value" => plan.value_bytes = value as usize,
                    "--rate" => plan.rate = value,
                    _ => bail!("unknown option {name}\n{USAGE}"),
                }
                Ok(())
            })?;
            scale::run(server, &plan)
        }
        ["large", server] => large::run(server, 20_000_000_000),
        ["large", server, "--gb", gigabytes] => large::run(server, gigabytes.parse::<u64>()? * 1_000_000_000),
        ["soak", server, rest @ ..] => {
            let mut plan = soak::Plan::default();
            options(rest, |name, value| {
                match name {
                    "--nodes" => plan.nodes = value,
                    "--stored-percent" => plan.stored_percent = value,
                    "--members" => plan.members = value as usize,
                    "--backup" => plan.has_backup = value != 0,
                    "--faults" => plan.has_faults = value != 0,
                    "--minutes" => plan.minutes = value,
                    "--compaction-secs" => plan.compaction_secs = value,
                    _ => bail!("unknown option {name}\n{USAGE}"),
                }
                Ok(())
            })?;
            soak::run(server, &plan)
        }
        ["slow", server, rest @ ..] => {
            let mut plan = slow::Plan::default();
            options(rest, |name, value| {
                match name {
                    "--watchers" => plan.watchers = value as usize,
                    "--connections" => plan.connections = value as usize,
                    "--rate" => plan.rate = value,
                    "--value" => plan.value_bytes = value as usize,
                    "--secs" => plan.secs = value,
                    _ => bail!("unknown option {name}\n{USAGE}"),
                }
                Ok(())
            })?;
            slow::run(server, &plan)
        }
        ["threads", server, rest @ ..] => threads::run(server, requests(rest, 200_000)?),
        ["followers", address, prefix, watchers, seconds] => {
            followers::run(address, prefix, watchers.parse()?, seconds.parse()?)
        }
        [floor::COMMAND, flags @ ..] => floor::run(flags),
        _ => bail!("{USAGE}"),
    }
}

/// Removes an option whose value is not a number, and returns the value.
fn take<'a>(words: &mut Vec<&'a str>, name: &str) -> Option<&'a str> {
    let at = words.iter().position(|word| *word == name).filter(|at| at + 1 < words.len())?;
    let value = words.remove(at + 1);
    words.remove(at);
    Some(value)
}

/// The value of `--requests`, which is the only option.
fn requests(words: &[&str], default: u64) -> Result<u64> {
    let mut requests = default;
    options(words, |name, value| {
        ensure!(name == "--requests", "unknown option {name}\n{USAGE}");
        requests = value;
        Ok(())
    })?;
    Ok(requests)
}

/// Parses pairs of `--name` and a whole number.
fn options(words: &[&str], mut set: impl FnMut(&str, u64) -> Result<()>) -> Result<()> {
    for pair in words.chunks(2) {
        let [name, value] = pair else { bail!("{} needs a value\n{USAGE}", pair[0]) };
        set(name, value.replace('_', "").parse().with_context(|| format!("{name} {value}"))?)?;
    }
    Ok(())
}
