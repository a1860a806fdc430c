//! The file with the wrapped data keys. Without it the data is lost, so there are two copies.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};

use vfs::{Disk, OpenMode};

use crate::{error::KeyError, wrapper::WrappedKey};

const MAGIC: &[u8; 16] = b"mainstay keyring";
/// The format of an encrypted directory. Format 1 is etcd's.
pub(crate) const FORMAT: u32 = 2;
/// A longer file is not a key ring.
const FILE_BYTES_MAX: u64 = 64 << 20;

/// The content of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyRing {
    /// Random. Encrypted files store it too, so that a ring from another directory is recognized as such, and
    /// the files are not reported as damaged.
    pub(crate) id: [u8; 8],
    /// Incremented with each change. If the two copies differ, the higher generation wins.
    pub(crate) generation: u64,
    /// In ascending order of their numbers; never empty. The last key is used for encryption.
    pub(crate) keys: Vec<StoredKey>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredKey {
    pub(crate) number: u32,
    /// In seconds since 1970.
    pub(crate) created: u64,
    /// Derived from the data key. It detects a key source that returns the wrong key.
    pub(crate) check: [u8; 16],
    pub(crate) wrapped: WrappedKey,
}

/// In the order in which they are written.
fn paths(member_dir: &Path) -> [PathBuf; 2] {
    [member_dir.join("keyring"), member_dir.join("mainstay/keyring")]
}

/// Whether `member_dir` has a copy of a key ring, readable or not.
///
/// # Errors
/// `Io`.
pub fn has_ring(disk: &dyn Disk, member_dir: &Path) -> Result<bool, KeyError> {
    let [first, second] = paths(member_dir).map(|path| disk.exists(&path).map_err(KeyError::io(&path)));
    Ok(first? || second?)
}

/// Durably copies the key ring of the member directory `from` to `to`.
///
/// # Errors
/// `Ring`, `Io`.
pub fn copy_ring(disk: &dyn Disk, from: &Path, to: &Path) -> Result<(), KeyError> {
    match KeyRing::read(disk, from)? {
        Some((ring, _)) => ring.write(disk, to),
        None => Err(KeyError::Ring { path: from.to_owned(), what: "the key ring is missing".into() }),
    }
}

/// Durably removes both copies of the key ring. Call this only when no file needs the ring any more.
///
/// # Errors
/// `Io`.
pub fn remove_ring(disk: &dyn Disk, member_dir: &Path) -> Result<(), KeyError> {
    for path in paths(member_dir) {
        let dir = path.parent().unwrap_or(member_dir);
        for file in [path.with_added_extension("tmp"), path.clone()] {
            if disk.exists(&file).map_err(KeyError::io(&file))? {
                disk.remove_file(&file).map_err(KeyError::io(&file))?;
            }
        }
        if disk.exists(dir).map_err(KeyError::io(dir))? {
            disk.sync_dir(dir).map_err(KeyError::io(dir))?;
        }
    }
    Ok(())
}

impl KeyRing {
    /// The newer of the readable copies, and whether both are equal. `None` when neither exists.
    pub(crate) fn read(disk: &dyn Disk, member_dir: &Path) -> Result<Option<(KeyRing, bool)>, KeyError> {
        let [first, second] = paths(member_dir);
        match (read_copy(disk, &first), read_copy(disk, &second)) {
            (Ok(Some(a)), Ok(Some(b))) if a.id != b.id => {
                let what = format!(
                    "this key ring and its copy {} belong to different data directories",
                    second.display()
                );
                Err(KeyError::Ring { path: first, what })
            }
            (Ok(Some(a)), Ok(Some(b))) => {
                let are_equal = a == b;
                Ok(Some((if b.generation > a.generation { b } else { a }, are_equal)))
            }
            (Ok(Some(ring)), _) | (_, Ok(Some(ring))) => Ok(Some((ring, false))),
            (Err(error), _) | (_, Err(error)) => Err(error),
            (Ok(None), Ok(None)) => Ok(None),
        }
    }

    /// Writes both copies durably. They are written in order, so if they are equal after a crash, the first
    /// copy is already durable.
    pub(crate) fn write(&self, disk: &dyn Disk, member_dir: &Path) -> Result<(), KeyError> {
        let bytes = self.encode();
        for path in paths(member_dir) {
            vfs::replace_file(disk, &path, &bytes).map_err(KeyError::io(&path))?;
        }
        // The directory of the copy may be new.
        disk.sync_dir(member_dir).map_err(KeyError::io(member_dir))
    }

    pub(crate) fn newest(&self) -> &StoredKey {
        self.keys.last().expect("a key ring is never empty")
    }

    fn encode(&self) -> Vec<u8> {
        let count = |out: &mut Vec<u8>, count: usize| out.extend((count as u32).to_le_bytes());
        let field = |out: &mut Vec<u8>, bytes: &[u8]| {
            count(out, bytes.len());
            out.extend(bytes);
        };
        let mut out = [&MAGIC[..], &FORMAT.to_le_bytes(), &self.id, &self.generation.to_le_bytes()].concat();
        count(&mut out, self.keys.len());
        for StoredKey { number, created, check, wrapped } in &self.keys {
            out.extend([&number.to_le_bytes()[..], &created.to_le_bytes(), check].concat());
            field(&mut out, wrapped.key_id.as_bytes());
            field(&mut out, &wrapped.ciphertext);
            count(&mut out, wrapped.annotations.len());
            for (name, value) in &wrapped.annotations {
                field(&mut out, name.as_bytes());
                field(&mut out, value);
            }
        }
        out.extend(crc32c::crc32c(&out).to_le_bytes());
        out
    }

    fn decode(bytes: &[u8]) -> Result<KeyRing, String> {
        let damaged = || "the key ring is damaged".to_owned();
        let (body, crc) = bytes.split_last_chunk().ok_or_else(damaged)?;
        let mut fields = Fields(body);
        if crc32c::crc32c(body) != u32::from_le_bytes(*crc) || fields.array() != Some(*MAGIC) {
            return Err(damaged());
        }
        match fields.u32() {
            Some(FORMAT) => fields.ring().ok_or_else(damaged),
            Some(format) => Err(format!("the key ring has format {format}, which needs a later release")),
            None => Err(damaged()),
        }
    }
}

fn read_copy(disk: &dyn Disk, path: &Path) -> Result<Option<KeyRing>, KeyError> {
    let file = match disk.open(path, OpenMode::Read) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(KeyError::io(path))?,
    };
    let bytes = file.len().and_then(|len| file.read_vec_at(len.min(FILE_BYTES_MAX) as usize, 0));
    let ring = KeyRing::decode(&bytes.map_err(KeyError::io(path))?);
    ring.map(Some).map_err(|what| KeyError::Ring { path: path.to_owned(), what })
}

/// The bytes that are not parsed yet.
struct Fields<'a>(&'a [u8]);

impl Fields<'_> {
    fn ring(mut self) -> Option<KeyRing> {
        let id = self.array()?;
        let generation = u64::from_le_bytes(self.array()?);
        let keys: Vec<StoredKey> = (0..self.u32()?).map(|_| self.key()).collect::<Option<_>>()?;
        let is_valid = self.0.is_empty() && !keys.is_empty() && keys.is_sorted_by(|a, b| a.number < b.number);
        is_valid.then_some(KeyRing { id, generation, keys })
    }

    fn key(&mut self) -> Option<StoredKey> {
        let number = self.u32()?;
        let created = u64::from_le_bytes(self.array()?);
        let check = self.array()?;
        let key_id = self.text()?;
        let ciphertext = self.bytes()?;
        let annotations: Option<BTreeMap<_, _>> =
            (0..self.u32()?).map(|_| Some((self.text()?, self.bytes()?))).collect();
        let wrapped = WrappedKey { key_id, ciphertext, annotations: annotations? };
        Some(StoredKey { number, created, check, wrapped })
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (array, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*array)
    }

    fn u32(&mut self) -> Option<u32> {
        self.array().map(u32::from_le_bytes)
    }

    fn bytes(&mut self) -> Option<Vec<u8>> {
        let len = self.u32()? as usize;
        let (bytes, rest) = self.0.split_at_checked(len)?;
        self.0 = rest;
        Some(bytes.to_vec())
    }

    fn text(&mut self) -> Option<String> {
        String::from_utf8(self.bytes()?).ok()
    }
}
