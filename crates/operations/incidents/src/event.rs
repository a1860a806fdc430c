//! The events. Their names in JSON are part of the file's format.

use serde::{Deserialize, Serialize};
use types::MemberId;

/// Something that a member has seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// When it began, by that member's wall clock, in milliseconds since 1970.
    pub unix_ms: u64,
    /// How long it has lasted so far.
    pub millis: u64,
    /// The member that the event is about.
    #[serde(with = "hex")]
    pub member: MemberId,
    /// The kind of event.
    pub kind: EventKind,
    /// The number of calls or leases, or of the events in a sum.
    pub count: u64,
    /// Whether it stands for all older events of its kind, of which only the number and the period are known.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_sum: bool,
}

impl Event {
    /// An event that ends, or still goes on, at `now_ms`.
    pub fn until(now_ms: u64, millis: u64, member: MemberId, kind: EventKind) -> Event {
        Event { unix_ms: now_ms.saturating_sub(millis), millis, member, kind, count: 1, is_sum: false }
    }

    /// The last time at which it was seen.
    pub fn end_ms(&self) -> u64 {
        self.unix_ms.saturating_add(self.millis)
    }
}

/// The kinds of events. "It" is the member that the event is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EventKind {
    /// It has become the leader.
    Elected {
        /// Its term.
        term: u64,
        /// The previous leader, if this member knew of one.
        #[serde(with = "hex::optional")]
        previous: Option<MemberId>,
        /// Why that leader was replaced, if this member knows.
        cause: Option<Cause>,
    },
    /// It has stepped down without a successor.
    SteppedDown(Cause),
    /// Its disk has become slow. It stays so until [`EventKind::DiskRecovered`].
    SlowDisk {
        /// The longest write so far.
        longest_ms: u64,
    },
    /// Its disk has had no slow write for a while.
    DiskRecovered,
    /// Its log has waited for the disk nearly without a break.
    DiskWait {
        /// The longest write.
        longest_ms: u64,
    },
    /// This member has lost its connections to it, because of `ProcessEnded` or `Silent`.
    Down(Cause),
    /// This member is connected to it again.
    Back,
    /// This member has expected messages from it, and got none.
    Unheard {
        /// Whether this member was the leader, which every member must answer.
        by_leader: bool,
    },
    /// It tells its clients that it cannot serve, because of `NoLeader` or `SlowDisk`.
    CannotServe(Cause),
    /// It serves again.
    Serves,
    /// Its core has not run: the process was frozen or starved, or one turn took that long.
    Paused,
    /// Its core has applied the log after a start, and could not answer yet.
    Starting,
    /// It has stopped in good order. The event lasts until its next start.
    Stopped,
    /// It has stopped in good order, and another program, such as etcd, has used its directory before its next start.
    Unrecorded,
    /// It has started, and its previous run had not stopped in good order.
    Crashed {
        /// How long before this start that run is known to have been alive.
        alive_ms_ago: u64,
    },
    /// It was removed from the cluster.
    Removed,
    /// It receives a database from the leader.
    Receives {
        /// How much has arrived; 0 if that was not counted.
        bytes: u64,
    },
    /// The alarm `NOSPACE` is active.
    Full,
    /// Its disk is so full that it refuses writes.
    DiskFull,
    /// It has failed calls of clients, or answered them late.
    Calls {
        /// Whether they were writes.
        writes: bool,
        /// What happened to them.
        failure: Failure,
    },
    /// As the leader, it has found leases expired that had keys of clients.
    Expired {
        /// The id of the first.
        lease: i64,
        /// How long before that one was last renewed; `None` if not since this member became the leader.
        renewed_ms_ago: Option<u64>,
    },
}

/// What happened to a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Failure {
    /// The member had no leader, or its own timeout passed.
    Unavailable,
    /// The client's deadline passed, or it cancelled the call.
    Abandoned,
    /// The database was full, or a limit was reached.
    Refused,
    /// It took more than a second, with whatever result.
    Slow,
}

/// Why a leader was replaced, or a member is down or cannot serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// Its connections have closed, and it refuses new connections.
    ProcessEnded,
    /// Nothing was heard from it.
    Silent,
    /// It has not heard from a majority.
    LostQuorum,
    /// It has had no leader for longer than an election takes.
    NoLeader,
    /// It was removed from the cluster.
    Removed,
    /// It has handed over because it is stopping.
    Stopping,
    /// Its disk is slow.
    SlowDisk,
    /// It has handed over, because a client has called `MoveLeader`.
    Asked,
    /// It has handed over to a member with a higher priority, or nearer to a quorum.
    Preferred,
    /// It has handed over, and has not said why. etcd members never give a reason.
    HandedOver,
}

impl Cause {
    /// Whether a leader that is replaced for this reason had no fault.
    pub fn is_planned(self) -> bool {
        matches!(self, Cause::Stopping | Cause::Asked | Cause::Preferred | Cause::HandedOver | Cause::Removed)
    }
}

/// Ids in the form that logs and commands print.
pub(crate) mod hex {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};
    use types::MemberId;

    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde requires this signature")]
    pub(crate) fn serialize<S: Serializer>(id: &MemberId, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(id)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<MemberId, D::Error> {
        u64::from_str_radix(&String::deserialize(from)?, 16).map(MemberId).map_err(Error::custom)
    }

    /// No member is written as 0.
    pub(crate) mod optional {
        use super::{Deserializer, MemberId, Serializer};

        #[expect(clippy::ref_option, reason = "serde requires this signature")]
        pub(crate) fn serialize<S: Serializer>(id: &Option<MemberId>, to: S) -> Result<S::Ok, S::Error> {
            super::serialize(&id.unwrap_or_default(), to)
        }

        pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<MemberId>, D::Error> {
            super::deserialize(from).map(|id| Some(id).filter(|id| id.0 != 0))
        }
    }
}
