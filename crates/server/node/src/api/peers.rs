//! The interface to the other members. `peer` implements it with network connections, and the simulator implements it
//! in memory.

use std::{
    fmt,
    sync::Arc,
    time::{Duration, Instant},
};

use consensus::Message;
use types::MemberId;

use crate::{api::SnapshotImage, founding_id::FoundingClaim, log_samples::LogSamples, standing::Standing};

/// Another member and its addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerAddress {
    /// Its id.
    pub id: MemberId,
    /// Its peer URLs, which are equivalent.
    pub urls: Vec<String>,
}

/// Sends messages to the other members. No method blocks. Raft resends lost messages.
///
/// Input from the network goes to [`NodeHandle::peer_input`](crate::NodeHandle::peer_input).
pub trait Peers: Send {
    /// Sends messages; those for the same receiver keep their order. Messages beyond the limit of a queue are
    /// dropped, counted, and reported as unreachable.
    fn send(&mut self, messages: Vec<Message>);

    /// Sends a [`Snapshot`](consensus::MessageKind::Snapshot) message with its file. The result is always
    /// reported, exactly once.
    fn send_snapshot(&mut self, message: Message, file: SnapshotImage);

    /// Sets the other members of the current configuration. Connections to members that are no longer listed
    /// are closed.
    fn set_peers(&mut self, others: Vec<PeerAddress>);

    /// Sets all members that were ever removed. They are told that they were removed, and their messages are ignored.
    fn set_removed(&mut self, _ids: Vec<MemberId>) {}

    /// The time since which that member has been reachable; `None` while it is not.
    fn active_since(&self, id: MemberId) -> Option<Instant>;

    /// Tells the other members of this one's founding. From now on, nothing is exchanged with those of another.
    fn claim_founding(&self, _claim: FoundingClaim) {}

    /// Tells the other members what this one has committed. Nothing is exchanged with those that have committed something else.
    fn claim_log(&self, _samples: &LogSamples) {}

    /// What another member has said about its founding within the last eight seconds, while it was connected.
    fn founding(&self, _id: MemberId) -> Option<FoundingClaim> {
        None
    }

    /// Whether that member reported, in its last answer, that it follows the rules of fast failover: it accepts
    /// proposals that are bound to a term, and renews leases only while a quorum confirms its leadership.
    fn fails_over(&self, _id: MemberId) -> bool {
        false
    }

    /// The shortest recent round trip to that member; `None` until it is measured. It stays while the member is down.
    fn round_trip(&self, _id: MemberId) -> Option<Duration> {
        None
    }

    /// Makes this member's standing known to the others, in place of the previous one.
    fn announce(&self, _standing: Standing) {}

    /// The standing that a member, which may be this one, has last announced. `None` for etcd and earlier releases.
    fn standing(&self, _id: MemberId) -> Option<Standing> {
        None
    }

    /// The server version `X.Y.Z` that the member last reported; `None` while it cannot be reached. The
    /// leader derives the cluster version from the lowest one (contract/semantics.md 8.14).
    fn server_version(&self, _id: MemberId) -> Option<String> {
        None
    }
}

/// Input from the network.
#[derive(Clone, Debug, PartialEq)]
pub enum PeerInput {
    /// Messages for this member, in the order of their arrival.
    Messages(Vec<Message>),
    /// Like `Messages`, from a connection that waits for them to be processed. The `BatchPermit` is dropped afterwards.
    Batch(Vec<Message>, BatchPermit),
    /// A message for that member was dropped or could not be delivered.
    Unreachable(MemberId),
    /// That member's connections have closed, and new connections are refused. Its process has probably exited, but
    /// a firewall or proxy can have the same effect.
    Refused(MemberId),
    /// That member leads another founding of the cluster, and counts this one among its members. Its messages are refused.
    ForeignLeader(MemberId),
    /// A snapshot is arriving, and has this many bytes so far. Repeated every second.
    Receiving(u64),
    /// The transfer of a snapshot has ended.
    SnapshotSent {
        /// The receiver.
        to: MemberId,
        /// Whether the receiver has the complete snapshot.
        delivered: bool,
    },
}

/// Notifies its creator when the last clone is dropped. The queue to the core is unbounded, so a transport passes
/// on the next batch of a connection only after the previous batch's turn was dropped.
#[derive(Clone)]
pub struct BatchPermit(Arc<OnDrop<dyn Fn() + Send + Sync>>);

struct OnDrop<F: Fn() + ?Sized>(F);

impl BatchPermit {
    /// A turn that calls `come` when it is dropped. `come` must not block.
    pub fn new(come: impl Fn() + Send + Sync + 'static) -> BatchPermit {
        BatchPermit(Arc::new(OnDrop(come)))
    }
}

impl<F: Fn() + ?Sized> Drop for OnDrop<F> {
    fn drop(&mut self) {
        (self.0)();
    }
}

impl fmt::Debug for BatchPermit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Turn")
    }
}

impl PartialEq for BatchPermit {
    fn eq(&self, other: &BatchPermit) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

/// The transport of a cluster of one, which has no other members.
#[derive(Clone, Copy, Debug, Default)]
pub struct Alone;

impl Peers for Alone {
    fn send(&mut self, _: Vec<Message>) {}

    fn send_snapshot(&mut self, _: Message, _: SnapshotImage) {}

    fn set_peers(&mut self, _: Vec<PeerAddress>) {}

    fn active_since(&self, _: MemberId) -> Option<Instant> {
        None
    }
}
