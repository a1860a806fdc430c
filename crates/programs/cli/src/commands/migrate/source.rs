//! Reads all keys and leases of a server. kine answers only a part of etcd's API, and some requests wrongly: a range
//! without an end is empty, for example. So every reading is checked against the server's own count.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use client::{Client, Code, Reason};
use keyspace::{Class, Included};
use proto::{etcdserverpb as pb, mvccpb::KeyValue};

use crate::{
    fail::{Done, Failed},
    output,
    progress::Progress,
};

/// A key, and the first key after the range.
type Span = (&'static str, &'static str);

const ALL: Span = ("\0", "\0");
/// The keys in which kine notes compactions. It lists both under one name, and they mean nothing in another store.
const KINE_OWN: Span = ("compact_rev_key", "compact_rev_kez");
/// All other keys of kine. Its older releases list only below a slash, and SQL databases take only text as a bound.
const KINE: [Span; 4] = [("\x01", "/"), ("/", "0"), ("0", KINE_OWN.0), (KINE_OWN.1, "\x7f")];
/// Pages grow to this size. The server counts the remaining keys for each, so they should be few.
const PAGE_BYTES: usize = 32 << 20;
const PAGE_KEYS_MAX: i64 = 50_000;

pub(super) struct Source {
    client: Client,
    /// kine has no leases. In place of a lease's id, a key has its time to live in seconds.
    is_kine: bool,
}

/// The error of a call. It never leads to a look at `--endpoints`, which is not the source.
pub(super) fn failed(error: client::Error) -> Failed {
    let is_compacted = error.reason() == Some(Reason::Compacted);
    let failed = Failed::from(error);
    let next = if is_compacted {
        "stop the source's clients, so that it is not compacted during the copy".to_owned()
    } else {
        failed.next.encode().replace("--endpoints", "ENDPOINT")
    };
    Failed::new(format!("cannot read the source: {}", failed.what)).next(next)
}

fn is_unimplemented(error: &client::Error) -> bool {
    error.status().is_some_and(|status| status.code() == Code::Unimplemented)
}

impl Source {
    pub(super) async fn new(client: Client) -> Done<Source> {
        let is_kine = match client.lease_time_to_live(pb::LeaseTimeToLiveRequest { id: 1, keys: false }).await
        {
            // kine gives this refusal no code.
            Err(error) if error.is("lease time to live is not supported") => true,
            Err(error) if !is_unimplemented(&error) => return Err(failed(error)),
            Ok(_) | Err(_) => false,
        };
        Ok(Source { client, is_kine })
    }

    /// A refusal to tell shows that there are users.
    pub(super) async fn has_users(&self) -> Done<bool> {
        let answer = match self.client.auth_status(pb::AuthStatusRequest {}).await {
            // etcd 3.4 has users, but not this call.
            Err(error) if is_unimplemented(&error) => {
                self.client.user_list(pb::AuthUserListRequest {}).await.map(|list| !list.users.is_empty())
            }
            answer => answer.map(|status| status.enabled),
        };
        match answer {
            Err(error) if is_unimplemented(&error) => Ok(false),
            Err(error) if error.reason() == Some(Reason::PermissionDenied) => Ok(true),
            answer => answer.map_err(failed),
        }
    }

    /// The newest revision.
    pub(super) async fn revision(&self) -> Done<i64> {
        let revision = self.count(KINE[1], 0).await?.header.unwrap_or_default().revision;
        if revision > 0 { Ok(revision) } else { Err(Failed::new("the source does not report its revision")) }
    }

    async fn count(&self, span: Span, revision: i64) -> Done<pb::RangeResponse> {
        self.client
            .range(pb::RangeRequest { count_only: true, ..request(span, revision) })
            .await
            .map_err(failed)
    }

    /// Visits each key that belongs into a copy, as etcd would store it.
    pub(super) async fn read(
        &self,
        doing: &str,
        revision: i64,
        mut limit: i64,
        mut visit: impl FnMut(&KeyValue) -> Done,
    ) -> Done {
        let spans = if self.is_kine { &KINE[..] } else { &[ALL] };
        let expected = self.total(spans, revision).await?;
        output::eprint_text(&format!("{doing} {} at revision {revision}\n", output::count(expected, "key")));
        let mut progress = Progress::new(expected.try_into().unwrap_or(0));
        let mut listed = 0;
        for span in spans {
            let mut next = Some(Bytes::from(span.0));
            while let Some(key) = next.take().filter(|_| listed <= expected) {
                let asked = pb::RangeRequest { key: key.clone(), limit, ..request(*span, revision) };
                let page = match self.client.range(asked).await {
                    // Large values follow small ones.
                    Err(error) if limit > 1 && is_too_large(&error) => {
                        limit = (limit / 8).max(1);
                        next = Some(key);
                        continue;
                    }
                    page => page.map_err(failed)?,
                };
                next =
                    page.kvs.last().filter(|_| page.more).map(|last| [&last.key[..], b"\0"].concat().into());
                let bytes: usize = page.kvs.iter().map(|pair| pair.key.len() + pair.value.len()).sum();
                limit = if bytes < PAGE_BYTES / 2 {
                    (limit * 2).min(PAGE_KEYS_MAX)
                } else {
                    (limit * 3 / 4).max(1)
                };
                listed += page.kvs.len() as i64;
                progress.add(page.kvs.len());
                for pair in page.kvs {
                    if Class::of(&pair.key, pair.lease != 0).rules().import != Included::Never {
                        visit(&completed(pair, revision)?)?;
                    }
                }
            }
        }
        if listed != expected {
            return Err(Failed::new(format!(
                "not done: the source counts {expected} keys, but has listed {listed}"
            ))
            .next("stop its clients; if it is kine, run its newest release on the same database"));
        }
        Ok(())
    }

    async fn total(&self, spans: &[Span], revision: i64) -> Done<i64> {
        let mut total = 0;
        for span in spans {
            total += self.count(*span, revision).await?.count;
        }
        // This reveals keys outside of the spans. Older releases of kine count nothing here, or refuse.
        if self.is_kine
            && let Ok(all) = self.count(ALL, revision).await
        {
            total = total.max(all.count - self.count(KINE_OWN, revision).await?.count);
        }
        Ok(total)
    }

    /// Whether a lease is known to exist. kine cannot tell.
    pub(super) async fn is_alive(&self, id: i64) -> Done<bool> {
        let request = pb::LeaseTimeToLiveRequest { id, keys: false };
        Ok(!self.is_kine && self.client.lease_time_to_live(request).await.map_err(failed)?.granted_ttl > 0)
    }

    /// The time to live in seconds of each lease. `used` are those of the copied keys.
    pub(super) async fn leases(&self, used: BTreeSet<i64>) -> Done<BTreeMap<i64, i64>> {
        if self.is_kine {
            return Ok(used.iter().map(|id| (*id, (*id).max(1))).collect());
        }
        let mut ids = used;
        match self.client.lease_leases(pb::LeaseLeasesRequest {}).await {
            Ok(list) => ids.extend(list.leases.iter().map(|lease| lease.id)),
            Err(error) if is_unimplemented(&error) => {}
            Err(error) => return Err(failed(error)),
        }
        let mut leases = BTreeMap::new();
        for id in ids {
            let lease = self.client.lease_time_to_live(pb::LeaseTimeToLiveRequest { id, keys: false }).await;
            // A lease that has expired meanwhile has no time, and ends as soon as the copy is served.
            leases.insert(id, lease.map_err(failed)?.granted_ttl.max(1));
        }
        Ok(leases)
    }
}

fn request((key, end): Span, revision: i64) -> pb::RangeRequest {
    pb::RangeRequest { key: key.into(), range_end: end.into(), revision, ..Default::default() }
}

fn is_too_large(error: &client::Error) -> bool {
    error.status().is_some_and(|status| status.code() == Code::ResourceExhausted)
}

/// Fills in what kine leaves at 0. In a comparison, that would mean that the key does not exist.
fn completed(pair: KeyValue, revision: i64) -> Done<KeyValue> {
    if !(1..=revision).contains(&pair.mod_revision) {
        return Err(Failed::new(format!(
            "not done: asked for revision {revision}, the source has listed {} with revision {}",
            output::shown(&pair.key),
            pair.mod_revision
        )));
    }
    let create_revision = if pair.create_revision > 0 { pair.create_revision } else { pair.mod_revision };
    Ok(KeyValue { version: pair.version.max(1), create_revision, ..pair })
}
