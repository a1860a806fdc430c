//! Refusals, and errors that stop a member.

/// A rejection that is the same on every member. The variants are named as in contract/errors.tsv, and the messages are
/// etcd's internal ones. `rpc` chooses the messages that clients see.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// Auth was enabled without the user root.
    #[error("auth: root user does not exist")]
    RootUserNotExist,
    /// Auth cannot be enabled, because the user root does not have the role root.
    #[error("auth: root user does not have root role")]
    RootRoleNotExist,
    /// The user to add already exists.
    #[error("auth: user already exists")]
    UserAlreadyExist,
    /// The user to add has no name, or a request that needs permissions has no credentials.
    #[error("auth: user name is empty")]
    UserEmpty,
    /// The user does not exist.
    #[error("auth: user not found")]
    UserNotFound,
    /// The role to add already exists.
    #[error("auth: role already exists")]
    RoleAlreadyExist,
    /// The role does not exist.
    #[error("auth: role not found")]
    RoleNotFound,
    /// The role to add has no name.
    #[error("auth: role name is empty")]
    RoleEmpty,
    /// The name of the new user or role is too long for the backend.
    #[error("auth: name is longer than 32768 bytes")]
    NameTooLong,
    /// A request to grant a permission does not contain a permission.
    #[error("auth: permission not given")]
    PermissionNotGiven,
    /// The user does not exist or the password is wrong. The error does not reveal which.
    #[error("auth: authentication failed, invalid user ID or password")]
    AuthFailed,
    /// No password can be used, because the user logs in with a certificate, or because the hash in the
    /// entry is not valid base64.
    #[error("auth: authentication failed, password was given for no password user")]
    NoPasswordUser,
    /// The user has no such permission, or is not root, or was deleted.
    #[error("auth: permission denied")]
    PermissionDenied,
    /// The user does not have the role to revoke.
    #[error("auth: role is not granted to the user")]
    RoleNotGranted,
    /// The role does not have the permission to revoke.
    #[error("auth: permission is not granted to the role")]
    PermissionNotGranted,
    /// A login while auth is disabled.
    #[error("auth: authentication is not enabled")]
    AuthNotEnabled,
    /// The credentials were checked at an older auth revision.
    #[error("auth: revision in header is old")]
    OldRevision,
    /// The request would delete or demote root while auth is enabled, or its range cannot contain any key.
    #[error("auth: invalid auth management")]
    InvalidAuthMgmt,
    /// An entry written by etcd 3.4 or older that has a plaintext password, which every member would hash differently.
    #[error("auth: entry carries a clear-text password")]
    ClearTextPassword,
}

/// Errors that stop a member.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuthError {
    /// A row is invalid.
    #[error("bucket {bucket}: row {key:?}: {reason}")]
    Corrupt {
        /// The bucket.
        bucket: &'static str,
        /// The key of the row, as text.
        key: String,
        /// Describes the defect.
        reason: String,
    },
}
