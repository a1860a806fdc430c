//! A backup target that fails, either before or after it has made a change, and whose listings may be
//! outdated. Its objects can be damaged.

use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, Mutex, PoisonError},
};

use backup::simulated::{Listed, LocalFile, Store};

use crate::random::Random;

/// An in-memory object store with random errors.
pub(super) struct Bucket(Mutex<Inside>);

/// The contents and versions of objects, by name.
type Objects = BTreeMap<String, (Arc<[u8]>, u64)>;

struct Inside {
    objects: Objects,
    /// The objects at an earlier time.
    earlier: Objects,
    /// The version of the last object that was written.
    version: u64,
    /// The most recent listing, which may be returned again.
    listed: Vec<Listed>,
    chance: Random,
    /// Whether errors are disabled.
    calm: bool,
}

impl Inside {
    fn put(&mut self, name: &str, bytes: &[u8]) {
        self.version += 1;
        self.objects.insert(name.to_owned(), (bytes.into(), self.version));
    }

    /// A random object, biased towards the newest.
    fn any(&mut self) -> Option<(String, Arc<[u8]>)> {
        let mut all: Vec<_> = self.objects.iter().collect();
        all.sort_by_key(|(_, (_, version))| std::cmp::Reverse(*version));
        all.truncate(if self.chance.one_in(2) { 8 } else { usize::MAX });
        (!all.is_empty())
            .then(|| *self.chance.pick(&all))
            .map(|(name, (bytes, _))| (name.clone(), bytes.clone()))
    }

    fn harm(&mut self) {
        let before = self.objects.clone();
        let (Some((name, bytes)), Some((other, theirs))) = (self.any(), self.any()) else { return };
        let at = self.chance.between(0, bytes.len().saturating_sub(1) as u64) as usize;
        match self.chance.between(0, 8) {
            0 | 1 => drop(self.objects.remove(&name)),
            2 => self.put(&name, &bytes[..at]),
            // JSON objects are skipped: they have no checksum, and would still be valid with a changed digit.
            3 if !name.ends_with(".json") && !bytes.is_empty() => {
                let mut changed = bytes.to_vec();
                changed[at] ^= 1;
                self.put(&name, &changed);
            }
            3 | 4 => {
                self.put(&name, &theirs);
                self.put(&other, &bytes);
            }
            5 => self.objects.retain(|name, _| !name.contains("/full-")),
            6 => self.objects.clear(),
            7 => self.objects.extend(self.earlier.clone()),
            _ => self.objects = self.earlier.clone(),
        }
        self.earlier = before;
    }
}

fn broken() -> io::Error {
    io::Error::other("the connection broke")
}

impl Bucket {
    pub(super) fn new(seed: u64) -> Bucket {
        let chance = Random::stream(seed, "bucket");
        let (objects, earlier) = Default::default();
        Bucket(Mutex::new(Inside { objects, earlier, version: 0, listed: Vec::new(), chance, calm: false }))
    }

    /// Disables or enables errors.
    pub(super) fn calm(&self, calm: bool) {
        self.with(|inside| inside.calm = calm);
    }

    /// Deletes, truncates, corrupts or swaps objects, or brings earlier objects back.
    pub(super) fn harm(&self) {
        self.with(Inside::harm);
    }

    fn with<T>(&self, work: impl FnOnce(&mut Inside) -> T) -> T {
        work(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Makes a change, or fails before or after it. The error does not show whether the change was made.
    fn change(&self, work: impl FnOnce(&mut Inside)) -> io::Result<()> {
        self.with(|inside| {
            if !inside.calm && inside.chance.one_in(10) {
                return Err(broken());
            }
            work(inside);
            if !inside.calm && inside.chance.one_in(10) { Err(broken()) } else { Ok(()) }
        })
    }
}

impl Store for Bucket {
    fn list(&self) -> io::Result<Vec<Listed>> {
        self.with(|inside| {
            if !inside.calm && inside.chance.one_in(10) {
                return Err(broken());
            }
            if inside.calm || !inside.chance.one_in(4) {
                let listed = inside.objects.iter().map(|(name, (bytes, version))| Listed {
                    name: name.clone(),
                    bytes: bytes.len() as u64,
                    version: *version,
                });
                inside.listed = listed.collect();
            }
            Ok(inside.listed.clone())
        })
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        self.with(|inside| {
            if !inside.calm && inside.chance.one_in(20) {
                return Err(broken());
            }
            inside
                .objects
                .get(name)
                .map(|(bytes, _)| bytes.to_vec())
                .ok_or_else(|| io::ErrorKind::NotFound.into())
        })
    }

    fn write(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.change(|inside| inside.put(name, bytes))
    }

    fn create(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.write(name, bytes)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.change(|inside| drop(inside.objects.remove(name)))
    }

    /// Large full backups are verified as temporary files.
    fn fetch(&self, name: &str, to: &LocalFile) -> io::Result<()> {
        io::Write::write_all(&mut to.create()?, &self.read(name)?)
    }

    fn take(&self, _: &str, _: &LocalFile) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn draft(&self) -> io::Result<LocalFile> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn tidy(&self) -> io::Result<()> {
        Ok(())
    }

    fn pace(&self) -> u64 {
        1000
    }
}
