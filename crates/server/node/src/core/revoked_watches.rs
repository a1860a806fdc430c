//! Ends open watches with the entry that takes their access away. They get no event after that entry.
//!
//! A watcher whose user has lost the permission is cancelled. If only the credentials are no longer enough, after a new
//! password or when authentication is enabled, the whole stream ends instead. etcd's Go client gives up a cancelled
//! watcher, but after the end of a stream it logs in, and resumes all watchers where they were.
//!
//! Only the current state is compared, so this also works for entries that a leader's snapshot has replaced.

use auth::{PasswordDigest, Rejection as AuthRejection};
use mvcc::MvccError;
use proto::etcdserverpb::WatchCreateRequest;
use state::{Rejection, State, Subject};
use types::KeyRange;

use super::{
    identity::judge,
    local::Local,
    watches::{OpenStream, Watches, refusal},
};
use crate::api::Error;

/// The user of a watch stream.
pub(super) struct Login {
    pub(super) user: String,
    /// The user's password when the watcher was created; `None` for a user without a password.
    password: Option<PasswordDigest>,
}

impl Login {
    pub(super) fn new(user: String, state: &State) -> Login {
        Login { password: state.auth().password_digest(&user), user }
    }
}

/// Why a watcher may not continue.
enum Loss {
    Permission,
    Credentials,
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
        let losses: Vec<_> = self
            .hub
            .watchers()
            .filter_map(|(stream, id, range)| {
                Some((stream, id, self.streams.get(&stream)?.loss(range, state)?))
            })
            .collect();
        let reason = refusal(&Error::Rejected(Rejection::Auth(AuthRejection::PermissionDenied)));
        for (stream, watch_id, loss) in losses {
            match loss {
                Loss::Permission => self.hub.end_watcher(stream, watch_id, reason),
                Loss::Credentials => {
                    self.hub.close_stream(stream);
                    self.ending.insert(stream);
                }
            }
        }
        Ok(())
    }
}

impl OpenStream {
    /// What the stream lacks to watch `range`. A user whose token has only expired keeps its watchers.
    fn loss(&self, range: &KeyRange, state: &State) -> Option<Loss> {
        let caller = self.caller.as_deref();
        let has_token = caller.is_some_and(|caller| caller.token.is_some());
        let may_read = |user: &str| {
            let subject = Subject { user: user.to_owned(), revision: state.auth().revision() };
            let (key, range_end) = (range.key.clone(), range.end.clone());
            judge(state, &subject, &WatchCreateRequest { key, range_end, ..Default::default() }).is_ok()
        };
        match &self.login {
            Some(login) if !may_read(&login.user) => Some(Loss::Permission),
            Some(login) => {
                let has_new_password = login.password != state.auth().password_digest(&login.user);
                (has_token && has_new_password).then_some(Loss::Credentials)
            }
            // The watcher is from before authentication was enabled, when a client with a password had no token yet.
            None => {
                let is_enough = caller.is_some_and(|caller| {
                    caller.internal
                        || !has_token
                            && (caller.is_member || caller.common_name.as_deref().is_some_and(may_read))
                });
                (!is_enough).then_some(Loss::Credentials)
            }
        }
    }
}
