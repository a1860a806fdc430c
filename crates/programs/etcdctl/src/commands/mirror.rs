//! `make-mirror`: copies all keys to another cluster, and then follows every change.

use std::{cell::Cell, time::Duration};

use client::{Client, Settings, Tls, Watches, prefix_end};
use cmdline::{typed, words::to_bytes};
use keyspace::{Class, Selection};
use proto::{
    etcdserverpb::{self as pb, request_op::Request},
    mvccpb::{Event, event::EventType},
};

use crate::{
    connect::{login, open},
    context::Context,
    fail::{Done, Failed},
    flag,
    output::say,
};

/// Number of keys per request during the first copy.
const PAGE: i64 = 1000;
/// Interval between two progress reports.
const REPORT: Duration = Duration::from_secs(30);

pub(crate) async fn run(mut context: Context) -> Done {
    let destination = context.one("make-mirror takes one destination argument")?.to_owned();
    let flags = &context.flags;
    let login = login(flags.get(flag::DEST_USER), flags.get(flag::DEST_PASSWORD), "Destination Password: ")?;
    let file = |name: typed::Text| Some(flags.get(name)).filter(|path| !path.is_empty()).map(Into::into);
    let tls = Tls {
        ca: file(flag::DEST_CACERT),
        cert: file(flag::DEST_CERT),
        key: file(flag::DEST_KEY),
        ..Tls::default()
    };
    let secure = tls.ca.is_some() || tls.cert.is_some() || !flags.get(flag::DEST_INSECURE_TRANSPORT);
    let mirror = Mirror {
        prefix: to_bytes(flags.get(flag::KEY_PREFIX)),
        to: match flags.get(flag::DEST_PREFIX) {
            "" if !flags.get(flag::NO_DEST_PREFIX) => to_bytes(flags.get(flag::KEY_PREFIX)),
            to => to_bytes(to),
        },
        operations_max: usize::try_from(flags.get(flag::MAX_TXN_OPS)).unwrap_or(usize::MAX),
        copied: Cell::new(0),
    };
    let contradict = flags.get(flag::NO_DEST_PREFIX) && !flags.get(flag::DEST_PREFIX).is_empty();
    let from = flags.get(flag::REV).max(1) - 1;
    let reach = context.reach().await?;
    let settings =
        Settings { endpoints: vec![destination], tls, secure, login, token: None, ..reach.settings.clone() };
    let to = open(&settings).await?;
    let source = reach.client().await?;
    if contradict {
        return Err(Failed::args(
            "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one",
        ));
    }
    tokio::select! {
        ended = mirror.run(&source, &to, from) => ended,
        ended = mirror.report() => ended,
    }
}

struct Mirror {
    prefix: Vec<u8>,
    /// The prefix in the destination.
    to: Vec<u8>,
    operations_max: usize,
    copied: Cell<u64>,
}

impl Mirror {
    /// Prints the number of copied keys regularly.
    async fn report(&self) -> Done {
        loop {
            tokio::time::sleep(REPORT).await;
            say(format!("{}\n", self.copied.get()))?;
        }
    }

    async fn run(&self, source: &Client, to: &Client, from: i64) -> Done {
        let from = if from == 0 { self.copy(source, to).await? } else { from };
        let mut watches = Watches::new(source, false);
        let (key, range_end) = self.range();
        let create = pb::WatchCreateRequest {
            key: key.into(),
            range_end: range_end.into(),
            start_revision: from + 1,
            ..Default::default()
        };
        watches.add(create).await;
        while !watches.is_over() {
            let reply = watches.next().await?;
            if reply.reply.compact_revision != 0 {
                return Err(Failed::error("etcdserver: mvcc: required revision has been compacted"));
            }
            self.follow(to, &reply.reply.events).await?;
        }
        Err(Failed::error("<nil>"))
    }

    fn range(&self) -> (Vec<u8>, Vec<u8>) {
        let end = prefix_end(&self.prefix);
        (if self.prefix.is_empty() { vec![0] } else { self.prefix.clone() }, end)
    }

    /// Copies the current keys, and returns their revision.
    async fn copy(&self, source: &Client, to: &Client) -> Result<i64, Failed> {
        let (key, range_end) = self.range();
        let all = pb::RangeRequest { key: key.into(), range_end: range_end.into(), ..Default::default() };
        let mut pages = client::Pages::new(all, PAGE);
        while let Some(request) = pages.request() {
            for kv in pages.hear(source.range(request).await?).iter().filter(|kv| self.is_copied(&kv.key)) {
                let request = pb::PutRequest {
                    key: self.rename(&kv.key).into(),
                    value: kv.value.clone(),
                    ..Default::default()
                };
                to.put(request).await?;
                self.copied.set(self.copied.get() + 1);
            }
        }
        Ok(pages.revision())
    }

    /// Writes the events of one revision in one transaction, or in several if there are too many.
    async fn follow(&self, to: &Client, events: &[Event]) -> Done {
        let mut operations = Vec::new();
        let mut last = 0;
        for event in events {
            let Some(kv) = event.kv.as_ref().filter(|kv| self.is_copied(&kv.key)) else { continue };
            let full = operations.len() >= self.operations_max;
            if !operations.is_empty() && (full || kv.mod_revision > last) {
                write(to, std::mem::take(&mut operations)).await?;
            }
            last = kv.mod_revision;
            let key = self.rename(&kv.key).into();
            operations.push(match event.r#type() {
                EventType::Put => {
                    Request::RequestPut(pb::PutRequest { key, value: kv.value.clone(), ..Default::default() })
                }
                EventType::Delete => {
                    Request::RequestDeleteRange(pb::DeleteRangeRequest { key, ..Default::default() })
                }
            });
            self.copied.set(self.copied.get() + 1);
        }
        if operations.is_empty() { Ok(()) } else { write(to, operations).await }
    }

    /// Whether a key may be written, or deleted, in the destination. Its lease does not count, because the event of a
    /// deletion lacks it.
    fn is_copied(&self, key: &[u8]) -> bool {
        let selection = Selection { prefix: &self.to, with_leased: true };
        Class::of(&self.rename(key), false).is_included(|rules| rules.mirror, selection)
    }

    fn rename(&self, key: &[u8]) -> Vec<u8> {
        let rest = key.strip_prefix(&self.prefix[..]).unwrap_or(key);
        [&self.to[..], rest].concat()
    }
}

async fn write(to: &Client, operations: Vec<Request>) -> Done {
    let operations = operations.into_iter().map(|request| pb::RequestOp { request: Some(request) });
    to.txn(pb::TxnRequest { success: operations.collect(), ..Default::default() }).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prefix_is_replaced() {
        let mirror = Mirror { prefix: "a/".into(), to: "b/".into(), operations_max: 1, copied: Cell::new(0) };
        assert_eq!(mirror.rename(b"a/a/x"), b"b/a/x");
        assert_eq!(mirror.range(), (b"a/".to_vec(), b"a0".to_vec()));
        let all = Mirror { prefix: Vec::new(), to: Vec::new(), operations_max: 1, copied: Cell::new(0) };
        assert_eq!(all.range(), (vec![0], vec![0]));
        assert_eq!(all.rename(b"x"), b"x");
    }

    #[test]
    fn the_own_state_of_the_destination_is_left_alone() {
        for (prefix, to, key, is_copied) in [
            ("", "", "app/a", true),
            ("", "", "mainstay/backup/0a/1", false),
            ("", "", "mainstay/quota/prefix/a", false),
            ("", "copy/", "mainstay/backup/0a/1", true),
            ("copy/", "", "copy/mainstay/restart/hold", false),
            ("mainstay/quota/", "mainstay/quota/", "mainstay/quota/prefix/a", true),
        ] {
            let mirror =
                Mirror { prefix: prefix.into(), to: to.into(), operations_max: 1, copied: Cell::new(0) };
            assert_eq!(mirror.is_copied(key.as_bytes()), is_copied, "{prefix} {to} {key}");
        }
    }
}
