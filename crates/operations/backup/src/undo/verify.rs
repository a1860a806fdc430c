//! Looks whether the keys that were written are still there. Whatever made the mistake may still be running.

use std::collections::VecDeque;

use client::{Client, Reason};
use proto::etcdserverpb::{self as pb, request_op::Request, response_op::Response};

use super::{Action, Change, write::BATCH_KEYS};
use crate::error::{Error, Result};

pub(super) async fn verify(
    mut changes: impl Iterator<Item = Result<Change>>,
    client: &Client,
    lost: &mut dyn FnMut(Change),
) -> Result<()> {
    let mut keys_max = BATCH_KEYS;
    let mut waiting = VecDeque::new();
    loop {
        for change in changes.by_ref().take(keys_max.saturating_sub(waiting.len())) {
            waiting.push_back(change?);
        }
        let keys = waiting.len().min(keys_max);
        if keys == 0 {
            return Ok(());
        }
        let count = |change: &Change| {
            let read = pb::RangeRequest { key: change.key.clone(), count_only: true, ..Default::default() };
            pb::RequestOp { request: Some(Request::RequestRange(read)) }
        };
        let success = waiting.iter().take(keys).map(count).collect();
        let reply = match client.txn_repeatable(pb::TxnRequest { success, ..Default::default() }).await {
            Err(error)
                if keys > 1
                    && matches!(error.reason(), Some(Reason::TooManyOperations | Reason::TooLarge)) =>
            {
                keys_max = keys / 2;
                continue;
            }
            reply => reply?,
        };
        let mut responses = reply.responses.into_iter();
        for change in waiting.drain(..keys) {
            let Some(Response::ResponseRange(range)) = responses.next().and_then(|one| one.response) else {
                return Err(Error::Damaged(
                    "the cluster has not answered all reads of a transaction".to_owned(),
                ));
            };
            if (range.count == 0) != (change.action == Action::Delete) {
                lost(change);
            }
        }
    }
}
