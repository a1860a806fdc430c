//! `compact`: removes old revisions, returns their space to the disk, and clears the NOSPACE alarm.

use std::time::Duration;

use client::{Client, Reason};
use proto::etcdserverpb::{self as pb, AlarmType, alarm_request::AlarmAction};
use serde_json::json;

use super::status::look;
use crate::{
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

/// Defragments a member until its file is at most twice as large as its data. Returns the size before and after.
async fn defragment(member: &Client) -> Done<(i64, i64)> {
    let before = member.status(pb::StatusRequest {}).await?.db_size;
    let mut tries = 0;
    loop {
        member.defragment(pb::DefragmentRequest {}).await?;
        tokio::time::sleep(PAUSE).await;
        let now = member.status(pb::StatusRequest {}).await?;
        tries += 1;
        if now.db_size <= now.db_size_in_use.max(FREE_BYTES) * 2 || tries == TRIES {
            return Ok((before, now.db_size));
        }
    }
}

pub(crate) async fn run(context: Context) -> Done {
    let client = context.connect().await?;
    let now = client.status(pb::StatusRequest {}).await?.header.map_or(0, |header| header.revision);
    let keep = context.flags.get(flag::KEEP_COUNT);
    let Some(revision) = now.checked_sub(keep).filter(|revision| keep >= 0 && *revision > 0) else {
        return Err(Failed::misused(format!("--keep must be from 0 to {}", now - 1)));
    };
    let (seen, alarms) = look(&context).await?;
    let plan = format!(
        "this removes the history before revision {revision}, then defragments {}, one after the other;\n\
         an etcd member answers no requests while it is being defragmented",
        output::count(seen.len() as i64, "member")
    );
    output::confirm(context.flags.get(flag::YES), &plan)?;
    // Compaction and defragmentation may take longer than the timeout of a request.
    let client = context.connect_patiently().await?;
    match client.compact(pb::CompactionRequest { revision, physical: true }).await {
        Ok(_) => {}
        Err(error) if error.reason() == Some(Reason::Compacted) => {}
        Err(error) => return Err(error.into()),
    }
    let mut freed = 0;
    for one in seen.iter().filter(|one| one.status.is_ok()) {
        let member = Client::open(&client.settings().only(&one.endpoint)).await?;
        let (before, after) = defragment(&member).await?;
        freed += before - after;
        output::eprint_text(&format!("{}: {} before, {} now\n", one.title(), size(before), size(after)));
    }
    for alarm in alarms.iter().filter(|alarm| alarm.alarm() == AlarmType::Nospace) {
        let action = AlarmAction::Deactivate.into();
        client.alarm(pb::AlarmRequest { action, member_id: alarm.member_id, alarm: alarm.alarm }).await?;
        output::eprint_text("cleared the alarm NOSPACE\n");
    }
    let row = Row::new(
        [("revision", json!(revision)), ("bytes_freed", json!(freed))],
        vec![revision.to_string(), freed.to_string()],
    );
    output::one(
        context.format,
        row,
        format!("compacted to revision {revision}, freed {}\n", size(freed.max(0))),
    )
}
