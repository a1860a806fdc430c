//! Reads and writes many keys, in transactions that the cluster accepts.
//!
//! Each write compares its key's revision, so it may be repeated, and never overwrites a change that the caller has not
//! seen. etcd does not report `--max-txn-ops` and `--max-request-bytes`, and members may differ in them. So transactions
//! begin at the default limits, and shrink when a member refuses one.

mod queue;
mod transaction;

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use client::{Client, Error, Reason, Status};
use proto::{
    etcdserverpb::{self as pb, request_op::Request, response_op::Response},
    mvccpb::KeyValue,
};

use self::queue::{Queue, Size};

/// How often a transaction that exceeds a write rate is sent again, and the pause before each time: five minutes in all.
const RATE_RETRIES: usize = 1200;
const RATE_PAUSE: Duration = Duration::from_millis(250);

/// A put or a deletion of one key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Write {
    /// The key.
    pub key: Bytes,
    /// `None` deletes the key.
    pub value: Option<Bytes>,
    /// The lease of a put; 0 for none.
    pub lease: i64,
    /// The `mod_revision` that the key must have; 0 if it must not exist.
    pub shown: i64,
}

/// Writes that succeed together, or not at all. A key may be in only one group of a call.
#[derive(Clone, Debug, Default)]
pub struct Group {
    /// The writes, in the order in which watchers see them.
    pub writes: Vec<Write>,
    /// Keys that must exist. An earlier group may write them.
    pub requires: Vec<Bytes>,
}

impl From<Write> for Group {
    fn from(write: Write) -> Group {
        Group { writes: vec![write], requires: Vec::new() }
    }
}

/// What has become of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Its keys have the wanted state.
    Written,
    /// One of its keys has changed, or a required key is missing.
    Conflict,
    /// The cluster refuses a transaction with this group alone, for its bytes or its operations.
    TooLarge,
    /// One of its leases has expired.
    LeaseLost,
}

/// Writes groups in their order, several in a transaction, and calls `settle` once for each with its tag.
///
/// # Errors
/// Those of `groups`, of `settle`, and of the cluster. A group that is not settled by then may have been written.
pub async fn write<T, E: From<Error>>(
    client: &Client,
    groups: impl IntoIterator<Item = Result<(T, Group), E>>,
    mut settle: impl FnMut(T, Outcome) -> Result<(), E>,
) -> Result<(), E> {
    write_noting_batches(client, groups, |all| {
        all.into_iter().try_for_each(|(tag, outcome)| settle(tag, outcome))
    })
    .await
}

/// Like [`write`], but `settle` gets the groups of a transaction together, in their order.
///
/// # Errors
/// As [`write`].
pub async fn write_noting_batches<T, E: From<Error>>(
    client: &Client,
    groups: impl IntoIterator<Item = Result<(T, Group), E>>,
    mut settle: impl FnMut(Vec<(T, Outcome)>) -> Result<(), E>,
) -> Result<(), E> {
    let mut queue = Queue::new(groups.into_iter(), |(_, group): &(T, Group)| transaction::size(group));
    while let Some(batch) = queue.next()? {
        let groups: Vec<&Group> = batch.iter().map(|(_, group)| group).collect();
        let outcomes = match commit(client, &groups).await {
            Ok(true) => vec![Some(Outcome::Written); groups.len()],
            Ok(false) => transaction::judge(&groups, &current(client, &groups).await?),
            Err(error) => match (error.reason(), &groups[..]) {
                (Some(Reason::LeaseNotFound), [_]) => vec![Some(Outcome::LeaseLost)],
                (Some(Reason::TooLarge), [_]) => vec![Some(Outcome::TooLarge)],
                (Some(Reason::TooManyOperations), [only]) if transaction::size(only).operations > 1 => {
                    vec![Some(Outcome::TooLarge)]
                }
                _ => {
                    queue.split(batch, error)?;
                    continue;
                }
            },
        };
        let (mut settled, mut unsettled) = (Vec::with_capacity(batch.len()), Vec::new());
        for ((tag, group), outcome) in batch.into_iter().zip(outcomes) {
            match outcome {
                Some(outcome) => settled.push((tag, outcome)),
                None => unsettled.push((tag, group)),
            }
        }
        settle(settled)?;
        queue.repeat(unsettled);
    }
    Ok(())
}

/// A key to read.
#[derive(Clone, Debug)]
pub struct Read {
    /// The key.
    pub key: Bytes,
    /// The likely size of its value, which keeps replies small. `None` if the value is not wanted.
    pub value_bytes: Option<usize>,
}

/// Reads keys at the newest revision, and calls `visit` for each, in their order.
///
/// # Errors
/// Those of `keys`, of `visit`, and of the cluster.
pub async fn read<T, E: From<Error>>(
    client: &Client,
    keys: impl IntoIterator<Item = Result<(T, Read), E>>,
    mut visit: impl FnMut(T, Option<KeyValue>) -> Result<(), E>,
) -> Result<(), E> {
    let mut queue = Queue::new(keys.into_iter(), |(_, read): &(T, Read)| Size {
        operations: 1,
        bytes: read.key.len() + read.value_bytes.unwrap_or(0),
    });
    while let Some(batch) = queue.next()? {
        let range = |(_, read): &(T, Read)| {
            let (key, keys_only) = (read.key.clone(), read.value_bytes.is_none());
            let range = pb::RangeRequest { key, keys_only, ..Default::default() };
            pb::RequestOp { request: Some(Request::RequestRange(range)) }
        };
        let request = pb::TxnRequest { success: batch.iter().map(range).collect(), ..Default::default() };
        let mut responses = match client.txn_repeatable(request).await {
            Ok(reply) => reply.responses.into_iter(),
            Err(error) => {
                queue.split(batch, error)?;
                continue;
            }
        };
        for (tag, _) in batch {
            let Some(Response::ResponseRange(mut range)) = responses.next().and_then(|one| one.response)
            else {
                let status = Status::internal("the cluster has not answered all reads of a transaction");
                return Err(Error::Refused(Box::new(status)).into());
            };
            visit(tag, range.kvs.pop())?;
        }
    }
    Ok(())
}

/// Those keys of the groups that exist.
async fn current(client: &Client, groups: &[&Group]) -> Result<BTreeMap<Bytes, KeyValue>, Error> {
    let writes = groups.iter().flat_map(|group| &group.writes).map(|write| Read {
        key: write.key.clone(),
        value_bytes: Some(write.value.as_ref().map_or(0, Bytes::len)),
    });
    let required = groups.iter().flat_map(|group| &group.requires);
    // The reads with values come last, and replace the others.
    let keys = required.map(|key| Read { key: key.clone(), value_bytes: None }).chain(writes);
    let mut found = BTreeMap::new();
    let note = |key: Bytes, pair: Option<KeyValue>| {
        found.extend(pair.map(|pair| (key, pair)));
        Ok::<(), Error>(())
    };
    read(client, keys.map(|read| Ok((read.key.clone(), read))), note).await?;
    Ok(found)
}

/// Sends a transaction, and waits while a write rate refuses it. Returns whether its comparisons held.
async fn commit(client: &Client, groups: &[&Group]) -> Result<bool, Error> {
    for _ in 0..RATE_RETRIES {
        match client.txn_repeatable(transaction::request(groups)).await {
            Err(error) if error.reason() == Some(Reason::WriteRateExceeded) => {
                tokio::time::sleep(RATE_PAUSE).await;
            }
            reply => return Ok(reply?.succeeded),
        }
    }
    Ok(client.txn_repeatable(transaction::request(groups)).await?.succeeded)
}

#[cfg(test)]
mod tests {
    use client::Reason;
    use quota::{Exceeded, Name, Resource, Scope, Target};

    #[test]
    fn only_a_write_rate_is_waited_for() {
        for resource in [Resource::Bytes, Resource::Keys, Resource::WriteRate] {
            let target = Target { scope: Scope::Prefix, name: Name(b"a/".into()) };
            let message = Exceeded { target, child: None, resource, used: 1, wanted: 1, max: 1 }.to_string();
            let expected = (resource == Resource::WriteRate).then_some(Reason::WriteRateExceeded);
            assert_eq!(Reason::of(&message), expected, "{message}");
        }
    }
}
