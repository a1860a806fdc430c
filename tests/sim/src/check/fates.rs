//! Checks that a write whose error says "no effect" has none, either before or after that error, because clients
//! retry it; and that no write is proposed after its client has left, because it could overwrite that client's next one.
//! Writes are identified by the keys and values of their puts, which the load never repeats.

use std::collections::BTreeMap;

use consensus::{Message, MessageKind};
use node::Error;
use proto::etcdserverpb::{InternalRaftRequest, PutRequest, TxnRequest, request_op::Request};

use super::{Checked, violation};
use crate::{call::Ask, trace::digest};

/// Identifies a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct WriteId {
    key: u64,
    value: u64,
}

impl WriteId {
    pub(crate) fn of_ask(ask: &Ask) -> Option<WriteId> {
        match ask {
            Ask::Put(put) => WriteId::of_put(put),
            Ask::Txn(txn) => WriteId::of_txn(txn),
            _ => None,
        }
    }

    pub(crate) fn of_request(request: &InternalRaftRequest) -> Option<WriteId> {
        request
            .put
            .as_ref()
            .and_then(WriteId::of_put)
            .or_else(|| request.txn.as_ref().and_then(WriteId::of_txn))
    }

    fn of_put(put: &PutRequest) -> Option<WriteId> {
        // A value begins with its number, and may be long.
        let number = &put.value[..put.value.len().min(32)];
        (!number.is_empty()).then(|| WriteId { key: digest(&put.key), value: digest(number) })
    }

    /// The id of the first put, in any branch.
    fn of_txn(txn: &TxnRequest) -> Option<WriteId> {
        txn.success.iter().chain(&txn.failure).find_map(|op| match op.request.as_ref()? {
            Request::RequestPut(put) => WriteId::of_put(put),
            Request::RequestTxn(inner) => WriteId::of_txn(inner),
            Request::RequestRange(_) | Request::RequestDeleteRange(_) => None,
        })
    }
}

/// What is known about a write.
#[derive(Debug, Default)]
struct Known {
    /// Whether its entry was applied, and whether that has changed a key.
    is_logged: bool,
    has_changed: bool,
    refusal: Option<Error>,
    /// Once its client has left: the last term in which it can have been proposed.
    left_in: Option<u64>,
}

impl Known {
    fn check(&self) -> Checked {
        match &self.refusal {
            // The state machine rejects entries of the log.
            Some(Error::Rejected(_)) if !self.has_changed => Ok(()),
            Some(error) if self.is_logged => {
                violation(format!("a write is refused ({error}), and is applied"))
            }
            Some(_) | None => Ok(()),
        }
    }
}

/// See the module documentation.
#[derive(Debug, Default)]
pub(crate) struct FateChecks(BTreeMap<WriteId, Known>);

impl FateChecks {
    pub(crate) fn applied(&mut self, id: WriteId, term: u64, has_changed: bool) -> Checked {
        let known = self.0.entry(id).or_default();
        if known.left_in.is_some_and(|left_in| left_in < term) {
            return violation(format!("a write is proposed in term {term}, after its client has left"));
        }
        known.is_logged = true;
        known.has_changed |= has_changed;
        known.check()
    }

    pub(crate) fn left(&mut self, id: WriteId, term: u64) {
        self.0.entry(id).or_default().left_in = Some(term);
    }

    /// A message that is bound to a term has only its sender's own proposals.
    pub(crate) fn sent(&self, message: &Message) -> Checked {
        if message.kind != MessageKind::Propose || message.term == 0 {
            return Ok(());
        }
        let requests = message.entries.iter().filter_map(|entry| proto::decode(entry.data.clone()).ok());
        let mut writes = requests.filter_map(|request| self.0.get(&WriteId::of_request(&request)?));
        if writes.any(|known| known.left_in.is_some()) {
            return violation("a write is sent to the leader after its client has left");
        }
        Ok(())
    }

    pub(crate) fn refused(&mut self, id: WriteId, error: &Error) -> Checked {
        let known = self.0.entry(id).or_default();
        known.refusal = Some(error.clone());
        known.check()
    }
}
