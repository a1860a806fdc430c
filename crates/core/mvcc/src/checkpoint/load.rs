//! Reads a checkpoint, and removes from it what compactions have deleted since.

use bolt::Snapshot;
use types::Revision;

use super::{BLOCK_BYTES, Checkpoint, CheckpointName, Content, FRAME_HEAD_BYTES, SEGMENT_WASTE};
use crate::{
    index::Record,
    limits::{BATCH_CHANGES_MAX, ROW_BYTES_MAX},
    restore::{Restored, finished_compaction},
    varint,
};

/// The state between two frames.
struct Loader {
    restored: Restored,
    content: Content,
    /// The changes of the present segment follow this main revision.
    from: i64,
    /// The key of the segment's last change.
    key: Vec<u8>,
    /// The revision of that change; `None` before the first.
    rev: Option<Revision>,
}

impl Checkpoint {
    /// Loads the checkpoint that `snapshot` names, for [`Store::open_from`](crate::Store::open_from). `read` returns a number of bytes at
    /// an offset below `name.len`. `None` if the file is not exactly the named one.
    pub fn load(
        name: CheckpointName,
        snapshot: &Snapshot,
        mut read: impl FnMut(usize, u64) -> Option<Vec<u8>>,
    ) -> Option<(Checkpoint, Restored)> {
        let content = Content::empty(name);
        let mut loader =
            Loader { restored: Restored::default(), content, from: -1, key: Vec::new(), rev: None };
        let mut found = CheckpointName { len: 0, crc: 0, ..name };
        while found.len < name.len {
            let head = read(FRAME_HEAD_BYTES, found.len)?;
            let [len, crc] = <[[u8; 4]; 2]>::try_from(head.as_chunks::<4>().0).ok()?.map(u32::from_le_bytes);
            let start = found.len + FRAME_HEAD_BYTES as u64;
            found.len = (start + u64::from(len)).next_multiple_of(BLOCK_BYTES as u64);
            let body = (found.len <= name.len).then(|| read(len as usize, start))??;
            found.crc = crc32c::crc32c_append(found.crc, &body);
            (found.crc == crc).then(|| loader.frame(&body))??;
        }
        let Loader { mut restored, mut content, .. } = loader;
        let finished = finished_compaction(snapshot).ok()?;
        if found != name || content.revision < finished.max(1) {
            return None;
        }
        restored.batch.move_to(&mut restored.index, |record, _| record);
        restored.last = Some(Revision { main: content.revision, sub: i64::MAX });
        // Another program's compaction may have left rows, which stay until one of ours has swept the index.
        let mut next = (finished > content.base_compacted).then(Vec::new);
        while let Some(from) = next {
            let swept = restored.index.sweep(finished, &from, BATCH_CHANGES_MAX);
            content.waste += swept.victims.len() as u64;
            next = swept.next;
        }
        Some((Checkpoint { named: Some(content), segment: None }, restored))
    }
}

impl Loader {
    fn frame(&mut self, mut body: &[u8]) -> Option<()> {
        // The store must be able to count on from there.
        let to = i64::try_from(varint::take(&mut body)?)
            .ok()
            .filter(|to| (self.content.revision..i64::MAX).contains(to))?;
        self.content.base_compacted = (varint::take(&mut body)? as i64).wrapping_sub(1);
        if to > self.content.revision {
            self.from = std::mem::replace(&mut self.content.revision, to);
            self.content.waste += if self.from < 0 { 0 } else { SEGMENT_WASTE };
            self.key.clear();
            self.rev = None;
        }
        while !body.is_empty() {
            self.change(&mut body)?;
        }
        Some(())
    }

    fn change(&mut self, body: &mut &[u8]) -> Option<()> {
        let mut numbers = [0; 8];
        for number in &mut numbers {
            *number = varint::take(body)?;
        }
        let [shared, rest, below, sub, age, version, len_and_mark, lease] = numbers;
        let rest = body.split_off(..usize::try_from(rest).ok()?)?;
        let main = self.content.revision.checked_sub_unsigned(below).filter(|main| *main > self.from)?;
        let rev = Revision { main, sub: u32::try_from(sub).ok()?.into() };
        // The index relies on the order of a key's changes.
        let shared = usize::try_from(shared).ok()?;
        if (rest, Some(rev)) <= (self.key.get(shared..)?, self.rev) {
            return None;
        }
        self.key.truncate(shared);
        self.key.extend_from_slice(rest);
        self.rev = Some(rev);
        let record = Record {
            rev,
            create_revision: main.wrapping_sub(age as i64),
            version: version as i64,
            row_len: u32::try_from(len_and_mark >> 1).ok().filter(|len| *len as usize <= ROW_BYTES_MAX)?,
            tombstone: len_and_mark & 1 == 1,
        };
        let restored = &mut self.restored;
        restored.note_lease(&self.key, lease as i64);
        restored.batch.push(&self.key, record);
        if restored.batch.is_full() {
            restored.batch.move_to(&mut restored.index, |record, _| record);
        }
        if self.from < 0 {
            self.content.base_changes += 1;
        } else {
            self.content.waste += 1;
        }
        Some(())
    }
}
