//! Directories: names, and which of their changes are durable.

use std::{
    ffi::OsStr,
    io,
    path::{Component, Path},
};

use rustix::io::Errno;

use super::{Call, Dir, Fault, FileNode, Ino, Inode, NameChange, OpenMode, Ordered, ROOT, State, power_lost};

impl State {
    pub(super) fn dir(&self, ino: Ino) -> io::Result<&Dir> {
        match self.inodes.get(&ino) {
            Some(Inode::Dir(dir)) => Ok(dir),
            Some(Inode::File(_)) => Err(Errno::NOTDIR.into()),
            None => Err(Errno::NOENT.into()),
        }
    }

    pub(super) fn file(&mut self, ino: Ino) -> io::Result<&mut FileNode> {
        match self.inodes.get_mut(&ino) {
            Some(Inode::File(file)) => Ok(file),
            Some(Inode::Dir(_)) => Err(Errno::ISDIR.into()),
            None => Err(Errno::NOENT.into()),
        }
    }

    /// The inode at `path`.
    pub(in crate::sim) fn find(&self, path: &Path) -> io::Result<Ino> {
        let mut ino = ROOT;
        for component in path.components() {
            if let Some(name) = element(component)? {
                ino = *self.dir(ino)?.live.get(&*name.to_string_lossy()).ok_or(Errno::NOENT)?;
            }
        }
        Ok(ino)
    }

    /// The directory that contains `path`, and the name in it.
    fn parent(&self, path: &Path) -> io::Result<(Ino, String)> {
        let mut names = elements(path)?;
        let name = names.pop().ok_or(Errno::INVAL)?;
        let mut ino = ROOT;
        for name in names {
            ino = *self.dir(ino)?.live.get(&name).ok_or(Errno::NOENT)?;
        }
        self.dir(ino)?;
        Ok((ino, name))
    }

    fn issue_name(&mut self, change: NameChange) {
        self.apply_name(&change, false);
        let order = self.order();
        self.names.push(Ordered { order, change, given_up: false });
    }

    /// Applies a change of names. Returns whether an inode may have lost its last link.
    pub(super) fn apply_name(&mut self, change: &NameChange, durable: bool) -> bool {
        let mut set = |dir: Ino, name: &str, ino: Option<Ino>| {
            // A deleted directory is removed with all its names.
            let Some(Inode::Dir(dir)) = self.inodes.get_mut(&dir) else { return None };
            let names = if durable { &mut dir.durable } else { &mut dir.live };
            match ino {
                Some(ino) => names.insert(name.to_owned(), ino),
                None => names.remove(name),
            }
        };
        match change {
            NameChange::Link { dir, name, ino } => set(*dir, name, Some(*ino)).is_some(),
            NameChange::Unlink { dir, name } => {
                set(*dir, name, None);
                true
            }
            NameChange::Move { from, to, ino } => {
                set(from.0, &from.1, None);
                set(to.0, &to.1, Some(*ino)).is_some()
            }
        }
    }

    fn link_new(&mut self, dir: Ino, name: String, inode: Inode) -> Ino {
        let ino = self.next_ino;
        self.next_ino += 1;
        self.inodes.insert(ino, inode);
        self.issue_name(NameChange::Link { dir, name, ino });
        ino
    }

    pub(in crate::sim) fn open(&mut self, path: &Path, mode: OpenMode) -> io::Result<(Ino, u64)> {
        if self.power_lost {
            return Err(power_lost());
        }
        let (dir, name) = self.parent(path)?;
        let found = self.dir(dir)?.live.get(&name).copied();
        let ino = match (found, mode) {
            (Some(_), OpenMode::CreateNew) => return Err(Errno::EXIST.into()),
            (Some(ino), _) => ino,
            (None, OpenMode::Read | OpenMode::ReadWrite) => return Err(Errno::NOENT.into()),
            (None, OpenMode::Create | OpenMode::CreateNew) => {
                let crash = self.begin_other()?;
                let ino = self.link_new(dir, name, Inode::File(Box::default()));
                self.end(crash)?;
                ino
            }
        };
        self.file(ino)?.handles += 1;
        self.next_handle += 1;
        Ok((ino, self.next_handle))
    }

    pub(in crate::sim) fn close(&mut self, ino: Ino, handle: u64) {
        if let Ok(file) = self.file(ino) {
            file.handles -= 1;
            for lock in &mut file.locks {
                lock.take_if(|holder| *holder == handle);
            }
            if file.nameless && file.handles == 0 {
                self.inodes.remove(&ino);
            }
        }
    }

    pub(in crate::sim) fn list(&self, path: &Path) -> io::Result<Vec<(String, bool)>> {
        if self.power_lost {
            return Err(power_lost());
        }
        let names = &self.dir(self.find(path)?)?.live;
        let is_dir = |ino| matches!(self.inodes.get(ino), Some(Inode::Dir(_)));
        Ok(names.iter().map(|(name, ino)| (name.clone(), is_dir(ino))).collect())
    }

    pub(in crate::sim) fn create_dir_all(&mut self, path: &Path) -> io::Result<()> {
        let crash = self.begin_other()?;
        let mut ino = ROOT;
        for name in elements(path)? {
            ino = match self.dir(ino)?.live.get(&name) {
                Some(&found) => found,
                None => self.link_new(ino, name, Inode::Dir(Dir::default())),
            };
            self.dir(ino)?;
        }
        self.end(crash)
    }

    pub(in crate::sim) fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let crash = self.begin_other()?;
        let from = self.parent(from)?;
        let to = self.parent(to)?;
        let ino = *self.dir(from.0)?.live.get(&from.1).ok_or(Errno::NOENT)?;
        if let Some(old) = self.dir(to.0)?.live.get(&to.1) {
            match (&self.inodes[&ino], &self.inodes[old]) {
                (Inode::File(_), Inode::Dir(_)) => return Err(Errno::ISDIR.into()),
                (Inode::Dir(_), Inode::File(_)) => return Err(Errno::NOTDIR.into()),
                (Inode::Dir(_), Inode::Dir(dir)) if !dir.live.is_empty() => {
                    return Err(Errno::NOTEMPTY.into());
                }
                _ => {}
            }
        }
        self.issue_name(NameChange::Move { from, to, ino });
        self.end(crash)
    }

    pub(in crate::sim) fn remove_file(&mut self, path: &Path) -> io::Result<()> {
        let crash = self.begin_other()?;
        let (dir, name) = self.parent(path)?;
        let ino = *self.dir(dir)?.live.get(&name).ok_or(Errno::NOENT)?;
        self.file(ino)?;
        self.issue_name(NameChange::Unlink { dir, name });
        self.end(crash)
    }

    pub(in crate::sim) fn remove_dir_all(&mut self, path: &Path) -> io::Result<()> {
        let crash = self.begin_other()?;
        let (dir, name) = self.parent(path)?;
        let ino = *self.dir(dir)?.live.get(&name).ok_or(Errno::NOENT)?;
        self.dir(ino)?;
        self.empty_dir(ino);
        self.issue_name(NameChange::Unlink { dir, name });
        self.end(crash)
    }

    fn empty_dir(&mut self, ino: Ino) {
        let Some(Inode::Dir(dir)) = self.inodes.get(&ino) else { return };
        for (name, child) in dir.live.clone() {
            self.empty_dir(child);
            self.issue_name(NameChange::Unlink { dir: ino, name });
        }
    }

    pub(in crate::sim) fn sync_dir(&mut self, path: &Path) -> io::Result<()> {
        let fault = self.begin(Call::Sync)?;
        let ino = self.find(path)?;
        self.dir(ino)?;
        match fault {
            Some(Fault::Crash) => self.end(true),
            Some(_) => {
                self.names.iter_mut().filter(|n| n.change.touches(ino)).for_each(|n| n.given_up = true);
                Err(Errno::IO.into())
            }
            None => {
                let names = std::mem::take(&mut self.names);
                let (due, rest) = names.into_iter().partition(|n| n.change.touches(ino) && !n.given_up);
                self.names = rest;
                // An abandoned change of a failed sync may have been the last reference to an inode.
                let mut litters = !self.names.is_empty();
                for name in due {
                    litters |= self.apply_name(&name.change, true);
                    supersede(&mut self.names, &name.change);
                }
                if litters {
                    self.sweep();
                }
                Ok(())
            }
        }
    }
}

/// Removes the abandoned changes of a failed sync that newer durable changes have replaced. After a crash, an
/// old name does not replace a newer synced name.
fn supersede(names: &mut Vec<Ordered<NameChange>>, newer: &NameChange) {
    let settled = |entry: &(Ino, String)| match newer {
        NameChange::Link { dir, name, .. } | NameChange::Unlink { dir, name } => {
            *entry == (*dir, name.clone())
        }
        NameChange::Move { from, to, .. } => entry == from || entry == to,
    };
    names.retain_mut(|Ordered { change, given_up, .. }| {
        if !*given_up {
            return true;
        }
        match change {
            NameChange::Link { dir, name, .. } | NameChange::Unlink { dir, name } => {
                !settled(&(*dir, name.clone()))
            }
            NameChange::Move { from, to, ino } => match (settled(from), settled(to)) {
                (true, true) => false,
                (false, false) => true,
                (true, false) => {
                    *change = NameChange::Link { dir: to.0, name: to.1.clone(), ino: *ino };
                    true
                }
                (false, true) => {
                    *change = NameChange::Unlink { dir: from.0, name: from.1.clone() };
                    true
                }
            },
        }
    });
}

/// The names along `path`, from the root. Relative paths start there too.
fn elements(path: &Path) -> io::Result<Vec<String>> {
    let names = path.components().filter_map(|component| element(component).transpose());
    names.map(|name| Ok(name?.to_string_lossy().into_owned())).collect()
}

/// The name in a path component, if the component is a name.
fn element(component: Component<'_>) -> io::Result<Option<&OsStr>> {
    match component {
        Component::Normal(name) => Ok(Some(name)),
        Component::RootDir | Component::CurDir => Ok(None),
        Component::ParentDir | Component::Prefix(_) => Err(Errno::INVAL.into()),
    }
}
