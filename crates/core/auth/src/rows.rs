//! The rows of the buckets `auth`, `authUsers` and `authRoles` (contract/semantics.md 14.6).

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;
use proto::authpb;
use types::{Write, bucket};

use crate::{AuthError, Rejection};

/// Maximum length of keys in a bbolt file.
const NAME_BYTES_MAX: usize = 32_768;
const ON: &[u8] = &[1];
const OFF: &[u8] = &[0];

/// Checks that a name is short enough to be the key of a row. etcd members crash when they apply a name that is too
/// long.
///
/// # Errors
/// Returns `NameTooLong`.
pub fn check_name(name: &str) -> Result<(), Rejection> {
    if name.len() > NAME_BYTES_MAX { Err(Rejection::NameTooLong) } else { Ok(()) }
}

/// All rows of the three buckets at startup.
#[derive(Clone, Debug, Default)]
pub struct Rows {
    /// The bucket [`bucket::AUTH`].
    pub auth: Vec<(Bytes, Bytes)>,
    /// The bucket [`bucket::AUTH_USERS`].
    pub users: Vec<(Bytes, Bytes)>,
    /// The bucket [`bucket::AUTH_ROLES`].
    pub roles: Vec<(Bytes, Bytes)>,
}

impl Rows {
    /// Auth is enabled only if the value is 1.
    pub(crate) fn parse_enabled(&self) -> bool {
        self.auth_row(bucket::auth::ENABLED).is_some_and(|value| value == ON)
    }

    /// 0 if there is no revision.
    pub(crate) fn parse_revision(&self) -> Result<u64, AuthError> {
        let Some(value) = self.auth_row(bucket::auth::REVISION) else { return Ok(0) };
        let bytes: Result<[u8; 8], _> = value[..].try_into();
        let length = || format!("{} bytes instead of 8", value.len());
        bytes.map(u64::from_be_bytes).map_err(|_| corrupt(bucket::AUTH, bucket::auth::REVISION, length()))
    }

    pub(crate) fn parse_users(&self) -> Result<BTreeMap<String, authpb::User>, AuthError> {
        parse(bucket::AUTH_USERS, &self.users, |user: &authpb::User| &user.name)
    }

    pub(crate) fn parse_roles(&self) -> Result<BTreeMap<String, authpb::Role>, AuthError> {
        parse(bucket::AUTH_ROLES, &self.roles, |role: &authpb::Role| &role.name)
    }

    fn auth_row(&self, key: &[u8]) -> Option<&Bytes> {
        self.auth.iter().find(|(found, _)| found == key).map(|(_, value)| value)
    }
}

/// Decodes rows whose keys equal their names. Values are copied first, because the decoded data shares the value's
/// buffer and would otherwise keep a page of the file in memory.
fn parse<M: Message + Default>(
    bucket: &'static str,
    rows: &[(Bytes, Bytes)],
    name: impl Fn(&M) -> &Bytes,
) -> Result<BTreeMap<String, M>, AuthError> {
    let row = |(key, value): &(Bytes, Bytes)| {
        let message = M::decode(Bytes::copy_from_slice(value));
        let message = message.map_err(|error| corrupt(bucket, key, error.to_string()))?;
        if name(&message) != key {
            return Err(corrupt(bucket, key, "holds a record with a different name".to_owned()));
        }
        let text = std::str::from_utf8(key).map_err(|error| corrupt(bucket, key, error.to_string()))?;
        Ok((text.to_owned(), message))
    };
    rows.iter().map(row).collect()
}

pub(crate) fn enabled_row(enabled: bool) -> Write {
    let value = Bytes::from_static(if enabled { ON } else { OFF });
    Write::put(bucket::AUTH, Bytes::from_static(bucket::auth::ENABLED), value)
}

pub(crate) fn revision_row(revision: u64) -> Write {
    let value = Bytes::copy_from_slice(&revision.to_be_bytes());
    Write::put(bucket::AUTH, Bytes::from_static(bucket::auth::REVISION), value)
}

pub(crate) fn user_row(user: &authpb::User) -> Write {
    Write::put(bucket::AUTH_USERS, user.name.clone(), user.encode_to_vec())
}

pub(crate) fn delete_user_row(name: &str) -> Write {
    Write::delete(bucket::AUTH_USERS, Bytes::copy_from_slice(name.as_bytes()))
}

pub(crate) fn role_row(role: &authpb::Role) -> Write {
    Write::put(bucket::AUTH_ROLES, role.name.clone(), role.encode_to_vec())
}

pub(crate) fn delete_role_row(name: &str) -> Write {
    Write::delete(bucket::AUTH_ROLES, Bytes::copy_from_slice(name.as_bytes()))
}

fn corrupt(bucket: &'static str, key: &[u8], reason: String) -> AuthError {
    AuthError::Corrupt { bucket, key: String::from_utf8_lossy(key).into_owned(), reason }
}
