//! Decides which full backups are kept.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use serde::{Deserialize, Serialize};

use super::time::{DAY, HOUR, MINUTE, SECOND, Time, parse_span};

/// How many full backups are kept. Changes since the oldest of the `last` backups are also kept, so that any point in
/// time after it can be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// Number of recent full backups to keep. In addition, the first full backup of each of the most recent `last`
    /// hours is kept, with all changes after it. Hours without a full backup do not count.
    pub last: usize,
    /// Number of days for which the day's newest full backup is kept.
    pub daily: usize,
    /// Number of weeks for which the week's newest full backup is kept.
    pub weekly: usize,
    /// Milliseconds for which every point in time can be restored. Older changes are reduced to one state per hour. `None`
    /// keeps all changes.
    pub points: Option<u64>,
}

/// The time against which the age of restore plans is measured: `now`, capped at `known` plus the `elapsed`
/// milliseconds that a monotonic clock has counted since then. Without the cap, a forward clock jump would expire all
/// plans.
pub(crate) fn judged_at(now: Time, known: Option<Time>, elapsed: u64) -> Time {
    known.map_or(now, |known| now.min(Time(known.0.saturating_add(elapsed))))
}

impl Default for Retention {
    fn default() -> Retention {
        Retention { last: 5, daily: 7, weekly: 4, points: None }
    }
}

/// As [`Retention::parse`] reads it.
impl fmt::Display for Retention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "last={},daily={},weekly={}", self.last, self.daily, self.weekly)?;
        let Some(points) = self.points else { return Ok(()) };
        let units = [(DAY, 'd'), (HOUR, 'h'), (MINUTE, 'm')];
        let (unit, letter) = units.into_iter().find(|(unit, _)| points % unit == 0).unwrap_or((SECOND, 's'));
        write!(f, ",points={}{letter}", points / unit)
    }
}

impl Retention {
    /// Parses `last=5,daily=7,weekly=4`. Numbers that are left out are 0, except for `last`, which is 1.
    ///
    /// # Errors
    /// Describes the format.
    pub fn parse(text: &str) -> Result<Retention, String> {
        let usage = || {
            format!(
                "{text:?} is not a retention policy: write \"last=5,daily=7,weekly=4\", and optionally \"points=2d\""
            )
        };
        let mut retention = Retention { last: 1, daily: 0, weekly: 0, points: None };
        for part in text.split(',') {
            let (name, number) = part.split_once('=').ok_or_else(usage)?;
            if name.trim() == "points" {
                retention.points = Some(parse_span(number.trim()).ok_or_else(usage)?);
                continue;
            }
            let number: usize = number.trim().parse().map_err(|_| usage())?;
            match name.trim() {
                "last" if number == 0 => {
                    return Err("the last full backup is always kept: use last=1 or more".to_owned());
                }
                "last" => retention.last = number,
                "daily" => retention.daily = number,
                "weekly" => retention.weekly = number,
                _ => return Err(usage()),
            }
        }
        Ok(retention)
    }

    /// Indexes in `times` of the full backups to keep. `times` begins with the oldest full backup. The order of full
    /// backups decides which are the newest, because the clock may have jumped.
    pub(crate) fn kept(&self, times: &[Time]) -> BTreeSet<usize> {
        let mut kept: BTreeSet<usize> = (times.len().saturating_sub(self.last.max(1))..times.len()).collect();
        let mut keep_newest = |wanted: usize, period: fn(Time) -> u64| {
            let mut seen = BTreeSet::new();
            for (at, time) in times.iter().enumerate().rev() {
                if seen.len() < wanted && seen.insert(period(*time)) {
                    kept.insert(at);
                }
            }
        };
        keep_newest(self.daily, Time::day);
        // Day 0 was a Thursday; weeks begin on Monday.
        keep_newest(self.weekly, |time| (time.day() + 3) / 7);
        kept.extend(self.hourly(times));
        kept
    }

    /// The first full backup of each hour, for the most recent hours that have a full backup. Backups are also taken
    /// outside the schedule, such as after changes to users. Counting hours keeps a few such backups from displacing
    /// several days of history.
    pub(crate) fn hourly(&self, times: &[Time]) -> BTreeSet<usize> {
        let mut hours = BTreeMap::new();
        for (at, time) in times.iter().enumerate().rev() {
            let hour = time.0 / HOUR;
            if hours.len() < self.last.max(1) || hours.contains_key(&hour) {
                hours.insert(hour, at);
            }
        }
        hours.into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::time::DAY;

    #[test]
    fn a_policy_is_printed_as_it_is_written() {
        for points in ["", ",points=2d", ",points=36h", ",points=90s"] {
            let text = format!("last=30,daily=7,weekly=0{points}");
            assert_eq!(Retention::parse(&text).unwrap().to_string(), text);
        }
    }

    #[test]
    fn the_newest_of_each_period_stay() {
        // Two full backups a day for forty days, beginning on a Monday.
        let monday = 20_003;
        assert_eq!((monday + 3) % 7, 0);
        let times: Vec<Time> = (0..80).map(|half| Time(monday * DAY + half * 12 * HOUR)).collect();
        let kept = Retention::default().kept(&times);
        let days: Vec<usize> = kept.iter().copied().collect();
        assert_eq!(days, [41, 55, 67, 69, 71, 73, 75, 76, 77, 78, 79]);
        assert_eq!(
            Retention { last: 0, daily: 0, weekly: 0, points: None }.kept(&times).len(),
            1,
            "the last one stays"
        );
        assert!(Retention::default().kept(&[]).is_empty());
    }

    #[test]
    fn many_fulls_in_one_hour_do_not_replace_older_days() {
        let times: Vec<Time> = [1_u64, 13, 25, 25, 25, 25].iter().map(|hour| Time(hour * HOUR)).collect();
        let two = Retention { last: 2, daily: 0, weekly: 0, points: None };
        assert_eq!(two.hourly(&times).into_iter().collect::<Vec<_>>(), [1, 2]);
        assert_eq!(two.kept(&times).into_iter().collect::<Vec<_>>(), [1, 2, 4, 5]);
    }

    #[test]
    fn new_fulls_are_kept_after_the_clock_jumped() {
        let times = [Time(50 * DAY), Time(60 * DAY), Time(10 * DAY), Time(11 * DAY)];
        let kept = Retention { last: 2, daily: 0, weekly: 0, points: None }.kept(&times);
        assert_eq!(kept.into_iter().collect::<Vec<_>>(), [2, 3]);
    }

    #[test]
    fn a_clock_that_jumps_ahead_makes_nothing_old() {
        let judged = |now, known| judged_at(Time(now * DAY), known, HOUR);
        assert_eq!(judged(400, Some(Time(10 * DAY))), Time(10 * DAY + HOUR));
        assert_eq!(judged(10, Some(Time(400 * DAY))), Time(10 * DAY), "it was wrong before");
        assert_eq!(judged(10, None), Time(10 * DAY));
    }

    #[test]
    fn retentions_are_read() {
        assert_eq!(Retention::parse("last=5, daily=7,weekly=4"), Ok(Retention::default()));
        assert_eq!(Retention::parse("daily=2"), Ok(Retention { last: 1, daily: 2, weekly: 0, points: None }));
        assert_eq!(Retention::parse("last=9,points=2d").unwrap().points, Some(2 * DAY));
        for wrong in ["", "5", "last=x", "points=2", "yearly=1"] {
            assert!(Retention::parse(wrong).unwrap_err().contains("daily=7"), "{wrong}");
        }
        assert!(Retention::parse("last=0").unwrap_err().contains("always kept"));
    }
}
