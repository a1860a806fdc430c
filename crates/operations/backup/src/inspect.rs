//! Inspects a target to find out what can be restored: lists it, reads objects, and passes the findings to
//! [`Coverage::of`]. It never writes. It caches what it has read, so the next inspection reads only what is new or
//! changed.

mod read;

use std::{
    collections::{BTreeMap, BTreeSet},
    thread::JoinHandle,
};

use self::read::{Finding, Reading};
use crate::{
    Archive, Cause, Coverage, Expected, Fork, Obstacle, Retention, Time, Verdict,
    archive::{Comparisons, Listing},
    decide::{
        catalogue::{Damage, DamagedObject, FORMAT},
        coverage::{CoverageInputs, stored_users, users},
        fork::{self, Links},
        memory::{KnownFull, Lost},
        names::{DeltaName, Name},
    },
    error::{Error, ReadFailure, Result},
    full::write_document,
    location::{Listed, Target},
};

/// Maximum number of listings in one inspection. A listing is not atomic, and writers merge and remove objects at any
/// time, so a loss only counts if two listings in a row show it.
const LISTINGS_MAX: usize = 4;
/// If more objects than this cannot be read, the failure is attributed to the target, not to the objects.
const FAILURES_MAX: usize = 3;
/// Milliseconds by which a backup may lag and still count as current, on top of three write intervals. The writer
/// records its progress every ten seconds, and a failover to another writer takes another ten.
const LAG: u64 = 30_000;

/// How much an inspection reads. Every inspection lists all objects, reads the documents, and compares the sizes of
/// full backups with their seals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// The newest objects, up to the limits of an inspection. For the rest, the findings of other processes are
    /// trusted.
    Newest,
    /// Like `Newest`, but also reads, in the background, every object that is needed to restore the newest state, and
    /// every changed object.
    Needed,
    /// Everything, including the pages and rows of full backups, and the plaintext of encrypted objects if a key is
    /// given.
    All,
}

/// The limits of one inspection.
#[derive(Clone, Copy, Debug)]
struct Limits {
    /// Milliseconds between inspections while a continuous backup runs.
    every: u64,
    /// Total size of the newest objects that are read.
    bytes: u64,
    /// Number of objects that are read, not counting documents.
    reads: usize,
}

const DIRECTORY: Limits = Limits { every: 10_000, bytes: 64 << 20, reads: 4096 };
/// Requests and transferred bytes cost money.
const BUCKET: Limits = Limits { every: 60_000, bytes: 4 << 20, reads: 32 };

/// The result of an inspection.
#[derive(Clone, Debug)]
pub struct Inspection {
    /// What can be restored.
    pub coverage: Coverage,
    /// The archive that `coverage` was computed from, without damaged objects; `None` if the target could not be read.
    pub archive: Option<Archive>,
}

/// See the module.
#[derive(Debug)]
pub struct Inspector {
    target: Target,
    limits: Limits,
    /// See [`Inspector::allowing`].
    full_age_max: Option<u64>,
    /// The contents of documents, by name.
    documents: BTreeMap<String, (Listed, Vec<u8>)>,
    /// The findings for each object, with its entry in the last listing.
    findings: BTreeMap<Name, (Listed, Finding)>,
    /// The damage that was noted in the target at the last inspection.
    noted: Damage,
    comparisons: Comparisons,
    /// See [`Inspector::remember`].
    remembered: Vec<KnownFull>,
    retention: Option<Retention>,
    /// Reads objects that are too large for one inspection.
    background: Option<JoinHandle<Vec<(Name, Listed, Finding)>>>,
}

impl Inspector {
    /// Does not read anything yet.
    #[must_use]
    pub fn new(target: &Target) -> Inspector {
        Inspector {
            target: target.apart(),
            limits: if target.directory().is_some() { DIRECTORY } else { BUCKET },
            full_age_max: None,
            documents: BTreeMap::new(),
            findings: BTreeMap::new(),
            noted: Damage::default(),
            comparisons: Comparisons::default(),
            remembered: Vec::new(),
            retention: None,
            background: None,
        }
    }

    /// Sets how many milliseconds a backup counts as current if it has only full backups.
    #[must_use]
    pub fn allowing(self, full_age_max: Option<u64>) -> Inspector {
        Inspector { full_age_max, ..self }
    }

    /// Expects these full backups in the target, until `retention` would have removed them. They must have been read
    /// from the cluster before the next inspection begins.
    pub(crate) fn remember(&mut self, fulls: Vec<KnownFull>, retention: Retention) {
        (self.remembered, self.retention) = (fulls, Some(retention));
    }

    pub(crate) fn without_limits(self) -> Inspector {
        Inspector { limits: Limits { bytes: u64::MAX, reads: usize::MAX, ..self.limits }, ..self }
    }

    /// Milliseconds between inspections while a continuous backup runs.
    pub(crate) fn every(&self) -> u64 {
        self.limits.every
    }

    /// Inspects the target. `expected` is what its writer had stored before `now`. `progress` is called before each
    /// object is read, with its name, its position and the total count.
    ///
    /// # Errors
    /// If the target cannot be read, or a private key does not match.
    pub fn look(
        &mut self,
        depth: Depth,
        expected: Option<Expected>,
        now: Time,
        progress: &dyn Fn(&str, usize, usize),
    ) -> Result<Inspection> {
        self.collect_background();
        let mut reads = if depth == Depth::All { usize::MAX } else { self.limits.reads };
        let mut before: Option<Coverage> = None;
        let mut listings = 0;
        loop {
            let archive = self.list(listings > 0)?;
            listings += 1;
            let is_settled = self.read(&archive, depth, expected, &mut reads, progress)?;
            let mut found = self.judge(&archive, depth, expected, now);
            self.find_forks(&mut found, expected);
            let coverage = &found.coverage;
            let is_confirmed = |before: Coverage| {
                let lost = |one: &Coverage| {
                    Vec::from_iter(one.gaps.iter().map(|gap| gap.revisions.map(|lost| lost.0)))
                };
                (lost(&before), before.damaged, before.verdict)
                    == (lost(coverage), coverage.damaged.clone(), coverage.verdict)
            };
            let is_well = coverage.is_intact() && coverage.repair.is_none();
            if is_settled && (is_well || before.is_some_and(is_confirmed)) || listings == LISTINGS_MAX {
                // The target may hold an intact backup that this process is not allowed to read.
                if let Some(error @ Error::Target { .. }) =
                    found.archive.as_ref().filter(|_| coverage.ranges.is_empty()).map(Archive::nothing)
                    && coverage.repair.is_none()
                {
                    return Err(error);
                }
                if depth == Depth::Needed {
                    self.start_background(&found);
                }
                return Ok(found);
            }
            before = Some(found.coverage);
        }
    }

    /// Like [`Inspector::look`], but reports an error as the verdict.
    pub fn answer(&mut self, depth: Depth, expected: Option<Expected>, now: Time) -> Inspection {
        let failed = |error: Error| Inspection::failed(error.to_string(), error.obstacle().cloned(), now);
        self.look(depth, expected, now, &|_, _, _| {}).unwrap_or_else(failed)
    }

    /// Lists the target, and drops the cached results for objects that were removed or changed.
    fn list(&mut self, is_repeated: bool) -> Result<Archive> {
        let mut known = std::mem::take(&mut self.documents);
        let mut listing = Listing::new(self.target.list()?, &mut |object| {
            // A state document that is read after the listing can refer to revisions that the listing lacks. A repeated
            // listing therefore reuses the copy that was read before.
            let is_kept = is_repeated && matches!(Name::parse(&object.name), Some(Name::State(_)));
            let (listed, bytes) = match known.remove(&object.name) {
                Some((listed, bytes)) if listed == *object || is_kept => (listed, bytes),
                _ => (object.clone(), self.target.read(&object.name)?),
            };
            self.documents.insert(object.name.clone(), (listed, bytes.clone()));
            Ok(bytes)
        });
        listing.documents.remembered.clone_from(&self.remembered);
        listing.documents.retention = self.retention;
        // An object that this process found damaged may since have been found intact by another process.
        let is_revised = std::mem::replace(&mut self.noted, listing.documents.damage.clone()) != self.noted;
        let mut findings = std::mem::take(&mut self.findings);
        for (name, object) in
            listing.objects.iter().filter(|(name, _)| matches!(name, Name::Full(..) | Name::Delta(_)))
        {
            let finding = match findings.remove(name) {
                None => Finding::Unread,
                Some((listed, _)) if listed != *object => Finding::Changed,
                Some((_, Finding::Damaged(_))) if is_revised && !self.is_noted(object) => Finding::Changed,
                Some((_, finding)) => finding,
            };
            self.findings.insert(name.clone(), (object.clone(), finding));
        }
        self.comparisons
            .retain(|name| self.findings.get(name).is_some_and(|(_, finding)| *finding != Finding::Changed));
        Ok(Archive::new(&self.target, listing))
    }

    fn is_noted(&self, object: &Listed) -> bool {
        self.noted.objects.iter().any(|noted| noted.name == object.name)
    }

    /// The objects of the catalogue, the most important first.
    fn by_importance(archive: &Archive) -> Vec<Name> {
        let mut names = Vec::new();
        for history in archive.catalogue.lineages.iter().rev() {
            let deltas = history.deltas.iter().chain(&history.thinned);
            let mut own: Vec<(i64, Name)> = deltas.map(|delta| (delta.last, Name::Delta(*delta))).collect();
            own.extend(history.fulls.iter().map(|full| (full.revision(), full.object())));
            own.sort_unstable();
            names.extend(own.into_iter().rev().map(|(_, name)| name));
        }
        names
    }

    /// The deltas that are read whatever the limits are: overlapping ones, which a restore compares however old they are,
    /// and those that can have the newest users, which no name shows.
    fn essential(archive: &Archive, expected: Option<Expected>) -> BTreeSet<DeltaName> {
        let Some(history) = archive.catalogue.restorable() else { return BTreeSet::new() };
        let stored = stored_users(history, expected).into_iter().flatten();
        let holders = stored.filter_map(|stored| users::holders(history, stored)).flatten();
        holders.chain(fork::overlapping(history)).collect()
    }

    /// Reads the objects that are due. Returns `false` if one of them was gone, which means that the listing is
    /// outdated.
    fn read(
        &mut self,
        archive: &Archive,
        depth: Depth,
        expected: Option<Expected>,
        reads: &mut usize,
        progress: &dyn Fn(&str, usize, usize),
    ) -> Result<bool> {
        let mut bytes = if depth == Depth::All { u64::MAX } else { self.limits.bytes };
        let names = Inspector::by_importance(archive);
        let essential = Inspector::essential(archive, expected);
        let mut failures = 0;
        let mut is_settled = true;
        for (at, name) in names.iter().enumerate() {
            let Some((object, finding)) = self.findings.get_mut(name) else { continue };
            let left = bytes.checked_sub(object.bytes);
            bytes = left.unwrap_or(bytes);
            let is_within_limits = left.is_some() && *reads > 0;
            let is_essential = matches!(name, Name::Delta(delta) if essential.contains(delta));
            if finding.is_final() || !(is_within_limits || is_essential) {
                continue;
            }
            *reads = reads.saturating_sub(1);
            progress(&object.name, at, names.len());
            match read::object(archive, name, depth)? {
                // The object was also missing after the previous listing.
                Reading::Gone if *finding == Finding::Gone => {
                    let reason = "it is listed, but cannot be read".to_owned();
                    *finding = Finding::Failed(ReadFailure { reason, obstacle: None });
                }
                Reading::Gone => (*finding, is_settled) = (Finding::Gone, false),
                // Any number of old objects can be archived while the location works.
                Reading::Failed(error) if error.is_caused_by(Cause::Archived) => {
                    *finding = Finding::Failed((&error).into());
                }
                Reading::Failed(error) if failures == FAILURES_MAX => return Err(error),
                Reading::Failed(error) => {
                    (*finding, failures) = (Finding::Failed((&error).into()), failures + 1);
                }
                Reading::Done(found) => *finding = found,
            }
        }
        Ok(is_settled)
    }

    fn judge(&self, archive: &Archive, depth: Depth, expected: Option<Expected>, now: Time) -> Inspection {
        // A complete read that was just made overrides what other processes have noted.
        let mut damaged = if depth == Depth::All { Vec::new() } else { archive.noted_damage() };
        let mut contents = BTreeMap::new();
        for (name, (_, finding)) in &self.findings {
            match (finding, name) {
                (Finding::Damaged(reason) | Finding::Failed(ReadFailure { reason, .. }), _) => {
                    damaged.push((name.clone(), reason.clone()));
                }
                (Finding::Intact(found), Name::Delta(delta)) => match archive.check_origin(*delta, found) {
                    Ok(()) => drop(contents.insert(*delta, found.clone())),
                    Err(reason) => damaged.push((name.clone(), reason)),
                },
                _ => {}
            }
        }
        let failure = self.findings.values().find_map(|(_, finding)| match finding {
            Finding::Failed(failure) => Some(failure),
            _ => None,
        });
        let archive = archive.without(damaged).with_unread(failure);
        let is_unread =
            |name: &&Name| self.findings.get(name).is_some_and(|(_, finding)| !finding.is_final());
        let lag_max = LAG + 3 * self.target.pace();
        let given = CoverageInputs {
            contents: &contents,
            unread: Inspector::by_importance(&archive).iter().filter(is_unread).count(),
            expected,
            now,
            lag_max,
            full_age_max: self.full_age_max.unwrap_or(lag_max),
        };
        let mut coverage = Coverage::of(&archive.catalogue, &given);
        let is_unreadable = |name: &&Name| {
            archive.is_unreadable(name) || matches!(self.findings.get(name), Some((_, Finding::Failed(_))))
        };
        let unreadable = archive.catalogue.damaged.keys().filter(is_unreadable);
        coverage.set_unreadable(&Vec::from_iter(unreadable.map(ToString::to_string)));
        coverage.obstacle = archive.obstacle().filter(|_| !coverage.unreadable.is_empty()).cloned();
        if let Some(doubt) = self.target.doubt() {
            coverage.set_misplaced(&doubt.reason);
        }
        Inspection { coverage, archive: Some(archive) }
    }

    /// Compares the objects that were read with each other.
    fn find_forks(&mut self, found: &mut Inspection, expected: Option<Expected>) {
        let Some(archive) = &found.archive else { return };
        let links = self.findings.iter().filter_map(|entry| match entry {
            (Name::Delta(delta), (_, Finding::Intact(contents))) => Some((*delta, contents.links.clone())),
            _ => None,
        });
        let links: Links = links.collect();
        for history in archive.catalogue.lineages.iter().rev() {
            let compared = archive.compare(history, &links, &mut self.comparisons);
            found.coverage.uncompared += compared.encrypted;
            if let Some(fork) = Fork::of(&compared.conflicts) {
                found.coverage.add_fork(fork, expected);
            }
        }
    }

    /// Starts reading the most important objects that exceeded the limits of the inspection.
    fn start_background(&mut self, found: &Inspection) {
        let Some(archive) = found.archive.clone().filter(|_| self.background.is_none()) else { return };
        let newest = archive.catalogue.newest();
        let needed = newest.iter().flat_map(|choice| {
            choice.deltas.iter().map(|delta| Name::Delta(*delta)).chain([choice.full.object()])
        });
        let needed: BTreeSet<Name> = needed.collect();
        let due = Inspector::by_importance(&archive).into_iter().filter_map(|name| {
            let (object, finding) = self.findings.get(&name)?;
            let is_due =
                *finding == Finding::Changed || *finding == Finding::Unread && needed.contains(&name);
            is_due.then(|| (name, object.clone()))
        });
        let due: Vec<(Name, Listed)> = due.take(self.limits.reads).collect();
        if due.is_empty() {
            return;
        }
        let work = move || {
            os::process::lower_thread_priority();
            let read = |(name, object)| match read::object(&archive, &name, Depth::Needed) {
                Ok(Reading::Done(finding)) => Some((name, object, finding)),
                // The read is retried after the next inspection.
                _ => None,
            };
            due.into_iter().filter_map(read).collect()
        };
        self.background = std::thread::Builder::new().name("backup-check".into()).spawn(work).ok();
    }

    fn collect_background(&mut self) {
        let found =
            self.background.take_if(|thread| thread.is_finished()).and_then(|thread| thread.join().ok());
        for (name, object, finding) in found.into_iter().flatten() {
            if let Some(known) = self.findings.get_mut(&name).filter(|known| known.0 == object) {
                known.1 = finding;
            }
        }
    }

    /// Records in the target which objects the last inspection found damaged, for processes that do not read them.
    ///
    /// # Errors
    /// `Target`, for example if the backup is read-only.
    pub fn note_damage(&mut self, inspection: &Inspection) -> Result<()> {
        let Some(archive) = &inspection.archive else { return Ok(()) };
        let noted = |(name, reason): (&Name, &String)| {
            // Read errors are not recorded, as they may be temporary. Nor are wrong sizes, which every listing reveals.
            let (Listed { name, bytes, version }, finding) = self.findings.get(name)?.clone();
            let is_lasting = match finding {
                Finding::Failed(_) => false,
                Finding::Damaged(_) | Finding::Intact(_) => true,
                Finding::Unread | Finding::Changed | Finding::Gone => {
                    self.noted.objects.iter().any(|noted| noted.name == name)
                }
            };
            is_lasting.then(|| DamagedObject { name, bytes, version, reason: reason.clone() })
        };
        let mut objects: Vec<DamagedObject> = archive.catalogue.damaged.iter().filter_map(noted).collect();
        objects.extend(
            self.noted.objects.iter().filter(|noted| archive.catalogue.is_aside(&noted.name)).cloned(),
        );
        objects.sort_by_cached_key(|noted| Name::parse(&noted.name));
        if objects != self.noted.objects {
            let damage = Damage { format: FORMAT, objects };
            write_document(&self.target, &Name::Damage, &damage)?;
            self.noted = damage;
        }
        Ok(())
    }

    /// Records in the target what the cluster remembers and the target lacks, for commands that do not ask the cluster.
    pub(crate) fn note_loss(&self, inspection: &Inspection) -> Result<()> {
        let Some(archive) = &inspection.archive else { return Ok(()) };
        let noted = &archive.noted_loss().fulls;
        let of_others = noted.iter().filter(|full| archive.catalogue.is_aside(&full.lineage.to_string()));
        let mut fulls = Vec::from_iter(archive.catalogue.owed.iter().chain(of_others).copied());
        fulls.sort_unstable();
        if fulls == *noted {
            return Ok(());
        }
        write_document(&self.target, &Name::Lost, &Lost { format: FORMAT, fulls })
    }
}

impl Inspection {
    /// The result for a target that cannot be read.
    pub(crate) fn failed(error: String, obstacle: Option<Obstacle>, now: Time) -> Inspection {
        Inspection { coverage: Coverage { obstacle, ..Coverage::unknown(error, now) }, archive: None }
    }

    /// Describes what is wrong, with object names and error texts. `None` if the only problem is that the backup is
    /// late, or that the last restore drill failed.
    #[must_use]
    pub fn problem(&self) -> Option<String> {
        let coverage = &self.coverage;
        let gap = coverage.gaps.iter().rev().find(|gap| gap.is_lost).map(crate::Gap::text);
        let object = coverage.damaged.last().or(coverage.unreadable.last());
        let object = object.map(|(name, reason)| format!("{name}: {reason}"));
        let fork = coverage.forks.first().map(Fork::text);
        let parts: Vec<String> = [coverage.error.clone(), gap, coverage.lost_users(), object, fork]
            .into_iter()
            .flatten()
            .collect();
        (!parts.is_empty() || coverage.verdict == Verdict::Empty && coverage.repair.is_some())
            .then(|| [coverage.summary().headline].into_iter().chain(parts).collect::<Vec<_>>().join("; "))
    }
}
