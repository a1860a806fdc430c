//! Compacts history automatically, on the leader (contract/semantics.md 4.7).

use std::{collections::VecDeque, time::Duration};

use proto::{Operation, etcdserverpb::CompactionRequest};
use state::State;
use telemetry::log;
use types::Moment;

use crate::config::AutoCompaction;

/// Interval between compactions in revision mode, and maximum interval in periodic mode.
const REVISION_INTERVAL: Duration = Duration::from_secs(5 * 60);
const PERIODIC_INTERVAL_MAX: Duration = Duration::from_secs(3600);
/// Revisions sampled per interval.
const SAMPLES: u32 = 10;

/// Decides when to compact, and up to which revision.
#[derive(Debug)]
pub(super) struct AutoCompactor {
    mode: AutoCompaction,
    /// Sampled revisions, oldest first, one per sampling interval. Holds enough to cover the retention period, plus
    /// one.
    samples: VecDeque<i64>,
    next: Moment,
    /// The revision of the last automatic compaction.
    last: i64,
    /// For periodic compaction: the earliest time of the next one.
    not_before: Moment,
    /// A proposed compaction that is not applied yet, and the time of the proposal.
    proposed: Option<(i64, Moment)>,
}

impl AutoCompactor {
    pub(super) fn new(mode: AutoCompaction, now: Moment) -> AutoCompactor {
        let (next, not_before) = match mode {
            AutoCompaction::Off => (now, now),
            AutoCompaction::Periodic(period) => (now, now + period),
            AutoCompaction::Revision(_) => (now + REVISION_INTERVAL, now),
        };
        AutoCompactor { mode, samples: VecDeque::new(), next, last: 0, not_before, proposed: None }
    }

    /// The revision to compact to now, if any.
    fn due(&mut self, now: Moment, revision: i64, leads: bool) -> Option<i64> {
        if self.mode == AutoCompaction::Off || now < self.next {
            return None;
        }
        let target = match self.mode {
            AutoCompaction::Off => return None,
            AutoCompaction::Revision(retention) => {
                self.next = now + REVISION_INTERVAL;
                revision - retention
            }
            AutoCompaction::Periodic(period) => {
                let interval = period.min(PERIODIC_INTERVAL_MAX);
                let sampling = interval / SAMPLES;
                self.next = now + sampling;
                let kept = period.as_nanos().div_ceil(sampling.as_nanos().max(1));
                self.samples.push_back(revision);
                while self.samples.len() as u128 > kept + 1 {
                    self.samples.pop_front();
                }
                if now < self.not_before {
                    return None;
                }
                let target = *self.samples.front()?;
                if leads && target > self.last {
                    self.not_before = now + interval;
                }
                target
            }
        };
        (leads && target > 0 && target > self.last).then(|| {
            self.last = target;
            target
        })
    }
}

/// Logs an automatic compaction, with etcd's log message.
macro_rules! log_step {
    ($self:ident, $verb:literal, $revision:expr $(, $key:literal => $value:expr)*) => {
        match $self.mode {
            AutoCompaction::Off => {}
            AutoCompaction::Periodic(period) => log!(Info, concat!($verb, " auto periodic compaction"),
                "revision" => $revision, "compact-period" => log::duration(period) $(, $key => $value)*),
            AutoCompaction::Revision(count) => log!(Info, concat!($verb, " auto revision compaction"),
                "revision" => $revision, "revision-compaction-retention" => count $(, $key => $value)*),
        }
    };
}

impl AutoCompactor {
    /// The compaction to propose now, if any. `leads` tells whether this member is the leader.
    pub(super) fn propose(&mut self, state: &State, leads: bool, now: Moment) -> Option<Operation> {
        let store = state.store();
        let revision = self.due(now, store.revision(), leads).filter(|target| *target > store.compacted())?;
        self.proposed = Some((revision, now));
        log_step!(self, "starting", revision);
        Some(CompactionRequest { revision, physical: false }.into())
    }

    /// Records that a compaction to `revision` was applied.
    pub(super) fn completed(&mut self, revision: i64, now: Moment) {
        if let Some((_, since)) = self.proposed.take_if(|(wanted, _)| *wanted <= revision) {
            log_step!(self, "completed", revision, "took" => log::duration(now.since(since)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(secs: u64) -> Moment {
        Moment(0) + Duration::from_secs(secs)
    }

    #[test]
    fn periodic_compaction_keeps_the_retention_period() {
        let mut auto = AutoCompactor::new(AutoCompaction::Periodic(Duration::from_secs(100)), at(0));
        let mut compacted = Vec::new();
        for secs in 0..400 {
            // The revision equals the time in seconds.
            if let Some(target) = auto.due(at(secs), secs as i64, true) {
                compacted.push((secs, target));
            }
        }
        assert_eq!(compacted.first().map(|(secs, _)| *secs), Some(110), "{compacted:?}");
        for pair in compacted.windows(2) {
            assert_eq!(pair[1].0 - pair[0].0, 100);
        }
        for (secs, target) in compacted {
            assert_eq!(target as u64, secs - 100);
        }
    }

    #[test]
    fn by_revision_every_five_minutes_on_the_leader_only() {
        let mut auto = AutoCompactor::new(AutoCompaction::Revision(1000), at(0));
        assert_eq!(auto.due(at(299), 5000, true), None);
        assert_eq!(auto.due(at(300), 5000, false), None);
        assert_eq!(auto.due(at(301), 5000, true), None);
        assert_eq!(auto.due(at(600), 5000, true), Some(4000));
        assert_eq!(auto.due(at(900), 5000, true), None, "nothing new");
        assert_eq!(auto.due(at(1200), 900, true), None);
        assert_eq!(AutoCompactor::new(AutoCompaction::Off, at(0)).due(at(99), 7, true), None);
    }
}
