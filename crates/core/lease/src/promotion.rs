//! Spreads out the deadlines after a change of leader, so that leases do not all expire at the same time.

use std::time::Duration;

use types::{LeaseId, Moment};

/// With at least this many leases, deadlines are spread out (in etcd: the number of revocations per second).
const SPREAD_LEASES_MIN: usize = 1000;
/// Maximum number of leases that may expire in the same second: three quarters of the revocation rate, which leaves
/// capacity for other revocations.
const EXPIRES_PER_SEC_MAX: u32 = 750;

/// Sorts by deadline. If there are many leases, delays deadlines until they are at least 1/[`EXPIRES_PER_SEC_MAX`] s
/// apart, without changing their order and by no more than necessary.
pub(crate) fn spread(mut deadlines: Vec<(Moment, LeaseId)>) -> Vec<(Moment, LeaseId)> {
    deadlines.sort_unstable();
    if deadlines.len() < SPREAD_LEASES_MIN {
        return deadlines;
    }
    let gap = Duration::from_secs(1) / EXPIRES_PER_SEC_MAX;
    let mut free_from = Moment(0);
    for (deadline, _) in &mut deadlines {
        *deadline = (*deadline).max(free_from);
        free_from = *deadline + gap;
    }
    deadlines
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn deadlines_are_only_delayed_and_limited_per_second(
            starts in prop::collection::vec(0u64..5_000_000_000, 1000..1500),
        ) {
            let given: Vec<_> = starts.iter().enumerate().map(|(i, &at)| (Moment(at), LeaseId(i as i64))).collect();
            let out = spread(given.clone());
            prop_assert_eq!(out.len(), given.len());
            for &(at, LeaseId(i)) in &out {
                prop_assert!(at.0 >= starts[i as usize]);
            }
            prop_assert!(out.is_sorted());
            for window in out.windows(EXPIRES_PER_SEC_MAX as usize + 2) {
                let first = window[0].0;
                let last = window[window.len() - 1].0;
                prop_assert!(last.since(first) >= Duration::from_secs(1));
            }
        }
    }

    #[test]
    fn few_leases_keep_their_deadlines() {
        let given: Vec<_> = (0..999).map(|i| (Moment(7), LeaseId(i))).collect();
        assert_eq!(spread(given.clone()), given);
    }
}
