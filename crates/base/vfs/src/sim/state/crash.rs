//! The state after a power loss, a kill, or damage.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};

use bytes::Bytes;

use super::{
    Content, CrashPlan, Dir, Fate, FileChange, FileNode, Ino, Inode, NameChange, ROOT, Random, SECTOR_LEN,
    State, Unsynced, apply_change,
};

/// Directly changed contents are stored in pieces of this size, because most of a WAL segment consists of zeros, which
/// are not stored.
const DAMAGE_LEN: usize = 64 << 10;

impl State {
    /// The changes that are not durable, in their order.
    pub(in crate::sim) fn unsynced(&self) -> Vec<Unsynced> {
        self.pending().into_iter().map(|(_, what)| what).collect()
    }

    /// Like `unsynced`, with the numbers of the changes.
    fn pending(&self) -> Vec<(u64, Unsynced)> {
        let mut paths = BTreeMap::new();
        self.live_paths(ROOT, &PathBuf::from("/"), &mut paths);
        let mut all: Vec<(u64, Unsynced)> = Vec::new();
        for name in &self.names {
            all.push((name.order, Unsynced::Name { name: name.change.name().to_owned() }));
        }
        for (ino, inode) in &self.inodes {
            let Inode::File(file) = inode else { continue };
            for pending in &file.pending {
                let path = paths.get(ino).cloned();
                all.push((
                    pending.order,
                    match &pending.change {
                        FileChange::Write { offset, data } => {
                            Unsynced::Write { path, offset: *offset, len: data.len() as u64 }
                        }
                        FileChange::SetLen(len) => Unsynced::SetLen { path, len: *len },
                    },
                ));
            }
        }
        all.sort_by_key(|(order, _)| *order);
        all
    }

    fn live_paths(&self, ino: Ino, path: &Path, paths: &mut BTreeMap<Ino, PathBuf>) {
        paths.insert(ino, path.to_owned());
        if let Some(Inode::Dir(dir)) = self.inodes.get(&ino) {
            for (name, child) in &dir.live {
                self.live_paths(*child, &path.join(name), paths);
            }
        }
    }

    /// The current names of all files, sorted.
    pub(in crate::sim) fn files(&self) -> Vec<PathBuf> {
        let mut paths = BTreeMap::new();
        self.live_paths(ROOT, &PathBuf::from("/"), &mut paths);
        paths.retain(|ino, _| matches!(self.inodes.get(ino), Some(Inode::File(_))));
        let mut files: Vec<_> = paths.into_values().collect();
        files.sort();
        files
    }

    /// The disk after a power loss: the durable state with the changes that `plan` keeps.
    pub(in crate::sim) fn crash(&self, plan: &CrashPlan) -> State {
        let pending = self.pending();
        let unsynced: Vec<Unsynced> = pending.iter().map(|(_, what)| what.clone()).collect();
        let orders = pending.into_iter().map(|(order, _)| order);
        let fates: BTreeMap<u64, Fate> = orders.zip(plan.fates(&unsynced)).collect();
        let mut image = State {
            next_ino: self.next_ino,
            capacity: self.capacity,
            markers: self.markers.clone(),
            ..State::new()
        };
        for (ino, inode) in &self.inodes {
            image.inodes.insert(
                *ino,
                match inode {
                    Inode::Dir(dir) => {
                        Inode::Dir(Dir { live: BTreeMap::new(), durable: dir.durable.clone() })
                    }
                    Inode::File(file) => Inode::File(Box::new(file.after_crash(&fates))),
                },
            );
        }
        for name in &self.names {
            if happens_whole(fates[&name.order]) {
                image.apply_name(&name.change, true);
            }
        }
        for inode in image.inodes.values_mut() {
            if let Inode::Dir(dir) = inode {
                dir.live = dir.durable.clone();
            }
        }
        image.sweep();
        image
    }

    /// The disk after this process was killed: all changes are visible, but unsynced changes are still not durable.
    pub(in crate::sim) fn kill(&mut self) -> State {
        let image = State {
            inodes: std::mem::take(&mut self.inodes),
            next_ino: self.next_ino,
            names: std::mem::take(&mut self.names),
            next_order: self.next_order,
            capacity: self.capacity,
            markers: self.markers.clone(),
            ..State::new()
        };
        self.power_lost = true;
        let mut image = image;
        for inode in image.inodes.values_mut() {
            if let Inode::File(file) = inode {
                (file.handles, file.locks) = (0, [None; 2]);
            }
        }
        image.sweep();
        image
    }

    /// Makes all changes durable.
    pub(in crate::sim) fn make_durable(&mut self) {
        for inode in self.inodes.values_mut() {
            match inode {
                Inode::Dir(dir) => dir.durable = dir.live.clone(),
                Inode::File(file) => {
                    file.durable = file.live.clone();
                    file.pending.clear();
                }
            }
        }
        self.names.clear();
        self.sweep();
    }

    /// Changes stored data directly: visible, durable, and not counted.
    pub(in crate::sim) fn damage(
        &mut self,
        path: &Path,
        change: impl FnOnce(&mut Vec<u8>),
    ) -> io::Result<()> {
        let ino = self.find(path)?;
        let file = self.file(ino)?;
        let mut bytes = file.live.to_vec();
        change(&mut bytes);
        let mut content = Content::default();
        for (number, part) in bytes.chunks(DAMAGE_LEN).enumerate() {
            content.write(&Bytes::copy_from_slice(part), (number * DAMAGE_LEN) as u64);
        }
        (file.live, file.durable) = (content.clone(), content);
        file.pending.clear();
        Ok(())
    }

    /// Reads stored data at `offset`, up to the end of the file.
    pub(in crate::sim) fn peek(&mut self, path: &Path, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        let ino = self.find(path)?;
        let mut bytes = vec![0; len];
        let read = self.file(ino)?.live.read(&mut bytes, offset);
        bytes.truncate(read);
        Ok(bytes)
    }

    /// Writes stored data directly, up to the end of the file.
    pub(in crate::sim) fn poke(&mut self, path: &Path, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let ino = self.find(path)?;
        let file = self.file(ino)?;
        for content in [&mut file.live, &mut file.durable] {
            let inside = content.len().saturating_sub(offset).min(bytes.len() as u64);
            content.write(&Bytes::copy_from_slice(&bytes[..inside as usize]), offset);
        }
        Ok(())
    }

    pub(in crate::sim) fn break_sector(&mut self, path: &Path, offset: u64) -> io::Result<()> {
        let ino = self.find(path)?;
        self.file(ino)?.broken.insert(offset / crate::SECTOR_BYTES);
        Ok(())
    }

    /// The approximate end of the last written data. Later zeros that were never written do not count.
    pub(in crate::sim) fn stored_end(&mut self, path: &Path) -> io::Result<u64> {
        let ino = self.find(path)?;
        Ok(self.file(ino)?.live.stored_end())
    }

    pub(in crate::sim) fn contents(&mut self, path: &Path) -> io::Result<Vec<u8>> {
        let ino = self.find(path)?;
        Ok(self.file(ino)?.live.to_vec())
    }

    /// Removes unreachable inodes, so that long runs do not keep all deleted files.
    pub(super) fn sweep(&mut self) {
        let mut reached = Vec::with_capacity(2 * self.inodes.len());
        let mut queue = vec![ROOT];
        queue.extend(self.names.iter().filter_map(|n| match n.change {
            NameChange::Link { ino, .. } | NameChange::Move { ino, .. } => Some(ino),
            NameChange::Unlink { .. } => None,
        }));
        while let Some(ino) = queue.pop() {
            reached.push(ino);
            if let Some(Inode::Dir(dir)) = self.inodes.get(&ino) {
                queue.extend(dir.live.values());
                let only_durable = |(name, ino): &(&String, &Ino)| dir.live.get(*name) != Some(*ino);
                queue.extend(dir.durable.iter().filter(only_durable).map(|(_, ino)| *ino));
            }
        }
        reached.sort_unstable();
        self.inodes.retain(|ino, inode| {
            let reached = reached.binary_search(ino).is_ok();
            match inode {
                Inode::File(file) if !reached => {
                    file.nameless = true;
                    file.handles > 0
                }
                _ => reached,
            }
        });
    }
}

impl FileNode {
    fn after_crash(&self, fates: &BTreeMap<u64, Fate>) -> FileNode {
        let mut content = self.durable.clone();
        for pending in &self.pending {
            match (fates[&pending.order], &pending.change) {
                (Fate::Torn { seed }, FileChange::Write { offset, data }) => {
                    tear(&mut content, *offset, data, seed);
                }
                (fate, change) if happens_whole(fate) => apply_change(&mut content, change),
                _ => {}
            }
        }
        FileNode { live: content.clone(), durable: content, ..FileNode::default() }
    }
}

fn happens_whole(fate: Fate) -> bool {
    match fate {
        Fate::Lost => false,
        Fate::Kept => true,
        Fate::Torn { seed } => seed % 2 == 1,
    }
}

/// Applies some sectors of a write.
fn tear(content: &mut Content, offset: u64, data: &Bytes, seed: u64) {
    let mut random = Random::new(seed);
    let end = offset + data.len() as u64;
    let mut at = offset;
    while at < end {
        let next = ((at / SECTOR_LEN + 1) * SECTOR_LEN).min(end);
        if random.next() % 2 == 1 {
            content.write(&data.slice((at - offset) as usize..(next - offset) as usize), at);
        }
        at = next;
    }
    // The length is stored separately, so the file may be extended although the data was lost.
    if random.next() % 2 == 1 && content.len() < end {
        content.set_len(end);
    }
}
