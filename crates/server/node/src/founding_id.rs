//! The identity of a cluster's founding, and its file (`docs/format/founding.md`).
//!
//! The ids of a cluster and its members follow from the flags. So members that have lost their directories create a
//! cluster with the same ids, whose log has the same indexes and terms. Only this identity tells the two apart.

use std::{
    fmt, io,
    num::{NonZeroU32, NonZeroU64},
    path::{Path, PathBuf},
};

use state::State;
use telemetry::log;
use vfs::{Disk, OpenMode};
use wal::Metadata;

use crate::fingerprint::fingerprint;

/// The name of the file in `member/mainstay`.
pub(crate) const FILE_NAME: &str = "founding";
/// Far more than a valid file has.
const FILE_BYTES_MAX: u64 = 256;
/// The bits of an identity that hold its origin.
const ORIGIN_BITS: u64 = (1 << 24) - 1;

/// See the module.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FoundingId(pub NonZeroU64);

/// The data with which a cluster began. It is in no log entry, and a restore writes the same first entries as a first
/// start, so raft cannot tell the two apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// No keys, leases or users.
    Empty,
    /// Those of a snapshot or a backup, with a fingerprint of the restored state.
    Restored(NonZeroU32),
}

impl Origin {
    /// The origin of a cluster that begins with this state.
    fn of(state: &State) -> Origin {
        let revisions = [state.store().revision().cast_unsigned(), state.auth().revision()];
        let counts = [state.store().key_count(), state.leases().len() as u64];
        if revisions.iter().all(|revision| *revision <= 1) && state.leases().is_empty() {
            return Origin::Empty;
        }
        let numbers = [revisions, counts].map(|pair| pair.map(u64::to_le_bytes));
        Origin::in_bits(fingerprint(numbers.as_flattened().as_flattened()) % ORIGIN_BITS + 1)
    }

    fn in_bits(bits: u64) -> Origin {
        NonZeroU32::new((bits & ORIGIN_BITS) as u32).map_or(Origin::Empty, Origin::Restored)
    }

    fn bits(self) -> u64 {
        match self {
            Origin::Empty => 0,
            Origin::Restored(mark) => mark.get().into(),
        }
    }
}

/// What a member says about its founding. etcd and earlier releases say nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FoundingClaim {
    /// It has not yet applied the entry from which a new cluster takes its identity. A member with an empty log has no
    /// origin yet, unless it has seen a restored member.
    Pending(Option<Origin>),
    /// It is past that entry, and has no identity.
    Missing,
    /// It has this one.
    Known(FoundingId),
}

impl FoundingId {
    /// The identity that follows from these random bytes. Its lowest bits are the origin.
    pub(crate) fn of(random: &[u8], origin: Origin) -> FoundingId {
        // The hash's high bits hardly depend on its last bytes, so the low ones are kept.
        let bits = (fingerprint(random) << ORIGIN_BITS.count_ones()).max(ORIGIN_BITS + 1) | origin.bits();
        FoundingId(NonZeroU64::new(bits).expect("a higher bit is set"))
    }

    /// The content of the file. The check covers the member, so the file means nothing in another directory.
    pub(crate) fn file_text(self, owner: Metadata) -> String {
        let check = fingerprint(format!("{} {} {self}", owner.cluster_id, owner.node_id).as_bytes());
        format!("{self} {check:016x}\n")
    }

    /// The stored identity. A member whose file is unreadable has none, and learns it from the others again.
    pub fn load(side_dir: &Path, disk: &dyn Disk, owner: Metadata) -> Option<FoundingId> {
        let read = read(side_dir, disk).and_then(|text| {
            FoundingId::of_file(&text, owner)
                .ok_or_else(|| io::Error::other("it is damaged, or belongs to another member"))
        });
        if let Err(error) = &read
            && error.kind() != io::ErrorKind::NotFound
        {
            log!(Warn, "ignored the file with the identity of the cluster's founding",
                "path" => path(side_dir).display().to_string(), "error" => error.to_string());
        }
        read.ok()
    }

    fn of_file(text: &str, owner: Metadata) -> Option<FoundingId> {
        let id = FoundingClaim::parse(text.split(' ').next()?)?.id()?;
        (id.file_text(owner).trim_end() == text.trim_end()).then_some(id)
    }
}

/// The path of the file.
pub(crate) fn path(side_dir: &Path) -> PathBuf {
    side_dir.join(FILE_NAME)
}

/// The content of the file.
pub(crate) fn read(side_dir: &Path, disk: &dyn Disk) -> io::Result<String> {
    let file = disk.open(&path(side_dir), OpenMode::Read)?;
    let bytes = file.read_vec_at(file.len()?.min(FILE_BYTES_MAX) as usize, 0)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

impl FoundingClaim {
    /// The claim of a member in whose state and log no member has published itself.
    pub fn before_first_publication(state: &State, has_log: bool) -> FoundingClaim {
        match Origin::of(state) {
            Origin::Empty => FoundingClaim::Pending(has_log.then_some(Origin::Empty)),
            // The first leader has term 2. From then on, the data may be from entries, and a wrong origin would split the
            // cluster.
            restored if state.term() <= 1 => FoundingClaim::Pending(Some(restored)),
            Origin::Restored(_) => FoundingClaim::Missing,
        }
    }

    /// Reads what `Display` has written.
    pub fn parse(text: &str) -> Option<FoundingClaim> {
        match text {
            "pending" => Some(FoundingClaim::Pending(None)),
            "empty" => Some(FoundingClaim::Pending(Some(Origin::Empty))),
            "missing" => Some(FoundingClaim::Missing),
            _ => {
                let number = |digits| NonZeroU64::new(u64::from_str_radix(digits, 16).ok()?);
                Some(match text.strip_prefix("restored-") {
                    Some(mark) => FoundingClaim::Pending(Some(Origin::in_bits(number(mark)?.get()))),
                    None => FoundingClaim::Known(FoundingId(number(text)?)),
                })
            }
        }
    }

    /// The identity, if there is one.
    pub fn id(self) -> Option<FoundingId> {
        match self {
            FoundingClaim::Known(id) => Some(id),
            FoundingClaim::Pending(_) | FoundingClaim::Missing => None,
        }
    }

    /// The origin, if it is known.
    pub fn origin(self) -> Option<Origin> {
        match self {
            FoundingClaim::Pending(origin) => origin,
            FoundingClaim::Missing => None,
            FoundingClaim::Known(id) => Some(Origin::in_bits(id.0.get())),
        }
    }

    /// Whether two members with these claims are known to hold different data.
    pub fn contradicts(self, other: FoundingClaim) -> bool {
        self.id().zip(other.id()).is_some_and(|(own, theirs)| own != theirs)
            || self.origin().zip(other.origin()).is_some_and(|(own, theirs)| own != theirs)
    }
}

impl fmt::Display for FoundingId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Display for FoundingClaim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FoundingClaim::Pending(None) => f.write_str("pending"),
            FoundingClaim::Pending(Some(Origin::Empty)) => f.write_str("empty"),
            FoundingClaim::Pending(Some(Origin::Restored(mark))) => write!(f, "restored-{mark:06x}"),
            FoundingClaim::Missing => f.write_str("missing"),
            FoundingClaim::Known(id) => id.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use types::{ClusterId, MemberId};

    use super::*;

    #[test]
    fn a_restored_member_fits_only_a_founding_that_began_with_its_state() {
        let [first, second] = [7, ORIGIN_BITS].map(Origin::in_bits);
        let pending = |origin| FoundingClaim::Pending(Some(origin));
        let known = FoundingClaim::Known(FoundingId::of(b"entry", first));
        for (claim, contradicts) in [
            (pending(first), false),
            (pending(second), true),
            (pending(Origin::Empty), true),
            (FoundingClaim::Pending(None), false),
            (FoundingClaim::Missing, false),
            (known, false),
            (FoundingClaim::Known(FoundingId::of(b"entrz", first)), true),
        ] {
            assert_eq!(FoundingClaim::parse(&claim.to_string()), Some(claim));
            assert_eq!([known.contradicts(claim), claim.contradicts(known)], [contradicts; 2], "{claim}");
        }
    }

    #[test]
    fn a_changed_file_never_gives_another_identity() {
        let owner = Metadata { node_id: MemberId(7), cluster_id: ClusterId(9) };
        let id = FoundingId::of(b"entry", Origin::Empty);
        let text = id.file_text(owner);
        assert_eq!(FoundingId::of_file(&text, owner), Some(id));
        assert_eq!(FoundingId::of_file(&text, Metadata { node_id: MemberId(8), ..owner }), None);
        for bit in 0..8 * text.trim_end().len() {
            let mut bytes = text.clone().into_bytes();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(FoundingId::of_file(&String::from_utf8_lossy(&bytes), owner), None, "bit {bit}");
            assert_eq!(FoundingId::of_file(&text[..bit / 8], owner), None);
        }
    }
}
