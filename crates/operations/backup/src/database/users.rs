//! The users, roles and permissions of a database, and the form in which a delta holds them (docs/format/backup.md).

use std::io::Read;

use bolt::{Db, Snapshot};
use bytes::Bytes;
use flate2::{
    Compression,
    read::{GzDecoder, GzEncoder},
};
use prost::Message;
use snapshots::small_state::{rows_of, small_state};
use types::{
    Write,
    bucket::{self, auth},
};

use crate::{
    decide::users::UsersVersion,
    error::{Error, Result},
};

/// Maximum size of all rows in a delta, before compression. More than that go into a full backup.
const BYTES_MAX: usize = 64 << 20;

/// The rows of the three buckets.
#[derive(Message)]
pub(crate) struct Users {
    #[prost(message, repeated, tag = "1")]
    auth: Vec<Pair>,
    #[prost(message, repeated, tag = "2")]
    users: Vec<Pair>,
    #[prost(message, repeated, tag = "3")]
    roles: Vec<Pair>,
}

#[derive(Message)]
struct Pair {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

fn broken(error: impl std::fmt::Display) -> Error {
    Error::Damaged(format!("the users of the database: {error}"))
}

/// The auth revision in a database, and whether authentication is enabled.
pub(crate) fn version(snapshot: &Snapshot) -> Result<UsersVersion> {
    let read = |key| snapshot.get(bucket::AUTH, key).map_err(broken);
    let revision = read(auth::REVISION)?.and_then(|value| <[u8; 8]>::try_from(&value[..]).ok());
    let is_enabled = read(auth::ENABLED)?.is_some_and(|value| value[..] == [1]);
    Ok(UsersVersion { revision: revision.map_or(0, u64::from_be_bytes), is_enabled })
}

impl Users {
    pub(crate) fn read(snapshot: &Snapshot) -> Result<Users> {
        let pairs = |name| {
            rows_of(snapshot, name)
                .map(|rows| rows.into_iter().map(|(key, value)| Pair { key, value }).collect())
                .map_err(broken)
        };
        Ok(Users {
            auth: pairs(bucket::AUTH)?,
            users: pairs(bucket::AUTH_USERS)?,
            roles: pairs(bucket::AUTH_ROLES)?,
        })
    }

    /// `None` if they are too large for a delta.
    pub(crate) fn pack(&self) -> Option<Vec<u8>> {
        let plain = (self.encoded_len() <= BYTES_MAX).then(|| self.encode_to_vec())?;
        let mut packed = Vec::new();
        GzEncoder::new(&plain[..], Compression::default()).read_to_end(&mut packed).ok()?;
        Some(packed)
    }

    /// `None` if the bytes are damaged.
    pub(crate) fn unpack(packed: &[u8]) -> Option<Users> {
        let mut plain = Vec::new();
        let length = GzDecoder::new(packed).take(BYTES_MAX as u64 + 1).read_to_end(&mut plain).ok()?;
        Users::decode(Bytes::from(plain)).ok().filter(|_| length <= BYTES_MAX)
    }

    /// Replaces those of a database, and checks that a member can read them.
    pub(crate) fn write(self, db: &mut Db) -> Result<()> {
        for (name, pairs) in
            [(bucket::AUTH, self.auth), (bucket::AUTH_USERS, self.users), (bucket::AUTH_ROLES, self.roles)]
        {
            for (key, _) in rows_of(&db.snapshot(), name).map_err(broken)? {
                db.apply(&Write::delete(name, key)).map_err(broken)?;
            }
            for Pair { key, value } in pairs {
                db.apply(&Write::put(name, key, value)).map_err(broken)?;
            }
        }
        db.commit().map_err(broken)?;
        small_state(&db.snapshot()).map(drop).map_err(broken)
    }
}
