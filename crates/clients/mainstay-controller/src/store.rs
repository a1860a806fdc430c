//! The typed copy of keys and its changes. This module uses no sockets and no clock.
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

use std::{
    fmt,
    ops::{Bound, Deref},
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use mainstay_cache::panics::panicked;
use mainstay_client::{Changes, Entry, Key, LeaseId, Revision};
use rpds::RedBlackTreeMapSync as Map;

/// A key with its decoded value. It dereferences to the value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object<T> {
    /// The key.
    pub key: Key,
    /// The decoded value.
    pub value: T,
    /// Revision that created the key.
    pub create_revision: Revision,
    /// Revision of the last write. Conditional writes compare it.
    pub mod_revision: Revision,
    /// The lease that the key is attached to.
    pub lease: Option<LeaseId>,
}

impl<T> Deref for Object<T> {
    type Target = T;
    fn deref(&self) -> &T {
        &self.value
    }
}

/// The error for a key that exists, but whose value cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the value of {key} at revision {mod_revision} cannot be read: {reason}")]
pub struct Undecodable {
    /// The key.
    pub key: Key,
    /// Revision of the last write.
    pub mod_revision: Revision,
    /// The error of the decoder, or the panic of the decoder or of an index.
    pub reason: String,
}

/// A change of a key.
#[derive(Debug)]
pub struct Change<T> {
    /// The key.
    pub key: Key,
    /// The previous object, if its value could be decoded.
    pub before: Option<Arc<Object<T>>>,
    /// The new object; `None` if the key was deleted.
    pub now: Result<Option<Arc<Object<T>>>, Arc<Undecodable>>,
    /// Whether the key existed before the handler was added.
    pub initial: bool,
}

impl<T> Change<T> {
    /// The old and the new object, if they could be decoded. The owners of both may be affected.
    pub fn objects(&self) -> impl Iterator<Item = &Object<T>> {
        let now = self.now.as_ref().ok().and_then(Option::as_ref);
        self.before.iter().chain(now).map(Arc::as_ref)
    }
}

type Terms<T> = dyn Fn(&Object<T>) -> Vec<Key> + Send + Sync;

/// A secondary index, for finding objects by something other than their key. A function returns the terms under which
/// an object is indexed. Clones refer to the same index.
///
/// ```
/// use mainstay_controller::Index;
/// struct Job { machine: String }
/// let by_machine = Index::new(|job: &mainstay_controller::Object<Job>| [job.machine.clone()]);
/// ```
pub struct Index<T>(Arc<Terms<T>>);

impl<T> Index<T> {
    /// Creates an index. `terms` returns the terms of an object.
    pub fn new<I, K>(terms: impl Fn(&Object<T>) -> I + Send + Sync + 'static) -> Index<T>
    where
        I: IntoIterator<Item = K>,
        K: Into<Key>,
    {
        Index(Arc::new(move |object| terms(object).into_iter().map(Into::into).collect()))
    }
}

impl<T> Clone for Index<T> {
    fn clone(&self) -> Index<T> {
        Index(Arc::clone(&self.0))
    }
}

impl<T> fmt::Debug for Index<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Index").finish_non_exhaustive()
    }
}

/// All objects at one revision. It never changes, and cloning it is cheap.
#[derive(Debug)]
pub struct View<T> {
    revision: Revision,
    objects: Map<Key, Arc<Object<T>>>,
    undecodable: Map<Key, Arc<Undecodable>>,
    indexes: Vec<(Index<T>, Found<T>)>,
}

/// Objects by term and key.
type Found<T> = Map<(Key, Key), Arc<Object<T>>>;

impl<T> Clone for View<T> {
    fn clone(&self) -> View<T> {
        View {
            revision: self.revision,
            objects: self.objects.clone(),
            undecodable: self.undecodable.clone(),
            indexes: self.indexes.clone(),
        }
    }
}

impl<T> View<T> {
    /// The revision of this state.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// The object with this key; `None` if the key does not exist.
    ///
    /// # Errors
    /// Fails if the value cannot be decoded. Do not treat this like a deleted key, or you may delete data
    /// that is still needed.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<&Object<T>>, Undecodable> {
        let key = key.as_ref();
        match self.undecodable.get(key) {
            Some(wrong) => Err(Undecodable::clone(wrong)),
            None => Ok(self.objects.get(key).map(Arc::as_ref)),
        }
    }

    /// All objects, sorted by key.
    pub fn iter(&self) -> impl Iterator<Item = &Object<T>> {
        self.objects.values().map(Arc::as_ref)
    }

    /// Objects with this term, sorted by key. If the informer does not maintain this index, all objects are searched
    /// instead.
    pub fn find<'a>(&'a self, by: &'a Index<T>, term: impl Into<Key>) -> impl Iterator<Item = &'a Object<T>> {
        let term = term.into();
        let index = self.indexes.iter().find(|(index, _)| Arc::ptr_eq(&index.0, &by.0));
        let scanned = index.is_none().then(|| {
            let term = term.clone();
            self.iter().filter(move |object| (by.0)(object).contains(&term))
        });
        let found = index.map(|(_, found)| {
            let first = (term.clone(), Key::default());
            let behind = found.range((Bound::Included(first), Bound::Unbounded));
            behind.take_while(move |((at, _), _)| *at == term).map(|(_, object)| object.as_ref())
        });
        found.into_iter().flatten().chain(scanned.into_iter().flatten())
    }

    /// Keys whose values cannot be decoded.
    pub fn undecodable(&self) -> impl Iterator<Item = &Undecodable> {
        self.undecodable.values().map(Arc::as_ref)
    }

    /// The number of objects.
    #[must_use]
    pub fn len(&self) -> usize {
        self.objects.size()
    }

    /// Whether there are no objects.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.objects.is_empty()
    }

    /// All existing keys as changes, for a new handler.
    pub(crate) fn initial(&self) -> impl Iterator<Item = Change<T>> {
        let objects = self.objects.iter().map(|(key, object)| (key, Ok(Some(Arc::clone(object)))));
        let wrong = self.undecodable.iter().map(|(key, wrong)| (key, Err(Arc::clone(wrong))));
        objects.chain(wrong).map(|(key, now)| Change { key: key.clone(), before: None, now, initial: true })
    }

    fn mod_revision(&self, key: &Key) -> Option<Revision> {
        let object = self.objects.get(key).map(|object| object.mod_revision);
        object.or_else(|| self.undecodable.get(key).map(|wrong| wrong.mod_revision))
    }

    /// Replaces the object of a key. `terms` has the terms of the new object for each index. Returns the previous
    /// object.
    fn set(
        &mut self,
        key: &Key,
        now: &Result<Option<Arc<Object<T>>>, Arc<Undecodable>>,
        terms: Vec<Vec<Key>>,
    ) -> Option<Arc<Object<T>>> {
        let before = self.objects.get(key).cloned();
        self.undecodable.remove_mut(key);
        for (index, found) in &mut self.indexes {
            for term in before.iter().flat_map(|before| (index.0)(before)) {
                found.remove_mut(&(term, key.clone()));
            }
        }
        match now {
            Ok(Some(object)) => {
                for ((_, found), terms) in self.indexes.iter_mut().zip(terms) {
                    for term in terms {
                        found.insert_mut((term, key.clone()), Arc::clone(object));
                    }
                }
                self.objects.insert_mut(key.clone(), Arc::clone(object));
            }
            Ok(None) => {
                self.objects.remove_mut(key);
            }
            Err(wrong) => {
                self.objects.remove_mut(key);
                self.undecodable.insert_mut(key.clone(), Arc::clone(wrong));
            }
        }
        before
    }
}

/// Converts an entry into a value.
pub(crate) type Decode<T> = Box<dyn Fn(&Entry) -> Result<T, String> + Send + Sync>;

/// Keeps a [`View`] up to date.
pub(crate) struct Store<T> {
    decode: Decode<T>,
    /// Keys without this prefix are ignored.
    prefix: Key,
    view: View<T>,
}

impl<T> Store<T> {
    pub(crate) fn new(decode: Decode<T>, prefix: Key, indexes: Vec<Index<T>>) -> Store<T> {
        let indexes = indexes.into_iter().map(|index| (index, Map::new_sync())).collect();
        let objects = Map::new_sync();
        let undecodable = Map::new_sync();
        Store { decode, prefix, view: View { revision: Revision(0), objects, undecodable, indexes } }
    }

    pub(crate) fn view(&self) -> &View<T> {
        &self.view
    }

    /// Applies the changes of the next revision, or a progress notification.
    pub(crate) fn apply(&mut self, changes: &Changes) -> Vec<Change<T>> {
        let applied =
            changes.events.iter().filter_map(|event| self.set(event.key(), event.entry())).collect();
        self.view.revision = self.view.revision.max(changes.revision);
        applied
    }

    /// Replaces everything with the entries at a later revision, which are sorted by key. Returns the
    /// differences.
    pub(crate) fn replace<'a>(
        &mut self,
        revision: Revision,
        entries: impl Iterator<Item = &'a Entry>,
    ) -> Vec<Change<T>> {
        self.load(revision, entries, |old, entry| old.mod_revision(&entry.key) != Some(entry.mod_revision))
    }

    /// Like [`Store::replace`], for the entries of a restored store. All of them count as changed: the same revision may
    /// now have another value, and the work that was done for a key may be lost.
    pub(crate) fn restore<'a>(
        &mut self,
        revision: Revision,
        entries: impl Iterator<Item = &'a Entry>,
    ) -> Vec<Change<T>> {
        self.load(revision, entries, |_, _| true)
    }

    fn load<'a>(
        &mut self,
        revision: Revision,
        entries: impl Iterator<Item = &'a Entry>,
        has_changed: impl Fn(&View<T>, &Entry) -> bool,
    ) -> Vec<Change<T>> {
        // The old state is still needed to find deleted keys.
        let old = self.view.clone();
        let mut changes = Vec::new();
        let mut kept = Map::<Key, ()>::new_sync();
        for entry in entries {
            kept.insert_mut(entry.key.clone(), ());
            if has_changed(&old, entry) {
                changes.extend(self.set(&entry.key, Some(entry)));
            }
        }
        let known = old.objects.keys().chain(old.undecodable.keys());
        for key in known.filter(|key| !kept.contains_key(*key)) {
            changes.extend(self.set(key, None));
        }
        self.view.revision = revision;
        changes
    }

    fn set(&mut self, key: &Key, entry: Option<&Entry>) -> Option<Change<T>> {
        if !key.starts_with(&self.prefix) {
            return None;
        }
        let (now, terms) = match entry.map(|entry| self.read(entry)) {
            Some(Ok(Decoded { object, terms })) => (Ok(Some(Arc::new(object))), terms),
            Some(Err(wrong)) => (Err(Arc::new(wrong)), Vec::new()),
            None => (Ok(None), Vec::new()),
        };
        let before = self.view.set(key, &now, terms);
        Some(Change { key: key.clone(), before, now, initial: false })
    }

    /// A panic in the decoder or in an index only affects this key.
    fn read(&self, entry: &Entry) -> Result<Decoded<T>, Undecodable> {
        let Entry { key, create_revision, mod_revision, lease, .. } = entry.clone();
        let wrong = |reason| Undecodable { key: entry.key.clone(), mod_revision, reason };
        let value = catch_unwind(AssertUnwindSafe(|| (self.decode)(entry)));
        let value = value.unwrap_or_else(|panic| Err(panicked("the decoder", &*panic))).map_err(wrong)?;
        let object = Object { key, value, create_revision, mod_revision, lease };
        let terms = || self.view.indexes.iter().map(|(index, _)| (index.0)(&object)).collect();
        let terms =
            catch_unwind(AssertUnwindSafe(terms)).map_err(|panic| wrong(panicked("an index", &*panic)))?;
        Ok(Decoded { object, terms })
    }
}

/// An object, and its terms for each index.
struct Decoded<T> {
    object: Object<T>,
    terms: Vec<Vec<Key>>,
}

#[cfg(test)]
mod tests;
