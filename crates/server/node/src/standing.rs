//! How suitable a member is as the leader.

use std::time::Duration;

/// Round trips that differ by less than this, plus a quarter of the shorter one, count as equal.
const ROUND_TRIP_MARGIN: Duration = Duration::from_millis(5);

/// What a member announces about itself. All members rank each other by these announcements, so they agree on the order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Standing {
    /// `--leader-priority`. Higher leads.
    pub priority: i64,
    /// The round trip to the farthest of the nearest voters that form a quorum with it; `None` until it is measured.
    /// Voters that are down count with their last measurement, so a failure does not change the order.
    pub quorum_round_trip: Option<Duration>,
    /// Whether it could serve as the leader now: its disk works and has room, it has applied its log, and it
    /// reaches a quorum.
    pub is_fit: bool,
}

impl Standing {
    /// A leader that is at most this far from its quorum never hands over because of the distance.
    pub const NEAR_MAX: Duration = Duration::from_millis(10);

    /// Stands in for the standing of a member that announces none, such as etcd.
    pub(crate) const UNKNOWN: Standing = Standing { priority: 0, quorum_round_trip: None, is_fit: true };

    /// Whether it has a higher priority than `other`, or the same priority and a clearly shorter way to a quorum. This is
    /// a strict partial order.
    pub(crate) fn outranks(self, other: Standing) -> bool {
        if self.priority != other.priority {
            return self.priority > other.priority;
        }
        let round_trips = self.quorum_round_trip.zip(other.quorum_round_trip);
        round_trips.is_some_and(|(own, theirs)| theirs.saturating_sub(own) > own / 4 + ROUND_TRIP_MARGIN)
    }

    /// Whether it is known to be more than [`Standing::NEAR_MAX`] from its quorum.
    pub(crate) fn is_far(self) -> bool {
        self.quorum_round_trip.is_some_and(|round_trip| round_trip > Standing::NEAR_MAX)
    }

    /// Whether it is so much better than a working `leader` that a hand-over is worth the interruption.
    pub fn displaces(self, leader: Standing) -> bool {
        self.is_fit && self.outranks(leader) && (self.priority > leader.priority || leader.is_far())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn standing(priority: i64, millis: Option<u64>) -> Standing {
        Standing { priority, quorum_round_trip: millis.map(Duration::from_millis), is_fit: true }
    }

    #[test]
    fn priority_comes_before_distance_and_similar_distances_are_equal() {
        for (better, worse) in
            [((1, Some(90)), (0, Some(1))), ((0, None), (-1, Some(1))), ((0, Some(1)), (0, Some(8)))]
        {
            let better = standing(better.0, better.1);
            let worse = standing(worse.0, worse.1);
            assert!(better.outranks(worse) && !worse.outranks(better), "{better:?} {worse:?}");
        }
        for (one, other) in [(Some(1), Some(5)), (Some(60), Some(75)), (Some(1), None), (None, None)] {
            let one = standing(0, one);
            let other = standing(0, other);
            assert!(!one.outranks(other) && !other.outranks(one), "{one:?} {other:?}");
        }
    }

    #[test]
    fn a_near_leader_stays_and_an_unfit_member_displaces_none() {
        let near = standing(0, Some(1));
        assert!(near.displaces(standing(0, Some(60))) && near.displaces(standing(-1, Some(1))));
        assert!(!near.displaces(standing(0, Some(9))));
        assert!(!Standing { is_fit: false, ..near }.displaces(standing(-1, Some(60))));
    }
}
