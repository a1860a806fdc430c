//! Replies of the Auth service about users and roles. The caller fills the headers.

use auth::{Auth, Rejection};
use proto::etcdserverpb as pb;

use crate::AuthReply;

pub(crate) fn status(auth: &Auth) -> AuthReply {
    let enabled = auth.is_enabled();
    let auth_revision = auth.revision();
    AuthReply::Status(pb::AuthStatusResponse { header: None, enabled, auth_revision })
}

/// The roles of a user.
pub(crate) fn user(auth: &Auth, name: &str) -> Result<AuthReply, Rejection> {
    let roles = auth.roles_of(name)?.to_vec();
    Ok(AuthReply::UserGet(pb::AuthUserGetResponse { header: None, roles }))
}

/// The permissions of a role.
pub(crate) fn role(auth: &Auth, name: &str) -> Result<AuthReply, Rejection> {
    let perm = auth.permissions_of(name)?;
    Ok(AuthReply::RoleGet(pb::AuthRoleGetResponse { header: None, perm }))
}

pub(crate) fn users(auth: &Auth) -> AuthReply {
    let users = auth.users().map(str::to_string).collect();
    AuthReply::UserList(pb::AuthUserListResponse { header: None, users })
}

pub(crate) fn roles(auth: &Auth) -> AuthReply {
    let roles = auth.roles().map(str::to_string).collect();
    AuthReply::RoleList(pb::AuthRoleListResponse { header: None, roles })
}
