//! Connects the limits of prefixes and users ([`quota`]) to requests, entries and reports. The limit of the whole
//! database is in `super::room`.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use proto::{EntryContent, EntryOperation, Operation, etcdserverpb as pb};
use quota::{Exceeded, Holders, Quotas, Readable, Refusal, Scan, Sources, Survey};
use state::{Applied, Rejection, Reply, State, Subject};
use telemetry::log;
use types::{LeaseId, Moment, raft::Entry};

use super::{catching_up::CatchingUp, identity::judge_read, local::Local};
use crate::{api::Error, config::Config, lease_owners::Records};

/// The period whose writes count as recent.
const RECENT: Duration = Duration::from_secs(300);
/// Time between two marks of the revision.
const MARK_INTERVAL: Duration = Duration::from_secs(5);
/// Minimum time between two reports for the metrics.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);
/// Minimum time between two log lines about refusals.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of steps for the log line of NOSPACE, of about a millisecond each.
const HOLDER_STEPS_MAX: usize = 40;

/// The file with the users of leases is rewritten after this many grants, or after one for each lease if that is more.
const APPENDED_OWNERS_MIN: usize = 4096;

/// See the module.
pub(super) struct Limits {
    pub(super) quotas: Quotas,
    pub(super) catching_up: CatchingUp,
    /// Grants until the file with the users of leases is rewritten.
    appends_left: usize,
    /// The store's revision at times within [`RECENT`], oldest first.
    marks: VecDeque<(Moment, i64)>,
    /// The next report for the metrics.
    survey: Survey,
    next_report: Moment,
    next_log: Moment,
    /// Refusals since the last log line.
    unlogged: u64,
}

impl Limits {
    pub(super) fn new(
        config: &Config,
        state: &State,
        lease_owners: BTreeMap<LeaseId, String>,
        now: Moment,
    ) -> Limits {
        let mut quotas = Quotas::new(config.quota_bytes, config.seed);
        quotas.load(state.store());
        lease_owners.into_iter().for_each(|(id, user)| quotas.lease_granted(id, &user));
        let marks = [(now, state.store().revision())].into();
        Limits {
            quotas,
            catching_up: CatchingUp::default(),
            appends_left: 0,
            marks,
            survey: Survey::default(),
            next_report: now,
            next_log: now,
            unlogged: 0,
        }
    }

    /// The state was replaced by a leader's snapshot.
    pub(super) fn reload(&mut self, state: &State, now: Moment) {
        self.mark_as_old(state, now);
        self.quotas.load(state.store());
        self.quotas.retain_leases(|id| state.leases().contains(id));
    }

    /// Nothing that is applied by now counts as recent, because it is not known when it was written.
    fn mark_as_old(&mut self, state: &State, now: Moment) {
        self.marks.clear();
        self.marks.push_back((now, state.store().revision()));
    }

    /// The error for a refused request of `user`.
    #[cold]
    pub(super) fn refuse(&mut self, refusal: Refusal, user: &str, now: Moment) -> Error {
        match refusal {
            Refusal::NotRoot if user.is_empty() => Rejection::Auth(auth::Rejection::UserEmpty).into(),
            Refusal::NotRoot => Rejection::Auth(auth::Rejection::PermissionDenied).into(),
            Refusal::Exceeded(exceeded) => {
                self.log(&exceeded, user, now);
                Error::QuotaExceeded(exceeded)
            }
        }
    }

    fn log(&mut self, exceeded: &Exceeded, user: &str, now: Moment) {
        self.unlogged += 1;
        if now >= self.next_log {
            self.next_log = now + LOG_INTERVAL;
            log!(Warn, "refused a request that exceeds a quota",
                "user" => user, "error" => exceeded.to_string(), "refusals" => std::mem::take(&mut self.unlogged));
        }
    }

    /// Must be called for each applied entry.
    #[inline]
    pub(super) fn applied(
        &mut self,
        applied: &Applied,
        entry: &Entry,
        state: &State,
        owners: &mut Records,
        now: Moment,
    ) {
        if self.quotas.is_catching_up && !applied.changes.is_empty() {
            self.mark_as_old(state, now);
        }
        self.quotas.applied(applied.request_id, &applied.changes, state.store(), now);
        if matches!(applied.outcome, Ok(Reply::LeaseGrant(_) | Reply::LeaseRevoke(_))) {
            self.count_lease(entry, state, owners);
        }
    }

    fn count_lease(&mut self, entry: &Entry, state: &State, owners: &mut Records) {
        if self.quotas.counts_leases(state.auth())
            && let Ok(EntryContent { user, operation: Some(EntryOperation::Other(operation)), .. }) =
                EntryContent::decode(&entry.data)
        {
            match *operation {
                Operation::LeaseGrant(grant) if !user.is_empty() => {
                    self.quotas.lease_granted(LeaseId(grant.id), &user);
                    if self.appends_left == 0 {
                        *owners = Records::all(self.quotas.lease_owners());
                        self.appends_left = self.quotas.lease_owners().len().max(APPENDED_OWNERS_MIN);
                    } else {
                        owners.push(LeaseId(grant.id), &user);
                        self.appends_left -= 1;
                    }
                }
                Operation::LeaseRevoke(revoke) => self.quotas.lease_revoked(LeaseId(revoke.id)),
                _ => {}
            }
        }
    }

    /// Marks the revision, and continues the report for the metrics. `watches` counts the watches of a user.
    pub(super) fn keep_house(&mut self, state: &State, watches: &dyn Fn(&str) -> u64, local: &Local) {
        let now = local.now;
        if self.marks.back().is_none_or(|(last, _)| now.since(*last) >= MARK_INTERVAL) {
            self.marks.push_back((now, state.store().revision()));
            while self.marks.pop_front_if(|(first, _)| now.since(*first) > RECENT).is_some() {}
        }
        if now < self.next_report {
            return;
        }
        let sources = Sources { store: state.store(), watches, now, user: "", readable: Readable::All };
        self.survey.step(&mut self.quotas, &sources);
        if self.survey.is_done() {
            self.next_report = now + REPORT_INTERVAL;
            local.summary.set_quotas(Arc::new(std::mem::take(&mut self.survey).finish()));
        }
    }

    /// Runs a step of a client's scan.
    pub(super) fn scan(&self, scan: &mut Scan, user: &str, state: &State, now: Moment) {
        if let Some((time, revision)) = self.marks.front() {
            scan.count_recent(*revision, now.since(*time));
        }
        scan.step(state.store(), Readable::of(state.auth(), user));
    }
}

/// A scan needs the permission to read some key of its prefix.
///
/// # Errors
/// As [`judge_read`].
pub(super) fn judge_scan(state: &State, subject: &Subject, scan: &Scan) -> Result<(), Error> {
    let whole = scan.range();
    let part = Readable::of(state.auth(), &subject.user).first_in(&whole).unwrap_or(whole);
    judge_read(state, subject, &pb::RangeRequest { key: part.key, range_end: part.end, ..Default::default() })
}

/// The prefixes that hold the most space. With very many children, only the first ones are compared.
pub(super) fn holders(state: &State) -> Holders {
    let mut holders = Holders::default();
    let mut steps = 0..HOLDER_STEPS_MAX;
    while let Some(prefix) = holders.wanted().filter(|_| !steps.is_empty()) {
        let mut scan = Scan::new(&prefix.0, Holders::MAX);
        while !scan.is_done() && steps.next().is_some() {
            scan.step(state.store(), Readable::All);
        }
        holders.add(scan.finish());
    }
    holders
}
