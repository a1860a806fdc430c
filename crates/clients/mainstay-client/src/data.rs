//! The data of a store: keys, values, revisions and events.

use std::{borrow::Borrow, fmt, ops::Deref, str};

use bytes::Bytes;

use crate::wire;

macro_rules! bytes {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Bytes);

        impl $name {
            /// The bytes as a string, if they are valid UTF-8.
            ///
            /// # Errors
            /// Returns the position of the first invalid byte.
            pub fn to_str(&self) -> Result<&str, str::Utf8Error> {
                str::from_utf8(&self.0)
            }

            /// The bytes, without copying them.
            #[must_use]
            pub fn into_bytes(self) -> Bytes {
                self.0
            }
        }

        impl Deref for $name {
            type Target = [u8];
            fn deref(&self) -> &[u8] {
                &self.0
            }
        }

        impl AsRef<[u8]> for $name {
            fn as_ref(&self) -> &[u8] {
                &self.0
            }
        }

        impl Borrow<[u8]> for $name {
            fn borrow(&self) -> &[u8] {
                &self.0
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> $name {
                $name(Bytes::copy_from_slice(text.as_bytes()))
            }
        }

        impl From<&[u8]> for $name {
            fn from(bytes: &[u8]) -> $name {
                $name(Bytes::copy_from_slice(bytes))
            }
        }

        impl<const N: usize> From<&[u8; N]> for $name {
            fn from(bytes: &[u8; N]) -> $name {
                $name(Bytes::copy_from_slice(bytes))
            }
        }

        impl From<String> for $name {
            fn from(text: String) -> $name {
                $name(text.into())
            }
        }

        impl From<&String> for $name {
            fn from(text: &String) -> $name {
                text.as_str().into()
            }
        }

        impl From<Vec<u8>> for $name {
            fn from(bytes: Vec<u8>) -> $name {
                $name(bytes.into())
            }
        }

        impl From<Bytes> for $name {
            fn from(bytes: Bytes) -> $name {
                $name(bytes)
            }
        }

        impl From<&$name> for $name {
            fn from(other: &$name) -> $name {
                other.clone()
            }
        }

        impl PartialEq<str> for $name {
            fn eq(&self, other: &str) -> bool {
                self.0 == other.as_bytes()
            }
        }

        impl PartialEq<&str> for $name {
            fn eq(&self, other: &&str) -> bool {
                self.0 == other.as_bytes()
            }
        }

        /// Shows invalid UTF-8 as `U+FFFD`.
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(&String::from_utf8_lossy(&self.0))
            }
        }

        /// Escapes all bytes except printable ASCII.
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "\"{}\"", self.0.escape_ascii())
            }
        }
    };
}

bytes! {
    /// A key: any bytes, but not empty.
    ///
    /// ```
    /// let key = mainstay_client::Key::from("app/name");
    /// assert_eq!(key, "app/name");
    /// assert!(key.starts_with(b"app/"));
    /// ```
    Key
}
bytes! {
    /// A value: any bytes.
    ///
    /// ```
    /// let value = mainstay_client::Value::from("42");
    /// let number: i32 = value.to_str()?.parse()?;
    /// assert_eq!(number, 42);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    Value
}

/// The revision of the whole store. It increases with each write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Revision(pub i64);

impl Revision {
    /// The next revision. A watch that continues after a list starts here.
    #[must_use]
    pub fn next(self) -> Revision {
        Revision(self.0.saturating_add(1))
    }
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The id of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaseId(pub i64);

/// Formats the id in hexadecimal, like `etcdctl`.
impl fmt::Display for LeaseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0)
    }
}

/// A key with its value at some revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The key.
    pub key: Key,
    /// The value; empty if only keys were requested.
    pub value: Value,
    /// Revision that created the key.
    pub create_revision: Revision,
    /// Revision that wrote this value.
    pub mod_revision: Revision,
    /// Number of writes since the key was created, at least 1.
    pub version: i64,
    /// The lease that the key is attached to.
    pub lease: Option<LeaseId>,
}

/// A change of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The key was written.
    Put {
        /// The new entry.
        entry: Entry,
        /// The previous entry, if the watch requested it and its revision is not compacted.
        previous: Option<Entry>,
    },
    /// The key was deleted, or its lease expired.
    Delete {
        /// The deleted key.
        key: Key,
        /// The previous entry, if the watch requested it and its revision is not compacted.
        previous: Option<Entry>,
    },
}

impl Event {
    /// The key that changed.
    #[must_use]
    pub fn key(&self) -> &Key {
        match self {
            Event::Put { entry, .. } => &entry.key,
            Event::Delete { key, .. } => key,
        }
    }

    /// The new entry; `None` if the key was deleted.
    #[must_use]
    pub fn entry(&self) -> Option<&Entry> {
        match self {
            Event::Put { entry, .. } => Some(entry),
            Event::Delete { .. } => None,
        }
    }
}

impl Entry {
    /// `namespace` is the length of the prefix that is hidden from the caller, in bytes.
    pub(crate) fn from_wire(kv: wire::KeyValue, namespace: usize) -> Entry {
        Entry {
            key: strip(kv.key, namespace),
            value: Value(kv.value),
            create_revision: Revision(kv.create_revision),
            mod_revision: Revision(kv.mod_revision),
            version: kv.version,
            lease: (kv.lease != 0).then_some(LeaseId(kv.lease)),
        }
    }
}

impl Event {
    /// The event and its revision. `namespace` is the length of the prefix that is hidden from the caller.
    pub(crate) fn from_wire(event: wire::Event, namespace: usize) -> Option<(Revision, Event)> {
        let kv = event.kv?;
        let revision = Revision(kv.mod_revision);
        let previous = event.prev_kv.map(|kv| Entry::from_wire(kv, namespace));
        let event = match event.kind {
            1 => Event::Delete { key: strip(kv.key, namespace), previous },
            _ => Event::Put { entry: Entry::from_wire(kv, namespace), previous },
        };
        Some((revision, event))
    }
}

fn strip(key: Bytes, namespace: usize) -> Key {
    Key(key.slice(namespace.min(key.len())..))
}

/// All changes of the watched keys at one revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changes {
    /// The revision.
    pub revision: Revision,
    /// The events in the order of the transaction. Empty for progress, which means that there were no changes
    /// up to this revision.
    pub events: Vec<Event>,
}

/// The revision in the header of a reply.
pub(crate) fn revision(header: Option<wire::Header>) -> Revision {
    Revision(header.map_or(0, |header| header.revision))
}
