//! Reads what is needed to compare the objects of a lineage with each other, and separates its histories.

use std::collections::{BTreeMap, BTreeSet};

use super::{Archive, Listing};
use crate::{
    Fork, History, Lineage, Pruning, Record,
    decide::{
        follow::RevisionSum,
        fork::{self, Agreement, Conflict, Ends, Links, Pair, Side},
        names::{DeltaName, Name},
    },
    error::{Error, Result},
};

/// The result of comparing the rows of two objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RowsAre {
    Equal,
    DifferentAt(i64),
    /// The private key is missing.
    Encrypted,
}

/// Caches comparisons of rows, so that repeated inspections read each pair once.
#[derive(Debug, Default)]
pub(crate) struct Comparisons(BTreeMap<Pair, RowsAre>);

impl Comparisons {
    /// Forgets the comparisons of objects that were removed or changed.
    pub(crate) fn retain(&mut self, is_unchanged: impl Fn(&Name) -> bool) {
        self.0.retain(|pair, _| pair.names().iter().all(&is_unchanged));
    }
}

/// The result of comparing the objects of a lineage.
#[derive(Debug, Default)]
pub(crate) struct Compared {
    pub(crate) conflicts: Vec<Conflict>,
    /// Number of overlapping pairs of deltas that only the private key can compare.
    pub(crate) encrypted: usize,
}

impl Archive {
    /// Compares the full backups and the deltas in `links` with each other. Rows are only read where the links do not
    /// prove agreement. An object that cannot be read proves nothing.
    pub(crate) fn compare(&self, history: &History, links: &Links, cache: &mut Comparisons) -> Compared {
        let mut compared = Compared::default();
        // Many small deltas are compared with the same large one.
        let mut last_read = None;
        for pair in fork::pairs(history) {
            let Some((one, other)) = fork::links_of(history, links, &pair.one).zip(links.get(&pair.other))
            else {
                continue;
            };
            let agreement = fork::compare_links(one, other);
            let needs_rows = pair.last_shared().is_some_and(|last| agreement != Agreement::SameUntil(last));
            if needs_rows && !cache.0.contains_key(&pair) {
                cache.0.extend(
                    self.compare_rows(history, &pair, &mut last_read).map(|rows| (pair.clone(), rows)),
                );
            }
            match (cache.0.get(&pair), agreement) {
                (Some(&RowsAre::DifferentAt(revision)), _) | (_, Agreement::DifferAt(revision)) => {
                    compared.conflicts.push(Conflict { pair, revision });
                }
                (Some(RowsAre::Encrypted), _) => {
                    compared.encrypted += usize::from(matches!(pair.one, Name::Delta(_)));
                }
                _ => {}
            }
        }
        compared
    }

    fn compare_rows(
        &self,
        history: &History,
        pair: &Pair,
        last_read: &mut Option<(DeltaName, Vec<RevisionSum>)>,
    ) -> Option<RowsAre> {
        let one = match &pair.one {
            Name::Delta(delta) => self.sums(*delta),
            name => match history.fulls.iter().find(|full| full.object() == *name)? {
                // Its checksums are masked with a secret of the cluster. A restore compares its rows.
                full if full.form.age => return Some(RowsAre::Encrypted),
                full => Ok(full.seal.sums.clone()),
            },
        };
        let difference = one.and_then(|one| {
            let other = match last_read.take().filter(|(name, _)| *name == pair.other) {
                Some((_, sums)) => sums,
                None => self.sums(pair.other)?,
            };
            Ok(fork::first_difference(&one, &last_read.insert((pair.other, other)).1))
        });
        match difference {
            Ok(difference) => Some(difference.map_or(RowsAre::Equal, RowsAre::DifferentAt)),
            Err(Error::Misused(_)) => Some(RowsAre::Encrypted),
            Err(_) => None,
        }
    }

    fn sums(&self, name: DeltaName) -> Result<Vec<RevisionSum>> {
        self.delta(name, |records| {
            let sum = |record: &Record<'_>| match *record {
                Record::Revision { revision, rows } => Some(RevisionSum::new(revision, rows)),
                _ => None,
            };
            Ok(records.iter().filter_map(sum).collect())
        })
    }

    /// Reads the links and the last times of deltas. Those that are damaged or gone are left out.
    fn links(&self, names: impl IntoIterator<Item = DeltaName>) -> Result<(Links, Ends)> {
        let mut links = Links::new();
        let mut ends = Ends::new();
        for name in names {
            match self.check_delta(name, false) {
                Ok(contents) => {
                    ends.extend(contents.last.map(|last| (name, last.until)));
                    links.insert(name, contents.links);
                }
                Err(Error::Object { .. } | Error::Gone { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok((links, ends))
    }

    fn conflicts(&self, history: &History, links: &Links) -> Vec<Conflict> {
        self.compare(history, links, &mut Comparisons::default()).conflicts
    }

    /// The fork that overlapping deltas show. Usually none overlap, and nothing is read.
    pub(crate) fn overlapping_fork(&self, history: &History) -> Option<Fork> {
        // A restore must not fail because of an unreadable delta that it does not need.
        let links = fork::overlapping(history)
            .into_iter()
            .filter_map(|name| self.links([name]).ok())
            .flat_map(|(links, _)| links)
            .collect();
        Fork::of(&self.conflicts(history, &links))
    }

    /// Fails if overlapping deltas of a lineage disagree about a revision up to `last`.
    pub(crate) fn check_unforked(&self, lineage: Lineage, last: i64) -> Result<()> {
        let fork = self.catalogue.history(lineage).and_then(|history| self.overlapping_fork(history));
        fork.filter(|fork| fork.revision <= last).map_or(Ok(()), |fork| Err(Error::Forked(fork.into())))
    }

    /// Reads all deltas of a lineage. Returns its fork and its sides.
    fn split(&self, history: &History) -> Result<Option<(Fork, Vec<Side>)>> {
        let (links, ends) = self.links(history.deltas.iter().chain(&history.thinned).copied())?;
        let conflicts = self.conflicts(history, &links);
        Ok(Fork::of(&conflicts).map(|fork| (fork, fork::sides(history, &links, &ends, &conflicts))))
    }

    /// The error that asks which side of a fork to restore.
    #[must_use]
    pub fn ask_for_side(&self, found: Fork) -> Error {
        let split = self.catalogue.history(found.lineage).and_then(|history| self.split(history).ok()?);
        let (fork, sides) = split.unwrap_or((found, Vec::new()));
        Error::Missing(format!("{}\n{}", fork.text(), choices(&fork, &sides)))
    }

    /// The objects that do not belong to side `number`, counted from 1, in all lineages that have a fork.
    fn other_sides(&self, number: usize) -> Result<BTreeSet<Name>> {
        let mut others = BTreeSet::new();
        for history in &self.catalogue.lineages {
            let Some((fork, sides)) = self.split(history)? else { continue };
            let Some(side) = number.checked_sub(1).and_then(|index| sides.get(index)) else {
                let choices = choices(&fork, &sides);
                return Err(Error::Misused(format!("there is no side {number}: {}\n{choices}", fork.text())));
            };
            let seal = |name: &Name| match name {
                Name::Full(full, _) => Some(Name::Seal(*full)),
                _ => None,
            };
            others.extend(side.others.iter().filter_map(seal).chain(side.others.iter().cloned()));
            // Any side may have written it last.
            others.insert(Name::State(history.lineage));
        }
        if others.is_empty() {
            Err(Error::Misused("no lineage of this backup holds two histories: omit --side".to_owned()))
        } else {
            Ok(others)
        }
    }

    /// The same archive without the objects of other histories, if the target names a side.
    pub(crate) fn on_chosen_side(self) -> Result<Archive> {
        let Some(number) = self.target.side else { return Ok(self) };
        let others = self.other_sides(number)?;
        let mut listing = Listing::clone(&self.listing);
        listing.objects.retain(|(name, _)| !others.contains(name));
        listing.documents.states.retain(|lineage, _| !others.contains(&Name::State(*lineage)));
        Ok(Archive::new(&self.target, listing))
    }

    /// The objects to remove so that only side `number` of each fork is left.
    ///
    /// # Errors
    /// `Target`, and `Misused` if there is no such side.
    pub fn keeping_side(&self, number: usize) -> Result<Pruning> {
        // Seals go first: a snapshot without a seal does not count as a full backup.
        let mut names = Vec::from_iter(self.other_sides(number)?);
        names.sort_by_key(|name| !matches!(name, Name::Seal(_)));
        Ok(self.catalogue.removing(names))
    }
}

/// What an operator can do about a fork, one choice a line.
fn choices(fork: &Fork, sides: &[Side]) -> String {
    let line = |(number, side): (usize, &Side)| {
        format!(
            "  --side {number} is the history up to revision {}, last written at {}",
            side.last, side.time
        )
    };
    let mut lines: Vec<String> = (1..).zip(sides).map(line).collect();
    if sides.is_empty() {
        let [one, other] = &fork.objects;
        lines.push(format!(
            "  {one} and {other} disagree, and nothing shows which objects belong together: in a copy of the backup, delete those of one history"
        ));
    }
    lines.push(format!(
        "  --lineage {} --revision {} is the last state before that",
        fork.lineage,
        fork.revision - 1
    ));
    lines.join("\n")
}
