//! The file that tells whose leases exist, for the limits of users. etcd's database stores a lease without its user.
//!
//! It is a list of records of 16 bytes: the id of a lease and the fingerprint of its user's name, both little-endian. A
//! record counts only if that lease and such a user exist, so revocations need none, and damage loses only the records
//! that it hits. A grant is recorded before the database has it; later grants are applied again at a start.

use std::{collections::BTreeMap, io, path::PathBuf, sync::Arc};

use state::State;
use telemetry::log;
use types::LeaseId;
use vfs::{Disk, OpenMode};

use crate::{config::Config, fingerprint::fingerprint};

/// The name of the file in `member/mainstay`.
pub(crate) const FILE_NAME: &str = "lease-owners";
const RECORD_BYTES: u64 = 16;
/// The file is read in pieces of this size.
const PIECE_BYTES: u64 = RECORD_BYTES << 12;

/// Records that are not written yet.
#[derive(Debug, Default)]
pub(crate) struct Records {
    bytes: Vec<u8>,
    replaces_file: bool,
}

impl Records {
    /// Records that replace all earlier ones.
    pub(crate) fn all<'a>(owners: impl Iterator<Item = (LeaseId, &'a str)>) -> Records {
        let mut records = Records { bytes: Vec::new(), replaces_file: true };
        owners.for_each(|(id, user)| records.push(id, user));
        records
    }

    pub(crate) fn push(&mut self, id: LeaseId, user: &str) {
        self.bytes.extend(id.0.to_le_bytes());
        self.bytes.extend(fingerprint(user.as_bytes()).to_le_bytes());
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }
}

/// See the module. Its failures are only logged, because they cost no data.
pub(crate) struct OwnersFile {
    disk: Arc<dyn Disk>,
    path: PathBuf,
}

impl OwnersFile {
    pub(crate) fn new(config: &Config, disk: Arc<dyn Disk>) -> OwnersFile {
        OwnersFile { disk, path: config.side_dir().join(FILE_NAME) }
    }

    /// The users of the leases in `state`, as far as they are known.
    pub(crate) fn load(&self, state: &State) -> BTreeMap<LeaseId, String> {
        let users: BTreeMap<u64, &str> =
            state.auth().users().map(|user| (fingerprint(user.as_bytes()), user)).collect();
        let mut owners = BTreeMap::new();
        let read = self.disk.open(&self.path, OpenMode::Read).and_then(|file| {
            let len = file.len()?;
            for offset in (0..len).step_by(PIECE_BYTES as usize) {
                let piece = file.read_vec_at((len - offset).min(PIECE_BYTES) as usize, offset)?;
                for [id, user] in piece.as_chunks::<8>().0.as_chunks::<2>().0 {
                    let id = LeaseId(i64::from_le_bytes(*id));
                    let user = users.get(&u64::from_le_bytes(*user)).filter(|_| state.leases().contains(id));
                    owners.extend(user.map(|user| (id, (*user).to_owned())));
                }
            }
            Ok(())
        });
        if !read.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
            self.warn(read);
        }
        owners
    }

    /// Makes `records` durable.
    pub(crate) fn write(&self, records: &Records) {
        if records.replaces_file {
            return self.warn(vfs::replace_file(&*self.disk, &self.path, &records.bytes));
        }
        self.warn(self.disk.open(&self.path, OpenMode::Create).and_then(|file| {
            file.write_all_at(&records.bytes, file.len()?.next_multiple_of(RECORD_BYTES))?;
            file.sync_data()
        }));
    }

    fn warn(&self, result: io::Result<()>) {
        if let Err(error) = result {
            log!(Warn, "cannot use the file with the users of leases; their limits may be exceeded after a start",
                "path" => self.path.display().to_string(), "error" => error.to_string());
        }
    }
}
