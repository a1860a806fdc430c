//! The identity of a cluster's founding, and its file (`docs/format/founding.md`).
//!
//! The ids of a cluster and its members follow from the flags. So members that have lost their directories create a
//! cluster with the same ids, whose log has the same indexes and terms. Only this identity tells the two apart.

use std::{
    fmt, io,
    num::NonZeroU64,
    path::{Path, PathBuf},
};

use telemetry::log;
use vfs::{Disk, OpenMode};
use wal::Metadata;

use crate::fingerprint::fingerprint;

/// The name of the file in `member/mainstay`.
pub(crate) const FILE_NAME: &str = "founding";
/// Far more than a valid file has.
const FILE_BYTES_MAX: u64 = 256;

/// See the module.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FoundingId(pub NonZeroU64);

/// The data with which a cluster began. It is in no log entry, and a restore writes the same first entries as a first
/// start, so raft cannot tell the two apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// No keys and no users.
    Empty,
    /// The keys or users of a snapshot or a backup.
    Restored,
}

/// What a member says about its founding. etcd and earlier releases say nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FoundingClaim {
    /// It has not yet applied the entry from which a new cluster takes its identity. A member with an empty log has no
    /// origin yet.
    Pending(Option<Origin>),
    /// It is past that entry, and has no identity.
    Missing,
    /// It has this one.
    Known(FoundingId),
}

impl FoundingId {
    /// The identity that follows from these random bytes. Its lowest bit is the origin.
    pub(crate) fn of(random: &[u8], origin: Origin) -> FoundingId {
        let bits = fingerprint(random).max(2) & !1 | u64::from(origin == Origin::Restored);
        FoundingId(NonZeroU64::new(bits).expect("it is at least 2"))
    }

    /// The content of the file. The check covers the member, so the file means nothing in another directory.
    pub(crate) fn file_text(self, owner: Metadata) -> String {
        let check = fingerprint(format!("{} {} {self}", owner.cluster_id, owner.node_id).as_bytes());
        format!("{self} {check:016x}\n")
    }

    /// The stored identity. A member whose file is unreadable has none, and learns it from the others again.
    pub fn load(side_dir: &Path, disk: &dyn Disk, owner: Metadata) -> Option<FoundingId> {
        let path = path(side_dir);
        let read = disk.open(&path, OpenMode::Read).and_then(|file| {
            let bytes = file.read_vec_at(file.len()?.min(FILE_BYTES_MAX) as usize, 0)?;
            FoundingId::of_file(&String::from_utf8_lossy(&bytes), owner)
                .ok_or_else(|| io::Error::other("it is damaged, or belongs to another member"))
        });
        if let Err(error) = &read
            && error.kind() != io::ErrorKind::NotFound
        {
            log!(Warn, "ignored the file with the identity of the cluster's founding",
                "path" => path.display().to_string(), "error" => error.to_string());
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

impl FoundingClaim {
    /// Reads what `Display` has written.
    pub fn parse(text: &str) -> Option<FoundingClaim> {
        match text {
            "pending" => Some(FoundingClaim::Pending(None)),
            "empty" => Some(FoundingClaim::Pending(Some(Origin::Empty))),
            "restored" => Some(FoundingClaim::Pending(Some(Origin::Restored))),
            "missing" => Some(FoundingClaim::Missing),
            _ => {
                Some(FoundingClaim::Known(FoundingId(NonZeroU64::new(u64::from_str_radix(text, 16).ok()?)?)))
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
            FoundingClaim::Known(id) if id.0.get() & 1 == 1 => Some(Origin::Restored),
            FoundingClaim::Known(_) => Some(Origin::Empty),
        }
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
            FoundingClaim::Pending(Some(Origin::Restored)) => f.write_str("restored"),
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
