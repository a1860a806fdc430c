//! The content of the cache, and how changes of the store are applied to it. Holds no clock: callers pass `now`.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    task::Waker,
    time::Duration,
};

use mainstay_client::{Changes, Entry, Key, Revision};

use super::sizes::Sizes;
use crate::{
    error::Error,
    event::Event,
    history::History,
    keys::resource_prefix,
    object::Object,
    snapshot::{Objects, Resources, Snapshot},
    tree::Tree,
    watchers::Watchers,
};

/// How long changes are kept for watches that resume, and for further pages of lists.
pub(super) const HISTORY_TIME: Duration = Duration::from_secs(300);
/// How long changes stay in a [brief](Histories::brief) history at least. A client watches within this time after its
/// list.
pub(super) const BRIEF_TIME: Duration = Duration::from_secs(1);
/// Maximum memory of each resource's history, in bytes. A follower may lag by the same amount.
pub(super) const HISTORY_BYTES_MAX: usize = 64 << 20;
/// Estimated memory of an event that waits for a follower, besides its objects.
const EVENT_BYTES: usize = 400;

/// The histories are added up again after changes of this size.
const RECOUNT_BYTES: usize = 1 << 20;

/// The limits of a cache, and the key prefixes of the resources that do not have the usual history.
#[derive(Debug, Default)]
pub(crate) struct Histories {
    /// These keep no history.
    pub(crate) none: Vec<Key>,
    /// These keep a change only until their watchers have read it. Later readers get it from the store.
    pub(crate) brief: Vec<Key>,
    /// The memory of all histories together.
    pub(crate) bytes_max: Option<usize>,
    /// The cache ends when its current objects take more memory.
    pub(crate) object_bytes_max: Option<usize>,
}

#[derive(Debug)]
pub(super) struct State {
    /// All changes up to its revision have been received.
    pub(super) newest: Snapshot,
    /// The revision of the last list or change. A store can report progress too early, so this can be lower than the
    /// reported revision.
    applied: Revision,
    /// Keyed by the resource's key prefix. Invariant: contains every resource in `newest`.
    pub(super) resources: BTreeMap<Key, WatchCache>,
    /// Resources that are not in `resources` have had no objects since this revision.
    empty_since: Revision,
    /// States before this revision are not served, even for resources that have not changed since.
    pub(super) expired: Revision,
    /// The revision at each recent tick.
    ticks: VecDeque<(Duration, Revision)>,
    histories: Histories,
    pub(super) sizes: Sizes,
    /// The size of the changes since [`State::limit_histories`].
    unchecked_bytes: usize,
    /// Whether [`State::release`] may find something.
    pub(super) has_brief_changes: bool,
    pub(super) followers: BTreeMap<u64, Backlog>,
    /// The last id of a watcher or follower.
    pub(super) last_id: u64,
    /// How often the cache was filled from a list.
    pub(super) lists: u64,
    /// Whether a reader has found the store at a revision before that of the cache, which means that it was restored.
    pub(super) is_outdated: bool,
    /// The error that ended the watch of the store.
    pub(super) over: Option<Error>,
}

/// The cache's state for one resource, apart from its objects.
#[derive(Debug)]
pub(super) struct WatchCache {
    pub(super) history: History,
    pub(super) watchers: Watchers,
    pub(super) statistics: Statistics,
    /// Held while earlier changes are read from the store.
    pub(super) backfill: Arc<tokio::sync::Mutex<()>>,
}

/// Statistics about the watch cache of a resource.
#[derive(Clone, Copy, Debug, Default)]
pub struct Statistics {
    /// All changes up to this revision have been received.
    pub revision: Revision,
    /// Stored objects.
    pub objects: usize,
    /// Open watches.
    pub watchers: usize,
    /// Changes in the history.
    pub history: usize,
    /// How often the watch cache was filled from a list.
    pub initializations: u64,
    /// Changes received.
    pub events: u64,
    /// How often a watcher was notified of a change.
    pub notifications: u64,
    /// Watchers that were terminated because they read too slowly.
    pub terminated: u64,
    /// How often changes from before the list were read from the store.
    pub backfills: u64,
}

/// The events that a follower has yet to read.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    pub(super) events: VecDeque<Arc<Event>>,
    pub(super) bytes: usize,
    pub(super) waker: Option<Waker>,
    /// The key prefixes of resources that the follower does not need.
    pub(super) skipped: BTreeSet<Vec<u8>>,
}

impl Backlog {
    pub(super) fn size_of(event: &Event) -> usize {
        EVENT_BYTES + event.bytes()
    }
}

impl State {
    /// `root` is the length of the prefix of all keys.
    pub(super) fn new(root: usize, histories: Histories) -> State {
        State {
            newest: Snapshot { revision: Revision(0), root, resources: Resources::new_sync() },
            applied: Revision(0),
            resources: BTreeMap::new(),
            empty_since: Revision(0),
            expired: Revision(0),
            ticks: VecDeque::new(),
            histories,
            sizes: Sizes::default(),
            unchecked_bytes: 0,
            has_brief_changes: false,
            followers: BTreeMap::new(),
            last_id: 0,
            lists: 0,
            is_outdated: false,
            over: None,
        }
    }

    /// Groups a list by resource. This is slow, so it is done before the state is locked.
    pub(super) fn sort(root: usize, revision: Revision, entries: Vec<Entry>) -> Snapshot {
        let mut resources = Resources::new_sync();
        let all = Vec::from_iter(entries.into_iter().map(Object::new));
        for run in
            all.chunk_by(|one, next| resource_prefix(root, &one.key) == resource_prefix(root, &next.key))
        {
            match &mut objects_of(&mut resources, root, &run[0].key, revision).tree {
                empty if empty.len() == 0 => *empty = Tree::from_sorted(run),
                // Keys that belong to no resource can lie between the keys of resources.
                tree => run.iter().for_each(|object| drop(tree.insert(Arc::clone(object)))),
            }
        }
        Snapshot { revision, root, resources }
    }

    /// Starts again from a list. The changes before it are unknown, so all watchers and followers are terminated.
    pub(super) fn replace(&mut self, list: Snapshot) {
        self.end_readers();
        let revision = list.revision;
        self.lists += 1;
        self.is_outdated = false;
        if revision <= self.newest.revision {
            // The store was restored, and uses these revisions again.
            self.ticks.clear();
            self.expired = Revision(0);
        }
        (self.applied, self.empty_since) = (revision, revision);
        for prefix in list.resources.keys() {
            self.resource(prefix);
        }
        for (prefix, resource) in &mut self.resources {
            resource.history =
                History::new(revision, list.resources.get(prefix).cloned().unwrap_or_default());
            resource.statistics.initializations += 1;
        }
        self.sizes = Sizes::default();
        list.iter().for_each(|entry| self.sizes.replace(list.root, &entry.key, None, Some(entry)));
        self.newest = list;
    }

    pub(super) fn end_readers(&mut self) {
        self.resources.values_mut().for_each(|resource| std::mem::take(&mut resource.watchers).end());
        let followers = std::mem::take(&mut self.followers).into_values();
        followers.filter_map(|backlog| backlog.waker).for_each(Waker::wake);
    }

    /// The watch cache of the resource that a key or prefix belongs to.
    pub(super) fn resource(&mut self, key: &[u8]) -> &mut WatchCache {
        let prefix = resource_prefix(self.newest.root, key);
        let known = self.resources.get_key_value(prefix).map(|(known, _)| known.clone());
        self.resources.entry(known.unwrap_or_else(|| prefix.into())).or_insert_with(|| WatchCache {
            history: History::new(self.empty_since, Objects::default()),
            watchers: Watchers::default(),
            statistics: Statistics::default(),
            backfill: Arc::default(),
        })
    }

    /// The objects of a resource at a revision that has been received.
    ///
    /// # Errors
    /// `Compacted` if this state is no longer in the history.
    pub(super) fn at(&mut self, key: &[u8], revision: Revision) -> Result<Objects, Error> {
        if revision < self.expired {
            return Err(Error::Compacted { oldest: self.expired });
        }
        self.resource(key).history.at(revision)
    }

    /// Applies a message from the watch: the changes of the next revision, or progress without changes.
    pub(super) fn apply(&mut self, changes: Changes, now: Duration) {
        let revision = changes.revision;
        self.newest.revision = self.newest.revision.max(revision);
        if changes.events.is_empty() || revision <= self.applied {
            return;
        }
        self.applied = revision;
        let root = self.newest.root;
        for change in changes.events {
            let objects = objects_of(&mut self.newest.resources, root, change.key(), revision);
            let (key, object, previous) = match change {
                mainstay_client::Event::Put { entry, .. } => {
                    let object = Object::new(entry);
                    (object.key.clone(), Some(Arc::clone(&object)), objects.tree.insert(object))
                }
                mainstay_client::Event::Delete { key, .. } => match objects.tree.remove(&key) {
                    Some(previous) => (previous.key.clone(), None, Some(previous)),
                    None => continue,
                },
            };
            let after = objects.clone();
            let [old, new] = [&previous, &object].map(|object| object.as_ref().map(|object| &***object));
            self.sizes.replace(root, &key, old, new);
            let event = Arc::new(Event::new(revision, key, object, previous));
            self.unchecked_bytes += Backlog::size_of(&event);
            self.record(&event, after, now);
        }
        if self.unchecked_bytes >= RECOUNT_BYTES {
            self.limit_histories();
        }
    }

    pub(super) fn is_too_large(&self) -> bool {
        self.histories.object_bytes_max.is_some_and(|max| self.sizes.total > max)
    }

    /// Shortens the largest histories until all fit. So a flood in one resource does not end the watches of a calm one.
    pub(super) fn limit_histories(&mut self) {
        self.unchecked_bytes = 0;
        let Some(mut left) = self.histories.bytes_max else { return };
        let mut all: Vec<&mut History> = self.resources.values_mut().map(|own| &mut own.history).collect();
        all.sort_by_key(|history| history.memory());
        let count = all.len();
        for (index, history) in all.into_iter().enumerate() {
            history.shrink_to(left / (count - index));
            left = left.saturating_sub(history.memory());
        }
    }

    fn record(&mut self, event: &Arc<Event>, after: Objects, now: Duration) {
        let prefix = resource_prefix(self.newest.root, &event.key);
        let has_history = !self.histories.none.iter().any(|other| **other == *prefix);
        self.has_brief_changes |= self.histories.brief.iter().any(|other| **other == *prefix);
        let WatchCache { history, watchers, statistics, .. } = self.resource(prefix);
        statistics.events += 1;
        statistics.notifications += watchers.notify(history.end(), event, &event.key[prefix.len()..]) as u64;
        history.push(Arc::clone(event), after, now);
        history.trim(now.saturating_sub(HISTORY_TIME), if has_history { HISTORY_BYTES_MAX } else { 0 });
        self.followers.retain(|_, backlog| {
            if backlog.skipped.contains(prefix) {
                return true;
            }
            backlog.events.push_back(Arc::clone(event));
            backlog.bytes += Backlog::size_of(event);
            backlog.waker.take().into_iter().for_each(Waker::wake);
            backlog.bytes <= HISTORY_BYTES_MAX
        });
    }

    /// Drops the changes that brief histories no longer need.
    pub(super) fn release(&mut self, now: Duration) {
        self.has_brief_changes = false;
        for prefix in &self.histories.brief {
            let Some(WatchCache { history, watchers, backfill, .. }) = self.resources.get_mut(prefix) else {
                continue;
            };
            // A replay is useless if the beginning of the history moves meanwhile.
            if backfill.try_lock().is_ok() {
                history.release(
                    now.saturating_sub(BRIEF_TIME),
                    watchers.first_unread().unwrap_or(history.end()),
                );
            }
            self.has_brief_changes |= history.len() > 0;
        }
    }

    /// Drops history that is too old, even for resources that no longer change.
    pub(super) fn tick(&mut self, now: Duration) {
        let since = now.saturating_sub(HISTORY_TIME);
        self.ticks.push_back((now, self.newest.revision));
        while let Some((_, revision)) = self.ticks.pop_front_if(|(at, _)| *at < since) {
            self.expired = revision;
        }
        self.resources.retain(|prefix, resource| {
            resource.history.trim(since, HISTORY_BYTES_MAX);
            let objects = self.newest.resources.get(prefix).map_or(0, |objects| objects.tree.len());
            // Dropping a brief history would move `empty_since` to a recent revision, for all other resources too.
            let is_brief = self.histories.brief.contains(prefix);
            let is_used = is_brief || objects + resource.history.len() + resource.watchers.len() > 0;
            self.has_brief_changes |= is_brief && resource.history.len() > 0;
            if !is_used {
                self.empty_since = self.empty_since.max(resource.history.oldest());
                self.newest.resources.remove_mut(prefix);
            }
            is_used
        });
    }
}

/// The objects of the resource that a key belongs to, for modification at `revision`.
fn objects_of<'a>(
    resources: &'a mut Resources,
    root: usize,
    key: &[u8],
    revision: Revision,
) -> &'a mut Objects {
    let prefix = resource_prefix(root, key);
    if !resources.contains_key(prefix) {
        resources.insert_mut(prefix.into(), Objects::default());
    }
    let objects = resources.get_mut(prefix).expect("it was just inserted");
    objects.last_change = revision;
    objects
}
