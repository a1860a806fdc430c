//! Permission checks.

use auth::{Guarded, LeaseKeys, Rejection as AuthRejection, Subject, WhichLeases};

use crate::{Failure, Rejection, State};

impl State {
    /// Checks a request of `subject` against the current permissions.
    ///
    /// # Errors
    /// Returns the first missing permission.
    pub fn authorize<T: Guarded>(
        &self,
        subject: &Subject,
        request: T,
    ) -> Result<auth::Authorized<T>, AuthRejection> {
        let lease_keys = |which: WhichLeases, from: &[u8]| match which {
            WhichLeases::One(id) => self.leases.first_key(id, from).cloned(),
            WhichLeases::All => self.leases.first_attached(from).cloned(),
        };
        let lease_keys: &LeaseKeys<'_> = &lease_keys;
        self.auth.authorize(subject, request, lease_keys)
    }
}

impl From<AuthRejection> for Failure {
    fn from(rejection: AuthRejection) -> Self {
        Rejection::Auth(rejection).into()
    }
}
