//! Reads the contents of a target.

mod forks;
mod listing;
mod moments;
mod origin;
mod prune;
mod succession;
mod thin;

use std::{path::Path, sync::Arc};

pub(crate) use self::{
    forks::Comparisons,
    listing::{Listing, document},
};
pub use self::{moments::Found, succession::confirm_successor};
use crate::{
    Full,
    decide::{
        catalogue::{Catalogue, Choice, Drill, History},
        chain::Link,
        delta::{
            self, Moments, Record,
            check::{self, Contents},
            packed::{self, Packed},
        },
        feed::PROOF,
        follow::RevisionSum,
        names::{DeltaName, Name},
        users::UsersVersion,
    },
    error::{Error, ReadFailure, Result, file},
    location::{Draft, Target},
};

/// The number of deltas that may be newer than the state of their lineage.
const UNNOTED_MAX: usize = 4;

/// A target and the list of its contents.
#[derive(Clone, Debug)]
pub struct Archive {
    /// The location of the backup.
    pub target: Target,
    /// Its contents.
    pub catalogue: Catalogue,
    listing: Arc<Listing>,
}

impl Archive {
    /// Lists a target, and reads its small documents.
    ///
    /// # Errors
    /// `Target`.
    pub fn read(target: &Target) -> Result<Archive> {
        Ok(Archive::new(target, Listing::new(target.list()?, &mut |object| target.read(&object.name))))
    }

    pub(crate) fn new(target: &Target, mut listing: Listing) -> Archive {
        listing.documents.view = target.view;
        Archive { target: target.clone(), catalogue: listing.catalogue(), listing: Arc::new(listing) }
    }

    /// Whether the target has any object with a name that this program writes.
    #[must_use]
    pub fn has_objects(&self) -> bool {
        !self.listing.objects.is_empty()
    }

    /// The same archive, with these objects set aside as damaged.
    pub(crate) fn without(&self, damaged: Vec<(Name, String)>) -> Archive {
        if damaged.is_empty() {
            return self.clone();
        }
        let mut listing = Listing::clone(&self.listing);
        listing.documents.damaged.extend(damaged);
        Archive::new(&self.target, listing)
    }

    /// The same archive, marked as partly unreadable for this reason. Such an archive is never pruned.
    pub(crate) fn with_unread(mut self, failure: Option<&ReadFailure>) -> Archive {
        if let Some(failure) = failure {
            let listing = Arc::make_mut(&mut self.listing);
            listing.unread = Some(failure.clone());
            listing.blocks_pruning = Some(failure.clone());
            listing.obstacle = failure.obstacle.clone().or(listing.obstacle.take());
        }
        self
    }

    /// Why objects could not be read.
    pub(crate) fn obstacle(&self) -> Option<&crate::Obstacle> {
        self.listing.obstacle.as_ref()
    }

    /// The names of all objects.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.listing.objects.iter().map(|(_, object)| object.name.as_str())
    }

    /// Checks that a restore finds a full backup that was just stored, and that its bytes are those that were sent.
    ///
    /// # Errors
    /// `Missing`, `Object` and `Target`.
    pub fn check_stored(&self, full: &Full) -> Result<()> {
        let name = full.object();
        if self.catalogue.history(full.lineage()).is_some_and(|history| history.fulls.contains(full)) {
            return crate::full::verify(&self.target, full, false);
        }
        let damaged = &self.catalogue.damaged;
        let reason = damaged.get(&Name::Seal(full.name)).or(damaged.get(&name));
        let reason = reason.map_or("the location does not list it with its seal", String::as_str);
        Err(Error::Missing(format!("{name}: {reason}")))
    }

    /// Whether a document could not be read.
    pub(crate) fn is_unreadable(&self, name: &Name) -> bool {
        self.listing.documents.unreadable.contains(name)
    }

    /// The losses that are recorded in the target.
    pub(crate) fn noted_loss(&self) -> &crate::decide::memory::Lost {
        &self.listing.documents.lost
    }

    /// The stored size of the deltas after the newest full backup of a lineage.
    pub(crate) fn bytes_since_full(&self, history: &History) -> u64 {
        let revision = history.fulls.last().map_or(i64::MAX, Full::revision);
        let is_later = |name: &Name| matches!(name, Name::Delta(delta) if delta.lineage == history.lineage && delta.first > revision);
        self.listing.objects.iter().filter(|(name, _)| is_later(name)).map(|(_, object)| object.bytes).sum()
    }

    /// The link at the end of a lineage, if its last delta has one and can be read.
    pub(crate) fn last_link(&self, history: &History, newest: i64) -> Option<Link> {
        let name = history.deltas.iter().rev().find(|delta| delta.last == newest && delta.first <= newest)?;
        self.check_delta(*name, false).ok()?.links.last().copied()
    }

    /// The newest version of users that a lineage records. Its state may lack that of the last deltas.
    pub(crate) fn last_users(&self, history: &History) -> UsersVersion {
        let last = history.deltas.iter().rev().take(UNNOTED_MAX);
        let changed = last.filter_map(|name| Some(self.check_delta(*name, false).ok()?.users?.1));
        changed.fold(history.users(), UsersVersion::max)
    }

    /// The objects that are recorded as damaged in the target.
    pub(crate) fn noted_damage(&self) -> Vec<(Name, String)> {
        self.listing.noted_damage()
    }

    /// The same archive without the objects that are recorded as damaged. A restore does not use this: it detects
    /// damage itself.
    #[must_use]
    pub fn without_noted_damage(&self) -> Archive {
        self.without(self.noted_damage())
    }

    /// Reads a delta, and calls `work` with its records.
    pub(crate) fn delta<T>(
        &self,
        name: DeltaName,
        work: impl FnOnce(&[Record<'_>]) -> Result<T>,
    ) -> Result<T> {
        self.records(name, self.object(name)?, work)
    }

    fn object(&self, name: DeltaName) -> Result<Vec<u8>> {
        self.target.read(&Name::Delta(name).to_string())
    }

    fn damaged(&self, name: DeltaName) -> impl Fn(String) -> Error {
        move |reason| self.target.damaged(&Name::Delta(name), reason)
    }

    fn records<T>(
        &self,
        name: DeltaName,
        object: Vec<u8>,
        work: impl FnOnce(&[Record<'_>]) -> Result<T>,
    ) -> Result<T> {
        let bytes = self.target.unpack_delta(&Name::Delta(name), object)?;
        let records = delta::read(&bytes).map_err(self.damaged(name))?;
        check::revisions(name, &records).map_err(self.damaged(name))?;
        self.contents(name, &records)?;
        work(&records)
    }

    /// Checks that records were written for this delta of this backup.
    fn contents(&self, name: DeltaName, records: &[Record<'_>]) -> Result<Contents> {
        let contents = check::contents(name, records).map_err(self.damaged(name))?;
        self.check_origin(name, &contents).map_err(self.damaged(name))?;
        Ok(contents)
    }

    pub(crate) fn check_origin(
        &self,
        name: DeltaName,
        contents: &Contents,
    ) -> std::result::Result<(), String> {
        let origin = self.catalogue.history(name.lineage).and_then(|history| history.origin);
        contents.stamp.map_or(Ok(()), |stamp| stamp.check_origin(origin))
    }

    /// The part of a packed delta that can be read without a private key; `None` if the delta is not packed.
    pub(crate) fn outside<'a>(&self, name: DeltaName, object: &'a [u8]) -> Result<Option<Packed<'a>>> {
        let Some(packed) = packed::open(object).map_err(self.damaged(name))? else { return Ok(None) };
        self.contents(name, &packed.records)?;
        match packed.sums.last() {
            Some(last) if last.revision != name.last => Err(self.damaged(name)(format!(
                "it ends with revision {}, which does not match its name",
                last.revision
            ))),
            _ => Ok(Some(packed)),
        }
    }

    /// Reads a delta, and compares it with its checksums and its name. With `is_deep`, also unpacks the delta, unless
    /// the required private key is missing.
    pub(crate) fn check_delta(&self, name: DeltaName, is_deep: bool) -> Result<Contents> {
        let object = self.object(name)?;
        let unpacks = |packed: &Packed<'_>| is_deep && self.target.reads(packed.form);
        match self.outside(name, &object)?.filter(|packed| !unpacks(packed)) {
            Some(packed) => self.contents(name, &packed.records),
            None => self.records(name, object, |records| self.contents(name, records)),
        }
    }

    /// The times recorded in a delta, with the newest revision at each time. Empty if the delta has since been merged
    /// into a larger delta.
    fn moments(&self, name: DeltaName) -> Result<Vec<Moments>> {
        let read = || {
            let object = self.object(name)?;
            let moments = |record: &Record<'_>| match record {
                Record::Moments(moments) => Some(*moments),
                _ => None,
            };
            if let Some(packed) = self.outside(name, &object)? {
                return Ok(packed.records.iter().filter_map(moments).collect());
            }
            self.records(name, object, |records| Ok(records.iter().filter_map(moments).collect()))
        };
        self.unless_joined(name, read()).map(Option::unwrap_or_default)
    }

    /// Like [`Archive::delta`], but returns `None` if the delta has since been merged into a larger delta, which
    /// contains the same records.
    pub(crate) fn read_records<T>(
        &self,
        name: DeltaName,
        work: impl FnOnce(&[Record<'_>]) -> Result<T>,
    ) -> Result<Option<T>> {
        self.unless_joined(name, self.delta(name, work))
    }

    fn unless_joined<T>(&self, name: DeltaName, read: Result<T>) -> Result<Option<T>> {
        let is_joined =
            || self.catalogue.history(name.lineage).is_some_and(|history| history.is_joined(&name));
        match read {
            Err(Error::Gone { .. }) if is_joined() => Ok(None),
            read => read.map(Some),
        }
    }

    /// Checksums of the last revisions of a lineage, up to `newest`.
    pub(crate) fn last_sums(&self, history: &History, newest: i64) -> Result<Vec<RevisionSum>> {
        let holds = history.deltas.iter().rev().find(|delta| delta.last == newest && delta.first <= newest);
        let Some(name) = holds else {
            let full = history.fulls.last().filter(|full| full.revision() == newest);
            return Ok(full.map(|full| full.seal.sums.clone()).unwrap_or_default());
        };
        let object = self.object(*name)?;
        if let Some(packed) = self.outside(*name, &object)?.filter(|packed| packed.form.age) {
            return Ok(packed.sums);
        }
        self.records(*name, object, |records| {
            let revisions = records.iter().rev().filter_map(|record| match record {
                Record::Revision { revision, rows } => Some(RevisionSum::new(*revision, *rows)),
                _ => None,
            });
            let mut sums: Vec<RevisionSum> = revisions.take(PROOF).collect();
            sums.reverse();
            Ok(sums)
        })
    }

    /// The full backup and deltas that restore the newest state.
    pub(crate) fn newest(&self) -> Result<Choice> {
        self.catalogue.newest().ok_or_else(|| self.nothing())
    }

    /// The error for a target without a full backup.
    pub(crate) fn nothing(&self) -> Error {
        if let Some(failure) = self.listing.unread.clone() {
            return failure.prevents(self.target.url(), "no full backup can be read");
        }
        if let Some(file) = self.target.directory().and_then(snapshots::kind::snapshot_in) {
            let (url, file) = (self.target.url(), file.to_string_lossy());
            let file = usertext::escape::shell_word(file.as_bytes());
            return Error::Missing(format!(
                "there is no full backup at {url}, but a snapshot file: --from {file}"
            ));
        }
        let broken = match self.catalogue.broken.len() {
            0 => String::new(),
            some => format!(" that is usable ({some} incomplete or damaged)"),
        };
        Error::Missing(format!("there is no full backup at {}{broken}", self.target.url()))
    }

    /// The requested lineage, or all of them.
    fn histories(&self, lineage: Option<&str>) -> Result<Vec<&History>> {
        match lineage {
            Some(text) => Ok(vec![self.catalogue.lineage(text).map_err(Error::Misused)?]),
            None => Ok(self.catalogue.lineages.iter().collect()),
        }
    }

    /// The full backup and deltas that restore a revision, from the newest lineage that has it.
    pub(crate) fn at_revision(&self, revision: i64, lineage: Option<&str>) -> Result<Choice> {
        let histories = self.histories(lineage)?;
        if self.catalogue.fulls().next().is_none() {
            return Err(self.nothing());
        }
        let choice = histories.iter().rev().find_map(|history| history.choose(revision));
        choice.ok_or_else(|| {
            let spans = histories.iter().flat_map(|history| {
                history.spans().into_iter().map(|(first, last)| {
                    if first == last { format!("{first} alone") } else { format!("{first} to {last}") }
                })
            });
            let spans: Vec<String> = spans.collect();
            Error::Missing(format!(
                "revision {revision} is not in the backup, which has revisions {}",
                spans.join(", then ")
            ))
        })
    }

    /// Copies a full backup to a new file: the backup of a given revision, or the newest.
    ///
    /// # Errors
    /// `Missing`, `Damaged`, `Target`, and `Misused` if the file exists or the private key is missing.
    pub fn get(&self, revision: Option<i64>, to: &Path) -> Result<Full> {
        let candidates = self.catalogue.candidates();
        if revision.is_none() && !candidates.is_empty() {
            let newest = candidates.iter().filter_map(|history| history.fulls.last());
            let choices =
                newest.map(|full| format!("--revision {} for lineage {}", full.revision(), full.lineage()));
            let choices = Vec::from_iter(choices).join(", or ");
            return Err(Error::Missing(format!(
                "no cluster there is confirmed as the successor: add {choices}"
            )));
        }
        let mut fulls = self.catalogue.all().flat_map(|history| &history.fulls).chain(self.catalogue.fulls());
        let found = fulls.rfind(|full| revision.is_none_or(|revision| full.revision() == revision));
        let full = found.cloned().ok_or_else(|| match revision {
            Some(revision) if self.catalogue.fulls().next().is_some() => Error::Missing(format!(
                "there is no full backup of revision {revision}, only of {}; a restore can reach any revision",
                self.catalogue.fulls().map(|full| full.revision().to_string()).collect::<Vec<_>>().join(", ")
            )),
            _ => self.nothing(),
        })?;
        if to.exists() {
            return Err(Error::Misused(format!("{} exists", to.display())));
        }
        // The file gets its final name once it is complete.
        let draft = Draft(snapshots::LocalFile::clear(to).beside("part"));
        crate::full::fetch(&self.target, &full, &draft.0, &mut |_| {})?;
        std::fs::rename(&draft.0.path, to).map_err(file(to))?;
        Ok(full)
    }

    /// Records the result of a restore drill in the lineage that it restored: the newest lineage with a full backup.
    ///
    /// # Errors
    /// `Target`, and `Missing` if there is nothing to restore.
    pub fn note_drill(&self, drill: &Drill) -> Result<()> {
        let lineage = self.catalogue.restorable().ok_or_else(|| self.nothing())?.lineage;
        crate::full::write_document(&self.target, &Name::Drill(lineage), drill)
    }
}

#[cfg(test)]
mod tests {
    use types::ClusterId;

    use super::*;
    use crate::{
        FORMAT, Retention, Seal, State, Time,
        decide::names::{Form, FullName, Lineage},
        full::write_document,
    };

    /// Writes a full backup of revision 7, and a state that shows no changes in the hour after it.
    fn quiet(target: &Target) -> Lineage {
        let lineage = Lineage { number: 1, cluster: ClusterId(7) };
        let full = FullName { lineage, revision: 7, time: Time(1_000_000) };
        let seal = Seal {
            format: FORMAT,
            bytes: 3,
            unpacked: None,
            sha256: String::new(),
            compacted: -1,
            auth_revision: 1,
            hash: None,
            ..Seal::default()
        };
        target.write(&Name::Full(full, Form::default()).to_string(), b"123").unwrap();
        write_document(target, &Name::Seal(full), &seal).unwrap();
        let state =
            State { format: FORMAT, time: Time(4_600_000), revision: 7, since: None, ..State::default() };
        write_document(target, &Name::State(lineage), &state).unwrap();
        lineage
    }

    #[test]
    fn times_without_changes_have_a_revision() {
        let dir = tempfile::tempdir().unwrap();
        let target = Target::open(dir.path().to_str().unwrap()).unwrap();
        quiet(&target);
        let archive = Archive::read(&target).unwrap();
        assert_eq!(archive.find(Time(3_000_000)).unwrap(), Found { revision: 7, time: Time(3_000_000) });
        assert!(archive.find(Time(4_700_000)).unwrap_err().to_string().contains("revision 7"));
    }

    #[test]
    fn nothing_is_removed_while_a_full_cannot_be_read() {
        let dir = tempfile::tempdir().unwrap();
        let target = Target::open(dir.path().to_str().unwrap()).unwrap();
        quiet(&target);
        let mut archive = Archive::read(&target).unwrap();
        assert!(archive.pruning(Retention::default(), Time(0)).unwrap().names().is_empty());
        archive =
            archive.with_unread(Some(&ReadFailure { reason: "the disk is gone".to_owned(), obstacle: None }));
        archive.accepting_loss(&crate::Coverage::unknown(String::new(), Time(0))).unwrap_err();
        let error = archive.pruning(Retention::default(), Time(0)).unwrap_err().to_string();
        assert!(error.ends_with("nothing is removed: the disk is gone"), "{error}");
    }

    #[test]
    fn a_refused_read_is_not_taken_for_a_missing_full() {
        let dir = tempfile::tempdir().unwrap();
        let target = Target::open(dir.path().to_str().unwrap()).unwrap();
        quiet(&target);
        let refused = || Error::Target {
            url: String::new(),
            action: "a".to_owned(),
            reason: "access denied".to_owned(),
            obstacle: None,
        };
        let listing = Listing::new(target.list().unwrap(), &mut |_| Err(refused()));
        let error = Archive::new(&target, listing).newest().unwrap_err().to_string();
        assert!(error.ends_with("no full backup can be read: a: access denied"), "{error}");
    }

    #[test]
    fn damaged_small_documents_do_not_prevent_restores() {
        let dir = tempfile::tempdir().unwrap();
        let target = Target::open(dir.path().to_str().unwrap()).unwrap();
        let lineage = quiet(&target);
        for name in [Name::State(lineage), Name::Plan("a".into())] {
            target.write(&name.to_string(), b"").unwrap();
        }
        assert_eq!(Archive::read(&target).unwrap().newest().unwrap().revision, 7);
    }
}
