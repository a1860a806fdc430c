//! `compact`: removes old revisions, returns their space to the disk, and clears the NOSPACE alarm once there is room.

use std::time::Duration;

use advice::{Advice, advice, mainstay};
use backup::{Archive, Verdict};
use client::{Client, Reason, Settings};
use doctor::{Cause, Metrics, Seen, states};
use keyspace::Own;
use proto::etcdserverpb::{self as pb, AlarmType, alarm_request::AlarmAction};
use serde_json::json;
use survey::{
    backups::{Answer, ask},
    members,
};
use tokio::time::Instant;

use crate::{
    change::{Goal, Plan},
    commands::backup::doubts::in_backup,
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{self, size},
    table::Row,
};

/// Maximum number of defragmentations of a member. A defragmentation is repeated if the member was still removing old
/// revisions.
const TRIES: usize = 20;
/// Minimum free space in the file, in bytes, that is worth another defragmentation.
const FREE_BYTES: i64 = 1 << 20;
const PAUSE: Duration = Duration::from_millis(500);
/// The default of `--max-request-bytes`, which members do not report.
const REQUEST_BYTES: u64 = 3 << 19;
/// How long another member may take to become the backup's writer and to catch up.
const WRITER_RETURNS: Duration = Duration::from_secs(45);
/// Looks at the backup before the wait is announced.
const ROUNDS_SILENT: usize = 6;

pub(crate) async fn run(context: Context) -> Done {
    let client = context.connect().await?;
    let now = client.status(pb::StatusRequest {}).await?.header.map_or(0, |header| header.revision);
    let keep = context.flags.get(flag::KEEP_COUNT);
    let Some(wanted) = now.checked_sub(keep).filter(|revision| keep >= 0 && *revision > 0) else {
        return Err(Failed::misused(format!("--keep must be from 0 to {}", now - 1)));
    };
    let mut seen = members(&client).await?;
    seen.retain(|one| one.cause() != Some(Cause::NotStarted));
    let backup = behind(&context, &client, &seen, wanted).await?;
    let revision = backup.map_or(wanted, |stored| stored.min(wanted));
    let Some(mut goal) = plan(revision, &seen, backup.is_some()).ask(&context, Some(&client)).await? else {
        return Ok(());
    };
    if backup.is_some() {
        goal.left(
            "the history that the backup lacks stays",
            advice!(
                "start the backup's writer, or see `{}`; or leave a gap in the backup: `{}`",
                mainstay!("status"),
                context.retyped("compact", &[(flag::ACCEPT_LOSS.0, "true")])
            ),
        );
    }
    // Compaction and defragmentation may take longer than the timeout of a request.
    let patient = context.connect_patiently().await?;
    if revision > 0 {
        match patient.compact(pb::CompactionRequest { revision, physical: true }).await {
            Ok(_) => {}
            Err(error) if error.reason() == Some(Reason::Compacted) => {}
            Err(error) => return Err(error.into()),
        }
    }
    let make_room = advice!(
        "delete keys (`{}` shows what holds the space), or restart the members with a larger \
                         --quota-backend-bytes; then `{}` again",
        mainstay!("du"),
        mainstay!("compact")
    );
    let cure = if keep > 0 { advice!("a smaller --keep; or {}", make_room) } else { make_room };
    let alarms = no_space_alarms(&client).await?;
    let mut freed = 0;
    let mut have_room = true;
    for one in &seen {
        match shrink(client.settings(), one).await {
            Ok(shrunk) => {
                freed += shrunk.before - shrunk.after;
                have_room &= check_room(one, shrunk, !alarms.is_empty(), &cure, &mut goal);
            }
            Err(failed) if one.status.is_err() => goal.left(
                format!(
                    "{} was not defragmented, because it does not answer: {}. If its database is full, it stops all writes \
                     when it returns",
                    one.title(),
                    failed.what
                ),
                advice!("run `{}` again when all members are back", mainstay!("compact")),
            ),
            Err(failed) => {
                have_room = false;
                goal.left(
                    format!("{} was not defragmented: {}", one.title(), failed.what),
                    advice!("`{}`, then `{}` again, as root", mainstay!("status"), mainstay!("compact")),
                );
            }
        }
    }
    // Without the size of any member, nothing says that the alarm is out of date.
    if have_room && states(&seen).next().is_some() {
        clear(&client, &alarms).await?;
    }
    if !no_space_alarms(&client).await?.is_empty() {
        let how = if have_room {
            advice!("`{}` names the member that has raised it", mainstay!("status"))
        } else {
            Advice::default()
        };
        goal.left("the alarm NOSPACE remains, so writes are still refused", how);
    }
    let row = Row::new(
        [("revision", json!(revision)), ("bytes_freed", json!(freed))],
        vec![revision.to_string(), freed.to_string()],
    );
    let compacted =
        if revision > 0 { format!("compacted to revision {revision}") } else { "compacted nothing".into() };
    let plain = format!("{compacted}, freed {}\n", size(freed.max(0)));
    output::one(context.format, row, plain)?;
    goal.reached()
}

/// [`stored`] of a backup that lacks changes up to `revision`, which its writer will read from the history. A verdict is
/// good for a while after its writer has gone, so this waits until the changes are known to be stored.
async fn behind(context: &Context, client: &Client, seen: &[Seen], revision: i64) -> Done<Option<i64>> {
    let settings = client.settings();
    if context.flags.get(flag::ACCEPT_LOSS) {
        return Ok(None);
    }
    let (begun, deadline) = (backup::clock(), Instant::now() + WRITER_RETURNS);
    let mut backup = match ask(settings, seen).await {
        Answer::Kept(backup) => *backup,
        // A member that is down must not keep a full database from being emptied.
        Answer::NotKept { absent } => {
            for member in absent {
                output::eprint_text(&format!(
                    "Not checked: whether {member} alone writes a backup, which would get a gap\n"
                ));
            }
            return Ok(separate_behind(context, client, revision).await);
        }
        Answer::Unknown => {
            return Err(Failed::new(
                "nothing was compacted: a member does not say whether its backup still needs the history",
            )
            .next("a longer `--timeout`; or --accept-loss, which may leave a gap in that backup"));
        }
    };
    // The member's clock may be ahead, so its time must also move.
    let since = backup.until.map_or(begun, |until| until.max(begun));
    for round in 0.. {
        let is_failing = matches!(backup.verdict, Verdict::Late | Verdict::Incomplete | Verdict::Unknown);
        let is_stored = match (backup.revision, backup.until) {
            (Some(stored), _) if stored >= revision => true,
            _ if is_failing => false,
            (_, Some(until)) => until > since,
            // Members with a second port for HTTP report only their verdict, and an empty backup needs no history.
            (_, None) => true,
        };
        if is_stored {
            return Ok(None);
        }
        if is_failing && backup.obstacle.is_some() || Instant::now() >= deadline {
            break;
        }
        if round == ROUNDS_SILENT {
            output::eprint_text("waiting for the backup to store the last changes\n");
        }
        tokio::time::sleep(PAUSE).await;
        if let Answer::Kept(newer) = ask(settings, seen).await {
            backup = *newer;
        }
    }
    Ok(Some(stored(backup.revision)))
}

/// Like [`behind`], for the backups that `backup run` writes. Only their locations tell how far they have got.
async fn separate_behind(context: &Context, client: &Client, revision: i64) -> Option<i64> {
    let not_checked =
        |what: String| output::eprint_text(&usertext::escape::controls(format!("Not checked: {what}\n")));
    let locations = backup::locations(client).await.unwrap_or_else(|error| {
        not_checked(format!("whether a separate backup still needs the history: {error}"));
        Vec::new()
    });
    let mut ends = Vec::new();
    for url in locations {
        match stored_in(context, client, &url, revision).await {
            Ok(end) => ends.extend(end),
            Err(failed) => not_checked(format!(
                "whether the backup in {url} has the last changes, since no member writes it; if not, it gets a gap: {}",
                failed.what
            )),
        }
    }
    ends.into_iter().min().map(|end| stored(Some(end)))
}

/// The end of the backup at `url`, if that stays before `revision`, and the cluster has the changes after it.
async fn stored_in(context: &Context, client: &Client, url: &str, revision: i64) -> Done<Option<i64>> {
    let cluster = client.status(pb::StatusRequest {}).await?.header.unwrap_or_default().cluster_id;
    let look = move |archive: &Archive| {
        let own = archive.catalogue.all().rfind(|history| history.lineage.cluster.0 == cluster)?;
        Some((own.newest()?, own.state))
    };
    let deadline = Instant::now() + WRITER_RETURNS;
    loop {
        let (location, found) = in_backup(context, url, look).await?;
        let (end, state) =
            found.ok_or_else(|| Failed::new("from here, it holds no backup of this cluster"))?;
        if end >= revision {
            return Ok(None);
        }
        let key = Own::Backup.prefix().into();
        let next = pb::RangeRequest { key, revision: end + 1, count_only: true, ..Default::default() };
        if client.range(next).await.is_err_and(|error| error.reason() == Some(Reason::Compacted)) {
            // It has its gap already.
            return Ok(None);
        }
        let is_written = state.is_some_and(|state| {
            !state.ended && Duration::from_millis(backup::clock().since(state.time)) < WRITER_RETURNS
        });
        if !is_written || Instant::now() >= deadline {
            output::eprint_text(&format!(
                "the backup in {} ends at revision {end}\n",
                output::quoted(&location)
            ));
            return Ok(Some(end));
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// The revision up to which a backup needs no history. Its writer compares the newest one with the cluster's.
fn stored(end: Option<i64>) -> i64 {
    end.map_or(0, |revision| (revision - 1).max(0))
}

fn plan(revision: i64, seen: &[Seen], is_behind: bool) -> Plan {
    let mut summary = format!(
        "this removes the history before revision {revision}, then defragments {}, one after the other;\n\
         an etcd member answers no requests while it is being defragmented",
        output::count(states(seen).count() as i64, "member")
    );
    for one in seen.iter().filter(|one| one.status.is_err()) {
        summary.push_str(&format!(";\n{} does not answer, and is left out", one.title()));
    }
    if is_behind {
        summary.push_str(";\nlater revisions stay, because the backup lacks them");
    }
    Plan::new(summary)
}

/// The size of a member's file, in bytes.
struct Shrunk {
    before: i64,
    after: i64,
    /// `None` if the member does not say; negative without a limit.
    quota: Option<i64>,
    was_refused: bool,
}

/// Defragments a member, unless it refuses that as a learner, as etcd does.
async fn shrink(settings: &Settings, one: &Seen) -> Done<Shrunk> {
    let first = one.status.as_ref().map_err(|absence| Failed::new(&absence.reason))?;
    let settings = settings.only(&one.endpoint);
    let quota =
        if first.quota_bytes == 0 { quota_of_metrics(&settings).await } else { Some(first.quota_bytes) };
    // It waits for a long defragmentation, but not for a member that has gone.
    let member = Client::open(&Settings { request_timeout: None, ..settings }).await?;
    let before = member.status(pb::StatusRequest {}).await?.db_size;
    let after = match defragment(&member).await {
        Err(error) if error.reason() == Some(Reason::NotSupportedForLearner) => {
            let title = one.title();
            output::eprint_text(&format!("{title}: {}; this learner cannot be defragmented\n", size(before)));
            return Ok(Shrunk { before, after: before, quota, was_refused: true });
        }
        after => after?,
    };
    output::eprint_text(&format!("{}: {} before, {} now\n", one.title(), size(before), size(after)));
    Ok(Shrunk { before, after, quota, was_refused: false })
}

/// Defragments a member until its file is at most twice as large as its data. Returns its size.
async fn defragment(member: &Client) -> Result<i64, client::Error> {
    let mut tries = 0;
    loop {
        member.defragment(pb::DefragmentRequest {}).await?;
        tokio::time::sleep(PAUSE).await;
        let now = member.status(pb::StatusRequest {}).await?;
        tries += 1;
        if now.db_size <= now.db_size_in_use.max(FREE_BYTES) * 2 || tries == TRIES {
            return Ok(now.db_size);
        }
    }
}

/// The quota of a member whose status lacks it, as that of etcd 3.5 does.
async fn quota_of_metrics(settings: &Settings) -> Option<i64> {
    let page = client::get_page(settings.endpoints.first()?, settings, "/metrics").await.ok()?;
    Metrics::read(&page).value("etcd_server_quota_backend_bytes").map(|bytes| bytes as i64)
}

/// Whether the alarm may be cleared, as far as this member is concerned.
fn check_room(
    one: &Seen,
    Shrunk { after: bytes, quota, was_refused, .. }: Shrunk,
    is_alarmed: bool,
    cure: &Advice,
    goal: &mut Goal,
) -> bool {
    let Some(quota) = quota else {
        output::eprint_text(&format!(
            "Not checked: whether {} has room; it does not report its quota\n",
            one.title()
        ));
        return true;
    };
    if quota <= 0 || doctor::has_room(bytes.unsigned_abs(), quota.unsigned_abs(), REQUEST_BYTES) {
        return true;
    }
    let what = format!(
        "the database of {} still takes {} of its quota of {}",
        one.title(),
        size(bytes),
        size(quota)
    );
    if was_refused {
        goal.left(
            what,
            advice!(
                "promote or remove the learner, or stop it and run `{}`; then `{}` again",
                mainstay!("etcdutl defrag --data-dir DIR"),
                mainstay!("compact")
            ),
        );
    } else if is_alarmed || bytes >= quota - quota / 100 {
        goal.left(what, cure);
    } else {
        output::eprint_text(&format!("Warning: {what}\n"));
    }
    false
}

async fn no_space_alarms(client: &Client) -> Done<Vec<pb::AlarmMember>> {
    let mut alarms = client.alarm(pb::AlarmRequest::default()).await?.alarms;
    alarms.retain(|alarm| alarm.alarm() == AlarmType::Nospace);
    Ok(alarms)
}

async fn clear(client: &Client, alarms: &[pb::AlarmMember]) -> Done {
    for alarm in alarms {
        let action = AlarmAction::Deactivate.into();
        client.alarm(pb::AlarmRequest { action, member_id: alarm.member_id, alarm: alarm.alarm }).await?;
    }
    if !alarms.is_empty() {
        output::eprint_text("cleared the alarm NOSPACE\n");
    }
    Ok(())
}
