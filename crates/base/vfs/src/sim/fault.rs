//! Faults and crashes that tests can choose.

use std::path::PathBuf;

/// A fault, scheduled with [`SimDisk::fail_at`](super::SimDisk::fail_at). Each occurs once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The power is lost. If this call is a write or a directory change, it may survive the crash. If it is a sync, it
    /// has no effect. This call and all later ones fail with "power lost".
    Crash,
    /// A modifying call has no effect and fails with `EIO`. A sync fails as with `SyncFails`.
    Eio,
    /// A modifying call fails with `ENOSPC`. A write stores its first half.
    Enospc,
    /// The next sync fails with `EIO`. Later syncs never make its data durable, although it stays readable,
    /// as in Linux file systems.
    SyncFails,
    /// The next write stores one flipped bit. Its position counts from the start of the written data, modulo the data's
    /// length.
    BitFlip {
        /// The position of the bit.
        bit: u64,
    },
    /// The next write reports success but stores nothing.
    LostWrite,
    /// The next write is stored `forward` bytes too far.
    MisdirectedWrite {
        /// The distance in bytes.
        forward: u64,
    },
    /// The next read returns at most this many bytes. 0 looks like the end of the file.
    ShortRead {
        /// The maximum number of bytes.
        bytes: usize,
    },
    /// The next read fails with `EIO`.
    ReadEio,
    /// The next read returns one flipped bit. Its position counts from the start of the read data, modulo the data's
    /// length.
    ReadBitFlip {
        /// The position of the bit.
        bit: u64,
    },
}

/// The kinds of calls that faults distinguish.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Call {
    Read,
    Write,
    Sync,
    /// Changes of names and lengths.
    Other,
}

impl Fault {
    /// Whether this fault can occur in a call of this kind.
    pub(super) fn applies_to(self, call: Call) -> bool {
        match self {
            Fault::Crash | Fault::Eio | Fault::Enospc => call != Call::Read,
            Fault::SyncFails => call == Call::Sync,
            Fault::BitFlip { .. } | Fault::LostWrite | Fault::MisdirectedWrite { .. } => call == Call::Write,
            Fault::ShortRead { .. } | Fault::ReadEio | Fault::ReadBitFlip { .. } => call == Call::Read,
        }
    }
}

/// What happens to a change that was not durable at a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It is lost.
    Lost,
    /// It is kept.
    Kept,
    /// A write is torn: a random generator with this seed decides which 512-byte sectors are kept, and whether the file
    /// grows even though the data is lost. A change of names or length is kept if the seed is odd, and lost if it is
    /// even.
    Torn {
        /// The seed of the generator.
        seed: u64,
    },
}

/// Decides the [`Fate`] of all changes that are not durable at a power loss.
#[derive(Clone, Debug)]
pub enum CrashPlan {
    /// Only synced changes survive.
    LoseUnsynced,
    /// Everything survives.
    KeepUnsynced,
    /// Everything survives, but the last write is torn.
    TearLast {
        /// The seed for tearing it.
        seed: u64,
    },
    /// Each change is randomly lost, kept or torn.
    Seeded {
        /// The seed for these choices.
        seed: u64,
    },
    /// The fate of each change, by its position in [`SimDisk::unsynced`](super::SimDisk::unsynced). Changes beyond the
    /// end of the list are lost.
    Each(Vec<Fate>),
}

/// A change that is not durable yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unsynced {
    /// A write to a file.
    Write {
        /// A current name of the file; `None` if it was deleted.
        path: Option<PathBuf>,
        /// The position.
        offset: u64,
        /// The number of bytes.
        len: u64,
    },
    /// A change of a file's length.
    SetLen {
        /// A current name of the file; `None` if it was deleted.
        path: Option<PathBuf>,
        /// The new length.
        len: u64,
    },
    /// A created, deleted or renamed name in a directory.
    Name {
        /// The new name, or the deleted one.
        name: String,
    },
}

impl CrashPlan {
    /// The fate of each change in the `unsynced` list.
    pub(super) fn fates(&self, unsynced: &[Unsynced]) -> Vec<Fate> {
        let last_write = unsynced.iter().rposition(|u| matches!(u, Unsynced::Write { .. }));
        let mut random = Random::new(match self {
            CrashPlan::Seeded { seed } => *seed,
            _ => 0,
        });
        let fate = |position| match self {
            CrashPlan::LoseUnsynced => Fate::Lost,
            CrashPlan::KeepUnsynced => Fate::Kept,
            CrashPlan::TearLast { seed } if Some(position) == last_write => Fate::Torn { seed: *seed },
            CrashPlan::TearLast { .. } => Fate::Kept,
            CrashPlan::Seeded { .. } => match random.next() % 3 {
                0 => Fate::Lost,
                1 => Fate::Kept,
                _ => Fate::Torn { seed: random.next() },
            },
            CrashPlan::Each(fates) => fates.get(position).copied().unwrap_or(Fate::Lost),
        };
        (0..unsynced.len()).map(fate).collect()
    }
}

/// SplitMix64: small, sufficient for these choices, and the same on all platforms.
pub(super) struct Random(u64);

impl Random {
    pub(super) fn new(seed: u64) -> Random {
        Random(seed)
    }

    pub(super) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
}
