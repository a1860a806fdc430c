//! Names of the objects in a target. They sort in the order of revisions, and contain enough to choose objects without reading
//! them.

use std::fmt;

use serde::{Deserialize, Serialize};
use types::ClusterId;

use super::time::Time;

/// A continuous history of one cluster. After a restore, a new lineage begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Lineage {
    /// Lineages of a target are numbered in the order in which they began.
    pub number: u32,
    /// The cluster that wrote it.
    pub cluster: ClusterId,
}

/// The name of an object in a target.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Name {
    /// A snapshot from a member, as it was sent, or compressed or encrypted.
    Full(FullName, Form),
    /// The results of verifying the snapshot. A snapshot without a seal does not count as a full backup.
    Seal(FullName),
    /// Changes of some revisions.
    Delta(DeltaName),
    /// The progress that the writer recorded last.
    State(Lineage),
    /// The result of the last restore drill.
    Drill(Lineage),
    /// The state that every member of a restored cluster must restore.
    Plan(String),
    /// The cluster that owns the target.
    Owner,
    /// Objects that were found damaged, for readers that do not read everything.
    Damage,
    /// The revisions up to which changes were pruned deliberately.
    Pruned,
    /// What the cluster remembers, and the target no longer holds.
    Lost,
}

/// Whether an object is compressed, and whether it is encrypted. Compression is applied first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Form {
    pub(crate) gzip: bool,
    pub(crate) age: bool,
}

/// See [`Name::Full`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct FullName {
    pub(crate) lineage: Lineage,
    /// The last revision in it.
    pub(crate) revision: i64,
    /// When the snapshot began.
    pub(crate) time: Time,
}

/// See [`Name::Delta`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct DeltaName {
    pub(crate) lineage: Lineage,
    /// The first revision in it.
    pub(crate) first: i64,
    /// The last revision; `first - 1` if the delta has no changes, only times, hashes or leases.
    pub(crate) last: i64,
    /// The earliest time in the delta.
    pub(crate) time: Time,
    /// Whether it only has the newest row of each changed key, instead of all changes.
    pub(crate) is_thinned: bool,
}

const PLANS: &str = "restores/";
/// Name prefixes of deltas, and of the states that replace old deltas.
const DELTA: &str = "delta-";
const STATE: &str = "thin-";
const OWNER: &str = "owner/cluster.json";
const DAMAGE: &str = "checks/damaged.json";
const PRUNED: &str = "checks/pruned.json";
const LOST: &str = "checks/lost.json";

impl fmt::Display for Lineage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:06}-{:016x}", self.number, self.cluster.0)
    }
}

impl From<Lineage> for String {
    fn from(lineage: Lineage) -> String {
        lineage.to_string()
    }
}

impl TryFrom<String> for Lineage {
    type Error = String;

    fn try_from(text: String) -> Result<Lineage, String> {
        Lineage::parse(&text).ok_or_else(|| format!("{text:?} is not the name of a lineage"))
    }
}

impl fmt::Display for Form {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.gzip { ".gz" } else { "" })?;
        f.write_str(if self.age { ".age" } else { "" })
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let full = |FullName { lineage, revision, time }: &FullName| {
            format!("{lineage}/full-{revision:019}-{:013}", time.0)
        };
        match self {
            Name::Full(name, form) => write!(f, "{}.db{form}", full(name)),
            Name::Seal(name) => write!(f, "{}.json", full(name)),
            Name::Delta(DeltaName { lineage, first, last, time, is_thinned }) => {
                let kind = if *is_thinned { STATE } else { DELTA };
                write!(f, "{lineage}/{kind}{first:019}-{last:019}-{:013}", time.0)
            }
            Name::State(lineage) => write!(f, "{lineage}/state.json"),
            Name::Drill(lineage) => write!(f, "{lineage}/drill.json"),
            Name::Plan(id) => write!(f, "{PLANS}{id}.json"),
            Name::Owner => f.write_str(OWNER),
            Name::Damage => f.write_str(DAMAGE),
            Name::Pruned => f.write_str(PRUNED),
            Name::Lost => f.write_str(LOST),
        }
    }
}

impl Lineage {
    /// Parses the format of [`fmt::Display`].
    pub(crate) fn parse(text: &str) -> Option<Lineage> {
        let (number, cluster) = text.split_once('-')?;
        let cluster = ClusterId(u64::from_str_radix(cluster, 16).ok()?);
        let lineage = Lineage { number: number.parse().ok()?, cluster };
        (lineage.to_string() == text).then_some(lineage)
    }
}

impl Name {
    /// The lineage that the object belongs to.
    pub(crate) fn lineage(&self) -> Option<Lineage> {
        match self {
            Name::Full(full, _) | Name::Seal(full) => Some(full.lineage),
            Name::Delta(delta) => Some(delta.lineage),
            Name::State(lineage) | Name::Drill(lineage) => Some(*lineage),
            Name::Plan(_) | Name::Owner | Name::Damage | Name::Pruned | Name::Lost => None,
        }
    }

    /// `None` for names that this program does not write.
    pub(crate) fn parse(text: &str) -> Option<Name> {
        if let Some(plan) = text.strip_prefix(PLANS) {
            return is_plan_id(plan.strip_suffix(".json")?)
                .then(|| Name::Plan(plan[..plan.len() - 5].to_owned()));
        }
        match text {
            OWNER => return Some(Name::Owner),
            DAMAGE => return Some(Name::Damage),
            PRUNED => return Some(Name::Pruned),
            LOST => return Some(Name::Lost),
            _ => {}
        }
        let (lineage, file) = text.split_once('/')?;
        let lineage = Lineage::parse(lineage)?;
        let number = |part: Option<&str>| part?.parse::<i64>().ok().filter(|number| *number >= 0);
        let time = |part| number(part).map(|time| Time(time.unsigned_abs()));
        let name = if let Some(rest) = file.strip_prefix("full-") {
            let (numbers, kind) = rest.split_once('.')?;
            let mut parts = numbers.split('-');
            let full = FullName { lineage, revision: number(parts.next())?, time: time(parts.next())? };
            match kind.strip_prefix("db") {
                Some(form) => {
                    Name::Full(full, Form { gzip: form.contains(".gz"), age: form.contains(".age") })
                }
                None => Name::Seal(full),
            }
        } else if let Some(rest) = file.strip_prefix(DELTA).or_else(|| file.strip_prefix(STATE)) {
            let is_thinned = file.starts_with(STATE);
            let mut parts = rest.split('-');
            let first = number(parts.next())?;
            let last = number(parts.next())?;
            Name::Delta(DeltaName { lineage, first, last, time: time(parts.next())?, is_thinned })
        } else if file == "drill.json" {
            Name::Drill(lineage)
        } else {
            Name::State(lineage)
        };
        // Only the exact format is accepted: other programs may have files here.
        (name.to_string() == text).then_some(name)
    }
}

/// Whether a string is a valid plan id. Plan ids appear in paths, and operators type them.
pub(crate) fn is_plan_id(id: &str) -> bool {
    (1..=64).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_as_they_are_written() {
        let lineage = Lineage { number: 12, cluster: ClusterId(0xcdf8_1819_4e3a_8c32) };
        let full = FullName { lineage, revision: 7, time: Time(1_800_000_000_000) };
        let delta = DeltaName { lineage, first: 8, last: i64::MAX, time: Time(0), is_thinned: false };
        let thinned = DeltaName { last: 9, is_thinned: true, ..delta };
        for (name, text) in [
            (
                Name::Full(full, Form::default()),
                "000012-cdf818194e3a8c32/full-0000000000000000007-1800000000000.db",
            ),
            (
                Name::Full(full, Form { gzip: true, age: true }),
                "000012-cdf818194e3a8c32/full-0000000000000000007-1800000000000.db.gz.age",
            ),
            (Name::Seal(full), "000012-cdf818194e3a8c32/full-0000000000000000007-1800000000000.json"),
            (
                Name::Delta(delta),
                "000012-cdf818194e3a8c32/delta-0000000000000000008-9223372036854775807-0000000000000",
            ),
            (
                Name::Delta(thinned),
                "000012-cdf818194e3a8c32/thin-0000000000000000008-0000000000000000009-0000000000000",
            ),
            (Name::State(lineage), "000012-cdf818194e3a8c32/state.json"),
            (Name::Drill(lineage), "000012-cdf818194e3a8c32/drill.json"),
            (Name::Plan("a-1".into()), "restores/a-1.json"),
            (Name::Owner, "owner/cluster.json"),
        ] {
            assert_eq!(name.to_string(), text);
            assert_eq!(Name::parse(text), Some(name));
        }
    }

    #[test]
    fn other_names_are_not_ours() {
        for text in [
            "",
            "lost+found",
            "restores/.json",
            "restores/../x.json",
            "12-cdf818194e3a8c32/state.json",
            "000012-cdf818194e3a8c32/full-7-1.db",
            "000012-cdf818194e3a8c32/full-0000000000000000007-1800000000000.db.part",
            "000012-cdf818194e3a8c32/full-0000000000000000007-1800000000000.db.age.gz",
            "000012-cdf818194e3a8c32/notes.txt",
            "000012-cdf818194e3a8c32/delta--000000000000000001-0000000000000000001-0000000000000",
        ] {
            assert_eq!(Name::parse(text), None, "{text}");
        }
    }
}
