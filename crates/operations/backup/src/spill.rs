//! Values that a command needs again later, and that may not fit into memory.

use std::{cell::RefCell, sync::Arc};

use snapshots::LocalFile;

use crate::{
    error::{Error, Result},
    private::Private,
};

/// This much stays in memory.
const BUFFER_BYTES: usize = 4 << 20;
/// Size of a read that follows the last one. The file is decrypted in blocks, which are larger than most values.
const AHEAD_BYTES: u64 = 64 << 10;

/// Byte strings in an encrypted temporary file without a name. There is no file while they are few, or if the machine has
/// no usable temporary directory.
#[derive(Default)]
pub struct Spill {
    /// `None` until a file is needed.
    file: Option<Option<Arc<dyn vfs::File>>>,
    written: u64,
    /// What follows the written bytes.
    buffer: Vec<u8>,
    /// The offset and the bytes of the last read from the file.
    last_read: RefCell<(u64, Vec<u8>)>,
}

/// Where a byte string is in its [`Spill`].
#[derive(Clone, Copy, Debug, Default)]
pub struct Spilled {
    at: u64,
    /// Its length.
    pub len: usize,
}

fn unusable(error: impl std::fmt::Display) -> Error {
    Error::Misused(format!("the temporary copy of the keys: {error}; set TMPDIR to another directory"))
}

fn unnamed() -> Option<Arc<dyn vfs::File>> {
    let scratch = Private::open().ok()?.scratch().ok()?;
    LocalFile::scratch(scratch.path.join("keys")).ok()?.open_as(vfs::OpenMode::Create).ok()
}

impl Spill {
    /// Keeps a byte string.
    ///
    /// # Errors
    /// `Misused` if the file cannot be written.
    pub fn push(&mut self, bytes: &[u8]) -> Result<Spilled> {
        if self.buffer.len() + bytes.len() > BUFFER_BYTES
            && let Some(file) = self.file.get_or_insert_with(unnamed)
        {
            file.write_all_at(&self.buffer, self.written).map_err(unusable)?;
            self.written += self.buffer.len() as u64;
            self.buffer.clear();
        }
        let at = self.written + self.buffer.len() as u64;
        self.buffer.extend_from_slice(bytes);
        Ok(Spilled { at, len: bytes.len() })
    }

    /// Reads a byte string of this spill.
    ///
    /// # Errors
    /// `Misused` if the file cannot be read.
    pub fn read(&self, Spilled { at, len }: Spilled) -> Result<Vec<u8>> {
        let Some(Some(file)) = self.file.as_ref().filter(|_| at < self.written) else {
            return Ok(self.buffer[(at - self.written) as usize..][..len].to_vec());
        };
        let (start, bytes) = &mut *self.last_read.borrow_mut();
        let known = *start..=*start + bytes.len() as u64;
        if !known.contains(&at) || !known.contains(&(at + len as u64)) {
            let ahead = if known.contains(&at) { AHEAD_BYTES.min(self.written - at) } else { 0 };
            (*bytes, *start) = (file.read_vec_at(len.max(ahead as usize), at).map_err(unusable)?, at);
        }
        Ok(bytes[(at - *start) as usize..][..len].to_vec())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_return_from_the_file_and_from_memory() {
        let mut spill = Spill::default();
        let values =
            [BUFFER_BYTES + 1, 0, 3, 0, BUFFER_BYTES - 2, 5000, 0, 7].map(|len| vec![len as u8; len]);
        let places = values.each_ref().map(|value| spill.push(value).unwrap());
        assert_eq!(spill.buffer.len(), 5007);
        assert!(places.map(|place| spill.read(place).unwrap()) == values);
        assert!(places.iter().zip(&values).rev().all(|(place, value)| spill.read(*place).unwrap() == *value));
    }
}
