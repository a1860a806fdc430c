//! Ends open watches whose permission is revoked, if the operator has enabled that. By default, a watcher
//! keeps the permissions that it had when it was created, as in upstream. With the option enabled, the entry
//! that revokes the permission ends the watcher, which gets all events before that entry, and none after it.
//!
//! A new password ends the watchers that were created with a token, too. Passwords are compared by their salted
//! hashes, so this also finds a user that was deleted and added again in entries that a leader's snapshot has replaced.

use auth::Rejection as AuthRejection;
use bytes::Bytes;
use mvcc::MvccError;
use proto::etcdserverpb::WatchCreateRequest;
use state::{Rejection, State, Subject};
use types::KeyRange;

use super::{
    identity::judge,
    local::Local,
    watches::{OpenStream, Watches, refusal},
};
use crate::api::{Error, watch::StreamId};

/// The user of a watch stream.
pub(super) struct Login {
    pub(super) user: String,
    /// The user's password hash when the watcher was created; `None` for a user without a password.
    password_hash: Option<Bytes>,
}

impl Login {
    pub(super) fn new(user: String, state: &State) -> Login {
        let password_hash = password_hash(&user, state).map(Bytes::copy_from_slice);
        Login { user, password_hash }
    }
}

fn password_hash<'a>(user: &str, state: &'a State) -> Option<&'a [u8]> {
    state.auth().credential(user).ok().map(|credential| credential.hash)
}

impl Watches {
    /// Ends the watchers whose clients may no longer read the watched keys. Must be called after an entry has
    /// changed users, roles or permissions, and before the next one is applied.
    ///
    /// # Errors
    /// As [`Watches::notify`].
    pub(super) fn end_revoked(&mut self, state: &State, local: &Local) -> Result<(), MvccError> {
        if !local.config.end_revoked_watches || !state.auth().is_enabled() {
            return Ok(());
        }
        self.notify(state)?;
        let revoked: Vec<(StreamId, i64)> = self
            .hub
            .watchers()
            .filter(|(stream, _, range)| !self.may_go_on(*stream, range, state))
            .map(|(stream, watch_id, _)| (stream, watch_id))
            .collect();
        let reason = refusal(&Error::Rejected(Rejection::Auth(AuthRejection::PermissionDenied)));
        for (stream, watch_id) in revoked {
            self.hub.end_watcher(stream, watch_id, reason);
        }
        Ok(())
    }

    /// Checks the user of the stream against the current permissions. A user whose token has expired keeps
    /// its watchers.
    fn may_go_on(&self, stream: StreamId, range: &KeyRange, state: &State) -> bool {
        let Some(open) = self.streams.get(&stream) else { return true };
        if open.has_old_password(state) {
            return false;
        }
        let subject = Subject { user: open.user(), revision: state.auth().revision() };
        let wanted = WatchCreateRequest {
            key: range.key.clone(),
            range_end: range.end.clone(),
            ..WatchCreateRequest::default()
        };
        judge(state, &subject, &wanted).is_ok()
    }
}

impl OpenStream {
    /// Whether the stream's token was issued for a password that the user no longer has.
    fn has_old_password(&self, state: &State) -> bool {
        let has_token = self.caller.as_ref().is_some_and(|caller| caller.token.is_some());
        let is_old = |login: &Login| login.password_hash.as_deref() != password_hash(&login.user, state);
        has_token && self.login.as_ref().is_some_and(is_old)
    }

    /// The user for whom the last watcher was created; without authentication, the name in the client's
    /// certificate.
    fn user(&self) -> String {
        match (&self.login, &self.caller) {
            (Some(login), _) => login.user.clone(),
            (None, Some(caller)) if caller.internal || caller.is_member => auth::ROOT.to_owned(),
            (None, caller) => {
                caller.as_ref().and_then(|caller| caller.common_name.clone()).unwrap_or_default()
            }
        }
    }
}
