//! Callers, the permissions that a request needs, and the decision.

use std::sync::Arc;

use types::{KeyRange, LeaseId};

use crate::{Auth, RangeSet, Rejection, state::Right};

/// The caller of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subject {
    /// The user name; empty without credentials.
    pub user: String,
    /// The auth revision at which the credentials were checked; 0 without credentials.
    pub revision: u64,
}

/// A permission that a request needs. If it needs several, the caller must have all of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Access {
    /// Any valid credentials.
    Authenticated,
    /// Valid credentials of a user that exists. A certificate stays valid when its user is deleted.
    User,
    /// The role root. The auth revision is ignored.
    Admin,
    /// The caller must have the role root, or be this user.
    AdminOrSelf(String),
    /// The caller must have the role root, or this role.
    AdminOrHolder(String),
    /// A right to all keys in a range.
    Keys(Right, KeyRange),
    /// A right to all keys of certain leases. Callers with the role root always have this right, regardless of their
    /// auth revision.
    LeaseKeys(Right, WhichLeases),
}

/// Selects leases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhichLeases {
    /// A single lease, which may not exist.
    One(LeaseId),
    /// All leases.
    All,
}

/// Returns the lowest key of the selected leases that is at or after the given key.
pub type LeaseKeys<'a> = dyn Fn(WhichLeases, &[u8]) -> Option<Arc<[u8]>> + 'a;

/// A request that was checked and may be executed. Only [`Auth::authorize`] creates it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authorized<T>(T);

impl<T> Authorized<T> {
    /// The request.
    pub fn request(&self) -> &T {
        &self.0
    }

    /// The request.
    pub fn into_request(self) -> T {
        self.0
    }
}

impl Auth {
    /// Checks a request against the current state. While auth is disabled, all requests are allowed.
    ///
    /// # Errors
    /// Returns the first missing permission.
    pub fn authorize<T: Guarded>(
        &self,
        subject: &Subject,
        request: T,
        lease_keys: &LeaseKeys<'_>,
    ) -> Result<Authorized<T>, Rejection> {
        if self.is_enabled() {
            for access in request.accesses() {
                self.check(subject, &access, lease_keys)?;
            }
        }
        Ok(Authorized(request))
    }

    /// Checks one permission.
    ///
    /// # Errors
    /// Returns `UserEmpty` (no credentials), `OldRevision` or `PermissionDenied`. For administrative permissions,
    /// returns `UserNotFound` if the user was deleted.
    pub fn check(
        &self,
        subject: &Subject,
        access: &Access,
        lease_keys: &LeaseKeys<'_>,
    ) -> Result<(), Rejection> {
        if !self.is_enabled() {
            return Ok(());
        }
        match access {
            Access::Authenticated | Access::User if subject.revision == 0 => Err(Rejection::UserEmpty),
            Access::User if !self.has_user(&subject.user) => Err(Rejection::PermissionDenied),
            Access::Authenticated | Access::User => Ok(()),
            Access::Admin => self.check_admin(subject),
            Access::AdminOrSelf(user) if *user == subject.user => Ok(()),
            Access::AdminOrHolder(role) if self.holds(&subject.user, role) => Ok(()),
            Access::AdminOrSelf(_) | Access::AdminOrHolder(_) => self.check_admin(subject),
            Access::Keys(right, range) => self.check_keys(subject, *right, |granted| granted.covers(range)),
            Access::LeaseKeys(..) if self.check_admin(subject).is_ok() => Ok(()),
            Access::LeaseKeys(right, which) => match lease_keys(*which, &[]) {
                None => Ok(()),
                Some(first) => self.check_keys(subject, *right, |granted| {
                    granted.contains_all(first, |from| lease_keys(*which, from))
                }),
            },
        }
    }

    fn check_admin(&self, subject: &Subject) -> Result<(), Rejection> {
        if subject.user.is_empty() {
            return Err(Rejection::UserEmpty);
        }
        if !self.has_user(&subject.user) {
            return Err(Rejection::UserNotFound);
        }
        if self.is_root(&subject.user) { Ok(()) } else { Err(Rejection::PermissionDenied) }
    }

    fn check_keys(
        &self,
        subject: &Subject,
        right: Right,
        covered: impl FnOnce(&RangeSet) -> bool,
    ) -> Result<(), Rejection> {
        if subject.revision == 0 {
            return Err(Rejection::UserEmpty);
        }
        if subject.revision < self.revision() {
            return Err(Rejection::OldRevision);
        }
        if self.is_root(&subject.user) || covered(self.grants(&subject.user, right)) {
            return Ok(());
        }
        Err(Rejection::PermissionDenied)
    }
}

/// A request whose required permissions are known.
///
/// For client requests, permissions are checked before the request is executed or proposed ([`crate::METHODS`] shows
/// which methods need any). For an `Operation`, they are checked when the entry is applied. The two checks
/// intentionally differ for entries that the server itself proposes without credentials (contract/semantics.md 7.9):
/// compactions, alarms and versions.
pub trait Guarded {
    /// All required permissions. Empty if everybody may make the request.
    fn accesses(&self) -> Vec<Access>;
}

#[cfg(test)]
mod tests;
