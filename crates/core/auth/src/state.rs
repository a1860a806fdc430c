//! The state, enabling and disabling auth, and queries about users.

use std::collections::BTreeMap;

use proto::authpb;
use types::{
    Write,
    mutant::{self, Mutant},
};

use crate::{
    Applied, AuthError, PasswordDigest, ROOT, RangeSet, Rejection, Rows, Tokens,
    rows::{enabled_row, revision_row},
};

/// The auth revision of a new store.
const FIRST_REVISION: u64 = 1;

/// The users and roles, and whether auth is enabled.
#[derive(Clone, Debug, PartialEq)]
pub struct Auth {
    pub(crate) enabled: bool,
    /// Increases with each change of users, roles or permissions, and when auth is disabled. Never 0.
    pub(crate) revision: u64,
    /// The users by name, as stored. Invariant: their roles are sorted.
    pub(crate) users: BTreeMap<String, authpb::User>,
    /// The roles by name, as stored. Invariant: their permissions are sorted by key.
    pub(crate) roles: BTreeMap<String, authpb::Role>,
    /// The permissions of each user, derived from its roles. Methods that change the roles of a user must
    /// call [`Auth::refresh_user`], and those that change the permissions of a role must call
    /// [`Auth::refresh_holders`].
    grants: BTreeMap<String, Grants>,
}

/// The keys that a user may access, and the password that gives this access.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Grants {
    read: RangeSet,
    write: RangeSet,
    password: Option<PasswordDigest>,
}

/// No permissions.
static NOTHING: RangeSet = RangeSet::EMPTY;

/// The data for checking a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Credential<'a> {
    /// The bcrypt hash.
    pub hash: &'a [u8],
    /// The current auth revision. If it changes during the slow password check, that check must be repeated.
    pub revision: u64,
}

impl Default for Auth {
    /// Disabled, and without users.
    fn default() -> Auth {
        Auth {
            enabled: false,
            revision: FIRST_REVISION,
            users: BTreeMap::new(),
            roles: BTreeMap::new(),
            grants: BTreeMap::new(),
        }
    }
}

impl Auth {
    /// Restores the state from a backend's rows. Also returns the writes for a new file, which needs the
    /// first revision.
    ///
    /// # Errors
    /// Returns `Corrupt` if a row is invalid.
    pub fn restore(rows: &Rows) -> Result<(Auth, Vec<Write>), AuthError> {
        let stored = rows.parse_revision()?;
        let mut auth = Auth {
            enabled: rows.parse_enabled(),
            revision: if mutant::is_on(Mutant::AuthRevisionLost) {
                FIRST_REVISION
            } else {
                stored.max(FIRST_REVISION)
            },
            users: rows.parse_users()?,
            roles: rows.parse_roles()?,
            grants: BTreeMap::new(),
        };
        let names: Vec<String> = auth.users.keys().cloned().collect();
        if !mutant::is_on(Mutant::GrantsForgotten) {
            names.iter().for_each(|name| auth.refresh_user(name));
        }
        let writes = if stored == 0 { vec![revision_row(auth.revision)] } else { Vec::new() };
        Ok((auth, writes))
    }

    /// Enables auth without changing the revision. Has no effect if it is already enabled.
    ///
    /// # Errors
    /// Returns `RootUserNotExist`, or `RootRoleNotExist` if the user root does not have the role root.
    pub fn enable(&mut self) -> Result<Applied, Rejection> {
        if self.enabled {
            return Ok(Applied::default());
        }
        if !self.has_user(ROOT) {
            return Err(Rejection::RootUserNotExist);
        }
        if !self.is_root(ROOT) {
            return Err(Rejection::RootRoleNotExist);
        }
        self.enabled = true;
        Ok(Applied::writes(vec![enabled_row(true)]))
    }

    /// Disables auth. Has no effect if it is already disabled.
    pub fn disable(&mut self) -> Applied {
        if !self.enabled {
            return Applied::default();
        }
        self.enabled = false;
        let writes = vec![enabled_row(false), self.next_revision()];
        Applied { writes, tokens: Tokens::DropAll }
    }

    /// Checks whether a token may be issued to `user`, whose password was checked before. Returns the auth
    /// revision for the token.
    ///
    /// # Errors
    /// Returns `AuthNotEnabled`, or `AuthFailed` if the user was deleted or has no password.
    pub fn authenticate(&self, user: &str) -> Result<u64, Rejection> {
        match self.credential(user) {
            Ok(credential) => Ok(credential.revision),
            Err(Rejection::NoPasswordUser) => Err(Rejection::AuthFailed),
            Err(rejection) => Err(rejection),
        }
    }

    /// The data for checking the password of `user`.
    ///
    /// # Errors
    /// Returns `AuthNotEnabled`, `AuthFailed` for an unknown user, or `NoPasswordUser`.
    pub fn credential(&self, user: &str) -> Result<Credential<'_>, Rejection> {
        if !self.enabled {
            return Err(Rejection::AuthNotEnabled);
        }
        let user = self.users.get(user).ok_or(Rejection::AuthFailed)?;
        if has_no_password(user) {
            return Err(Rejection::NoPasswordUser);
        }
        Ok(Credential { hash: &user.password, revision: self.revision })
    }

    /// The digest of the password of `user`; `None` if there is no such user, or it has no password.
    pub fn password_digest(&self, user: &str) -> Option<PasswordDigest> {
        self.grants.get(user)?.password
    }

    /// Whether auth is enabled.
    pub fn is_enabled(&self) -> bool {
        self.enabled
    }

    /// The auth revision.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Whether the user exists.
    pub fn has_user(&self, user: &str) -> bool {
        self.users.contains_key(user)
    }

    /// Whether `user` has `role`.
    pub fn holds(&self, user: &str, role: &str) -> bool {
        self.users.get(user).is_some_and(|user| user.roles.iter().any(|held| held == role))
    }

    /// Whether `user` has the role root.
    pub fn is_root(&self, user: &str) -> bool {
        self.holds(user, ROOT)
    }

    /// The keys that the roles of `user` give access to. The implicit rights of the role root are not included.
    pub fn grants(&self, user: &str, right: Right) -> &RangeSet {
        match (self.grants.get(user), right) {
            (Some(grants), Right::Read) => &grants.read,
            (Some(grants), Right::Write) => &grants.write,
            (None, _) => &NOTHING,
        }
    }

    /// Increases the revision and returns its row.
    pub(crate) fn next_revision(&mut self) -> Write {
        // The revision can only overflow if the stored row was damaged, which must not cause a panic.
        self.revision = self.revision.wrapping_add(1).max(FIRST_REVISION);
        revision_row(self.revision)
    }

    /// Updates the permissions of a user after a change of its roles or its password.
    pub(crate) fn refresh_user(&mut self, name: &str) {
        let grants = self.users.get(name).map(|user| Grants {
            read: self.union_of(&user.roles, Right::Read),
            write: self.union_of(&user.roles, Right::Write),
            password: (!has_no_password(user)).then(|| PasswordDigest::of(&user.password)),
        });
        match grants {
            Some(grants) => self.grants.insert(name.to_owned(), grants),
            None => self.grants.remove(name),
        };
    }

    /// Updates the permissions of all users with `role` after that role's permissions have changed.
    pub(crate) fn refresh_holders(&mut self, role: &str) {
        let holders: Vec<String> = self.users.keys().filter(|user| self.holds(user, role)).cloned().collect();
        holders.iter().for_each(|user| self.refresh_user(user));
    }

    fn union_of(&self, roles: &[String], right: Right) -> RangeSet {
        let held = roles.iter().filter_map(|role| self.roles.get(role));
        let permissions = held.flat_map(|role| &role.key_permission);
        let granting = permissions.filter(|permission| gives(permission.perm_type, right));
        RangeSet::union(
            granting
                .map(|permission| types::KeyRange::new(permission.key.clone(), permission.range_end.clone())),
        )
    }
}

/// Whether a permission type includes the right. Unknown types include none.
fn gives(perm_type: i32, right: Right) -> bool {
    use authpb::permission::Type;
    matches!(
        (Type::try_from(perm_type), right),
        (Ok(Type::Readwrite), _) | (Ok(Type::Read), Right::Read) | (Ok(Type::Write), Right::Write)
    )
}

/// Whether the user can only log in with a certificate.
pub(crate) fn has_no_password(user: &authpb::User) -> bool {
    user.options.as_ref().is_some_and(|options| options.no_password)
}

#[cfg(test)]
pub(crate) mod tests;

/// What a permission allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    /// Reading keys and values.
    Read,
    /// Writing and deleting.
    Write,
}
