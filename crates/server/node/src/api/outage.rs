//! Whether a member can serve, for other threads.

use super::Signal;

/// Why a member cannot serve writes and linearizable reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Outage {
    /// It has had no leader for longer than an election takes.
    #[error("it has no leader")]
    NoLeader,
    /// The disk of its log or of its database finishes no write. The member still serves what it can from memory.
    #[error("its disk is stalled")]
    StalledDisk,
}

/// The current outage of a member; `None` while it can serve.
pub type Outages = Signal<Option<Outage>>;
