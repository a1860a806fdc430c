//! Checks linearizability without a search: each answer contains a revision. The answer must match the model at that
//! revision, and the revision must have been current between the call and its answer.

use std::collections::BTreeMap;

use node::{AuthRejection, Error, LeaseError, Rejection};
use proto::etcdserverpb::{AlarmType, alarm_request::AlarmAction};

use super::{
    Checked,
    asks::{is_entry_of, leases_of, revisions_of},
    model::Model,
    space::may_change_limits,
    users::{Need, Users, needs_of},
    violation,
    watch::Watched,
};
use crate::call::{Answer, Ask, Outcome, Who};

/// The state known to clients when a call began.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Called {
    pub(crate) at: u64,
    /// The highest revision in any answer.
    acked: i64,
    /// The highest revision whose compaction was confirmed.
    compacted: i64,
    /// The highest index that is known to be applied.
    index: u64,
    /// The index that the member had applied when it was called.
    applied: u64,
    /// Whether the lease in the request existed, in which case the member that answers must know it.
    pub(crate) had_lease: bool,
}

/// The model of the store, and what clients know from their answers.
#[derive(Debug)]
pub(crate) struct History {
    pub(crate) model: Model,
    acked: i64,
    acked_compaction: i64,
    /// Hashes of the store, by revision and compacted revision.
    hashes: BTreeMap<(i64, i64), u32>,
    /// Number of compared answers.
    pub(crate) checked: u64,
}

impl History {
    pub(crate) fn new() -> History {
        History { model: Model::new(), acked: 1, acked_compaction: 0, hashes: BTreeMap::new(), checked: 0 }
    }

    /// The highest revision in any answer so far.
    pub(crate) fn acked(&self) -> i64 {
        self.acked
    }

    /// Records the beginning of a call.
    pub(crate) fn called(&self, ask: &Ask, at: u64, applied: u64) -> Called {
        let had_lease = leases_of(ask).iter().all(|id| self.model.leases.contains_key(id));
        let acked = self.acked;
        let compacted = self.acked_compaction;
        Called { at, acked, compacted, index: self.model.index, applied, had_lease }
    }

    /// Checks a finished call.
    pub(crate) fn answered(&mut self, who: &Who, ask: &Ask, called: Called, outcome: &Outcome) -> Checked {
        match outcome {
            Ok(answer) => {
                self.checked += 1;
                self.check_permission(who, ask, called, answer)?;
                self.check(ask, called, answer)
            }
            Err(Error::Rejected(Rejection::Cluster(rejection))) => {
                self.model.members.check_refusal(called.applied, ask, rejection)
            }
            Err(Error::Rejected(Rejection::Auth(rejection))) => {
                self.check_denial(who, ask, called, rejection)
            }
            Err(Error::Rejected(rejection)) => self.check_rejection(ask, called, rejection),
            Err(Error::Storage(reason)) => violation(format!("{ask:?}: {reason}")),
            // The outcome is unknown: the change may have happened, or still happen.
            Err(_) => Ok(()),
        }
    }

    /// The caller must have had the permission at some position of the log at which the call may have been
    /// executed.
    fn check_permission(&self, who: &Who, ask: &Ask, called: Called, answer: &Answer) -> Checked {
        // For writes, the log contains the result.
        if *who == Who::Internal || answer.has_written() {
            return Ok(());
        }
        // These are only checked by the member that receives the call, which waits for the read barrier only if it
        // knows that authentication is enabled (contract/semantics.md 7.9).
        let by_member = matches!(ask, Ask::Compact(_) | Ask::Alarm(_) | Ask::Grant(_) | Ask::Revoke(_));
        let alone = ask.is_serializable() || by_member;
        let from = if alone { called.applied } else { called.index };
        let needs = needs_of(ask);
        if self.model.users.since(from).any(|users| users.grant(who, &needs, |_| None)) {
            return Ok(());
        }
        violation(format!("{ask:?} of {who:?} is answered, and was never allowed"))
    }

    /// The decision to accept or refuse a watcher must be correct at some log position at which the member may have
    /// been.
    pub(crate) fn check_watch(
        &self,
        who: &Who,
        applied: u64,
        watched: &Watched,
        refused: Option<&str>,
    ) -> Checked {
        let needs = [Need::Read(watched.key.clone(), watched.range_end.clone())];
        let mut users = self.model.users.since(applied);
        let fair = match refused {
            None => users.any(|users| users.grant(who, &needs, |_| None)),
            Some(reason) => users.any(|users| {
                let stale = matches!(who, Who::User { revision, .. } if *revision != users.revision);
                let old = reason.contains("revision of auth store is old");
                users.enabled && if old { stale } else { !users.grant(who, &needs, |_| None) }
            }),
        };
        if fair {
            return Ok(());
        }
        violation(format!("a watch of {who:?} on {needs:?} is judged wrongly: {refused:?}"))
    }

    /// A watcher may only be cancelled if its user has lacked the permission at some position of the log.
    pub(crate) fn check_revoked_watch(&self, who: &Who, applied: u64, watched: &Watched) -> Checked {
        let needs = [Need::Read(watched.key.clone(), watched.range_end.clone())];
        // A watcher outlasts the revision of its credentials.
        if let Who::User { name, .. } = who
            && let who = (Who::User { name: name.clone(), revision: u64::MAX })
            && self.model.users.since(applied).any(|users| !users.grant(&who, &needs, |_| None))
        {
            return Ok(());
        }
        violation(format!("a watch of {who:?} on {needs:?} was cancelled, and was always allowed"))
    }

    /// A refusal must be correct at some position of the log at which the member may have been.
    fn check_denial(&self, who: &Who, ask: &Ask, called: Called, rejection: &AuthRejection) -> Checked {
        let mut users = self.model.users.since(called.applied);
        let mut needs = needs_of(ask);
        if may_change_limits(&self.model, ask) {
            needs.push(Need::Admin);
        }
        let lease = needs.iter().any(|need| matches!(need, Need::Lease(_)));
        let other_revision = |users: &Users| {
            // Reads require credentials with exactly the revision that the member has.
            matches!(who, Who::User { revision, .. } if users.enabled && *revision != users.revision)
        };
        // A caller without credentials loses its rights if authentication is enabled before its entry is
        // applied.
        let switched = self.model.users.since(called.applied).any(|users| !users.enabled);
        let fair = match rejection {
            AuthRejection::UserEmpty if switched => users.any(|users| users.enabled),
            AuthRejection::PermissionDenied | AuthRejection::UserEmpty => {
                users.any(|users| users.enabled && lease || !users.grant(who, &needs, |_| None))
            }
            AuthRejection::OldRevision => users.any(other_revision),
            // Errors in auth changes are found when the entry is applied. A caller without a user is refused before
            // that.
            _ => matches!(ask, Ask::Auth(_)) || users.any(|users| !users.grant(who, &needs, |_| None)),
        };
        // While authentication is disabled, the operator's calls carry no user either, and the operator's credentials
        // may become outdated.
        let changed = self.model.users.since(called.applied).count() > 1;
        let fair = match (who, rejection) {
            (Who::Internal, AuthRejection::OldRevision) => changed,
            (Who::Internal, AuthRejection::UserEmpty) => fair && changed,
            (Who::Internal, _) => false,
            (Who::User { .. }, _) => fair,
        };
        if fair {
            return Ok(());
        }
        violation(format!("{ask:?} of {who:?} is refused: {rejection}"))
    }

    fn check(&mut self, ask: &Ask, called: Called, answer: &Answer) -> Checked {
        let revision = answer.revision();
        if revision > self.model.revision {
            return violation(format!("{ask:?} is told revision {revision}, which is not there yet"));
        }
        if !ask.is_serializable() {
            if revision < called.acked {
                return violation(format!(
                    "{ask:?} is told revision {revision}, and {} was known when it began",
                    called.acked
                ));
            }
            self.acked = self.acked.max(revision);
        }
        if answer.has_written() {
            return self.check_write(ask, called, answer, revision);
        }
        match (ask, answer) {
            (Ask::Range(request), _) => {
                if request.revision > 0 && request.revision < called.compacted && !request.serializable {
                    return violation(format!("{ask:?} answered below the compacted {}", called.compacted));
                }
                self.check_read(ask, answer, revision)
            }
            (Ask::Txn(_) | Ask::Delete(_), _) => self.check_read(ask, answer, revision),
            (Ask::Auth(change), _) => {
                if !self.model.users.has_done(called.index, |entry| is_entry_of(change, entry)) {
                    return violation(format!("{change:?} was answered, and is not in the log"));
                }
                Ok(())
            }
            (Ask::Alarm(request), Answer::Alarm(list)) => {
                let alarms = &self.model.alarms;
                let fair = match request.action() {
                    AlarmAction::Get => alarms.has_listed(called.index, request.alarm(), &list.alarms),
                    AlarmAction::Activate | AlarmAction::Deactivate => alarms.has_done(called.index, request),
                };
                if fair { Ok(()) } else { violation(format!("{ask:?} is told {list:?}")) }
            }
            (Ask::Compact(request), _) => {
                self.acked_compaction = self.acked_compaction.max(request.revision);
                Ok(())
            }
            (Ask::Grant(_), Answer::Grant(grant)) if !self.model.leases_seen.contains(&grant.id) => {
                violation(format!("lease {:x} was granted, and is not in the log", grant.id))
            }
            (Ask::Revoke(request), _) if self.model.leases.contains_key(&request.id) => {
                violation(format!("lease {:x} was revoked, and is there", request.id))
            }
            (Ask::KeepAlive(request), Answer::KeepAlive(renewed))
                if renewed.ttl == 0 && called.had_lease && self.model.leases.contains_key(&request.id) =>
            {
                violation(format!("lease {:x} is there, and the leader says that it is not", request.id))
            }
            (Ask::KeepAlive(request), Answer::KeepAlive(renewed))
                if renewed.ttl > 0 && !self.may_be_there(request.id, called.applied) =>
            {
                violation(format!(
                    "lease {:x} is renewed, and who does that knows that it is gone",
                    request.id
                ))
            }
            (Ask::Members(request), _) => {
                let from = if request.linearizable { called.index } else { called.applied };
                self.model.members.check(from, ask, answer)
            }
            (Ask::Add(_) | Ask::Promote(_) | Ask::Remove(_), _) => {
                self.model.members.check(called.index, ask, answer)
            }
            (Ask::HashKv(_), Answer::HashKv(hash)) => {
                let machine_index = (hash.hash_revision, hash.compact_revision);
                // At a compacted revision, a member that ran the compaction returns a cached hash that omits
                // the tombstones of that revision, as in etcd.
                if self.model.compactions.contains(&machine_index.0) {
                    return Ok(());
                }
                let first = *self.hashes.entry(machine_index).or_insert(hash.hash);
                if first != hash.hash {
                    return violation(format!("two members hash revision {} differently", machine_index.0));
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Whether a lease may exist on a member whose applied index is at least `applied`.
    fn may_be_there(&self, id: i64, applied: u64) -> bool {
        let ended = self.model.leases_ended.get(&id);
        self.model.leases_seen.contains(&id) && ended.is_none_or(|index| *index > applied)
    }

    fn check_write(&self, ask: &Ask, called: Called, answer: &Answer, revision: i64) -> Checked {
        if revision <= called.acked {
            return violation(format!("{ask:?} wrote {revision}, and {} was known", called.acked));
        }
        let Some(written) = self.model.written.get(&revision) else {
            return violation(format!("{ask:?} wrote {revision}, where the log has no write"));
        };
        if written.ask.as_ref() != Some(ask) {
            return violation(format!("{ask:?} wrote {revision}, where the log has {:?}", written.ask));
        }
        let answer = answer.clone().stripped();
        if written.answer.as_ref() != Some(&answer) {
            return violation(format!(
                "{ask:?} at index {} is told {answer:?}, not {:?}",
                written.index, written.answer
            ));
        }
        Ok(())
    }

    fn check_read(&mut self, ask: &Ask, answer: &Answer, revision: i64) -> Checked {
        let expected = self.model.read_only(ask, revision);
        let answer = answer.clone().stripped();
        if answer != expected {
            return violation(format!("{ask:?} at {revision} is told {answer:?}, not {expected:?}"));
        }
        Ok(())
    }

    fn check_rejection(&self, ask: &Ask, called: Called, rejection: &Rejection) -> Checked {
        let model = &self.model;
        let fair = match (rejection, ask) {
            (Rejection::Compacted, Ask::Compact(request)) => request.revision <= model.compacted,
            (Rejection::Compacted, _) => revisions_of(ask).iter().any(|at| *at > 0 && *at < model.compacted),
            (Rejection::FutureRevision, _) if ask.is_serializable() => true,
            (Rejection::FutureRevision, _) => revisions_of(ask).iter().any(|at| *at > called.acked),
            (Rejection::Lease(LeaseError::NotFound(_)), _) => {
                let there = leases_of(ask).iter().all(|id| model.leases.contains_key(id));
                !called.had_lease || !there
            }
            (Rejection::Lease(LeaseError::Exists(_)), Ask::Grant(request)) => {
                model.leases_seen.contains(&request.id)
            }
            (Rejection::KeyNotFound, _) => true,
            (Rejection::NoSpace, _) => model.alarms.was_on(AlarmType::Nospace, called.applied),
            (Rejection::Corrupt, _) => model.alarms.was_on(AlarmType::Corrupt, called.applied),
            _ => false,
        };
        if fair { Ok(()) } else { violation(format!("{ask:?} is refused: {rejection}")) }
    }
}
