//! Ends open watches whose permission is revoked, if the operator has enabled that. By default, a watcher
//! keeps the permissions that it had when it was created, as in upstream. With the option enabled, the entry
//! that revokes the permission ends the watcher, which gets all events before that entry, and none after it.

use auth::Rejection as AuthRejection;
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
    /// The user for whom the last watcher was created; without authentication, the name in the client's
    /// certificate.
    fn user(&self) -> String {
        match (&self.user, &self.caller) {
            (Some(user), _) => user.clone(),
            (None, Some(caller)) if caller.internal => auth::ROOT.to_owned(),
            (None, caller) => {
                caller.as_ref().and_then(|caller| caller.common_name.clone()).unwrap_or_default()
            }
        }
    }
}
