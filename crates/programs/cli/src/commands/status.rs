//! `status` and `health`: print the state of a cluster in a line and a table.

mod events;

use std::time::Duration;

use backup::{Summary, Verdict};
use client::{Client, Reason, Settings};
use doctor::{Finding, Kind, Layout, Quorum, Seen, states};
use proto::etcdserverpb as pb;
use serde_json::json;
use tokio::task::JoinSet;

use super::{
    backup::{answer, span},
    doctor::endpoints,
    findings, placement,
    releases::Releases,
};
use crate::{
    context::Context,
    fail::{Done, Failed, UNHEALTHY},
    output::{self, Format, shown, size},
    table::{Row, Screen, Tone},
};

/// The state of a member without client URLs.
pub(super) const NOT_STARTED: &str = "not started";

/// The members and the active alarms.
pub(super) async fn look(context: &Context) -> Done<(Vec<Seen>, Vec<pb::AlarmMember>)> {
    let client = context.connect().await?;
    let seen = members(&client).await?;
    let alarms =
        client.alarm(pb::AlarmRequest::default()).await.map(|reply| reply.alarms).unwrap_or_default();
    Ok((seen, alarms))
}

/// All members with their status, from the first client URL of each. Members that were never started have no URL.
pub(super) async fn members(client: &Client) -> Done<Vec<Seen>> {
    // A linearizable list would need a quorum, and users need this command most when there is none.
    let members = client.member_list(pb::MemberListRequest { linearizable: false }).await?.members;
    // One login for all members: each login costs the cluster a password hash and an entry in its log.
    let settings = Settings { token: client.token(), ..client.settings().clone() };
    let mut asked = JoinSet::new();
    for member in members {
        asked.spawn(ask(member, settings.clone()));
    }
    let mut seen = asked.join_all().await;
    // Sorts by name, with m2 before m10. Members without a name have not been started, and come last.
    seen.sort_by_cached_key(|one| {
        let stem = one.name.trim_end_matches(|letter: char| letter.is_ascii_digit());
        (one.name.is_empty(), stem.to_owned(), one.name.len(), one.name.clone(), one.id)
    });
    Ok(seen)
}

async fn ask(member: pb::Member, settings: Settings) -> Seen {
    let endpoint = member.client_ur_ls.first().cloned().unwrap_or_default();
    let status = if endpoint.is_empty() {
        Err(NOT_STARTED.to_owned())
    } else {
        let asked =
            async { Client::open(&settings.only(&endpoint)).await?.status(pb::StatusRequest {}).await };
        asked.await.map_err(|error| Failed::from(error).what)
    };
    Seen { id: member.id, name: member.name, learner: member.is_learner, endpoint, status }
}

/// The state of a cluster. The variants are ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    /// All members work.
    Healthy,
    /// Everything works, but a finding alerts, for example because a member is missing.
    Degraded,
    /// The database is full: only reads and deletes work.
    ReadOnly,
    /// There is no quorum or leader, or a member has corrupt data.
    Unavailable,
}

impl State {
    fn name(self) -> &'static str {
        match self {
            State::Healthy => "healthy",
            State::Degraded => "degraded",
            State::ReadOnly => "read-only",
            State::Unavailable => "unavailable",
        }
    }

    fn tone(self) -> Tone {
        match self {
            State::Healthy => Tone::Good,
            State::Degraded => Tone::Warn,
            State::ReadOnly | State::Unavailable => Tone::Bad,
        }
    }
}

/// The error to report if no member answered a command because the quorum is lost, or because none serves yet.
pub(crate) async fn no_quorum(context: &Context) -> Option<Failed> {
    /// This is short, because the command has already waited.
    const TIME: Duration = Duration::from_secs(1);
    let settings = context.settings().ok()?;
    // A login would need a quorum.
    let brief = Settings { login: None, dial_timeout: TIME, request_timeout: Some(TIME), ..settings };
    let asked = async { members(&Client::open(&brief).await.ok()?).await.ok() };
    let (seen, waiting) = tokio::join!(asked, findings::of_waiting(&brief));
    let Some(seen) = seen else {
        let reason = waiting.first()?;
        return Some(Failed::new(format!("{}: {}", reason.kind.id(), reason.title())).next(&reason.next));
    };
    let quorum = Quorum::of(&seen);
    quorum.is_lost().then(|| Failed::new(quorum.problem()).next(quorum.remedy()))
}

fn judge(seen: &[Seen], alarms: &[pb::AlarmMember]) -> (State, String) {
    let quorum = Quorum::of(seen);
    let states = || states(seen).map(|(_, status)| status);
    let has = |kind| alarms.iter().any(|alarm| alarm.alarm() == kind);
    let agreed = states().all(|status| Some(status.leader) == quorum.leader);
    let state = if quorum.is_lost() || has(pb::AlarmType::Corrupt) {
        State::Unavailable
    } else if has(pb::AlarmType::Nospace) {
        State::ReadOnly
    } else if quorum.answering < quorum.voters || !agreed {
        State::Degraded
    } else {
        State::Healthy
    };
    let name = |id: u64| seen.iter().find(|one| one.id == id).map_or_else(|| format!("{id:x}"), Seen::label);
    let revision =
        states().filter_map(|status| status.header.as_ref()).map(|header| header.revision).max().unwrap_or(0);
    let mut parts = vec![
        format!("{}/{} members", quorum.answering, quorum.voters),
        match quorum.answering.checked_sub(quorum.needed) {
            Some(spare) => format!("can lose {spare}"),
            None => format!("{} more needed", quorum.needed - quorum.answering),
        },
        quorum.leader.map_or("no leader".to_owned(), |leader| format!("{} leads", name(leader))),
        format!("db {}", size(states().map(|status| status.db_size).max().unwrap_or(0))),
        format!("revision {revision}"),
    ];
    let learners = seen.iter().filter(|one| one.learner).count();
    if learners > 0 {
        parts.push(output::count(learners as i64, "learner"));
    }
    for alarm in alarms {
        parts.push(format!("alarm {} on {}", alarm.alarm().as_str_name(), name(alarm.member_id)));
    }
    (state, parts.join(" \u{b7} "))
}

const HEADS: &[&str] = &["NAME", "ID", "STATE", "VERSION", "DB", "IN USE", "RAFT", "BEHIND", "ENDPOINT"];
/// The most important columns, which fit into a terminal of 80 columns.
const PLAIN: [usize; 7] = [0, 2, 3, 4, 5, 7, 8];

/// The state in one word, followed by details.
pub(super) fn line_of(seen: &[Seen], alarms: &[pb::AlarmMember], screen: Screen) -> String {
    let (state, line) = judge(seen, alarms);
    format!("{} \u{b7} {line}", screen.paint(state.name(), state.tone()))
}

/// The table of members for terminals.
pub(super) fn table_of(seen: &[Seen], screen: Screen) -> String {
    let rows: Vec<Row> = seen.iter().map(|one| for_people(row(one, seen))).collect();
    crate::table::write(&PLAIN.map(|column| HEADS[column]), &rows, screen)
}

pub(crate) async fn status(context: Context) -> Done {
    let (seen, alarms) = look(&context).await?;
    let (mut state, mut line) = judge(&seen, &alarms);
    let settings = context.settings()?;
    let (backup, events, found, separate, releases) = tokio::join!(
        super::backup::members::ask(&settings, &seen),
        events::ask(&settings, &seen),
        findings::ask(&settings, &seen),
        endpoints::look(&settings, &seen),
        Releases::ask(&settings, &seen)
    );
    let problems: Vec<Finding> = separate.into_iter().chain(problems(&seen, &alarms, found)).collect();
    if !problems.is_empty() {
        state = state.max(State::Degraded);
    }
    if let Some(verdict) =
        backup.as_ref().map(|backup| backup.verdict).filter(|verdict| *verdict != Verdict::Current)
    {
        state = state.max(State::Degraded);
        line.push_str(&format!(" \u{b7} backup {}", verdict.name()));
    }
    let keys = super::encryption::members::look(&context.settings()?, &seen).await;
    if keys.iter().any(|member| member.key().is_some_and(|key| key.problem.is_some())) {
        state = state.max(State::Degraded);
        line.push_str(" \u{b7} key source failing");
    }
    let reports = placement::ask(&settings, &seen).await;
    let layout = Layout { seen: &seen, reports: &reports };
    let mut rows: Vec<Row> = seen.iter().map(|one| row(one, &seen)).collect();
    if context.format == Format::Plain {
        let word = Screen::of_stdout().paint(state.name(), state.tone());
        output::say(format!("{word} \u{b7} {line}\n\n"))?;
        let heads = PLAIN.map(|column| HEADS[column]);
        output::rows(context.format, &heads, rows.into_iter().map(for_people).collect())?;
        let reasons: String = seen
            .iter()
            .filter(|one| !one.endpoint.is_empty())
            .filter_map(|one| Some(format!("\n{}: {}", one.label(), one.status.as_ref().err()?)))
            .collect();
        if !reasons.is_empty() {
            output::say(format!("{reasons}\n"))?;
        }
        output::say(text_of(&problems, Screen::of_stdout()))?;
        output::say(releases.text(&seen))?;
        output::say(placement::text(layout))?;
        if let Some(backup) = &backup {
            output::say(format!("\n{}", answer::text(backup, &backup_line(backup))))?;
        }
        if let Some(lines) = Some(super::encryption::members::lines(&keys)).filter(|lines| !lines.is_empty())
        {
            output::say(format!("\n{lines}"))?;
        }
        output::say(events::text(&events.unwrap_or_default(), backup::clock().0, Screen::of_stdout()))?;
    } else {
        for ((row, one), member) in rows.iter_mut().zip(&seen).zip(&keys) {
            row.fields.insert("release".into(), json!(releases.of(one.id)));
            row.fields.extend(placement::fields(layout, one));
            row.fields.extend((!problems.is_empty()).then(|| ("findings".to_owned(), json!(problems))));
            row.fields.extend(events.iter().map(|events| ("events".to_owned(), events::about(one, events))));
            row.fields.extend(member.key().map(|key| ("encryption".to_owned(), json!(key))));
            row.fields.extend(backup.iter().map(|backup| ("backup".to_owned(), answer::document(backup))));
        }
        output::rows(context.format, HEADS, rows)?;
    }
    match state {
        State::Healthy | State::Degraded => Ok(()),
        State::ReadOnly | State::Unavailable => Err(Failed::quietly(UNHEALTHY)),
    }
}

/// The findings that alert: those that the answers of the members show, and those that the members have made.
fn problems(seen: &[Seen], alarms: &[pb::AlarmMember], of_members: Vec<Finding>) -> Vec<Finding> {
    let mut found = doctor::of_cluster(seen, alarms);
    // Under load, a single round of answers can make a member seem behind.
    found.retain(|finding| finding.kind != Kind::MemberBehind);
    found.extend(findings::beyond(&findings::kinds(&found), of_members));
    found.retain(Finding::alerts);
    doctor::ranked(found)
}

/// The lines about problems. The backup has lines of its own.
fn text_of(problems: &[Finding], screen: Screen) -> String {
    let lines = |finding: &Finding| {
        let head = format!("{}: ", finding.kind.id());
        format!("\n{}\n{}\n", screen.hang(&head, &finding.title()), screen.hang("  do: ", &finding.next))
    };
    problems.iter().filter(|finding| finding.kind != Kind::Backup).map(lines).collect()
}

fn backup_line(backup: &Summary) -> String {
    match backup.until.filter(|_| backup.verdict == Verdict::Current) {
        Some(until) => {
            let age = Duration::from_millis(backup::clock().since(until));
            format!("backup: holds every write until {} ago", span(age))
        }
        None => format!("backup: {}", backup.headline),
    }
}

/// Reduces a row to the columns in `PLAIN`.
fn for_people(row: Row) -> Row {
    let mut cells = PLAIN.map(|column| row.cells[column].clone());
    if cells[0].is_empty() {
        cells[0].clone_from(&row.cells[1]);
    }
    // Reasons are printed below the table, and alarms above it.
    let state = cells[1].find(": ").unwrap_or(cells[1].len());
    cells[1].truncate(state);
    let tone = match cells[1].as_str() {
        "down" => Some(Tone::Bad),
        NOT_STARTED => Some(Tone::Warn),
        "leader" => Some(Tone::Good),
        _ => None,
    };
    Row { tone: tone.map(|tone| (1, tone)), cells: cells.to_vec(), ..row }
}

fn row(one: &Seen, all: &[Seen]) -> Row {
    let id = format!("{:x}", one.id);
    let status = match &one.status {
        Err(reason) => {
            return Row::new(
                [
                    ("name", json!(one.name)),
                    ("id", json!(id)),
                    ("endpoint", json!(one.endpoint)),
                    ("error", json!(reason)),
                ],
                vec![
                    shown(one.name.as_bytes()),
                    id.clone(),
                    if one.endpoint.is_empty() { reason.clone() } else { format!("down: {reason}") },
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
    let newest = states(all).map(|(_, other)| other.raft_index).max();
    let behind = newest.unwrap_or(0).saturating_sub(status.raft_applied_index);
    let state = match (status.leader == one.id, one.learner, status.leader == 0) {
        (true, ..) => "leader",
        (_, true, _) => "learner",
        (_, _, true) => "no leader",
        _ => "follower",
    };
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
            ("leader", json!(status.leader == one.id)),
            ("learner", json!(one.learner)),
            ("version", json!(status.version)),
            ("storage_version", json!(status.storage_version)),
            ("db_bytes", json!(status.db_size)),
            ("db_bytes_in_use", json!(status.db_size_in_use)),
            ("raft_term", json!(status.raft_term)),
            ("raft_index", json!(status.raft_index)),
            ("raft_applied_index", json!(status.raft_applied_index)),
            ("revision", json!(status.header.as_ref().map_or(0, |header| header.revision))),
            ("errors", json!(status.errors)),
        ],
        vec![
            shown(one.name.as_bytes()),
            id.clone(),
            state,
            status.version.clone(),
            size(status.db_size),
            size(status.db_size_in_use),
            format!("{}/{}", status.raft_term, status.raft_index),
            behind.to_string(),
            one.endpoint.clone(),
        ],
    )
}

/// Checks that each endpoint serves linearizable reads, and that there is no alarm.
pub(crate) async fn health(context: Context) -> Done {
    let settings = context.settings()?;
    let mut asked = JoinSet::new();
    for (index, only) in settings.each().enumerate() {
        asked.spawn(async move {
            let begun = std::time::Instant::now();
            let read = async {
                // The key need not exist. A refusal because of missing permissions is also an answer.
                let request = pb::RangeRequest { key: "health".into(), ..Default::default() };
                Client::open(&only).await?.range(request).await
            };
            let problem = match read.await {
                Err(error) if error.reason() != Some(Reason::PermissionDenied) => {
                    Some(Failed::from(error).what)
                }
                _ => alarms(&only).await,
            };
            (index, only.endpoints.concat(), problem, begun.elapsed())
        });
    }
    let mut all = asked.join_all().await;
    all.sort_by_key(|(index, ..)| *index);
    let healthy = all.iter().all(|(_, _, problem, _)| problem.is_none());
    let rows = all.into_iter().map(|(_, endpoint, error, took)| {
        let ms = took.as_secs_f64() * 1e3;
        let tone = if error.is_none() { Tone::Good } else { Tone::Bad };
        let row = Row::new(
            [
                ("endpoint", json!(endpoint)),
                ("healthy", json!(error.is_none())),
                ("milliseconds", json!((ms * 10.0).round() / 10.0)),
                ("error", json!(error)),
            ],
            vec![
                endpoint,
                if error.is_none() { "healthy" } else { "unhealthy" }.to_owned(),
                format!("{ms:.1} ms"),
                error.unwrap_or_default(),
            ],
        );
        Row { tone: Some((1, tone)), ..row }
    });
    output::rows(context.format, &["ENDPOINT", "STATE", "TOOK", "WHY"], rows.collect())?;
    if healthy { Ok(()) } else { Err(Failed::quietly(UNHEALTHY)) }
}

/// The active alarms, which stop writes or all requests.
async fn alarms(settings: &Settings) -> Option<String> {
    let asked = async { Client::open(settings).await?.alarm(pb::AlarmRequest::default()).await };
    let raised = match asked.await {
        Ok(reply) => reply.alarms,
        // The user may lack the permission to list alarms.
        Err(_) => return None,
    };
    let names: Vec<_> = raised.iter().map(|alarm| alarm.alarm().as_str_name()).collect();
    (!names.is_empty()).then(|| format!("alarm {}: `mainstay doctor` says what to do", names.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, leader: Option<u64>) -> Seen {
        let status =
            leader.map(|leader| pb::StatusResponse { leader, db_size: 412_000_000, ..Default::default() });
        Seen {
            id,
            name: format!("m{id}"),
            learner: false,
            endpoint: String::new(),
            status: status.ok_or_else(|| "gone".into()),
        }
    }

    #[test]
    fn verdicts() {
        let of = |seen: &[Seen]| judge(seen, &[]);
        let all = [member(1, Some(1)), member(2, Some(1)), member(3, Some(1))];
        let line =
            "3/3 members \u{b7} can lose 1 \u{b7} m1 leads \u{b7} db 412 MB \u{b7} revision 0".to_owned();
        assert_eq!(of(&all), (State::Healthy, line));
        let two = [member(1, Some(1)), member(2, Some(1)), member(3, None)];
        let (state, line) = of(&two);
        assert!(
            state == State::Degraded && line.starts_with("2/3 members \u{b7} can lose 0 \u{b7} m1 leads"),
            "{line}"
        );
        let one = [member(1, Some(0)), member(2, None), member(3, None)];
        let (state, line) = of(&one);
        assert!(
            state == State::Unavailable
                && line.starts_with("1/3 members \u{b7} 1 more needed \u{b7} no leader"),
            "{line}"
        );
        assert!(Quorum::of(&one).problem().contains("1 of 3 voting members answer, but 2 are needed"));
    }

    #[test]
    fn alarms_stop_writes_or_everything() {
        let all = [member(1, Some(1))];
        for (kind, expected) in
            [(pb::AlarmType::Nospace, State::ReadOnly), (pb::AlarmType::Corrupt, State::Unavailable)]
        {
            let (state, line) = judge(&all, &[pb::AlarmMember { member_id: 1, alarm: kind.into() }]);
            assert!(state == expected && line.ends_with("on m1"), "{line}");
        }
    }

    #[test]
    fn names_cannot_control_the_terminal() {
        let one = Seen { name: "m\x1b[2J".into(), ..member(1, Some(1)) };
        assert_eq!(one.label(), r"m\x1b[2J");
        assert_eq!(row(&one, std::slice::from_ref(&one)).cells[0], r"m\x1b[2J");
    }

    #[test]
    fn a_terminal_of_80_columns_has_room() {
        let mut all = [member(1, Some(1)), member(2, None)];
        all.iter_mut().for_each(|one| one.endpoint = "https://192.168.100.100:2379".into());
        let rows: Vec<_> = all.iter().map(|one| for_people(row(one, &all))).collect();
        assert_eq!((rows[1].cells[1].as_str(), rows[1].tone), ("down", Some((1, Tone::Bad))));
        let text = crate::table::write(&PLAIN.map(|column| HEADS[column]), &rows, Screen::NONE);
        assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
    }
}
