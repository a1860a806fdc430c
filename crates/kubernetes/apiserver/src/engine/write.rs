//! The transaction of a write: the object, with what is allocated for it and charged to quotas.

use kube_storage::{LeaseId, Seen, Write};

use super::addresses::Gift;
use crate::admission::Charge;

/// The keys of the allocation and of the quotas must be unchanged.
pub(super) fn transaction(
    seen: Seen,
    value: Vec<u8>,
    lease: Option<LeaseId>,
    gift: Option<&Gift<'_>>,
    charge: Option<&Charge<'_>>,
) -> Write {
    let mut write = Write { lease, ..Write::new(seen, value) };
    if let Some(gift) = gift {
        write.others.push(gift.seen.clone());
        write.also.extend_from_slice(&gift.also);
    }
    for (key, revision, value) in charge.into_iter().flat_map(|charge| &charge.quotas) {
        write.others.push((key.clone(), *revision));
        write.also.push((key.clone(), value.clone()));
    }
    write
}
