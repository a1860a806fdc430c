//! `watch`: prints changes of keys.

use advice::{advice, mainstay};
use client::Watches;
use proto::{etcdserverpb as pb, mvccpb::event::EventType};
use serde_json::json;

use crate::{
    context::Context,
    fail::{Done, Failed},
    flag,
    kubernetes::Viewer,
    kv::{self, Span},
    output::{self, Format, shown},
};

pub(crate) async fn run(context: Context) -> Done {
    let span = Span::of(&context)?;
    let client = context.connect_patiently().await?;
    let mut watches = Watches::new(&client, true);
    let create = pb::WatchCreateRequest {
        key: span.key.into(),
        range_end: span.end.into(),
        start_revision: context.flags.get(flag::REVISION),
        ..Default::default()
    };
    let keys_only = context.flags.get(flag::KEYS_ONLY);
    let count = context.flags.get(flag::COUNT);
    watches.add(create).await;
    let mut viewer = Viewer::if_asked(&context)?.filter(|_| !keys_only);
    let mut seen = 0;
    loop {
        let reply = watches.next().await?.reply;
        for event in &reply.events {
            let Some(pair) = &event.kv else { continue };
            let deleted = event.r#type() == EventType::Delete;
            let what = match (deleted, pair.version) {
                (true, _) => "deleted",
                (false, 1) => "created",
                (false, _) => "changed",
            };
            let decoded = viewer.as_mut().filter(|_| !deleted).map(|viewer| viewer.view(pair));
            if matches!(context.format, Format::Plain | Format::Table) {
                let value = if keys_only || deleted || decoded.is_some() {
                    String::new()
                } else {
                    format!(" = {}", shown(&pair.value))
                };
                let below =
                    decoded.map(|decoded| output::indented(&decoded.text(&pair.value))).unwrap_or_default();
                let (key, revision) = (shown(&pair.key), pair.mod_revision);
                output::queue(format!("{what}  {key}{value}  at revision {revision}\n{below}"))?;
            } else {
                let stored = || kv::row_in(context.format, pair, keys_only || deleted);
                let mut row = decoded.map_or_else(stored, |own| own.row(pair));
                row.fields.insert("event".into(), json!(what));
                output::queue_one(context.format, row, "")?;
            }
            seen += 1;
            if seen == count {
                return Ok(());
            }
        }
        output::flush()?;
        if reply.canceled {
            let what = match reply.compact_revision {
                0 => format!("the server has canceled the watch: {}", reply.cancel_reason),
                revision => format!("changes before revision {revision} have been compacted"),
            };
            return Err(Failed::new(what).next(advice!(
                "read the keys with `{}`, then watch with --rev from the next revision on",
                mainstay!("get --prefix PREFIX")
            )));
        }
    }
}
