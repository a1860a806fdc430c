//! Checks that a write whose error says "no effect" has none, either before or after that error, because clients
//! retry it. Writes are identified by the keys and values of their puts, which the load never repeats.

use std::collections::BTreeMap;

use node::Error;
use proto::etcdserverpb::{PutRequest, TxnRequest, request_op::Request};

use super::{Checked, violation};
use crate::trace::digest;

/// Identifies a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct WriteId {
    key: u64,
    value: u64,
}

impl WriteId {
    pub(crate) fn of_put(put: &PutRequest) -> Option<WriteId> {
        // A value begins with its number, and may be long.
        let number = &put.value[..put.value.len().min(32)];
        (!number.is_empty()).then(|| WriteId { key: digest(&put.key), value: digest(number) })
    }

    /// The id of the first put, in any branch.
    pub(crate) fn of_txn(txn: &TxnRequest) -> Option<WriteId> {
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
    pub(crate) fn applied(&mut self, id: WriteId, has_changed: bool) -> Checked {
        let known = self.0.entry(id).or_default();
        known.is_logged = true;
        known.has_changed |= has_changed;
        known.check()
    }

    pub(crate) fn refused(&mut self, id: WriteId, error: &Error) -> Checked {
        let known = self.0.entry(id).or_default();
        known.refusal = Some(error.clone());
        known.check()
    }
}
