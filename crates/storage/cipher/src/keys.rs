//! The data keys of a directory, unwrapped.
//!
//! A key is durable in both copies of the ring before anything is encrypted with it, and leaves the ring only
//! when no file needs it. So a rotation is in progress exactly while the ring has more than one key, and a
//! restart needs no other record to resume it.

use std::{
    collections::BTreeMap,
    fmt, io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard},
};

use os::IgnorePoison;
use vfs::Disk;

use crate::{
    aead::{Cipher, KeyBytes, derive},
    error::KeyError,
    key_ring::{KeyRing, StoredKey},
    random::{Randomness, draw, system_randomness},
    wrapper::{KeyWrapper, WrapError, WrappedKey},
};

/// The share of a rotation that rewriting the database accounts for, in percent.
const DATABASE_PERCENT: u32 = 99;

/// Where keys come from.
#[derive(Clone, Debug)]
pub struct KeySource {
    /// Holds the key-encryption key.
    pub wrapper: Arc<dyn KeyWrapper>,
    /// Provides data keys and nonces.
    pub random: Arc<dyn Randomness>,
}

impl KeySource {
    /// A source with the randomness of the operating system.
    pub fn new(wrapper: Arc<dyn KeyWrapper>) -> KeySource {
        KeySource { wrapper, random: system_randomness() }
    }
}

/// Which keys are in use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// The key-encryption key that wraps the current data key.
    pub key_id: String,
    /// The number of the current data key. Numbering starts at 1.
    pub data_key: u32,
    /// When it was created, in seconds since 1970.
    pub since: u64,
    /// The number of earlier data keys that files may still need.
    pub old_data_keys: usize,
    /// `Some` while there are such keys.
    pub rotation: Option<Rotation>,
}

/// The progress of a rotation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rotation {
    /// From 0 to 99. It begins at 0 after a restart, and then quickly skips the part that is already done.
    pub percent: u8,
    /// Segments of the log that still have records of an old key.
    pub old_segments: u64,
}

/// The status according to the key ring in `member_dir`, for which no key is needed. `None` without a ring.
///
/// # Errors
/// `Ring`, `Io`.
pub fn stored_status(disk: &dyn Disk, member_dir: &Path) -> Result<Option<Status>, KeyError> {
    Ok(KeyRing::read(disk, member_dir)?.map(|(ring, _)| status_of(&ring, Rotation::default())))
}

/// The data keys of one directory. Shared by all threads.
pub struct Keys {
    /// `None` for keys that are never stored.
    location: Option<RingLocation>,
    random: Arc<dyn Randomness>,
    /// Never held during a call to the disk or the key source.
    held: RwLock<Held>,
    /// Locked while the ring is written.
    writing: Mutex<()>,
    /// Locked while the key source wraps keys, which may take long. Locked before `writing`.
    wrapping: Mutex<()>,
}

struct RingLocation {
    disk: Arc<dyn Disk>,
    member_dir: PathBuf,
    wrapper: Arc<dyn KeyWrapper>,
}

struct Held {
    ring: KeyRing,
    /// Keyed by data key number. Keys that were removed from the ring stay here, for readers of a file that
    /// was replaced.
    unwrapped: BTreeMap<u32, KeyBytes>,
    progress: Rotation,
}

impl Keys {
    /// Reads the ring in `member_dir` and unwraps its keys. `None` when there is no ring. Writes nothing.
    ///
    /// # Errors
    /// `WrongKey`, `Unavailable`, `Ring`, `Io`.
    pub fn load(
        disk: Arc<dyn Disk>,
        member_dir: &Path,
        source: KeySource,
    ) -> Result<Option<Arc<Keys>>, KeyError> {
        let Some((ring, _)) = KeyRing::read(&*disk, member_dir)? else { return Ok(None) };
        let held = Held::unwrap(ring, &*source.wrapper)?;
        let location = RingLocation { disk, member_dir: member_dir.to_owned(), wrapper: source.wrapper };
        Ok(Some(Keys::new(Some(location), source.random, held)))
    }

    /// Creates keys for a new directory, in memory. `now` is in seconds since 1970. They must be saved before
    /// a file is written with them.
    ///
    /// # Errors
    /// `WrongKey`, `Unavailable`, `Io`.
    pub fn generate(
        disk: Arc<dyn Disk>,
        member_dir: &Path,
        source: KeySource,
        now: u64,
    ) -> Result<Arc<Keys>, KeyError> {
        let mut held = Held::generate(&*source.random, now).map_err(KeyError::io(member_dir))?;
        held.ring.keys[0].wrapped = wrap(&*source.wrapper, &held.unwrapped[&1])?;
        let location = RingLocation { disk, member_dir: member_dir.to_owned(), wrapper: source.wrapper };
        Ok(Keys::new(Some(location), source.random, held))
    }

    /// Keys that exist only in memory.
    ///
    /// # Errors
    /// When there is no randomness.
    pub fn temporary(random: Arc<dyn Randomness>) -> io::Result<Arc<Keys>> {
        let held = Held::generate(&*random, 0)?;
        Ok(Keys::new(None, random, held))
    }

    fn new(location: Option<RingLocation>, random: Arc<dyn Randomness>, held: Held) -> Arc<Keys> {
        let held = RwLock::new(held);
        Arc::new(Keys { location, random, held, writing: Mutex::default(), wrapping: Mutex::default() })
    }

    /// Writes the ring durably into `member_dir`, which is being built.
    ///
    /// # Errors
    /// `Io`.
    pub fn save_in(&self, member_dir: &Path) -> Result<(), KeyError> {
        let _writing = lock(&self.writing);
        let ring = self.held().ring.clone();
        ring.write(&*self.location()?.disk, member_dir)
    }

    /// Brings the ring in memory and both copies on disk into sync. Called at startup with the directory
    /// locked: a new ring is saved, a lost copy is replaced, and changes made by the previous process are
    /// adopted. `disk` may have more free space than the `Disk` that the keys were loaded from.
    ///
    /// # Errors
    /// Like [`Keys::load`].
    pub fn synchronize(&self, disk: &dyn Disk) -> Result<(), KeyError> {
        let Some(location) = &self.location else { return Ok(()) };
        let _writing = lock(&self.writing);
        let own = self.held().ring.clone();
        match KeyRing::read(disk, &location.member_dir)? {
            Some((stored, true)) if stored == own => return Ok(()),
            Some((stored, _)) if stored.id != own.id || stored.generation > own.generation => {
                let adopted = Held::unwrap(stored, &*location.wrapper)?;
                *self.held_mut() = adopted;
            }
            Some(_) | None => {}
        }
        let ring = self.held().ring.clone();
        ring.write(disk, &location.member_dir)
    }

    /// Begins a rotation: adds a data key, with which everything is encrypted from now on. All data keys are
    /// wrapped by the source's current key, so earlier key-encryption keys are no longer needed. A running
    /// member then rewrites the old data. Blocks; the directory must be locked by this process.
    ///
    /// # Errors
    /// `WrongKey`, `Unavailable`: nothing has changed. `Io`: the next start may need the old or the new
    /// key-encryption key.
    pub fn rotate(&self, now: u64) -> Result<(), KeyError> {
        let location = self.location()?;
        let _wrapping = lock(&self.wrapping);
        let key: KeyBytes = draw(&*self.random).map_err(KeyError::io(&location.member_dir))?;
        let wrapped = wrap(&*location.wrapper, &key)?;
        let rewrapped = self.wrap_all()?;
        self.change(Some(key), |ring| {
            replace_wrapped(ring, rewrapped);
            let number = ring.newest().number + 1;
            let check = check_of(&key, ring.id, number);
            ring.keys.push(StoredKey { number, created: now, check, wrapped });
        })
    }

    /// Wraps all data keys with the source's current key, without a new data key. Otherwise like [`Keys::rotate`].
    ///
    /// # Errors
    /// Like [`Keys::rotate`].
    pub fn rewrap(&self) -> Result<(), KeyError> {
        let _wrapping = lock(&self.wrapping);
        let rewrapped = self.wrap_all()?;
        self.change(None, |ring| replace_wrapped(ring, rewrapped))
    }

    /// Removes the keys before `number` from the ring. Call this only when no durable file needs them.
    ///
    /// # Errors
    /// `Io`.
    pub fn retire_before(&self, number: u32) -> Result<(), KeyError> {
        self.change(None, |ring| {
            let first = number.min(ring.newest().number);
            ring.keys.retain(|key| key.number >= first);
        })
    }

    /// Which keys are in use. Never waits for the disk or the key source.
    pub fn status(&self) -> Status {
        let held = self.held();
        status_of(&held.ring, held.progress)
    }

    /// The number of the data key used for encryption.
    pub fn current(&self) -> u32 {
        self.held().ring.newest().number
    }

    /// The number of the current data key, if the ring has older ones too.
    pub fn rotating_to(&self) -> Option<u32> {
        let held = self.held();
        (held.ring.keys.len() > 1).then(|| held.ring.newest().number)
    }

    /// Records for [`Keys::status`] how many thousandths of the database are rewritten.
    pub fn report_database(&self, thousandths: u32) {
        self.held_mut().progress.percent = (thousandths.min(1000) * DATABASE_PERCENT / 1000) as u8;
    }

    /// Records for [`Keys::status`] how many segments of the log have an old key.
    pub fn report_log(&self, old_segments: u64) {
        self.held_mut().progress.old_segments = old_segments;
    }

    pub(crate) fn oldest(&self) -> u32 {
        self.held().ring.keys[0].number
    }

    pub(crate) fn ring_id(&self) -> [u8; 8] {
        self.held().ring.id
    }

    pub(crate) fn random(&self) -> &dyn Randomness {
        &*self.random
    }

    /// The key for one purpose, derived from the data key `number`; `None` when that data key is unknown.
    pub(crate) fn cipher(&self, number: u32, label: &[u8], context: &[u8]) -> Option<Cipher> {
        let held = self.held();
        let key = derive(held.unwrapped.get(&number)?, &held.ring.id, &[label, context]);
        Some(Cipher::new(&key, &self.random))
    }

    fn wrap_all(&self) -> Result<BTreeMap<u32, WrappedKey>, KeyError> {
        let wrapper = &*self.location()?.wrapper;
        let keys: Vec<(u32, KeyBytes)> = {
            let held = self.held();
            held.ring.keys.iter().map(|key| (key.number, held.unwrapped[&key.number])).collect()
        };
        keys.iter().map(|(number, key)| Ok((*number, wrap(wrapper, key)?))).collect()
    }

    /// Changes the ring on disk, and then in memory. `added` is the newest key after the change.
    fn change(&self, added: Option<KeyBytes>, edit: impl FnOnce(&mut KeyRing)) -> Result<(), KeyError> {
        let location = self.location()?;
        let _writing = lock(&self.writing);
        let mut ring = self.held().ring.clone();
        edit(&mut ring);
        ring.generation += 1;
        ring.write(&*location.disk, &location.member_dir)?;
        let mut held = self.held_mut();
        if let Some(key) = added {
            held.unwrapped.insert(ring.newest().number, key);
            held.progress = Rotation::default();
        }
        held.ring = ring;
        Ok(())
    }

    fn location(&self) -> Result<&RingLocation, KeyError> {
        let source = || io::Error::other("they cannot be stored");
        self.location.as_ref().ok_or_else(|| KeyError::Io { path: "temporary keys".into(), source: source() })
    }

    fn held(&self) -> RwLockReadGuard<'_, Held> {
        self.held.read().ignore_poison()
    }

    fn held_mut(&self) -> RwLockWriteGuard<'_, Held> {
        self.held.write().ignore_poison()
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Keys").field(&self.status()).finish()
    }
}

impl Held {
    /// A ring whose only key is not wrapped yet.
    fn generate(random: &dyn Randomness, now: u64) -> io::Result<Held> {
        let id = draw(random)?;
        let key = draw(random)?;
        let check = check_of(&key, id, 1);
        let stored = StoredKey { number: 1, created: now, check, wrapped: WrappedKey::default() };
        let ring = KeyRing { id, generation: 1, keys: vec![stored] };
        Ok(Held { ring, unwrapped: BTreeMap::from([(1, key)]), progress: Rotation::default() })
    }

    fn unwrap(ring: KeyRing, wrapper: &dyn KeyWrapper) -> Result<Held, KeyError> {
        let mut unwrapped = BTreeMap::new();
        for StoredKey { number, check, wrapped, .. } in &ring.keys {
            let key = wrapper.unwrap(wrapped).map_err(|error| refused(&wrapped.key_id, error))?;
            if check_of(&key, ring.id, *number) != *check {
                return Err(another_key(wrapped));
            }
            unwrapped.insert(*number, key);
        }
        Ok(Held { ring, unwrapped, progress: Rotation::default() })
    }
}

/// Wraps `key`, and verifies that the source can unwrap it. Otherwise the data would be lost at the next start.
fn wrap(wrapper: &dyn KeyWrapper, key: &KeyBytes) -> Result<WrappedKey, KeyError> {
    let wrapped = wrapper.wrap(key).map_err(|error| refused("of its source", error))?;
    let returned = wrapper.unwrap(&wrapped).map_err(|error| refused(&wrapped.key_id, error))?;
    if returned == *key { Ok(wrapped) } else { Err(another_key(&wrapped)) }
}

fn refused(key_id: &str, error: WrapError) -> KeyError {
    match error {
        WrapError::WrongKey(why) => KeyError::WrongKey { key_id: key_id.to_owned(), why },
        WrapError::Unavailable(why) => KeyError::Unavailable { why },
    }
}

fn another_key(wrapped: &WrappedKey) -> KeyError {
    let why = "the key source returned a different data key than it wrapped".to_owned();
    KeyError::WrongKey { key_id: wrapped.key_id.clone(), why }
}

fn replace_wrapped(ring: &mut KeyRing, mut rewrapped: BTreeMap<u32, WrappedKey>) {
    for key in &mut ring.keys {
        if let Some(wrapped) = rewrapped.remove(&key.number) {
            key.wrapped = wrapped;
        }
    }
}

fn check_of(key: &KeyBytes, ring_id: [u8; 8], number: u32) -> [u8; 16] {
    let derived = derive(key, &ring_id, &[b"mainstay check", &number.to_le_bytes()]);
    *derived.first_chunk().expect("a key has 32 bytes")
}

fn status_of(ring: &KeyRing, progress: Rotation) -> Status {
    let newest = ring.newest();
    let old_data_keys = ring.keys.len() - 1;
    Status {
        key_id: newest.wrapped.key_id.clone(),
        data_key: newest.number,
        since: newest.created,
        old_data_keys,
        rotation: (old_data_keys > 0).then_some(progress),
    }
}

fn lock(mutex: &Mutex<()>) -> MutexGuard<'_, ()> {
    mutex.lock().ignore_poison()
}
