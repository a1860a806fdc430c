//! Entries that change users. Each change increases the auth revision (contract/semantics.md 7.1).

use base64::{
    Engine,
    alphabet::STANDARD,
    engine::{GeneralPurpose, GeneralPurposeConfig},
};
use bytes::Bytes;
use proto::{authpb, etcdserverpb as pb};
use types::Write;

use crate::{
    Applied, Auth, ROOT, Rejection, Tokens, check_name,
    rows::{delete_user_row, user_row},
    state::has_no_password,
};

/// The same as Go's standard encoding: with padding, but ignoring unused bits of the last character.
const BASE64: GeneralPurpose =
    GeneralPurpose::new(&STANDARD, GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true));

impl Auth {
    /// Adds a user.
    ///
    /// # Errors
    /// Returns `UserEmpty`, `NameTooLong` or `UserAlreadyExist`, or an error if the hash is not valid base64.
    pub fn add_user(&mut self, request: &pb::AuthUserAddRequest) -> Result<Applied, Rejection> {
        if request.name.is_empty() {
            return Err(Rejection::UserEmpty);
        }
        check_name(&request.name)?;
        if self.has_user(&request.name) {
            return Err(Rejection::UserAlreadyExist);
        }
        let mut user = authpb::User {
            name: Bytes::copy_from_slice(request.name.as_bytes()),
            options: Some(request.options.unwrap_or_default()),
            ..authpb::User::default()
        };
        if !has_no_password(&user) {
            user.password = hash_of(&request.password, &request.hashed_password)?;
        }
        Ok(Applied::writes(self.put_user(&request.name, user)))
    }

    /// Deletes a user.
    ///
    /// # Errors
    /// Returns `InvalidAuthMgmt` for root while auth is enabled, or `UserNotFound`.
    pub fn delete_user(&mut self, request: &pb::AuthUserDeleteRequest) -> Result<Applied, Rejection> {
        if self.enabled && request.name == ROOT {
            return Err(Rejection::InvalidAuthMgmt);
        }
        self.users.remove(&request.name).ok_or(Rejection::UserNotFound)?;
        self.refresh_user(&request.name);
        let writes = vec![delete_user_row(&request.name), self.next_revision()];
        Ok(Applied { writes, tokens: Tokens::DropUser(request.name.clone()) })
    }

    /// Replaces the password of a user. Users without a password never get one.
    ///
    /// # Errors
    /// Returns `UserNotFound`, or an error if the hash is not valid base64.
    pub fn change_password(
        &mut self,
        request: &pb::AuthUserChangePasswordRequest,
    ) -> Result<Applied, Rejection> {
        let mut user = self.user(&request.name)?.clone();
        user.password = if has_no_password(&user) {
            Bytes::new()
        } else {
            hash_of(&request.password, &request.hashed_password)?
        };
        let writes = self.put_user(&request.name, user);
        Ok(Applied { writes, tokens: Tokens::DropUser(request.name.clone()) })
    }

    /// Grants a role to a user. Has no effect if the user already has it. The role root need not exist.
    ///
    /// # Errors
    /// Returns `UserNotFound` or `RoleNotFound`.
    pub fn grant_role(&mut self, request: &pb::AuthUserGrantRoleRequest) -> Result<Applied, Rejection> {
        let mut user = self.user(&request.user)?.clone();
        if request.role != ROOT && !self.roles.contains_key(&request.role) {
            return Err(Rejection::RoleNotFound);
        }
        match user.roles.binary_search(&request.role) {
            Ok(_) => Ok(Applied::default()),
            Err(index) => {
                user.roles.insert(index, request.role.clone());
                Ok(Applied::writes(self.put_user(&request.user, user)))
            }
        }
    }

    /// Revokes a role from a user.
    ///
    /// # Errors
    /// Returns `InvalidAuthMgmt` for the role root of the user root while auth is enabled, `UserNotFound`, or
    /// `RoleNotGranted`.
    pub fn revoke_role(&mut self, request: &pb::AuthUserRevokeRoleRequest) -> Result<Applied, Rejection> {
        if self.enabled && request.name == ROOT && request.role == ROOT {
            return Err(Rejection::InvalidAuthMgmt);
        }
        let mut user = self.user(&request.name)?.clone();
        if !self.holds(&request.name, &request.role) {
            return Err(Rejection::RoleNotGranted);
        }
        user.roles.retain(|role| *role != request.role);
        Ok(Applied::writes(self.put_user(&request.name, user)))
    }

    /// The roles of a user, sorted.
    ///
    /// # Errors
    /// Returns `UserNotFound`.
    pub fn roles_of(&self, user: &str) -> Result<&[String], Rejection> {
        self.user(user).map(|user| user.roles.as_slice())
    }

    /// All users in byte order.
    pub fn users(&self) -> impl Iterator<Item = &str> {
        self.users.keys().map(String::as_str)
    }

    fn user(&self, name: &str) -> Result<&authpb::User, Rejection> {
        self.users.get(name).ok_or(Rejection::UserNotFound)
    }

    fn put_user(&mut self, name: &str, user: authpb::User) -> Vec<Write> {
        let row = user_row(&user);
        self.users.insert(name.to_owned(), user);
        self.refresh_user(name);
        vec![row, self.next_revision()]
    }

    /// Removes a deleted role from all users. Returns the changed rows.
    pub(crate) fn strip_role(&mut self, role: &str) -> Vec<Write> {
        let holders: Vec<String> = self.users.keys().filter(|user| self.holds(user, role)).cloned().collect();
        let mut rows = Vec::with_capacity(holders.len());
        for name in holders {
            if let Some(user) = self.users.get_mut(&name) {
                user.roles.retain(|held| held != role);
                rows.push(user_row(user));
            }
            self.refresh_user(&name);
        }
        rows
    }
}

/// Decodes the bcrypt hash of an entry from base64. Newlines are ignored, as in Go.
fn hash_of(password: &str, hashed: &str) -> Result<Bytes, Rejection> {
    if hashed.is_empty() && !password.is_empty() {
        return Err(Rejection::ClearTextPassword);
    }
    let text: Vec<u8> = hashed.bytes().filter(|byte| !matches!(byte, b'\r' | b'\n')).collect();
    BASE64.decode(text).map(Bytes::from).map_err(|_| Rejection::NoPasswordUser)
}
