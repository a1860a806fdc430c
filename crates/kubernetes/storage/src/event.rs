//! A change of one object, with the forms in which watchers have encoded it.

use std::sync::{Arc, Mutex, OnceLock};

use bytes::Bytes;
use mainstay_client::{Key, Revision};
use os::IgnorePoison;

use crate::{keys::hash, object::Object};

/// Maximum number of encodings that an event caches.
const ENCODINGS_MAX: usize = 8;

/// Identifies the bytes that a watcher sends for an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Encoding {
    /// See [`crate::Selection::version_id`].
    pub version_id: u64,
    /// Identifies the media type and the view.
    pub form: u32,
    /// The type of the event, which depends on the selector.
    pub kind: &'static str,
}

/// A change to one object. It has the new object, the previous object, or both.
#[derive(Debug)]
pub struct Event {
    /// The revision of the change.
    pub revision: Revision,
    /// The key of the object.
    pub key: Key,
    /// `None` if the object was deleted.
    pub object: Option<Arc<Object>>,
    /// `None` if the object was created.
    pub previous: Option<Arc<Object>>,
    /// Watchers hold this lock while they encode a large event, so that only the first watcher does the work.
    pub lock: tokio::sync::Mutex<()>,
    /// The hashes of its objects' node names, computed on first use. `None` if they cannot be determined.
    pub(crate) nodes: OnceLock<Option<[u64; 2]>>,
    /// The hash of the object's name.
    pub(crate) name: u64,
    /// `None` once the event is too old to cache encodings.
    encodings: Mutex<Option<Vec<(Encoding, Bytes)>>>,
}

impl Event {
    pub(crate) fn new(
        revision: Revision,
        key: Key,
        object: Option<Arc<Object>>,
        previous: Option<Arc<Object>>,
    ) -> Event {
        let encodings = Mutex::new(Some(Vec::new()));
        Event {
            revision,
            name: hash(key.rsplit(|byte| *byte == b'/').next().unwrap_or_default()),
            key,
            object,
            previous,
            lock: tokio::sync::Mutex::default(),
            nodes: OnceLock::new(),
            encodings,
        }
    }

    /// The size of the larger of its objects, in bytes.
    pub fn bytes(&self) -> usize {
        self.object.iter().chain(&self.previous).map(|object| object.value.len()).max().unwrap_or_default()
    }

    /// The bytes that another watcher has cached.
    pub fn encoded(&self, encoding: Encoding) -> Option<Bytes> {
        let encodings = self.encodings.lock().ignore_poison();
        encodings.iter().flatten().find(|(known, _)| *known == encoding).map(|(_, bytes)| bytes.clone())
    }

    /// Caches bytes for other watchers, while the event is among the newest of its resource.
    pub fn keep(&self, encoding: Encoding, bytes: &Bytes) {
        let mut encodings = self.encodings.lock().ignore_poison();
        if let Some(encodings) = encodings.as_mut().filter(|known| known.len() < ENCODINGS_MAX) {
            encodings.push((encoding, bytes.clone()));
        }
    }

    pub(crate) fn forget_encodings(&self) {
        *self.encodings.lock().ignore_poison() = None;
    }
}
