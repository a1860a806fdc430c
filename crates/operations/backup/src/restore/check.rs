//! Checks that the directory which a restore has made holds the state of its plan.

use bolt::Db;
use mvcc::KeyValue;
use snapshots::NewMember;
use types::{Revision, bucket};

use super::{Restored, build::missing_leases};
use crate::{
    database::{self, Keys, compact::broken, compare::Extent},
    error::{Error, Result},
};

/// The number and a checksum of the current rows of a database. It does not depend on their order or on older rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Contents {
    pub(super) keys: u64,
    sum: u64,
}

impl Contents {
    /// Of the keys that `counts` selects. The empty key, with which revisions are raised, never counts.
    pub(super) fn of(db: &Db, keys: &Keys, counts: impl Fn(&[u8]) -> bool) -> Result<Contents> {
        let mut contents = Contents::default();
        let mut cursor = db.snapshot().cursor(bucket::KEY).map_err(broken)?;
        while let Some((name, row)) = cursor.next_ref().map_err(broken)? {
            let key = KeyValue::decode(row).unwrap_or_default().key;
            let is_current = Revision::decode(name).is_some_and(|(at, _)| keys.written_at(key) == Some(at));
            if is_current && !key.is_empty() && counts(key) {
                contents.add(row);
            }
        }
        Ok(contents)
    }

    pub(super) fn add(&mut self, row: &[u8]) {
        self.keys += 1;
        self.sum = self.sum.wrapping_add(crc32c::crc32c(row).into());
    }
}

impl Restored {
    /// Opens the files of the restored member, and compares them with what the restore has read from the backup.
    ///
    /// # Errors
    /// What cannot be opened, or differs.
    pub fn check(&self, member: &NewMember) -> Result<()> {
        let member = NewMember { initial_cluster_token: self.plan.token.clone(), ..member.clone() };
        let file = member.check_made().map_err(|failure| Error::Damaged(failure.text))?;
        let db = database::open(&file, false)?;
        let keys = Keys::read(&db)?;
        let revision = Extent::of(&db)?.revision;
        let contents = Contents::of(&db, &keys, |_| true)?;
        let flaw = if revision != self.begins {
            format!("it is at revision {revision} instead of {}", self.begins)
        } else if contents.keys != self.contents.keys {
            format!("it has {} keys instead of {}", contents.keys, self.contents.keys)
        } else if contents != self.contents {
            "its keys differ from those in the backup".to_owned()
        } else if let Some(lease) = missing_leases(&db, &keys, &file.path)?.first() {
            format!("it has keys of the lease {lease:x}, but not the lease")
        } else {
            return Ok(());
        };
        Err(Error::Damaged(flaw))
    }
}
