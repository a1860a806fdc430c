//! Follows the events of a range of keys, and assigns each deleted key to the request that caused it.
//!
//! The deletion of an object of Kubernetes begins at its first `deletionTimestamp`, or else at the removal of its key. If
//! an owner or a container is deleted by then, the object is part of that deletion. A Helm release contains its
//! objects from when it is marked as uninstalling until that record is removed.

use std::{collections::BTreeMap, rc::Rc};

use bytes::Bytes;
use proto::mvccpb::KeyValue;

use super::{Deletion, Deletions, Links, Overwrite, Period, Scope, Taken};
use crate::{
    history::{Change, Event, Version, When},
    restore::RAISED_BY,
};

/// A key that exists, and is not being deleted.
struct Alive {
    /// The revisions of its versions. Only an object has more than its last one, since a cascade may change it.
    versions: Vec<i64>,
    is_leased: bool,
    links: Option<Rc<Links>>,
}

impl Alive {
    fn is_routine(&self) -> bool {
        self.is_leased || self.links.as_ref().is_some_and(|links| links.is_derived)
    }
}

/// Reads events in their order. Memory holds the names of keys, and no values.
pub struct Ledger<'a> {
    scope: Scope<'a>,
    links: &'a dyn Fn(&KeyValue) -> Option<Links>,
    alive: BTreeMap<Bytes, Alive>,
    /// The keys and the UIDs of objects that are deleted or being deleted, with the index of their deletion.
    doomed: BTreeMap<Bytes, usize>,
    /// The releases among them, by the keys of their records.
    uninstalling: BTreeMap<Bytes, Bytes>,
    /// The index of the deletion that begins at each revision.
    begun: BTreeMap<i64, usize>,
    found: Deletions,
    /// The overwrite of the revision that is being read.
    open: Option<Overwrite>,
    /// The first and the last revision of each gap.
    gaps: Vec<(i64, i64)>,
    /// The last revision that a backup has reported.
    stored_until: i64,
    /// Whether a lineage has begun, and nothing has shown yet that a restore made it.
    is_new_lineage: bool,
}

impl<'a> Ledger<'a> {
    /// `links` reads an object of Kubernetes, and returns `None` for other values.
    pub fn new(scope: Scope<'a>, links: &'a dyn Fn(&KeyValue) -> Option<Links>) -> Ledger<'a> {
        Ledger {
            scope,
            links,
            alive: BTreeMap::new(),
            doomed: BTreeMap::new(),
            uninstalling: BTreeMap::new(),
            begun: BTreeMap::new(),
            found: Deletions::default(),
            open: None,
            gaps: Vec::new(),
            stored_until: 0,
            is_new_lineage: false,
        }
    }

    /// Takes the next event.
    pub fn hear(&mut self, event: Event) {
        match event {
            Event::Lineage(_) => self.is_new_lineage = true,
            // Only a backup reports how far it has come.
            Event::Reached(revision) => (self.stored_until, self.found.is_behind) = (revision, false),
            Event::Gap { first, last } => {
                // A restore raises the revision, and nothing happens in those that it skips.
                self.is_new_lineage &= last < RAISED_BY;
                self.forget_unrelated();
                if !crate::decide::jump::is_jump(first, last) {
                    self.found.is_behind = self.stored_until > 0;
                    self.gaps.push((first, last));
                }
            }
            Event::Version(version) => {
                self.forget_unrelated();
                self.version(&version);
            }
        }
    }

    /// Without raised revisions, those of a new lineage may repeat the earlier ones. The keys stay: they are not repeated.
    fn forget_unrelated(&mut self) {
        if std::mem::take(&mut self.is_new_lineage) {
            *self = Ledger { alive: std::mem::take(&mut self.alive), ..Ledger::new(self.scope, self.links) };
        }
    }

    fn version(&mut self, Version { pair, change, when }: &Version) {
        // The key would keep its value in memory.
        let (key, revision) = (Bytes::copy_from_slice(&pair.key), pair.mod_revision);
        let gap = self.gaps.last().filter(|(first, last)| (*first..=*last).contains(&revision));
        let before = self.alive.remove(&key);
        let written = before.as_ref().and_then(|before| before.versions.last().copied()).unwrap_or(0);
        let first = gap.map_or(revision, |(first, _)| (written + 1).clamp(*first, revision));
        let mut period =
            Period { first, last: revision, when: *when, single: gap.is_none().then_some(written) };
        let links = (*change == Change::Written).then(|| (self.links)(pair)).flatten();
        let is_deleting = links.as_ref().is_some_and(|links| links.is_deleting);
        if *change == Change::Written && !is_deleting {
            return self.write(key, pair.lease != 0, before, links, period);
        }
        if *change == Change::Vanished && period.single.is_some() {
            // A restore has gone back to before this key was created.
            return;
        }
        if !matches!(when, When::At(_)) {
            period.when = links.as_ref().and_then(|links| links.deleted_at).map_or(*when, When::At);
        }
        let release = links.as_ref().and_then(|links| links.release.clone());
        match (before, self.doomed.get(&key).copied(), links) {
            (Some(before), ..) => self.delete(key.clone(), &before, period),
            (None, Some(index), _) => self.found.all[index].period.last = revision,
            (None, None, Some(links)) => {
                let index = self.begin(&key, period, true, None);
                let unknown = Alive { versions: vec![0], is_leased: false, links: Some(Rc::new(links)) };
                self.doom(&key, &unknown, index);
                self.take(key.clone(), &unknown, index, false);
            }
            (None, None, None) => {}
        }
        if let Some((release, &index)) = release.zip(self.doomed.get(&key)) {
            self.found.all[index].may_be_clean_up = false;
            self.doomed.insert(release.clone(), index);
            self.uninstalling.insert(key, release);
        } else {
            self.end_uninstalling(&key);
        }
    }

    /// An object that Helm has kept may be deleted much later.
    fn end_uninstalling(&mut self, key: &Bytes) {
        if let Some(release) = self.uninstalling.remove(key) {
            self.doomed.remove(&release);
        }
    }

    fn write(
        &mut self,
        key: Bytes,
        is_leased: bool,
        before: Option<Alive>,
        links: Option<Links>,
        at: Period,
    ) {
        let mut versions = Vec::new();
        let generation = links.as_ref().and_then(|links| links.generation);
        let is_changed = |before: &Alive| {
            generation.is_none() || before.links.as_ref().is_none_or(|links| links.generation != generation)
        };
        if before.as_ref().is_some_and(|before| !before.is_leased && is_changed(before))
            && (self.scope.names)(&key)
        {
            self.overwrite(&key, at);
        }
        if let Some(links) = &links {
            self.end_uninstalling(&key);
            self.doomed.remove(&key);
            self.doomed.remove(links.uid.as_bytes());
            if let Some(before) = before {
                // The garbage collector removes the reference to a deleted owner from an object that stays.
                let owners = before.links.iter().flat_map(|before| &before.owners);
                let lost = owners.filter(|uid| !links.owners.contains(uid));
                let causes: Vec<usize> =
                    lost.filter_map(|uid| self.doomed.get(uid.as_bytes()).copied()).collect();
                for index in causes {
                    self.take(key.clone(), &before, index, true);
                }
                versions = before.versions;
            }
        }
        versions.push(at.last);
        self.alive.insert(key, Alive { versions, is_leased, links: links.map(Rc::new) });
    }

    fn delete(&mut self, key: Bytes, before: &Alive, period: Period) {
        let parents = before.links.iter().filter(|_| !before.is_leased).flat_map(|links| {
            links.owners.iter().map(String::as_bytes).chain(links.containers.iter().map(|key| &key[..]))
        });
        let cause = parents.filter_map(|parent| self.doomed.get(parent).copied()).max();
        let index = match (cause, self.begun.get(&period.first).copied()) {
            (Some(index), _) => index,
            // The API server deletes one key at a time, so this request has gone past it.
            (None, Some(index)) => {
                let deletion = &mut self.found.all[index];
                deletion.may_be_clean_up &= period.single.is_none();
                deletion.namespace = None;
                index
            }
            (None, None) => {
                // Controllers may write an object after a burst has begun, so its first version counts.
                let single = period.single.and(before.versions.first().copied());
                self.begin(&key, Period { single, ..period }, false, before.links.as_deref())
            }
        };
        let own = &mut self.found.all[index].period;
        own.last = own.last.max(period.last);
        self.doom(&key, before, index);
        self.take(key, before, index, false);
    }

    fn begin(&mut self, key: &Bytes, period: Period, is_blind: bool, links: Option<&Links>) -> usize {
        let index = self.found.all.len();
        self.begun.extend((!is_blind).then_some((period.first, index)));
        self.found.all.push(Deletion {
            period,
            root: key.clone(),
            taken: Vec::new(),
            rest: Vec::new(),
            waiting: Vec::new(),
            is_wider: false,
            is_exact: true,
            may_be_clean_up: links.is_some_and(|links| !links.is_deleted_by_users),
            namespace: links.and_then(|links| links.namespace.clone()),
            is_blind,
        });
        index
    }

    fn doom(&mut self, key: &Bytes, before: &Alive, index: usize) {
        let Some(links) = before.links.as_ref().filter(|_| !before.is_leased) else { return };
        self.doomed.insert(key.clone(), index);
        self.doomed.extend((!links.uid.is_empty()).then(|| (Bytes::from(links.uid.clone()), index)));
    }

    /// An object that was created after its deletion began is not taken: it has no state to return to.
    fn take(&mut self, key: Bytes, before: &Alive, index: usize, survives: bool) {
        let deletion = &mut self.found.all[index];
        let Some(&version) = before.versions.iter().rfind(|version| **version < deletion.period.first) else {
            return;
        };
        let (links, is_routine) = (before.links.clone(), before.is_routine());
        deletion.taken.push(Taken { key, version, survives, is_back: false, is_routine, links });
    }

    fn overwrite(&mut self, key: &Bytes, period: Period) {
        if let Some(open) = self.open.as_mut().filter(|open| open.period.first == period.first) {
            (open.keys, open.period.single) = (open.keys + 1, None);
        } else {
            self.close_overwrite();
            self.open = Some(Overwrite { period, keys: 1, example: key.clone() });
        }
    }

    fn close_overwrite(&mut self) {
        let Some(next) = self.open.take() else { return };
        let all = &mut self.found.overwrites;
        if let Some(last) = all.last_mut()
            && last.period.extend(&next.period)
        {
            last.keys += next.keys;
            return;
        }
        all.pop_if(|last| last.keys < self.scope.overwritten_min);
        all.push(next);
    }

    pub(super) fn finish(mut self) -> Deletions {
        self.close_overwrite();
        self.found.overwrites.pop_if(|last| last.keys < self.scope.overwritten_min);
        self.found.unknown_until = self.gaps.last().map_or(0, |(_, last)| *last);
        for (key, alive) in self.alive.iter().filter(|(_, alive)| !alive.is_routine()) {
            let owners = alive.links.iter().flat_map(|links| &links.owners);
            for index in owners.filter_map(|uid| self.doomed.get(uid.as_bytes())) {
                self.found.all[*index].waiting.push(key.clone());
            }
        }
        for deletion in &mut self.found.all {
            let Period { first, last, .. } = deletion.period;
            let next_gap = self.gaps.get(self.gaps.partition_point(|(_, end)| *end < first));
            deletion.is_exact = next_gap.is_none_or(|(start, _)| *start > last);
            // An object may lose one owner before it is deleted with another. Its first entry has both.
            deletion.taken.sort_by(|one, other| one.key.cmp(&other.key));
            deletion.taken.dedup_by(|later, first| {
                first.survives &= later.key != first.key || later.survives;
                later.key == first.key
            });
            for taken in &mut deletion.taken {
                taken.is_back = self.alive.get(&taken.key).is_some_and(|now| {
                    now.links.as_ref().zip(taken.links.as_ref()).is_none_or(|(now, then)| {
                        now.uid == then.uid && then.owners.iter().all(|uid| now.owners.contains(uid))
                    })
                });
            }
            let is_unread = |taken: &&Taken| taken.links.as_ref().is_some_and(|links| links.uid.is_empty());
            let root =
                deletion.keys().filter(is_unread).find(|taken| taken.key == deletion.root && !taken.is_back);
            self.found.unread.extend(root.map(|root| (deletion.period, root.key.clone())));
            let keys = deletion.taken.iter().filter(|taken| !taken.is_routine).count();
            if keys > 1 && deletion.namespace.is_none() {
                deletion.period.single = None;
            }
        }
        self.found
    }
}
