//! Decides when to compact and to defragment, and whether a member has room within its quota.

use std::{
    fmt,
    time::{Duration, Instant},
};

use telemetry::log;

/// Minimum free space that is worth a defragmentation, unless the quota is small. The next writes would use up a
/// smaller amount anyway.
const FREE_BYTES_MIN: u64 = 16 << 20;
/// The first and the longest delay before retrying a defragmentation that reclaimed too little, for example because a
/// snapshot was being sent.
const RETRY_FIRST: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(600);
/// Without an alarm, a defragmentation is followed by a pause of this many times its duration.
const REST_FACTOR: u32 = 10;
/// Time after which a member that does not answer counts as down.
const DOWN_AFTER: Duration = Duration::from_secs(10);

/// The database of a member, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Size {
    /// The file, which is what the quota limits.
    total: u64,
    in_use: u64,
    /// `u64::MAX` without a limit.
    quota: u64,
}

impl Size {
    /// A quota that is not positive is no limit.
    pub(super) fn new(total: i64, in_use: i64, quota: i64) -> Size {
        let quota = if quota > 0 { quota.unsigned_abs() } else { u64::MAX };
        Size { total: total.unsigned_abs(), in_use: in_use.unsigned_abs(), quota }
    }

    fn free(self) -> u64 {
        self.total.saturating_sub(self.in_use)
    }

    pub(super) fn has_room(self, request_bytes_max: u64) -> bool {
        doctor::has_room(self.total, self.quota, request_bytes_max)
    }

    /// The minimum free space that is worth a defragmentation. The threshold is lower near the quota.
    fn worthwhile(self, is_alarmed: bool) -> u64 {
        let near_quota = self.quota / 20;
        let usual = (self.total / 3).max(FREE_BYTES_MIN.min(near_quota));
        match (is_alarmed, self.total >= self.quota / 5 * 4) {
            (true, _) => usual.min(self.quota / 100),
            (false, true) => usual.min(near_quota),
            (false, false) => usual,
        }
        .max(1)
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [total, in_use, quota] = [self.total, self.in_use, self.quota].map(log::size);
        write!(f, "the database takes {total}, of which {in_use} is in use; the quota is {quota}")
    }
}

/// Decides when to give up history because the database is filling up.
#[derive(Debug, Default)]
pub(super) struct Compactor {
    /// The revision at the previous check. Watchers have had time to receive it, so a compaction does not end them.
    settled: i64,
    compacted: i64,
    /// The least space in use since the last compaction. No compaction frees that space.
    floor: u64,
}

impl Compactor {
    /// The revision to compact to, if half of the quota is in use and the database has grown noticeably, or if the
    /// alarm is raised. The caller must then compact.
    pub(super) fn due(&mut self, size: Size, revision: i64, is_alarmed: bool) -> Option<i64> {
        let settled = std::mem::replace(&mut self.settled, revision);
        self.floor = self.floor.min(size.in_use);
        let is_filling = size.in_use >= size.quota / 2 && size.in_use - self.floor >= size.quota / 16;
        if settled <= self.compacted || !(is_filling || is_alarmed) {
            return None;
        }
        self.compacted = settled;
        self.floor = size.in_use;
        Some(settled)
    }
}

/// Rate-limits defragmentations.
#[derive(Debug, Default)]
pub(super) struct Defragmenter {
    last: Option<Last>,
}

#[derive(Debug)]
struct Last {
    ended: Instant,
    took: Duration,
    /// The free space that the last defragmentation could not reclaim, or less if some has been used since.
    left: u64,
    /// The pause before another attempt to reclaim that space.
    retry: Duration,
}

impl Defragmenter {
    pub(super) fn is_due(&mut self, size: Size, is_alarmed: bool, now: Instant) -> bool {
        let worthwhile = size.worthwhile(is_alarmed);
        let Some(last) = &mut self.last else { return size.free() >= worthwhile };
        last.left = last.left.min(size.free());
        let pause = now.saturating_duration_since(last.ended);
        let stuck = if pause < last.retry { last.left } else { 0 };
        size.free() - stuck >= worthwhile && (is_alarmed || pause >= last.took * REST_FACTOR)
    }

    pub(super) fn finished(&mut self, before: Size, after: Size, begun: Instant, ended: Instant) {
        let retry = match &self.last {
            Some(last) if after.free() > before.free() / 2 => (2 * last.retry).min(RETRY_MAX),
            _ => RETRY_FIRST,
        };
        self.last =
            Some(Last { ended, took: ended.saturating_duration_since(begun), left: after.free(), retry });
    }
}

/// Whether another member has room within its quota, as far as known.
#[derive(Clone, Copy, Debug)]
pub(super) enum Room {
    Known(Size),
    /// It is running, but does not report its size.
    Unknown,
    /// It has not answered for this long.
    Silent(Duration),
}

/// The advice to log if another member prevents the alarms from being cleared.
///
/// A member that is down is no obstacle: it takes no writes, and raises its alarm again if it returns without room.
pub(super) fn obstacle(room: Room, is_alarmed: bool, request_bytes_max: u64) -> Option<&'static str> {
    match room {
        Room::Known(size) if !size.has_room(request_bytes_max) => Some(
            "that member has too little space: unless it has --auto-maintenance, run `etcdctl defrag` with its endpoint; \
             if that frees too little, run `mainstay compact` or raise its --quota-backend-bytes",
        ),
        Room::Unknown if is_alarmed => Some(
            "the size of that member cannot be read from /metrics at its client URLs: when it has space, run \
             `etcdctl alarm disarm`",
        ),
        Room::Silent(time) if is_alarmed && time < DOWN_AFTER => {
            Some("wait: that member does not answer, and its alarm is cleared if it stays down")
        }
        Room::Known(_) | Room::Unknown | Room::Silent(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REQUEST: u64 = 3 << 19;

    fn mib(total: i64, in_use: i64, quota: i64) -> Size {
        Size::new(total << 20, in_use << 20, quota << 20)
    }

    #[test]
    fn history_is_given_up_only_near_the_quota() {
        let mut compactor = Compactor::default();
        for (in_use, revision, is_alarmed, expected) in [
            (100, 10, false, None),
            (499, 20, false, None),
            (500, 30, false, Some(20)),
            // The objects themselves are large, so another compaction would free too little.
            (490, 40, false, None),
            (540, 50, false, None),
            (560, 60, false, Some(50)),
            (560, 60, true, Some(60)),
            (560, 60, true, None),
        ] {
            assert_eq!(compactor.due(mib(1000, in_use, 1000), revision, is_alarmed), expected, "{in_use}");
        }
    }

    #[test]
    fn room_is_a_tenth_of_the_quota_and_the_largest_request() {
        for (total, quota, expected) in [
            (899, 1000, true),
            (900, 1000, false),
            (1200, 1000, false),
            (2, 4, true),
            (3, 4, false),
            (0, 1, true),
            (9000, -1, true),
        ] {
            assert_eq!(mib(total, 0, quota).has_room(REQUEST), expected, "{total} of {quota}");
        }
    }

    #[test]
    fn less_free_space_is_given_back_near_the_quota() {
        for (size, is_alarmed, expected) in [
            (mib(300, 200, 1000), false, true),
            (mib(300, 201, 1000), false, false),
            (mib(16, 1, 1000), false, false),
            (mib(20, 1, -1), false, true),
            (mib(799, 740, 1000), false, false),
            (mib(800, 750, 1000), false, true),
            (mib(1000, 990, 1000), false, false),
            (mib(1000, 990, 1000), true, true),
            (mib(1000, 991, 1000), true, false),
        ] {
            assert_eq!(
                Defragmenter::default().is_due(size, is_alarmed, Instant::now()),
                expected,
                "{size} {is_alarmed}"
            );
        }
    }

    #[test]
    fn futile_defragmentations_get_rarer_until_more_is_free() {
        let start = Instant::now();
        let stuck = mib(1000, 900, 1000);
        let mut defragmenter = Defragmenter::default();
        let mut times = Vec::new();
        for second in 0..40 {
            let now = start + Duration::from_secs(second);
            if defragmenter.is_due(stuck, true, now) {
                defragmenter.finished(stuck, stuck, now, now);
                times.push(second);
            }
        }
        assert_eq!(times, [0, 1, 3, 7, 15, 31]);
        assert!(defragmenter.is_due(mib(1000, 800, 1000), true, start + Duration::from_secs(40)));
    }

    #[test]
    fn only_an_alarm_ends_the_pause_after_a_defragmentation() {
        let at = |second, start: Instant| start + Duration::from_secs(second);
        let start = Instant::now();
        let size = mib(600, 100, 1000);
        let mut defragmenter = Defragmenter::default();
        defragmenter.finished(size, mib(100, 100, 1000), start, at(3, start));
        assert!(!defragmenter.is_due(size, false, at(32, start)));
        assert!(
            defragmenter.is_due(size, true, at(4, start)) && defragmenter.is_due(size, false, at(33, start))
        );
    }

    #[test]
    fn an_alarm_stays_until_its_member_has_room_or_is_down() {
        for (room, blocks_if_alarmed, blocks_otherwise) in [
            (Room::Known(mib(10, 10, 1000)), false, false),
            (Room::Known(mib(950, 10, 1000)), true, true),
            (Room::Unknown, true, false),
            (Room::Silent(DOWN_AFTER / 2), true, false),
            (Room::Silent(DOWN_AFTER), false, false),
        ] {
            let blocks = |is_alarmed| obstacle(room, is_alarmed, REQUEST).is_some();
            assert_eq!((blocks(true), blocks(false)), (blocks_if_alarmed, blocks_otherwise), "{room:?}");
        }
    }
}
