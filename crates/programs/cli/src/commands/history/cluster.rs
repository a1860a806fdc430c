//! Reads the history that a cluster still has: the keys at its oldest revision, and then a watch up to its newest.

use std::time::Duration;

use backup::history::{Change, Event, Position, Since, When};
use client::{Client, Reason, Watches};
use proto::{etcdserverpb as pb, mvccpb::event::EventType};
use tokio::time::{Instant, timeout};

use crate::{
    context::Context,
    fail::{Done, Failed},
    kv::{self, Span},
};

/// A server ignores a request for progress while the watch is behind, so it is repeated at this interval.
const ASK_EVERY: Duration = Duration::from_millis(50);
/// Maximum time without a reply. A server needs long to search a large history.
const SILENCE_MAX: Duration = Duration::from_secs(60);

pub(super) async fn read(
    context: &Context,
    span: &Span,
    since: Since,
    visit: &mut dyn FnMut(Event) -> Done,
) -> Done {
    let before = match since {
        Since::Ever => 0,
        Since::Revision(revision) => revision.saturating_sub(1),
        Since::Time(_) => {
            return Err(Failed::misused("the cluster's own history has no times")
                .next("--since with a revision, or --from with a backup"));
        }
    };
    let client = context.connect().await?;
    let reply = client.range(pb::RangeRequest { count_only: true, ..span.request() }).await?;
    let newest = reply.header.map_or(0, |header| header.revision);
    if before > newest {
        crate::output::eprint_text(&format!(
            "Warning: the cluster has not reached revision {}: it is at {newest}. A time is written as 16:30, or as @ with Unix seconds\n",
            before + 1
        ));
    }
    let mut reader = Reader { client, span, position: Position::default(), visit };
    if before > 0 {
        match reader.jump(before.min(newest)).await {
            Err(failed) if failed.reason == Some(Reason::Compacted) => {}
            jumped => jumped?,
        }
    }
    let patient = context.connect_patiently().await?;
    while reader.position.revision < newest {
        if let Some(compacted) = reader.watch(&patient, newest).await? {
            reader.position.gap(compacted).map_or(Ok(()), &mut *reader.visit)?;
            reader.jump(compacted).await?;
        }
    }
    Ok(())
}

struct Reader<'a> {
    client: Client,
    span: &'a Span,
    position: Position,
    visit: &'a mut dyn FnMut(Event) -> Done,
}

impl Reader<'_> {
    /// Reports how the keys at a revision differ from those at the position.
    async fn jump(&mut self, revision: i64) -> Done {
        let Reader { client, span, position, visit } = self;
        let mut unseen = position.keys();
        kv::pages(client, pb::RangeRequest { revision, ..span.request() }, 0, |pairs, _| {
            for pair in pairs {
                unseen.remove(&pair.key);
                if pair.mod_revision > position.revision {
                    visit(position.version(pair, Change::Written, When::Unknown))?;
                }
            }
            Ok(())
        })
        .await?;
        position.revision = revision;
        unseen.into_keys().try_for_each(|key| visit(position.vanished(key, revision, When::Unknown)))
    }

    /// Reports the changes up to `newest`. Returns the compacted revision if the next changes are gone.
    async fn watch(&mut self, client: &Client, newest: i64) -> Done<Option<i64>> {
        let mut watches = Watches::new(client, true);
        let create = pb::WatchCreateRequest {
            key: self.span.key.clone().into(),
            range_end: self.span.end.clone().into(),
            start_revision: self.position.revision + 1,
            ..Default::default()
        };
        watches.add(create).await;
        let mut heard = Instant::now();
        while self.position.revision < newest {
            let next = async {
                loop {
                    watches.ask_progress().await?;
                    if let Ok(next) = timeout(ASK_EVERY, watches.next()).await {
                        return next;
                    }
                }
            };
            let reply = tokio::time::timeout_at(heard + SILENCE_MAX, next)
                .await
                .map_err(|_| {
                    Failed::new("the server does not say whether it has sent all changes")
                        .next("--endpoints with the members themselves, not a proxy")
                })??
                .reply;
            match (reply.canceled, reply.compact_revision) {
                (true, 0) => {
                    return Err(Failed::new(format!(
                        "the server has canceled the watch: {}",
                        reply.cancel_reason
                    )));
                }
                (true, compacted) => return Ok(Some(compacted)),
                (false, _) if reply.created => continue,
                (false, _) => {}
            }
            let last = reply.events.last().and_then(|event| event.kv.as_ref()).map(|pair| pair.mod_revision);
            for event in reply.events {
                let change =
                    if event.r#type() == EventType::Delete { Change::Deleted } else { Change::Written };
                if let Some(pair) = event.kv {
                    (self.visit)(self.position.version(pair, change, When::Unknown))?;
                }
            }
            let reached = last.or(reply.header.map(|header| header.revision)).unwrap_or(0);
            if reached > self.position.revision {
                (self.position.revision, heard) = (reached, Instant::now());
            }
        }
        Ok(None)
    }
}
