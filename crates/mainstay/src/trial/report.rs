//! The report of a trial, as text and as JSON.

use std::{collections::BTreeSet, path::Path, time::Duration};

use serde_json::json;
use telemetry::log::size;

use super::{
    record::{Ending, Record, Verdict},
    remarks::{Remark, remark},
    usage::Usage,
};

/// What a learner cannot show.
const NOT_SHOWN: [&str; 4] = [
    "serving: it has answered no read, write, watch or login, so its CPU and memory lack that work",
    "voting, leading, and the expiry of leases",
    "users, roles and the lifetimes of leases, which are in no hash",
    "a start on a voter's own files and flags: run `mainstay migrate check DIRECTORY` on a stopped voter",
];

fn remarks(record: &Record) -> BTreeSet<Remark> {
    let own = match (record.verdict(), &record.ending) {
        (Verdict::Different, _) => Some(("blocks", "the data differs: find out which side is wrong")),
        (_, Some(Ending::Failed(_))) => {
            Some(("blocks", "the trial has failed, and a voter might fail in the same way"))
        }
        (Verdict::NotCompared | Verdict::Outdated, _) => {
            Some(("surprise", "the current data has not been compared"))
        }
        (Verdict::Equal, _) if record.writes == 0 => {
            Some(("surprise", "no write has been compared, only the copy of the database"))
        }
        (Verdict::Equal, _) => None,
    };
    let of_voters = record.voters.values().flat_map(|voter| &voter.remarks);
    let found = of_voters.chain(record.database_remarks.iter().flatten()).cloned();
    found.chain(own.map(|(weight, text)| remark(weight, text.to_owned()))).collect()
}

pub(super) fn json(record: &Record, is_running: bool) -> String {
    let report = json!({
        "verdict": record.verdict(),
        "running": is_running,
        "in_cluster": record.is_member,
        "ending": record.ending,
        "cluster": record.cluster.map(|id| format!("{id:x}")),
        "member": record.member.map(|id| format!("{id:x}")),
        "seconds": record.seconds,
        "revisions": record.revisions,
        "writes": record.writes,
        "compared_at": record.compared_at,
        "obstacle": record.obstacle,
        "usage": record.usage,
        "voters": record.voters,
        "remarks": remarks(record),
        "database_checked": record.database_remarks.is_some(),
        "not_shown": NOT_SHOWN,
    });
    format!("{report:#}\n")
}

pub(super) fn text(record: &Record, is_running: bool, dir: &Path) -> String {
    let mut lines = vec![
        format!("cluster   {:x}", record.cluster.unwrap_or_default()),
        format!("state     {}", state(record, is_running, dir)),
        format!("time run  {}", golang::duration::format_length(Duration::from_secs(record.seconds as u64))),
        format!("data      {}", data(record)),
    ];
    let mut details = Vec::from_iter(record.obstacle.iter().map(|why| format!("in the last round: {why}")));
    for voter in record.voters.values() {
        let name = &voter.name;
        details.extend(voter.first_difference.iter().map(|first| {
            format!(
                "{name} first differed at {}, at revision {} (compacted at {}): its hash is {}, the trial's {}",
                first.time, first.revision, first.compact_revision, first.voter_hash, first.own_hash
            )
        }));
        details
            .extend(voter.obstacle.iter().map(|why| format!("{name} was left out of a recent round: {why}")));
    }
    let agrees_with_some = record.voters.values().any(|voter| voter.equal > 0 && voter.different == 0);
    if record.verdict() == Verdict::Different && agrees_with_some {
        details.push("the voters may differ from each other: `mainstay doctor` compares them".to_owned());
    }
    if !is_running && dir.join("member").exists() {
        details.push(format!("the trial's copy, with all secrets, is still in {}", dir.display()));
    }
    lines.extend(details.iter().map(|detail| format!("          {detail}")));
    lines.push(String::new());
    lines.extend(table(record));
    lines.push("\nBefore a move".to_owned());
    let remarks = remarks(record);
    lines.extend(remarks.iter().map(|remark| format!("  {}: {}", remark.weight.to_uppercase(), remark.text)));
    if remarks.is_empty() {
        lines.push("  No problems were found.".to_owned());
    }
    if record.database_remarks.is_none() {
        lines.push(
            "  The database file has not been checked: that happens when a running trial is stopped."
                .to_owned(),
        );
    }
    lines.push("\nWhat a learner cannot show".to_owned());
    lines.extend(NOT_SHOWN.map(|what| format!("  {what}")));
    lines.join("\n") + "\n"
}

fn state(record: &Record, is_running: bool, dir: &Path) -> String {
    let why = match &record.ending {
        None if is_running => return "running".to_owned(),
        None => "KILLED".to_owned(),
        Some(Ending::Stopped) => "stopped".to_owned(),
        Some(Ending::Removed) => "removed by another program".to_owned(),
        Some(Ending::Promoted) => "ENDED, because another program promoted it to a voter".to_owned(),
        Some(Ending::LowSpace) => "ENDED, to leave the rest of the disk to other programs".to_owned(),
        Some(Ending::DiskStalled) => "ENDED, because its disk did not respond".to_owned(),
        Some(Ending::Failed(why)) => format!("FAILED: {why}"),
    };
    let seat =
        if record.is_member { super::still_a_member(dir) } else { "it is not in the cluster".to_owned() };
    format!("{why}; {seat}")
}

fn data(record: &Record) -> String {
    let different: u64 = record.voters.values().map(|voter| voter.different).sum();
    let all = different + record.voters.values().map(|voter| voter.equal).sum::<u64>();
    let (lowest, highest) = record.revisions.unwrap_or_default();
    let last = record.compared_at.as_deref().unwrap_or_default();
    let result = match record.verdict() {
        Verdict::NotCompared => return "NOT COMPARED".to_owned(),
        Verdict::Equal => format!("equal in {all}"),
        Verdict::Outdated => format!("NO LONGER COMPARED; it was equal in {all}"),
        Verdict::Different => format!("DIFFERENT in {different}"),
    };
    let writes = record.writes;
    format!(
        "{result} of {all} comparisons, at revisions {lowest} to {highest}; writes compared: {writes}; the last was at {last}"
    )
}

fn table(record: &Record) -> Vec<String> {
    let heads = [
        "MEMBER",
        "VERSION",
        "EQUAL",
        "DIFFERENT",
        "CPU",
        "PEAK MEMORY",
        "LOG SYNCS",
        "MEAN SYNC",
        "DB COMMITS",
    ];
    let own = [doctor::TRIAL_NAME, env!("CARGO_PKG_VERSION"), "", ""].map(str::to_owned);
    let mut rows = vec![heads.map(str::to_owned).to_vec(), [&own[..], &figures(&record.usage)].concat()];
    for voter in record.voters.values() {
        let first =
            [voter.name.clone(), voter.version.clone(), voter.equal.to_string(), voter.different.to_string()];
        rows.push([&first[..], &figures(&voter.usage)].concat());
    }
    rows[2..].sort();
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let line = |row: &Vec<String>| {
        let cells: Vec<_> =
            row.iter().enumerate().map(|(at, cell)| format!("{cell:0$}", width(at))).collect();
        cells.join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

fn figures(usage: &Usage) -> [String; 5] {
    let ratio = |amount: f64, per: f64, unit: &str| {
        if per > 0.0 { format!("{:.1}{unit}", amount / per) } else { "-".to_owned() }
    };
    [
        ratio(usage.cpu_seconds * 100.0, usage.seconds, " %"),
        if usage.resident_bytes > 0 { size(usage.resident_bytes) } else { "-".to_owned() },
        ratio(usage.log_syncs, usage.seconds, "/s"),
        ratio(usage.log_sync_seconds * 1000.0, usage.log_syncs, " ms"),
        ratio(usage.database_commits, usage.seconds, "/s"),
    ]
}
