//! The kinds of faults that the simulator can cause.

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultKind {
    /// A machine loses power now.
    PowerLoss,
    /// A machine loses power during one of its next I/Os.
    PowerLossAtIo,
    /// All machines lose power at once.
    Blackout,
    /// A member is killed, but its machine keeps running.
    Kill,
    /// A member is shut down gracefully.
    Stop,
    /// A machine is paused for a while.
    Pause,
    /// Two groups are disconnected from each other.
    Partition,
    /// One member is disconnected from all others.
    Isolation,
    /// The connection between two members works in only one direction.
    OneWay,
    /// Each member is only connected to its neighbours.
    Ring,
    /// A partition that appears and disappears repeatedly.
    Flapping,
    /// Some connections lose many messages.
    Loss,
    /// Appends to one member are delayed for a while; other messages are not.
    StuckAppends,
    /// The disk of the log, of the database, or of both finishes no operation for a while.
    DiskStall,
    /// One of the next writes fails.
    WriteFails,
    /// A sync fails, and the data is never made durable.
    SyncFails,
    /// The next database that is sent is damaged in transit.
    DamagedDatabase,
    /// For a while, each new leader is lost soon after its election.
    Hunt,
    /// For a while, one member's process dies soon after each start, and messages to it may be late.
    CrashLoop,
    /// One stored bit changes.
    BitRot,
    /// One stored sector is replaced by zeros.
    ZeroedSector,
    /// Two sectors of a file are swapped.
    SwappedSectors,
    /// A write reports success, but stores nothing.
    LostWrite,
    /// A write goes to a position a few sectors too far.
    MisdirectedWrite,
    /// The disk of a machine is replaced.
    LostDisk,
    /// Another process fills a disk for a while.
    FullDisk,
    /// A read fails or returns a wrong bit, once.
    BadRead,
    /// A wall clock jumps forward or back.
    ClockJump,
    /// A clock changes its speed.
    Drift,
    /// Members are told that a peer refuses connections, although it is running.
    FalseEvidence,
    /// Forwarded proposals are delayed, and the leader changes meanwhile.
    LateProposals,
    /// A disk is slow for a while, and may lose power in that time.
    SlowDisk,
}

impl FaultKind {
    /// All kinds.
    pub const ALL: [FaultKind; 32] = [
        FaultKind::PowerLoss,
        FaultKind::PowerLossAtIo,
        FaultKind::Blackout,
        FaultKind::Kill,
        FaultKind::Stop,
        FaultKind::Pause,
        FaultKind::Partition,
        FaultKind::Isolation,
        FaultKind::OneWay,
        FaultKind::Ring,
        FaultKind::Flapping,
        FaultKind::Loss,
        FaultKind::StuckAppends,
        FaultKind::DiskStall,
        FaultKind::WriteFails,
        FaultKind::SyncFails,
        FaultKind::DamagedDatabase,
        FaultKind::Hunt,
        FaultKind::CrashLoop,
        FaultKind::BitRot,
        FaultKind::ZeroedSector,
        FaultKind::SwappedSectors,
        FaultKind::LostWrite,
        FaultKind::MisdirectedWrite,
        FaultKind::LostDisk,
        FaultKind::FullDisk,
        FaultKind::BadRead,
        FaultKind::ClockJump,
        FaultKind::Drift,
        FaultKind::FalseEvidence,
        FaultKind::LateProposals,
        FaultKind::SlowDisk,
    ];

    /// Whether this fault makes sense in a cluster with this number of members.
    pub(crate) fn fits(self, members: usize) -> bool {
        match self {
            FaultKind::Partition
            | FaultKind::Isolation
            | FaultKind::OneWay
            | FaultKind::Flapping
            | FaultKind::Loss
            | FaultKind::StuckAppends
            | FaultKind::DamagedDatabase
            | FaultKind::Hunt
            | FaultKind::FalseEvidence
            | FaultKind::LateProposals
            | FaultKind::CrashLoop => members > 1,
            FaultKind::LostDisk | FaultKind::LostWrite | FaultKind::MisdirectedWrite => members > 2,
            FaultKind::Ring => members > 3,
            _ => true,
        }
    }

    /// Whether it terminates members immediately.
    pub(crate) fn ends_members(self) -> bool {
        matches!(
            self,
            FaultKind::PowerLoss
                | FaultKind::PowerLossAtIo
                | FaultKind::Blackout
                | FaultKind::Kill
                | FaultKind::Stop
        )
    }

    /// Whether this fault takes effect as soon as it is chosen. Other faults are counted only when they actually occur,
    /// which may be never: the disk might not be used again, no database might be sent, or too few members might be
    /// healthy.
    pub(crate) fn happens_at_once(self) -> bool {
        !matches!(
            self,
            FaultKind::PowerLossAtIo
                | FaultKind::WriteFails
                | FaultKind::SyncFails
                | FaultKind::DamagedDatabase
                | FaultKind::BitRot
                | FaultKind::ZeroedSector
                | FaultKind::SwappedSectors
                | FaultKind::LostWrite
                | FaultKind::MisdirectedWrite
                | FaultKind::LostDisk
                | FaultKind::BadRead
        )
    }

    /// Whether it affects connections, or all members.
    pub(crate) fn is_of_network(self) -> bool {
        matches!(
            self,
            FaultKind::Blackout
                | FaultKind::Partition
                | FaultKind::Isolation
                | FaultKind::OneWay
                | FaultKind::Ring
                | FaultKind::Flapping
                | FaultKind::Loss
                | FaultKind::StuckAppends
                | FaultKind::FalseEvidence
                | FaultKind::LateProposals
                | FaultKind::Hunt
        )
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            FaultKind::PowerLoss => "power loss",
            FaultKind::PowerLossAtIo => "power loss at an I/O",
            FaultKind::Blackout => "power loss of all",
            FaultKind::Kill => "kill",
            FaultKind::Stop => "graceful stop",
            FaultKind::Pause => "pause",
            FaultKind::Partition => "partition",
            FaultKind::Isolation => "isolation",
            FaultKind::OneWay => "one-way cut",
            FaultKind::Ring => "ring",
            FaultKind::Flapping => "flapping partition",
            FaultKind::Loss => "lossy ways",
            FaultKind::StuckAppends => "stuck appends",
            FaultKind::DiskStall => "disk stall",
            FaultKind::WriteFails => "failed write",
            FaultKind::SyncFails => "failed sync",
            FaultKind::DamagedDatabase => "damaged database",
            FaultKind::Hunt => "hunt for leaders",
            FaultKind::CrashLoop => "crash loop",
            FaultKind::BitRot => "bit rot",
            FaultKind::ZeroedSector => "zeroed sector",
            FaultKind::SwappedSectors => "swapped sectors",
            FaultKind::LostWrite => "lost write",
            FaultKind::MisdirectedWrite => "misdirected write",
            FaultKind::LostDisk => "lost disk",
            FaultKind::FullDisk => "full disk",
            FaultKind::BadRead => "bad read",
            FaultKind::ClockJump => "wall clock jump",
            FaultKind::Drift => "change of clock pace",
            FaultKind::FalseEvidence => "false evidence",
            FaultKind::LateProposals => "late proposals",
            FaultKind::SlowDisk => "slow disk",
        }
    }
}
