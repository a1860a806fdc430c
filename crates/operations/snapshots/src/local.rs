//! Databases and snapshots on this machine, each with the keys that it is encrypted with, if any.

use std::{
    fmt,
    io::{self, Read, Write},
    path::PathBuf,
    sync::Arc,
    time::Instant,
};

use vfs::{Disk, File, OpenMode, RealDisk};

use crate::background::Background;

/// A file is synced after this many bytes. Otherwise the kernel would write gigabytes at once, and the syncs of a member
/// on the same disk would wait for seconds.
const UNSYNCED_BYTES_MAX: u64 = 4 << 20;

/// A path, and the disk through which its contents are read and written.
#[derive(Clone)]
pub struct LocalFile {
    /// Its path.
    pub path: PathBuf,
    disk: Arc<dyn Disk>,
    is_background: bool,
}

impl fmt::Debug for LocalFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path.fmt(f)
    }
}

impl LocalFile {
    /// An unencrypted file.
    pub fn clear(path: impl Into<PathBuf>) -> LocalFile {
        LocalFile::on(Arc::new(RealDisk), path)
    }

    /// A file that is encrypted if the disk has keys.
    pub fn on(disk: Arc<dyn Disk>, path: impl Into<PathBuf>) -> LocalFile {
        LocalFile { path: path.into(), disk, is_background: false }
    }

    /// A temporary file encrypted with a random key. The key is only in memory, so a file left behind by a killed
    /// process cannot be read.
    ///
    /// # Errors
    /// If the system's random number source fails.
    pub fn scratch(path: impl Into<PathBuf>) -> io::Result<LocalFile> {
        Ok(LocalFile::on(cipher::scratch(Arc::new(RealDisk)).map_err(io::Error::other)?, path))
    }

    /// A sibling file on the same disk, whose name has an additional extension.
    #[must_use]
    pub fn beside(&self, extension: &str) -> LocalFile {
        LocalFile { path: self.path.with_added_extension(extension), ..self.clone() }
    }

    /// The same file, for work beside a running member: its streams and walks leave nothing in the page cache, and its
    /// writes use the disk for half of the time.
    #[must_use]
    pub fn in_background(&self) -> LocalFile {
        LocalFile { is_background: true, ..self.clone() }
    }

    pub(crate) fn background(&self) -> Option<Background> {
        self.is_background.then(|| Background::of(&self.path)).flatten()
    }

    /// Whether the file is unencrypted, so that other processes can read it directly.
    pub fn is_clear(&self) -> bool {
        cipher::keys_of(&*self.disk).is_none()
    }

    /// The disk through which `bolt` opens the file.
    pub fn disk(&self) -> &Arc<dyn Disk> {
        &self.disk
    }

    /// Opens the file, decrypting it if necessary.
    ///
    /// # Errors
    /// Any disk error.
    pub fn open_as(&self, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        cipher::open(&*self.disk, &self.path, mode)
    }

    /// Opens the file for reading from the beginning.
    ///
    /// # Errors
    /// Any disk error.
    pub fn open(&self) -> io::Result<Stream> {
        Ok(Stream { file: self.open_as(OpenMode::Read)?, at: 0, background: self.background() })
    }

    /// Creates or truncates the file. A new file is readable only by its owner.
    ///
    /// # Errors
    /// Any disk error.
    pub fn create(&self) -> io::Result<Stream> {
        // Truncates first, because an existing file may be encrypted with a different key.
        self.disk.open(&self.path, OpenMode::Create)?.set_len(0)?;
        Ok(Stream { file: self.open_as(OpenMode::Create)?, at: 0, background: self.background() })
    }
}

/// An open [`LocalFile`] with a position. It has no buffer.
pub struct Stream {
    file: Arc<dyn File>,
    at: u64,
    background: Option<Background>,
}

impl Stream {
    /// The length of the contents, in bytes.
    ///
    /// # Errors
    /// Any disk error.
    pub fn size(&self) -> io::Result<u64> {
        self.file.len()
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.file.read_at(buffer, self.at)?;
        self.at += length as u64;
        if let Some(background) = &mut self.background {
            background.passed(self.at);
        }
        Ok(length)
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write_all_at(bytes, self.at)?;
        let before = self.at;
        self.at += bytes.len() as u64;
        if before / UNSYNCED_BYTES_MAX != self.at / UNSYNCED_BYTES_MAX {
            let begun = Instant::now();
            self.file.sync_data()?;
            if let Some(background) = &mut self.background {
                background.synced(self.at, begun.elapsed());
            }
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
