//! Findings from the metrics pages of members.

use crate::{Finding, Kind, Metrics, Weight};

/// Minimum number of samples for a quantile. With fewer, a few slow samples at startup would be
/// enough to cause a finding.
const SAMPLES_MIN: f64 = 1000.0;

/// Checks disks, file descriptors, panics, leader changes and old revisions.
pub fn from_metrics(endpoint: &str, page: &Metrics, found: &mut Vec<Finding>) {
    for (name, what, warn, fail) in [
        ("etcd_disk_wal_fsync_duration_seconds", "log syncs", 0.010, 0.025),
        ("etcd_disk_backend_commit_duration_seconds", "database commits", 0.025, 0.25),
    ] {
        if page.count(name) < SAMPLES_MIN {
            continue;
        }
        let Some(p99) = page.quantile(name, 0.99).filter(|p99| *p99 > warn) else { continue };
        found.push(Finding { kind: Kind::DiskSlow,
            weight: if p99 > fail { Weight::Fail } else { Weight::Warn },
            what: format!("the p99 latency of {what} is {:.0} ms or more", p99 * 1e3),
            at: vec![endpoint.to_owned()],
            why: "writes wait for the disk, and a leader with a slow disk loses its leadership".into(),
            next:
                "use a local SSD that nothing else uses; `mainstay bench disk` in the data directory measures it"
                    .into(),
        });
    }
    if let (Some(used), Some(max)) = (page.value("process_open_fds"), page.value("process_max_fds"))
        && used > max * 0.8
    {
        found.push(Finding {
            kind: Kind::Descriptors,
            weight: Weight::Warn,
            what: format!("{used} of {max} file descriptors are in use"),
            at: vec![endpoint.to_owned()],
            why: "at the limit no connection is accepted".into(),
            next: "raise the limit (`LimitNOFILE` in systemd), and restart the member".into(),
        });
    }
    if page.value("mainstay_panics_total").is_some_and(|panics| panics > 0.0) {
        found.push(Finding {
            kind: Kind::Panic,
            weight: Weight::Warn,
            what: "a call or a task has ended on a bug".into(),
            at: vec![endpoint.to_owned()],
            why: "a part of the member may no longer work".into(),
            next: "keep its standard error for a bug report, and restart it".into(),
        });
    }
    if page.value("etcd_server_leader_changes_seen_total").is_some_and(|changes| changes > 10.0) {
        found.push(Finding {
            kind: Kind::LeaderChanges,
            weight: Weight::Note,
            what: "the leader has changed more than ten times since the start".into(),
            at: vec![endpoint.to_owned()],
            why: "each change stops writes for about an election timeout".into(),
            next: "check disks and networks, or raise `--heartbeat-interval` and `--election-timeout`".into(),
        });
    }
    let now = page.value("etcd_debugging_mvcc_current_revision");
    let compacted = page.value("etcd_debugging_mvcc_compact_revision");
    if let (Some(now), Some(compacted)) = (now, compacted)
        && now - compacted.max(0.0) > 1_000_000.0
    {
        found.push(Finding {
            kind: Kind::OldRevisions,
            weight: Weight::Warn,
            what: format!("{:.0} old revisions are kept", now - compacted.max(0.0)),
            at: vec![endpoint.to_owned()],
            why: "they fill the database until they are compacted".into(),
            next: "set `--auto-compaction-retention` on the members, or run `mainstay compact`".into(),
        });
    }
}
