//! The leader's work for leases: expiry, renewal, checkpoints, and requests about them.

use std::time::Duration;

use lease::{LeaseError, Leases};
use proto::{
    Operation,
    etcdserverpb::{
        LeaseCheckpoint, LeaseCheckpointRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
        LeaseLeasesResponse, LeaseRevokeRequest, LeaseStatus, LeaseTimeToLiveRequest,
        LeaseTimeToLiveResponse, ResponseHeader,
    },
};
use state::{Rejection, State};
use telemetry::metrics;
use types::{
    LeaseId, Moment,
    mutant::{self, Mutant},
};

use super::{
    Raft,
    barrier::ReadBarrier,
    local::Local,
    observations,
    outbox::Outbox,
    raft::{lags, leads},
};
use crate::api::{Error, call::Reply, port::ReplyTo};

/// Maximum number of expired leases that are revoked at a time.
const EXPIRED_PER_LOOK: usize = 500;
/// Checkpoints in one entry (contract/semantics.md 6.9).
const CHECKPOINTS_PER_ENTRY: usize = 1000;
/// How late a turn may begin without counting as a pause.
const DELAY_COUNTED_MAX: Duration = Duration::from_millis(100);

/// Renewals that must wait for an entry.
#[derive(Debug, Default)]
pub(super) struct LeaseDriver {
    /// In order of arrival.
    renewals: Vec<Renewal>,
}

/// A renewal that cannot be answered yet.
#[derive(Debug)]
struct Renewal {
    id: LeaseId,
    reply_to: ReplyTo,
    /// The header at the arrival of the renewal.
    header: ResponseHeader,
    /// The new TTL, if the lease is renewed but an entry must first clear its checkpoint: otherwise a later
    /// leader would use the old remaining time. `None` when the renewal came too late; then the answer waits
    /// for the revocation.
    renewed_secs: Option<i64>,
    /// The renewal is refused at this time, so that repeated renewals do not accumulate.
    deadline: Moment,
}

impl Renewal {
    /// The TTL to answer with; `None` while the renewal must wait.
    fn outcome(&self, leases: &Leases) -> Option<i64> {
        match self.renewed_secs {
            _ if !leases.contains(self.id) => Some(0),
            Some(ttl) if !leases.has_checkpoint(self.id) => Some(ttl),
            Some(_) | None => None,
        }
    }

    fn answer(self, ttl: i64, outbox: &mut Outbox) {
        outbox.reply(self.reply_to, Ok(renewed(self.id, self.header, ttl)));
    }
}

fn renewed(id: LeaseId, header: ResponseHeader, ttl: i64) -> Reply {
    Reply::LeaseKeepAlive(LeaseKeepAliveResponse { header: Some(header), id: id.0, ttl })
}

/// The condition that a renewal must wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RenewAfter {
    Nothing,
    /// All committed entries are applied, because one of them may grant the lease.
    Applied,
    /// The other members have confirmed that this one still leads.
    Confirmed,
}

/// Decides what a renewal must wait for.
///
/// A new leader restarts each lease with an extra election timeout, and no new leader had been elected when a
/// quorum last confirmed this leader. So a renewal soon after that confirmation is honoured by any successor,
/// however quickly it was elected. Half of the timeout is a margin for clock error.
pub(super) fn renew_after(
    request: &LeaseKeepAliveRequest,
    raft: &Raft,
    barrier: &ReadBarrier,
    state: &mut State,
    local: &Local,
) -> RenewAfter {
    let is_recent = |at: Moment| local.now.since(at) < local.config.election_timeout() / 2;
    let is_sure = barrier.confirmed_at().is_some_and(is_recent)
        || raft.known_read_index().is_some()
        || mutant::is_on(Mutant::RenewalUnconfirmed);
    if leads(raft) && !is_sure {
        // The lease must not expire while the answer waits. Any error is reported by the second renewal, after the
        // wait.
        let _ = state.leases_mut().renew(LeaseId(request.id), local.now);
        return RenewAfter::Confirmed;
    }
    let waits = state.leases().is_primary() && needs_entries(request, state, local) && lags(raft, state);
    if waits { RenewAfter::Applied } else { RenewAfter::Nothing }
}

/// Whether a renewal must wait until the committed entries are applied.
pub(super) fn needs_entries(request: &LeaseKeepAliveRequest, state: &State, local: &Local) -> bool {
    !local.config.fast_lease_keep_alive || !state.leases().contains(LeaseId(request.id))
}

/// Must be called at the beginning of each turn. A leader runs a turn at least once per tick, unless its process is
/// paused or a turn takes very long. Renewals have to wait meanwhile, so that time does not count against leases. Each turn
/// still counts a little, so that a dead client's lease expires even if one pause follows another.
pub(super) fn leave_out_pause(last_turn: Moment, state: &mut State, local: &Local) {
    let pause = local.now.since(last_turn).saturating_sub(local.config.tick + DELAY_COUNTED_MAX);
    state.leases_mut().leave_out(pause);
}

/// The lease operations that the leader must propose now: revocations of expired leases, and checkpoints.
pub(super) fn due(raft: &Raft, state: &mut State, local: &Local) -> Vec<Operation> {
    if !leads(raft) && !mutant::is_on(Mutant::DemotedExpires) || !state.leases().is_primary() {
        return Vec::new();
    }
    let expired = state.leases_mut().expired(local.now, EXPIRED_PER_LOOK);
    let of_clients = expired.iter().filter_map(|id| {
        let has_clients_keys = state.leases().keys(*id).any(|key| keyspace::Own::of(key).is_none());
        has_clients_keys.then(|| (*id, state.leases_mut().take_renewal(*id)))
    });
    observations::record_expiries(of_clients, local);
    let mut operations: Vec<Operation> =
        expired.into_iter().map(|id| LeaseRevokeRequest { id: id.0 }.into()).collect();
    for _ in &operations {
        metrics().debugging_server_lease_expired_total.inc();
    }
    if local.config.lease_checkpoint {
        let due = state.leases_mut().checkpoints_due(local.now, CHECKPOINTS_PER_ENTRY);
        if !due.is_empty() {
            let checkpoint =
                |c: &lease::Checkpoint| LeaseCheckpoint { id: c.id.0, remaining_ttl: c.remaining_secs };
            let checkpoints = due.iter().map(checkpoint).collect();
            operations.push(LeaseCheckpointRequest { checkpoints }.into());
        }
    }
    operations
}

impl LeaseDriver {
    /// Renews a lease, or waits for its revocation if it has already expired. Returns the operation to
    /// propose, if any.
    pub(super) fn renew(
        &mut self,
        reply_to: ReplyTo,
        request: &LeaseKeepAliveRequest,
        state: &mut State,
        local: &Local,
        outbox: &mut Outbox,
    ) -> Option<Operation> {
        let id = LeaseId(request.id);
        let header = local.header(state);
        let renewed_secs = match state.leases_mut().renew(id, local.now) {
            Ok(ttl) => {
                metrics().debugging_lease_renewed_total.inc();
                if !state.leases().has_checkpoint(id) {
                    outbox.reply(reply_to, Ok(renewed(id, header, ttl)));
                    return None;
                }
                Some(ttl)
            }
            Err(LeaseError::Expired(_)) => None,
            Err(LeaseError::NotPrimary) => {
                outbox.reply(reply_to, Err(Error::NotPrimary));
                return None;
            }
            Err(_) => {
                let ttl = if mutant::is_on(Mutant::RenewedAfterEnd) { 5 } else { 0 };
                outbox.reply(reply_to, Ok(renewed(id, header, ttl)));
                return None;
            }
        };
        self.renewals.push(Renewal { id, reply_to, header, renewed_secs, deadline: local.deadline() });
        let cleared = || vec![LeaseCheckpoint { id: id.0, remaining_ttl: 0 }];
        renewed_secs.map(|_| LeaseCheckpointRequest { checkpoints: cleared() }.into())
    }

    /// Leases were revoked or have lost their checkpoints: answers the renewals that waited for that. Visits all
    /// waiting renewals, so it is called once for all entries of a turn.
    pub(super) fn answer(&mut self, leases: &Leases, outbox: &mut Outbox) {
        for renewal in std::mem::take(&mut self.renewals) {
            match renewal.outcome(leases) {
                Some(ttl) => renewal.answer(ttl, outbox),
                None => self.renewals.push(renewal),
            }
        }
    }

    /// This member is no longer the leader. The entries that renewals wait for may be lost, so their callers must ask
    /// the next leader, which has restarted all leases.
    pub(super) fn demoted(&mut self, outbox: &mut Outbox) {
        for renewal in self.renewals.drain(..) {
            outbox.reply(renewal.reply_to, Err(Error::NotPrimary));
        }
    }

    /// Refuses renewals that have waited too long for their entry.
    pub(super) fn expire(&mut self, now: Moment, outbox: &mut Outbox) {
        let late = self.renewals.partition_point(|renewal| renewal.deadline <= now);
        for renewal in self.renewals.drain(..late) {
            outbox.reply(renewal.reply_to, Err(Error::Timeout));
        }
    }
}

/// The remaining time of a lease.
///
/// # Errors
/// `NotPrimary` on a follower.
pub(super) fn time_to_live(
    request: &LeaseTimeToLiveRequest,
    state: &State,
    local: &Local,
) -> Result<Reply, Error> {
    let id = LeaseId(request.id);
    let header = Some(local.header(state));
    let leases = state.leases();
    let reply = match leases.time_to_live(id, local.now) {
        Ok(left) => LeaseTimeToLiveResponse {
            header,
            id: id.0,
            ttl: left.remaining_secs,
            granted_ttl: left.granted_secs,
            keys: if request.keys {
                leases.keys(id).map(|key| bytes::Bytes::copy_from_slice(key)).collect()
            } else {
                Vec::new()
            },
        },
        Err(LeaseError::NotFound(_)) => {
            LeaseTimeToLiveResponse { header, id: id.0, ttl: -1, ..Default::default() }
        }
        Err(LeaseError::NotPrimary) => return Err(Error::NotPrimary),
        Err(other) => return Err(Rejection::Lease(other).into()),
    };
    Ok(Reply::LeaseTimeToLive(reply))
}

/// All leases.
pub(super) fn list(state: &State, local: &Local) -> Reply {
    let leases = state.leases().list().into_iter().map(|id| LeaseStatus { id: id.0 }).collect();
    Reply::LeaseLeases(LeaseLeasesResponse { header: Some(local.header(state)), leases })
}
