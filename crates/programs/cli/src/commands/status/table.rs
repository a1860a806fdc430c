//! The table of members.

use doctor::{Cause, Id, Kind, Seen, states};
use serde_json::json;

use crate::{
    output::{shown, size},
    table::{Row, Screen, Tone},
};

pub(super) const HEADS: &[&str] =
    &["NAME", "ID", "STATE", "VERSION", "DB", "IN USE", "RAFT", "BEHIND", "ENDPOINT"];
/// The most important columns, which fit into a terminal of 80 columns.
const PLAIN: [usize; 7] = [0, 2, 3, 4, 5, 7, 8];

/// The table for terminals. While a disk is slow, it has a column with the latency of each.
pub(in crate::commands) fn table_of(seen: &[Seen], screen: Screen) -> String {
    let has_slow_disk = states(seen).any(|(_, report)| {
        report.disk_stalled || report.findings.iter().any(|one| one.kind == Kind::DiskSlow)
    });
    let for_people = |one: &Seen| {
        let row = row(one, seen);
        let mut cells = PLAIN.map(|column| row.cells[column].clone()).to_vec();
        if cells[0].is_empty() {
            cells[0].clone_from(&row.cells[1]);
        }
        // Reasons are printed below the table, and alarms above it.
        let (state, tone) = state_of(one);
        cells[1] = state.to_owned();
        cells.extend(has_slow_disk.then(|| sync_of(one)));
        Row { tone: tone.map(|tone| (1, tone)), cells, ..row }
    };
    let heads: Vec<&str> =
        PLAIN.iter().map(|column| HEADS[*column]).chain(has_slow_disk.then_some("SYNC P99")).collect();
    crate::table::write(&heads, &Vec::from_iter(seen.iter().map(for_people)), screen)
}

fn sync_of(one: &Seen) -> String {
    match one.report() {
        Some(report) if report.disk_stalled => "stalled".to_owned(),
        Some(report) if report.sync_seconds > 0.0 => format!("{:.0} ms", (report.sync_seconds * 1e3).ceil()),
        _ => String::new(),
    }
}

fn state_of(one: &Seen) -> (&'static str, Option<Tone>) {
    match one.status.as_ref().map_err(|absence| absence.cause) {
        Err(Cause::NotStarted) if one.name == doctor::TRIAL_NAME => ("trial", None),
        Err(Cause::NotStarted) => ("not started", Some(Tone::Warn)),
        Err(Cause::Waiting) => ("waiting", Some(Tone::Bad)),
        Err(Cause::Denied | Cause::Unreachable) => ("unknown", Some(Tone::Warn)),
        Err(Cause::Stopped | Cause::Silent | Cause::Rejecting) => ("down", Some(Tone::Bad)),
        Ok(report) if report.leader.0 == one.id => ("leader", Some(Tone::Good)),
        Ok(_) if one.learner => ("learner", None),
        Ok(report) if !report.has_leader() => ("no leader", Some(Tone::Bad)),
        Ok(_) => ("follower", None),
    }
}

pub(super) fn row(one: &Seen, all: &[Seen]) -> Row {
    let id = Id(one.id).to_string();
    let (state, _) = state_of(one);
    let status = match &one.status {
        Err(reason) => {
            return Row::new(
                [
                    ("name", json!(one.name)),
                    ("id", json!(id)),
                    ("endpoint", json!(one.endpoint)),
                    ("error", json!(reason.reason)),
                ],
                vec![
                    shown(one.name.as_bytes()),
                    id.clone(),
                    if one.endpoint.is_empty() { state.to_owned() } else { format!("{state}: {reason}") },
                    String::new(),
                    String::new(),
                    String::new(),
                    String::new(),
                    String::new(),
                    one.endpoint.clone(),
                ],
            );
        }
        Ok(status) => status,
    };
    let newest = states(all).map(|(_, other)| other.committed).max();
    let behind = newest.unwrap_or(0).saturating_sub(status.applied);
    let state = if status.errors.is_empty() {
        state.to_owned()
    } else {
        format!("{state}: {}", status.errors.join(", "))
    };
    Row::new(
        [
            ("name", json!(one.name)),
            ("id", json!(id)),
            ("endpoint", json!(one.endpoint)),
            ("leader", json!(status.leader.0 == one.id)),
            ("learner", json!(one.learner)),
            ("version", json!(status.version)),
            ("storage_version", json!(status.storage_version)),
            ("db_bytes", json!(status.db_bytes)),
            ("db_bytes_in_use", json!(status.db_bytes_in_use)),
            ("raft_term", json!(status.term)),
            ("raft_index", json!(status.committed)),
            ("raft_applied_index", json!(status.applied)),
            ("revision", json!(status.revision)),
            ("errors", json!(status.errors)),
        ],
        vec![
            shown(one.name.as_bytes()),
            id.clone(),
            state,
            status.version.clone(),
            size(status.db_bytes),
            size(status.db_bytes_in_use),
            format!("{}/{}", status.term, status.committed),
            behind.to_string(),
            one.endpoint.clone(),
        ],
    )
}
