//! `du`: the space of a prefix's children, from a member, from a snapshot, or by reading all keys.

use std::{path::Path, time::Duration};

use advice::{advice, mainstay};
use client::Client;
use cmdline::words;
use mvcc::Store;
use prost::Message;
use proto::etcdserverpb as pb;
use quota::{
    Breakdown, CHILDREN_MAX, Child, Name, Readable, Scan, Tally, Usage, child_of, prefix_range, stored_len,
};
use serde_json::{Value, json};
use snapshots::dbfile::{self, For};

use crate::{
    context::Context,
    fail::{Done, Failed},
    flag, kv,
    output::{self, Format, shown},
    progress::Progress,
    table::Row,
};

/// How long to wait for a file that a running member has locked.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) async fn run(context: Context) -> Done {
    let prefix = context.bytes(0);
    let max =
        usize::try_from(context.flags.get(flag::LIMIT)).ok().filter(|max| (1..=CHILDREN_MAX).contains(max));
    let max = max.ok_or_else(|| Failed::misused(format!("--limit must be from 1 to {CHILDREN_MAX}")))?;
    let file = context.flags.get(flag::FROM);
    if !file.is_empty() {
        return show(context.format, &of_snapshot(Path::new(&words::to_os(file)), &prefix, max)?, true);
    }
    let client = context.connect().await?;
    let range = prefix_range(&prefix);
    let keys = pb::RangeRequest { key: range.key, range_end: range.end, ..Default::default() };
    let page = context.page(&client, &survey::pages::usage_path(&prefix, max), keys.clone()).await;
    // etcd with a second port answers calls, but no request for a page.
    match page.or_else(|failed| {
        if failed.unanswered && !context.is_typed(flag::HTTP_ENDPOINTS) { Ok(None) } else { Err(failed) }
    })? {
        Some(breakdown) => show(context.format, &breakdown, true),
        None => {
            context.tell(advice!("This server does not report its space, so all keys are read. For their history, run\n  {}\n  {}\n", mainstay!("etcdctl snapshot save FILE"), mainstay!("du --from FILE")));
            show(context.format, &by_reading(&client, keys, prefix.len(), max).await?, false)
        }
    }
}

fn of_snapshot(path: &Path, prefix: &[u8], max: usize) -> Done<Breakdown> {
    let opened = dbfile::check_there(path)
        .and_then(|()| snapshots::keys::check_clear(path))
        .and_then(|()| dbfile::open(&snapshots::LocalFile::clear(path), For::Reading, Some(LOCK_TIMEOUT)));
    let unreadable = |why: String| {
        Failed::new(format!("{} cannot be read as a snapshot: {why}", path.display()))
            .next(mainstay!("etcdctl snapshot save FILE"))
    };
    let db = opened.map_err(|failure| unreadable(failure.text))?;
    let (store, _) = Store::open(db.snapshot()).map_err(|error| unreadable(error.to_string()))?;
    let mut scan = Scan::new(prefix, max);
    while !scan.is_done() {
        scan.step(&store, Readable::All);
    }
    Ok(scan.finish())
}

/// Adds up the live keys of a range.
pub(super) async fn by_reading(
    client: &Client,
    keys: pb::RangeRequest,
    prefix_len: usize,
    max: usize,
) -> Done<Breakdown> {
    let count = client.range(pb::RangeRequest { count_only: true, ..keys.clone() }).await?.count;
    let mut progress = Progress::new(usize::try_from(count).unwrap_or_default());
    let mut tally = Tally::new(max);
    let mut open: Option<Child> = None;
    kv::pages(client, keys, 0, |pairs, _| {
        progress.add(pairs.len());
        for pair in pairs {
            let usage =
                Usage { keys: 1, live_bytes: stored_len(pair.encoded_len() as u32), ..Usage::default() };
            let child = child_of(&pair.key, prefix_len);
            let name = child.unwrap_or(&pair.key);
            if let Some(open) = open.as_mut().filter(|open| open.name.0 == name) {
                open.usage += usage;
            } else if let Some(done) =
                open.replace(Child { name: Name(name.into()), is_prefix: child.is_some(), usage })
            {
                tally.add(done);
            }
        }
        Ok(())
    })
    .await?;
    if let Some(last) = open {
        tally.add(last);
    }
    Ok(tally.finish())
}

fn show(format: Format, breakdown: &Breakdown, knows_history: bool) -> Done {
    let row = |name: String, usage: &Usage| {
        let history = knows_history.then_some(usage.history_bytes);
        let recent = breakdown.recent_seconds.map(|_| usage.recent_bytes);
        let cell = |bytes: Option<u64>| bytes.map_or_else(|| "-".to_owned(), units::format_size);
        let sizes = [Some(usage.bytes()), Some(usage.live_bytes), history, recent].map(cell);
        let fields = [
            ("keys", json!(usage.keys)),
            ("bytes", json!(usage.bytes())),
            ("live_bytes", json!(usage.live_bytes)),
            ("history_bytes", json!(history)),
            ("recent_bytes", json!(recent)),
            ("recent_seconds", json!(breakdown.recent_seconds)),
        ];
        Row::new(fields, [name, usage.keys.to_string()].into_iter().chain(sizes).collect())
    };
    let mut rows = Vec::new();
    let mut others = breakdown.total;
    for Child { name, is_prefix, usage } in &breakdown.children {
        let mut row = row(shown(&name.0), usage);
        kv::put_bytes(&mut row.fields, "name", &name.0);
        row.fields.insert("is_prefix".into(), Value::Bool(*is_prefix));
        rows.push(row);
        others -= *usage;
    }
    if breakdown.omitted > 0 && format != Format::Name {
        let mut row = row(format!("({} more)", breakdown.omitted), &others);
        row.fields.insert("omitted".into(), json!(breakdown.omitted));
        rows.push(row);
    }
    if format == Format::Plain && rows.len() != 1 {
        rows.push(row("(total)".to_owned(), &breakdown.total));
    }
    if breakdown.is_partial {
        output::eprint_text("Only keys that you may read are counted.\n");
    }
    let recent = match breakdown.recent_seconds {
        Some(seconds @ ..120) => format!("LAST {seconds} S"),
        Some(seconds) => format!("LAST {} MIN", (seconds + 30) / 60),
        None => "RECENT".to_owned(),
    };
    output::rows(format, &["NAME", "KEYS", "SIZE", "LIVE", "HISTORY", &recent], rows)
}
