//! `status`: prints the state of a cluster in a line and a table.

pub(super) mod events;
mod story;
mod table;

use std::time::Duration;

use backup::{Summary, Verdict};
use doctor::{Finding, Health, Kind, Layout, Quorum, label_of, states};
use serde_json::json;
use survey::{Held, Releases, Survey};

pub(super) use self::table::table_of;
use super::{
    backup::{answer, span},
    encryption::members as encrypted,
    placement,
};
use crate::{
    context::Context,
    fail::{Done, Failed, UNHEALTHY},
    flag,
    output::{self, Format, size},
    table::{Row, Screen, Tone},
};

/// The state of a cluster. The variants are ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    /// All members work.
    Healthy,
    /// The cluster works, and no problem is known, but a member could not be checked.
    Unknown,
    /// Everything works, but a finding alerts, for example because a member is missing.
    Degraded,
    /// The database or every disk is full: only reads and deletes work.
    ReadOnly,
    /// There is no quorum or leader, or a member has corrupt data.
    Unavailable,
}

impl State {
    fn name(self) -> &'static str {
        match self {
            State::Healthy => "healthy",
            State::Unknown => "unknown",
            State::Degraded => "degraded",
            State::ReadOnly => "read-only",
            State::Unavailable => "unavailable",
        }
    }
}

/// The colour in a terminal.
pub(super) fn tone(health: Health) -> Tone {
    match health {
        Health::Green => Tone::Good,
        Health::Amber => Tone::Warn,
        Health::Red => Tone::Bad,
    }
}

fn state_of(survey: &Survey) -> State {
    let is_refusing =
        doctor::alarms(&survey.seen).iter().any(|alarm| alarm.kind == doctor::AlarmKind::Corrupt);
    if survey.is_blind() || survey.has(Kind::NoQuorum) || is_refusing {
        return State::Unavailable;
    }
    let state = |finding: &Finding| match finding.kind {
        Kind::DatabaseFull => State::ReadOnly,
        Kind::DiskFull if finding.at.len() == survey.seen.len() => State::ReadOnly,
        Kind::Unchecked => State::Unknown,
        _ => State::Degraded,
    };
    survey.problems().map(state).max().unwrap_or(State::Healthy)
}

/// The state in one word, followed by details.
pub(super) fn line_of(survey: &Survey, screen: Screen) -> String {
    let state = state_of(survey);
    let details = if survey.is_blind() {
        vec!["no member serves at these endpoints".to_owned()]
    } else {
        details(survey)
    };
    [vec![screen.paint(state.name(), tone(Health::of(&survey.found)))], details].concat().join(" \u{b7} ")
}

fn details(survey: &Survey) -> Vec<String> {
    let seen = &survey.seen;
    let quorum = Quorum::of(seen);
    let reports = || states(seen).map(|(_, report)| report);
    let counted = if quorum.leader.is_some() { quorum.serving } else { quorum.answering };
    let mut parts = vec![format!("{counted}/{} members", quorum.voters)];
    parts.extend((quorum.unknown > 0).then(|| format!("{} not known", quorum.unknown)));
    parts.push(match quorum.needed.saturating_sub(counted + quorum.unknown) {
        0 if survey.held == Held::Unknown && quorum.spare() > 0 => {
            format!("can lose {} unless a stop is held", quorum.spare())
        }
        0 => format!("can lose {}", quorum.spare()),
        missing => format!("{missing} more needed"),
    });
    if let Some(bytes) = reports().map(|report| report.db_bytes).max() {
        parts.push(
            quorum
                .leader
                .map_or("no leader".to_owned(), |leader| format!("{} leads", label_of(leader, seen))),
        );
        parts.push(format!("db {}", size(bytes)));
        parts.push(format!("revision {}", reports().map(|report| report.revision).max().unwrap_or(0)));
    }
    let learners = seen.iter().filter(|one| one.learner).count();
    parts.extend((learners > 0).then(|| output::count(learners as i64, "learner")));
    for alarm in doctor::alarms(seen) {
        parts.push(format!("alarm {} on {}", alarm.kind.name(), label_of(alarm.member.0, seen)));
    }
    let verdict =
        doctor::backup_of(seen).map(|backup| backup.verdict).filter(|verdict| *verdict != Verdict::Current);
    parts.extend(verdict.map(|verdict| format!("backup {}", verdict.name())));
    parts.extend(survey.has(Kind::EncryptionKey).then(|| "key source failing".to_owned()));
    if let Held::Member(id) = survey.held {
        parts.push(format!("a stop of {} is held", label_of(id, seen)));
    }
    parts
}

pub(crate) async fn status(context: Context) -> Done {
    let since = Some(context.flags.get(flag::SINCE))
        .filter(|text| !text.is_empty())
        .map(crate::time::read)
        .transpose()?;
    let survey = context.survey().await?;
    let seen = &survey.seen;
    let story = match since {
        Some(since) => Some(story::ask(&context.settings()?, seen, since).await),
        None => None,
    };
    let events = events::ask(&context.settings()?, seen).await;
    let backup = doctor::backup_of(seen);
    let keys = encrypted::of_reports(seen);
    let releases = Releases::of_reports(seen);
    let problems: Vec<Finding> =
        survey.problems().map(|finding| context.addressed(finding.clone())).collect();
    if context.format == Format::Plain {
        let screen = Screen::of_stdout();
        output::say(format!(
            "{}{}\n\n{}",
            context.header(),
            line_of(&survey, screen),
            table_of(seen, screen)
        ))?;
        let listed = seen.iter().filter(|one| !one.endpoint.is_empty() && !survey.is_blind());
        let reasons: String = listed
            .filter_map(|one| Some(format!("\n{}: {}", one.label(), one.status.as_ref().err()?)))
            .collect();
        if !reasons.is_empty() {
            output::say(usertext::escape::controls(format!("{reasons}\n")))?;
        }
        output::say(text_of(&problems, &context.cluster, screen))?;
        output::say(releases.text(seen))?;
        output::say(placement::text(Layout { seen }))?;
        if let Some(backup) = &backup {
            output::say(format!("\n{}", answer::text(backup, &backup_line(backup))))?;
        }
        if let Some(lines) = Some(encrypted::lines(&keys)).filter(|lines| !lines.is_empty()) {
            output::say(format!("\n{lines}"))?;
        }
        output::say(match &story {
            Some(story) => story::text(story, screen),
            None => events::text(&events.unwrap_or_default(), backup::clock().0, screen),
        })?;
    } else {
        let mut rows: Vec<Row> = seen.iter().map(|one| table::row(one, seen)).collect();
        for ((row, one), member) in rows.iter_mut().zip(seen).zip(&keys) {
            row.fields.insert("release".into(), json!(releases.of(one.id)));
            row.fields.extend(placement::fields(Layout { seen }, one));
            row.fields
                .extend((survey.held == Held::Member(one.id)).then(|| ("stop_held".to_owned(), json!(true))));
            row.fields.extend((!problems.is_empty()).then(|| ("findings".to_owned(), json!(problems))));
            row.fields.extend(events.iter().map(|events| ("events".to_owned(), events::about(one, events))));
            if let Some(story) = &story {
                row.fields.insert("incidents".into(), json!(story.incidents));
                row.fields.insert("gaps".into(), json!(story.gaps));
            }
            row.fields.extend(member.key().map(|key| ("encryption".to_owned(), json!(key))));
            row.fields.extend(backup.iter().map(|backup| ("backup".to_owned(), answer::document(backup))));
        }
        output::rows(context.format, table::HEADS, rows)?;
    }
    match state_of(&survey) {
        State::Healthy | State::Unknown | State::Degraded => Ok(()),
        State::ReadOnly | State::Unavailable => Err(Failed::quietly(UNHEALTHY)),
    }
}

/// The lines about problems. The backup has lines of its own.
fn text_of(problems: &[Finding], cluster: &advice::Cluster, screen: Screen) -> String {
    let lines = |finding: &Finding| {
        let head = format!("{}: ", finding.kind.id());
        let title = format!("{} [{}]", finding.title(), finding.weight.name().to_uppercase());
        format!(
            "\n{}\n{}\n",
            screen.hang(&head, &title),
            screen.hang("  do: ", &finding.next.render(cluster))
        )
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

#[cfg(test)]
mod tests {
    use doctor::{Alarm, AlarmKind, Id, Seen, samples::members};

    use super::*;

    fn line(seen: Vec<Seen>) -> String {
        let survey = Survey { found: doctor::ranked(doctor::of_cluster(&seen)), seen, ..Survey::default() };
        line_of(&survey, Screen::NONE).replace('\u{b7}', "-")
    }

    #[test]
    fn verdicts() {
        for (shape, start) in [
            ("uuu", "healthy - 3/3 members - can lose 1 - m1 leads - db 0 B - revision 0"),
            ("uud", "degraded - 2/3 members - can lose 0 - m1 leads"),
            ("uuc", "degraded - 2/3 members - can lose 0 - m1 leads"),
            ("uu?", "unknown - 2/3 members - 1 not known - can lose 0"),
            ("ccc", "unavailable - 3/3 members - can lose 0 - no leader"),
            ("cdd", "unavailable - 1/3 members - 1 more needed - no leader"),
        ] {
            let line = line(members(shape));
            assert!(line.starts_with(start), "{line}");
        }
    }

    #[test]
    fn alarms_stop_writes_or_everything() {
        for (kind, state) in [(AlarmKind::NoSpace, "read-only"), (AlarmKind::Corrupt, "unavailable")] {
            let mut seen = members("u");
            seen[0].status.as_mut().unwrap().alarms.push(Alarm { member: Id(1), kind });
            let line = line(seen);
            assert!(line.starts_with(state) && line.ends_with("on m1"), "{line}");
        }
    }

    #[test]
    fn names_cannot_control_the_terminal() {
        let mut seen = members("u");
        seen[0].name = "m\x1b[2J".into();
        assert!(
            table_of(&seen, Screen::NONE).contains(r"m\x1b[2J") && line(seen).contains(r"m\x1b[2J leads")
        );
    }

    #[test]
    fn the_table_has_80_columns_until_a_disk_is_slow() {
        let mut seen = members("uud");
        seen.iter_mut().for_each(|one| one.endpoint = "https://192.168.100.100:2379".into());
        let text = table_of(&seen, Screen::NONE);
        assert!(text.contains(" down ") && text.lines().all(|line| line.chars().count() <= 80), "{text}");
        seen[0].status.as_mut().unwrap().disk_stalled = true;
        assert!(table_of(&seen, Screen::NONE).contains("stalled"));
    }
}
