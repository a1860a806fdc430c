//! Checks that a put which was refused with "no leader" is never applied, either before or after the refusal, because
//! clients retry it. Puts are identified by their keys and values, which the load never repeats.

use std::collections::BTreeMap;

use proto::etcdserverpb::PutRequest;

use super::{Checked, violation};
use crate::trace::digest;

/// The known outcome of a put.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    Applied,
    Refused,
}

/// See the module documentation.
#[derive(Debug, Default)]
pub(crate) struct FateChecks(BTreeMap<(u64, u64), Fate>);

impl FateChecks {
    pub(crate) fn learn(&mut self, put: &PutRequest, fate: Fate) -> Checked {
        // A value begins with its number, and may be long.
        let number = &put.value[..put.value.len().min(32)];
        if number.is_empty() || *self.0.entry((digest(&put.key), digest(number))).or_insert(fate) == fate {
            return Ok(());
        }
        violation(format!("a put of {:?} is refused for lack of a leader, and is applied", put.key))
    }
}
