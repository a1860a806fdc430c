//! A disk in memory with minimal and constant cost.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use vfs::{DirEntry, Disk, File, LockKind, OpenMode};

/// Files grow in steps of this size, so that they are never moved to a larger buffer.
const CHUNK: usize = 1 << 20;

/// Files by path. Directories exist implicitly.
#[derive(Default)]
pub(crate) struct Memory {
    files: Mutex<BTreeMap<PathBuf, Arc<Content>>>,
}

#[derive(Default)]
struct Content(Mutex<Bytes>);

#[derive(Default)]
struct Bytes {
    chunks: Vec<Vec<u8>>,
    len: usize,
}

fn locked<T>(what: &Mutex<T>) -> MutexGuard<'_, T> {
    what.lock().unwrap_or_else(PoisonError::into_inner)
}

fn absent() -> io::Error {
    io::ErrorKind::NotFound.into()
}

impl Disk for Memory {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let mut files = locked(&self.files);
        let there = files.get(path).cloned();
        match (mode, there) {
            (OpenMode::CreateNew, Some(_)) => Err(io::ErrorKind::AlreadyExists.into()),
            (OpenMode::Read | OpenMode::ReadWrite, None) => Err(absent()),
            (_, Some(file)) => Ok(file),
            (_, None) => {
                let file = Arc::new(Content::default());
                files.insert(path.to_owned(), file.clone());
                Ok(file)
            }
        }
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        Ok(locked(&self.files).keys().any(|file| file.starts_with(path)))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        let files = locked(&self.files);
        let names =
            files.keys().filter(|file| file.parent() == Some(dir)).filter_map(|file| file.file_name());
        Ok(names.map(|name| DirEntry { name: name.to_string_lossy().into_owned(), is_dir: false }).collect())
    }

    fn create_dir_all(&self, _dir: &Path) -> io::Result<()> {
        Ok(())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut files = locked(&self.files);
        let moved: Vec<PathBuf> = files.keys().filter(|file| file.starts_with(from)).cloned().collect();
        for old in moved {
            let below = old.strip_prefix(from).map_err(io::Error::other)?;
            let new = if below.as_os_str().is_empty() { to.to_owned() } else { to.join(below) };
            if let Some(file) = files.remove(&old) {
                files.insert(new, file);
            }
        }
        Ok(())
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        locked(&self.files).remove(path).map(drop).ok_or_else(absent)
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        locked(&self.files).retain(|file, _| !file.starts_with(dir));
        Ok(())
    }

    fn sync_dir(&self, _dir: &Path) -> io::Result<()> {
        Ok(())
    }

    fn free_bytes(&self, _path: &Path) -> io::Result<u64> {
        Ok(u64::MAX)
    }
}

impl File for Content {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        let bytes = locked(&self.0);
        let at = offset as usize;
        let count = buf.len().min(bytes.len.saturating_sub(at));
        let mut done = 0;
        while done < count {
            let chunk = (at + done) / CHUNK;
            let from = (at + done) % CHUNK;
            let part = (CHUNK - from).min(count - done);
            buf[done..done + part].copy_from_slice(&bytes.chunks[chunk][from..from + part]);
            done += part;
        }
        Ok(count)
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        let mut bytes = locked(&self.0);
        let at = offset as usize;
        bytes.grow(at + buf.len());
        let mut done = 0;
        while done < buf.len() {
            let chunk = (at + done) / CHUNK;
            let from = (at + done) % CHUNK;
            let part = (CHUNK - from).min(buf.len() - done);
            bytes.chunks[chunk][from..from + part].copy_from_slice(&buf[done..done + part]);
            done += part;
        }
        Ok(())
    }

    fn len(&self) -> io::Result<u64> {
        Ok(locked(&self.0).len as u64)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let mut bytes = locked(&self.0);
        let len = len as usize;
        if len < bytes.len {
            bytes.chunks.truncate(len.div_ceil(CHUNK));
            // If the file grows again, the truncated part must read as zeros.
            if let Some(last) = bytes.chunks.last_mut().filter(|_| !len.is_multiple_of(CHUNK)) {
                last[len % CHUNK..].fill(0);
            }
            bytes.len = len;
        }
        bytes.grow(len);
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn try_lock(&self, _kind: LockKind) -> io::Result<bool> {
        Ok(true)
    }
}

impl Bytes {
    fn grow(&mut self, len: usize) {
        self.len = self.len.max(len);
        while self.chunks.len() * CHUNK < self.len {
            self.chunks.push(vec![0; CHUNK]);
        }
    }
}
