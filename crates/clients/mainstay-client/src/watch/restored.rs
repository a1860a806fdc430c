//! Notices that the store was restored to an earlier state. A server takes a watch that resumes beyond its revision for
//! a watch of the future, and stays silent.

use bytes::Bytes;

use crate::{
    Client, Entry, Error,
    call::Method,
    decide::{follow::Known, retry::Class},
    keys::join,
    range::PATH,
    wire,
};

const FUTURE: &str = "etcdserver: mvcc: required revision is a future revision";

/// Whether the store contradicts what a watch knows. `start` is the first key of the watch, including the namespace.
///
/// # Errors
/// `Unavailable`.
pub(super) async fn is_restored(client: &Client, start: Bytes, known: &Known) -> Result<bool, Error> {
    let key = match &known.sample {
        Some((key, _)) => join(&client.namespace, &key.clone().into_bytes()),
        None => start,
    };
    let count_only = known.sample.is_none();
    // The read is linearizable, so a member that lags catches up before it answers.
    let request = wire::RangeRequest { key, revision: known.revision.0, count_only, ..Default::default() };
    match client.call::<wire::RangeResponse>(Method::new(PATH, Class::Read), &request).await {
        Ok(reply) => {
            let found = reply.kvs.into_iter().next().map(|kv| Entry::from_wire(kv, client.namespace.len()));
            Ok(known.sample.as_ref().is_some_and(|(_, expected)| *expected != found))
        }
        Err(Error::Refused { message, .. }) if message == FUTURE => Ok(true),
        Err(error @ Error::Unavailable { .. }) => Err(error),
        // If a compaction or a lost permission affects the watch too, the server reports it on the stream.
        Err(_) => Ok(false),
    }
}
