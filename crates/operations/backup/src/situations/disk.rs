//! A location in memory, which can be copied and swapped like a mount.

use std::{
    collections::BTreeMap,
    io::{self, Write},
    sync::{Arc, Mutex, MutexGuard},
};

use snapshots::LocalFile;

use super::cluster::Random;
use crate::{
    Archive, Drill, FORMAT, Target, Time,
    decide::names::Name,
    location::{Listed, Store},
};

/// `None` stands for a file that only root can read.
type Objects = BTreeMap<String, Option<Arc<[u8]>>>;

/// Clones are views of the same objects.
#[derive(Clone, Default)]
pub(super) struct Disk(Arc<Mutex<Objects>>);

impl Disk {
    fn objects(&self) -> MutexGuard<'_, Objects> {
        self.0.lock().unwrap()
    }

    pub(super) fn target(&self) -> Target {
        Target::new("memory".to_owned(), Arc::new(self.clone()))
    }

    pub(super) fn copy(&self) -> Disk {
        Disk(Arc::new(Mutex::new(self.objects().clone())))
    }

    /// Copies without deleting.
    pub(super) fn add(&self, other: &Disk) {
        let objects = other.objects().clone();
        self.objects().extend(objects);
    }

    pub(super) fn replace(&self, other: &Disk) {
        self.objects().clear();
        self.add(other);
    }

    /// Records a drill, which only root can read.
    pub(super) fn write_as_root(&self, time: Time) {
        let drill =
            Drill { format: FORMAT, time, revision: 1, took: 1, equal: None, compared: None, failed: None };
        Archive::read(&self.target()).unwrap().note_drill(&drill).unwrap();
        self.objects()
            .iter_mut()
            .filter(|(name, _)| name.ends_with("drill.json"))
            .for_each(|(_, bytes)| *bytes = None);
    }

    /// Removes an object. A snapshot goes with its seal, so that it leaves no trace.
    pub(super) fn remove_any(&self, random: &mut Random) {
        let mut objects = self.objects();
        let name = objects.keys().nth(random.below(objects.len() as u64) as usize).unwrap().clone();
        if let Some(Name::Full(full, _)) = Name::parse(&name) {
            objects.remove(&Name::Seal(full).to_string());
        }
        objects.remove(&name);
    }
}

impl Store for Disk {
    fn list(&self) -> io::Result<Vec<Listed>> {
        let listed = |(name, bytes): (&String, &Option<Arc<[u8]>>)| {
            let bytes = bytes.as_deref().unwrap_or_default();
            Listed { name: name.clone(), bytes: bytes.len() as u64, version: crc32c::crc32c(bytes).into() }
        };
        Ok(self.objects().iter().map(listed).collect())
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let bytes = self.objects().get(name).cloned().ok_or(io::ErrorKind::NotFound)?;
        Ok(bytes.ok_or(io::ErrorKind::PermissionDenied)?.to_vec())
    }

    fn fetch(&self, name: &str, to: &LocalFile) -> io::Result<()> {
        to.create()?.write_all(&self.read(name)?)
    }

    fn write(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.objects().insert(name.to_owned(), Some(bytes.into()));
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.objects().remove(name);
        Ok(())
    }

    fn create(&self, _: &str, _: &[u8]) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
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
