//! Decides how long a location must be silent before its last writer counts as gone. The lock only excludes writers of
//! the same cluster: a clone has the same cluster id and the same keys, but a lock of its own.

use super::{
    catalogue::State,
    time::Time,
    writer::{Millis, STATE_EVERY},
};

/// Time for the cluster to answer, and for the location to store the state.
const SLACK: Millis = 1200;

/// The longest time between two states of a working writer. `pace` is the interval between its writes.
pub(crate) fn silence_max(pace: Millis) -> Millis {
    STATE_EVERY + 2 * pace + SLACK
}

/// Whether another writer than the one with the lease `own` may still be writing after this state.
pub(crate) fn may_be_live(state: &State, own: Option<i64>) -> bool {
    !state.ended && (own.is_none() || state.writer != own)
}

/// How much longer the state must stay unchanged, if the clocks of both writers are right.
pub(crate) fn remaining_silence(state: &State, now: Time, pace: Millis) -> Millis {
    silence_max(pace).saturating_sub(now.since(state.time))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_writer_that_has_not_said_goodbye_is_waited_for() {
        let state = State { time: Time(100_000), writer: Some(7), ..State::default() };
        assert!(may_be_live(&state, Some(8)) && may_be_live(&state, None) && !may_be_live(&state, Some(7)));
        assert!(may_be_live(&State { writer: None, ..state }, None), "an earlier release");
        assert!(!may_be_live(&State { ended: true, ..state }, Some(8)));
        let remaining = |now| remaining_silence(&state, Time(now), 900);
        assert_eq!([0, 100_000, 110_000, 200_000].map(remaining), [13_000, 13_000, 3000, 0]);
    }
}
