//! Writes the differences in a journal, in transactions that compare each key with its revision in the journal.

use std::{collections::VecDeque, time::Duration};

use bytes::Bytes;
use client::{Client, Code, Reason};
use proto::{
    etcdserverpb::{self as pb, compare, request_op::Request, response_op::Response},
    mvccpb::KeyValue,
};

use super::{Changes, Outcome, Pending, journal::Entry};
use crate::error::{Error, Result};

/// Transaction limits that servers accept by default. Servers do not report their limits, so these values are halved
/// when a server rejects a transaction.
pub(super) const BATCH_KEYS: usize = 128;
const BATCH_BYTES: usize = 1 << 20;
/// How often a transaction is sent again that exceeds the write rate of a prefix, and the pause before each time.
const RATE_RETRIES: usize = 1200;
const RATE_PAUSE: Duration = Duration::from_millis(250);

/// A write that is not settled yet.
struct Write {
    entry: Entry,
    key: Bytes,
    /// `None` for a delete.
    value: Option<Bytes>,
}

/// Why a server has refused a transaction, if a smaller one may succeed.
enum Refusal {
    TooMany,
    TooLarge,
    LeaseLost,
}

pub(super) async fn write(changes: &Changes, client: &Client, report: &mut dyn FnMut(usize)) -> Result<()> {
    let mut pending = changes.pending_entries();
    let mut keys_max = BATCH_KEYS;
    let mut bytes_max = BATCH_BYTES;
    // Batches that must be tried again, the next one first.
    let mut again: VecDeque<Vec<Write>> = VecDeque::new();
    let mut carried: Option<Write> = None;
    loop {
        let mut batch = again.pop_front().unwrap_or_default();
        if batch.is_empty() {
            batch.extend(carried.take());
            let mut bytes = size(&batch);
            while batch.len() < keys_max
                && let Some(entry) = pending.next()
            {
                let write = Write::new(entry?, changes)?;
                bytes += write.size();
                if bytes > bytes_max && !batch.is_empty() {
                    carried = Some(write);
                    break;
                }
                batch.push(write);
            }
        }
        if batch.is_empty() {
            return Ok(());
        }
        let outcomes = match attempt(client, &batch).await {
            Ok(outcomes) => outcomes,
            Err(error) => match (refusal(&error), batch.len()) {
                (None, _) | (Some(Refusal::TooMany), 1) => return Err(error),
                (Some(Refusal::TooLarge), 1) => vec![Outcome::TooLarge],
                (Some(Refusal::LeaseLost), 1) => vec![Outcome::LeaseLost],
                (Some(refusal), keys) => {
                    match refusal {
                        Refusal::TooMany => keys_max = keys_max.min(keys / 2),
                        Refusal::TooLarge => bytes_max = bytes_max.min(size(&batch) / 2),
                        Refusal::LeaseLost => {}
                    }
                    again.push_front(batch.split_off(keys / 2));
                    again.push_front(batch);
                    continue;
                }
            },
        };
        let keys = batch.len();
        let mut rest = Vec::new();
        for (write, outcome) in batch.into_iter().zip(outcomes) {
            match outcome {
                Outcome::Pending => rest.push(write),
                settled => changes.journal.settle(write.entry.at, settled)?,
            }
        }
        report(keys - rest.len());
        if !rest.is_empty() {
            again.push_front(rest);
        }
    }
}

fn size(batch: &[Write]) -> usize {
    batch.iter().map(Write::size).sum()
}

fn refusal(error: &Error) -> Option<Refusal> {
    let Error::Cluster(error) = error else { return None };
    match error.reason()? {
        Reason::TooManyOperations => Some(Refusal::TooMany),
        Reason::TooLarge => Some(Refusal::TooLarge),
        Reason::LeaseNotFound => Some(Refusal::LeaseLost),
        _ => None,
    }
}

/// Sends a transaction that may be repeated. While the write rate of a prefix refuses it, waits for up to five minutes.
///
/// # Errors
/// Those of the last attempt.
pub async fn commit(
    client: &Client,
    request: pb::TxnRequest,
) -> std::result::Result<pb::TxnResponse, client::Error> {
    for _ in 0..RATE_RETRIES {
        match client.txn_repeatable(request.clone()).await {
            Err(client::Error::Refused(status))
                if status.code() == Code::FailedPrecondition && is_rate_limit(status.message()) =>
            {
                tokio::time::sleep(RATE_PAUSE).await;
            }
            done => return done,
        }
    }
    client.txn_repeatable(request).await
}

/// Whether this message of a member refuses a write for the write rate of its prefix. All limits have the same code.
#[must_use]
pub fn is_rate_limit(message: &str) -> bool {
    message.contains("quota exceeded: ") && message.contains("/s; try again later, ")
}

/// Writes all keys of a batch, or none. If any key has changed, the unchanged keys stay pending.
async fn attempt(client: &Client, batch: &[Write]) -> Result<Vec<Outcome>> {
    let operations = |of: fn(&Write) -> Request| {
        batch.iter().map(|write| pb::RequestOp { request: Some(of(write)) }).collect()
    };
    let compare = batch.iter().map(Write::condition).collect();
    let request = pb::TxnRequest { compare, success: operations(Write::operation), failure: Vec::new() };
    if commit(client, request).await?.succeeded {
        return Ok(vec![Outcome::Written; batch.len()]);
    }
    let reply = client
        .txn_repeatable(pb::TxnRequest { success: operations(Write::read), ..Default::default() })
        .await?;
    let outcome =
        |(at, write): (usize, &Write)| match reply.responses.get(at).and_then(|one| one.response.as_ref()) {
            Some(Response::ResponseRange(range)) => Ok(write.judge(range.kvs.first())),
            _ => Err(Error::Damaged("the cluster has not answered all reads of a transaction".to_owned())),
        };
    batch.iter().enumerate().map(outcome).collect()
}

impl Write {
    fn new(entry: Entry, changes: &Changes) -> Result<Write> {
        let Pending { key, value, .. } = changes.write_of(&entry)?;
        Ok(Write { entry, key, value })
    }

    /// The key counts twice, because it is also in the comparison.
    fn size(&self) -> usize {
        2 * self.key.len() + self.value.as_ref().map_or(0, Bytes::len)
    }

    fn condition(&self) -> pb::Compare {
        pb::Compare {
            result: compare::CompareResult::Equal.into(),
            target: compare::CompareTarget::Mod.into(),
            key: self.key.clone(),
            target_union: Some(compare::TargetUnion::ModRevision(self.entry.shown)),
            ..Default::default()
        }
    }

    fn operation(&self) -> Request {
        let key = self.key.clone();
        match self.value.clone() {
            Some(value) => Request::RequestPut(pb::PutRequest {
                key,
                value,
                lease: self.entry.lease,
                ..Default::default()
            }),
            None => Request::RequestDeleteRange(pb::DeleteRangeRequest { key, ..Default::default() }),
        }
    }

    fn read(&self) -> Request {
        Request::RequestRange(pb::RangeRequest { key: self.key.clone(), ..Default::default() })
    }

    /// The outcome, given the key's current state. If the key is already restored, an earlier attempt succeeded and
    /// only its reply was lost.
    fn judge(&self, live: Option<&KeyValue>) -> Outcome {
        let wanted = self.value.as_ref().map(|value| (value, self.entry.lease));
        if live.map_or(0, |live| live.mod_revision) == self.entry.shown {
            Outcome::Pending
        } else if live.map(|live| (&live.value, live.lease)) == wanted {
            Outcome::Written
        } else {
            Outcome::Conflict
        }
    }
}
