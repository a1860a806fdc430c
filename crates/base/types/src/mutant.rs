//! Known bugs that can be enabled to verify that the simulator finds them (tests/sim/README.md).
//!
//! Without the feature `mutants`, which only the simulator uses, [`is_on`] is a constant, and the compiler
//! removes all mutants.

#[cfg(feature = "mutants")]
use std::sync::atomic::{AtomicU8, Ordering};

/// A bug of a real system, reduced to its cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Mutant {
    /// A batch is reported as durable without a sync (etcd #14370).
    AckBeforeSync = 1,
    /// Every second batch stores the consistent index separately from its effects (etcd #13766, #14685).
    IndexApart,
    /// After a restart, the revision is taken from the newest remaining row (etcd #17780).
    RevisionFromRows,
    /// Watchers that are behind receive progress replies (etcd #15220).
    EarlyProgress,
    /// A watcher whose history is compacted skips the compacted revisions without an error (etcd #17529).
    SkipCompacted,
    /// A tombstone at the compacted revision is deleted with the rows below it (etcd #18089).
    TombstoneGone,
    /// A retried read index request reuses its id (etcd #20418).
    ReadNameReused,
    /// Watchers are not updated after an installed snapshot (etcd #9086).
    WatchersForgotten,
    /// A write that contains only a hard state is not synced, so a member may vote twice (a classic bug in raft
    /// implementations).
    VoteNotSynced,
    /// A new leader does not extend leases (similar to etcd #16822).
    LeaseNotExtended,
    /// A transaction is executed without being checked, and ends at the first error (etcd #18799).
    HalfTxn,
    /// A leader commits entries of earlier terms by counting replicas only (figure 8 of the raft paper).
    OldTermCommitted,
    /// A member that has lost its disk returns with its old id.
    LostDiskRejoins,
    /// The ids of read index requests repeat after a restart (an early bug in Mainstay).
    ReadNamesAgain,
    /// After a restart, the auth revision is reset (etcd #11651).
    AuthRevisionLost,
    /// The permissions of users are not computed after a restart or an installed snapshot (etcd #14571).
    GrantsForgotten,
    /// A revoked lease is renewed (etcd #20615).
    RenewedAfterEnd,
    /// A former leader still lets leases expire (etcd #16822, #15247).
    DemotedExpires,
    /// The database writes its meta page before the other pages are durable (similar to etcd #14211).
    MetaBeforePages,
    /// Any damage at the end of the log is treated as a torn write.
    TailTruncated,
    /// The checksums of pages are not compared.
    SumsIgnored,
    /// After a restart, leases have no keys (similar to etcd #11651).
    LeaseKeysForgotten,
    /// A key that is written without its lease stays attached to that lease.
    LeaseNotDetached,
    /// A watcher that was behind receives the last event again (etcd #17247).
    EventTwice,
    /// Watchers receive old events again after an installed snapshot (etcd #15271).
    TimeTravel,
    /// Watchers with a future start revision receive earlier events after an installed snapshot (etcd #20221).
    FutureWatchNow,
    /// A vote does not depend on the candidate's log (raft paper, 5.4.1).
    VoteForStaleLog,
    /// A member votes for several candidates in a term (raft paper, 5.2).
    VoteTwice,
    /// A leader answers reads without confirming its leadership (similar to etcd #21417).
    ReadWithoutQuorum,
    /// A leader answers reads before it knows all committed entries (raft paper, 8).
    ReadBeforeOwnTerm,
    /// Heartbeats contain the leader's commit index, and followers commit up to it without comparing their
    /// logs (raft paper, 5.3).
    CommitBeyondMatch,
    /// A write fails if the disk is full (etcd stops).
    FullDiskStops,
    /// A failed sync is retried, and the retry's success is trusted.
    SyncAgain,
    /// A proposal that was forwarded in an earlier term is accepted, although its sender proposes it again.
    LateProposalTaken,
    /// A write is proposed again as soon as there is a new leader, whose log may already contain the write.
    RepeatedTooEarly,
    /// A write is proposed again although an installed snapshot may contain it.
    RepeatedAfterSnapshot,
    /// A write is proposed again although the old leader may still forward it to the new leader.
    RepeatedUnbound,
    /// A write that may still be applied is refused as if it had not been proposed.
    RefusedButProposed,
    /// A leader renews leases without confirming its leadership, so a new leader may expire them before the renewed TTL
    /// is over.
    RenewalUnconfirmed,
    /// Followers wait for an election timeout although the leader's process has exited.
    EvidenceIgnored,
    /// A follower grants every pre-vote, so a single member that wrongly suspects the leader deposes it.
    EvidenceDeposes,
    /// Applied entries are committed to the database before they are durable in the local WAL.
    DatabaseBeforeLog,
    /// A renewal at a new leader removes the extra election timeout that covers the renewals of the old leader.
    RenewalShortens,
    /// A new leader starts the leases at the first entry of an earlier term, before it has applied later revocations.
    LeasesStartEarly,
    /// The ids of proposals depend on the wall clock alone, so they repeat after it is set back.
    ProposalIdsAgain,
    /// A write is refused for lack of memory after it was queued for the log.
    OverloadedButProposed,
    /// An applied write is refused because the rows of its reply are no longer available.
    AppliedButRefused,
    /// A list that is not read keeps compactions from freeing space.
    ReaderHoldsCompaction,
    /// Replies that are not read keep their pages until the database is full.
    ReaderHoldsPages,
    /// A start keeps all entries since the last snapshot record in memory.
    WholeLogAtStart,
    /// A leader hands over again and again to a member that reaches no quorum.
    HandOverToCutOff,
    /// A member that catches up counts the missed writes as a burst, and refuses further ones.
    BacklogCountsAsRate,
    /// A member without a leader refuses writes whose clients would wait for one.
    RefusedEarly,
    /// A write is proposed although its client has left.
    AbandonedProposed,
    /// A leader accepts a proposal that its receipt has already declared lost.
    ClosedProposalTaken,
    /// A write is proposed again before the entries that the leader's receipt names are applied.
    ReceiptTooEarly,
    /// Leases expire only while the leader reaches all members.
    ExpiryAwaitsAll,
    /// A member that has no identity of its founding makes one up without asking the others.
    FoundingOfOwn,
    /// A leader that reads its log for the receiver of a database skips the payload of one entry too many.
    BacklogWithoutPayload,
}

impl Mutant {
    /// All mutants.
    pub const ALL: [Mutant; 59] = [
        Mutant::AckBeforeSync,
        Mutant::IndexApart,
        Mutant::RevisionFromRows,
        Mutant::EarlyProgress,
        Mutant::SkipCompacted,
        Mutant::TombstoneGone,
        Mutant::ReadNameReused,
        Mutant::WatchersForgotten,
        Mutant::VoteNotSynced,
        Mutant::LeaseNotExtended,
        Mutant::HalfTxn,
        Mutant::OldTermCommitted,
        Mutant::LostDiskRejoins,
        Mutant::ReadNamesAgain,
        Mutant::AuthRevisionLost,
        Mutant::GrantsForgotten,
        Mutant::RenewedAfterEnd,
        Mutant::DemotedExpires,
        Mutant::MetaBeforePages,
        Mutant::TailTruncated,
        Mutant::SumsIgnored,
        Mutant::LeaseKeysForgotten,
        Mutant::LeaseNotDetached,
        Mutant::EventTwice,
        Mutant::TimeTravel,
        Mutant::FutureWatchNow,
        Mutant::VoteForStaleLog,
        Mutant::VoteTwice,
        Mutant::ReadWithoutQuorum,
        Mutant::ReadBeforeOwnTerm,
        Mutant::CommitBeyondMatch,
        Mutant::FullDiskStops,
        Mutant::SyncAgain,
        Mutant::LateProposalTaken,
        Mutant::RepeatedTooEarly,
        Mutant::RepeatedAfterSnapshot,
        Mutant::RepeatedUnbound,
        Mutant::RefusedButProposed,
        Mutant::RenewalUnconfirmed,
        Mutant::EvidenceIgnored,
        Mutant::EvidenceDeposes,
        Mutant::DatabaseBeforeLog,
        Mutant::RenewalShortens,
        Mutant::LeasesStartEarly,
        Mutant::ProposalIdsAgain,
        Mutant::OverloadedButProposed,
        Mutant::AppliedButRefused,
        Mutant::ReaderHoldsCompaction,
        Mutant::ReaderHoldsPages,
        Mutant::WholeLogAtStart,
        Mutant::HandOverToCutOff,
        Mutant::BacklogCountsAsRate,
        Mutant::RefusedEarly,
        Mutant::AbandonedProposed,
        Mutant::ClosedProposalTaken,
        Mutant::ReceiptTooEarly,
        Mutant::ExpiryAwaitsAll,
        Mutant::FoundingOfOwn,
        Mutant::BacklogWithoutPayload,
    ];
}

#[cfg(feature = "mutants")]
static ON: AtomicU8 = AtomicU8::new(0);

/// Enables this mutant, or none, for the whole process.
#[cfg(feature = "mutants")]
pub fn choose(mutant: Option<Mutant>) {
    ON.store(mutant.map_or(0, |mutant| mutant as u8), Ordering::Relaxed);
}

/// Whether this mutant is enabled.
#[cfg(feature = "mutants")]
pub fn is_on(mutant: Mutant) -> bool {
    ON.load(Ordering::Relaxed) == mutant as u8
}

/// Always `false`.
#[cfg(not(feature = "mutants"))]
pub const fn is_on(_: Mutant) -> bool {
    false
}
