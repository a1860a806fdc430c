//! Finds the user whose permissions apply to a request, from its token or certificate (contract/semantics.md
//! 7.6).
//!
//! A token contains the log index of its login. A request with a token that seems invalid waits until this member has
//! applied that entry, because until then it cannot know.

use std::{cmp::Reverse, collections::BTreeMap};

use state::{Guarded, Rejection, State, Subject};
use types::Moment;

use super::{local::Local, tokens::Tokens};
use crate::{
    api::{
        Caller, Claims, Error, MaybeCaller, call::Request, port::ReplyTo, simple_token, watch::StreamId,
        write::Draft,
    },
    config::TokenKind,
};

/// Maximum number of callers that wait for their tokens. If there are more, those with the highest indexes
/// are refused, because a client can invent tokens with indexes that the log will not reach soon.
const WAITING_MAX: usize = 4096;

/// The identity of a caller.
pub(super) enum Identity {
    /// The caller's user. Has the default value without credentials, or while authentication is off.
    Known(Subject),
    /// Unknown until the entry with this index, which may create the caller's token, is applied.
    Later(u64),
}

/// A call or a stream with a token that this member cannot know yet.
#[derive(Debug)]
pub(super) enum Unidentified {
    Write(Box<(ReplyTo, MaybeCaller, Draft)>),
    Call(Box<(ReplyTo, MaybeCaller, Request)>),
    /// A watch stream, which buffers its own requests.
    Watch(StreamId),
}

#[derive(Debug)]
struct WaitingCaller {
    deadline: Moment,
    caller: Unidentified,
}

/// Owns the simple tokens, and the callers that wait for their tokens.
pub(super) struct Identities {
    tokens: Tokens,
    /// Ordered by the index of the entry that creates the token, then by arrival, newest first.
    waiting: BTreeMap<(u64, Reverse<u64>), WaitingCaller>,
    arrivals: u64,
    /// Callers that were evicted from the full queue, and must be refused.
    displaced: Vec<Unidentified>,
}

impl Unidentified {
    /// Where its answer goes; `None` for a watch stream.
    fn reply_to(self) -> Option<ReplyTo> {
        match self {
            Unidentified::Write(write) => Some(write.0),
            Unidentified::Call(call) => Some(call.0),
            Unidentified::Watch(_) => None,
        }
    }
}

impl Identities {
    pub(super) fn new(tokens: Tokens) -> Identities {
        Identities { tokens, waiting: BTreeMap::new(), arrivals: 0, displaced: Vec::new() }
    }

    /// The user of a caller, according to the current state. Authentication must be enabled.
    ///
    /// # Errors
    /// `InvalidToken`; `OldRevision`.
    pub(super) fn identify(
        &mut self,
        caller: &MaybeCaller,
        state: &State,
        local: &Local,
    ) -> Result<Identity, Error> {
        let Some(caller) = caller else { return Ok(Identity::Known(Subject::default())) };
        let identity = self.identity_of(caller, state, local)?;
        if let (Some(judged_as), Identity::Known(subject)) = (&caller.judged_as, &identity) {
            judged_as.get_or_init(|| subject.user.clone());
        }
        Ok(identity)
    }

    fn identity_of(&mut self, caller: &Caller, state: &State, local: &Local) -> Result<Identity, Error> {
        let revision = state.auth().revision();
        let known = |user: &str| Ok(Identity::Known(Subject { user: user.to_owned(), revision }));
        if caller.internal {
            return known(auth::ROOT);
        }
        let Some(token) = &caller.token else {
            return match &caller.common_name {
                _ if caller.is_member => known(auth::ROOT),
                Some(name) => known(name),
                None => Ok(Identity::Known(Subject::default())),
            };
        };
        match local.config.tokens {
            TokenKind::Simple { .. } => {
                if let Some(user) = self.tokens.user_of(token, local.now) {
                    return known(user);
                }
                let before_login = simple_token::index_of(token).ok_or(Error::InvalidToken)?;
                wait_or_refuse(before_login.saturating_add(1), state)
            }
            TokenKind::Signed => match &caller.claims {
                Some(claims) if claims.are_good_at(local.clock.unix_ms()) => {
                    identity_of_claims(claims, state)
                }
                Some(_) | None => Err(Error::InvalidToken),
            },
            TokenKind::None => Err(Error::InvalidToken),
        }
    }

    /// Makes a caller wait until entry `index` is applied, at most until `deadline`.
    pub(super) fn wait(&mut self, index: u64, caller: Unidentified, deadline: Moment) {
        self.waiting.insert((index, Reverse(self.arrivals)), WaitingCaller { deadline, caller });
        self.arrivals += 1;
        if self.waiting.len() > WAITING_MAX
            && let Some((_, last)) = self.waiting.pop_last()
        {
            self.displaced.push(last.caller);
        }
    }

    /// Takes the callers that were evicted from the full queue.
    pub(super) fn take_displaced(&mut self) -> Vec<Unidentified> {
        std::mem::take(&mut self.displaced)
    }

    /// Takes the callers whose token's entry is now applied, in the order of their arrival.
    pub(super) fn take_known(&mut self, applied: u64) -> Vec<Unidentified> {
        let mut known: Vec<_> = self.waiting.extract_if(..=(applied, Reverse(0)), |_, _| true).collect();
        known.sort_by_key(|((_, Reverse(arrival)), _)| *arrival);
        known.into_iter().map(|(_, waiting)| waiting.caller).collect()
    }

    /// Takes the callers that have timed out, and expires unused tokens.
    pub(super) fn expire(&mut self, now: Moment) -> Vec<Unidentified> {
        self.tokens.expire(now);
        let late = self.waiting.extract_if(.., |_, waiting| waiting.deadline <= now);
        late.map(|(_, waiting)| waiting.caller).collect()
    }

    /// Takes all calls that wait.
    pub(super) fn drain(&mut self) -> impl Iterator<Item = ReplyTo> {
        let waiting = std::mem::take(&mut self.waiting).into_values().map(|waiting| waiting.caller);
        waiting.chain(self.take_displaced()).filter_map(Unidentified::reply_to)
    }

    /// Issues the token of an applied login. Members with other types of tokens propose logins without a
    /// random part. No token is issued for these, because it could be guessed.
    pub(super) fn issue(&mut self, outcome: &state::Reply, index: u64, local: &Local) -> Option<String> {
        let state::Reply::Authenticated { user, simple_token: prefix } = outcome else { return None };
        let is_simple = matches!(local.config.tokens, TokenKind::Simple { .. });
        if !is_simple || prefix.is_empty() {
            return None;
        }
        let token = format!("{prefix}.{}", index - 1);
        self.tokens.assign(token.clone(), user, local.now);
        Some(token)
    }

    /// Revokes the tokens that a change to users has invalidated.
    pub(super) fn revoke(&mut self, tokens: auth::Tokens) {
        match tokens {
            auth::Tokens::Keep => {}
            auth::Tokens::DropUser(user) => self.tokens.forget_user(&user),
            auth::Tokens::DropAll => self.tokens.clear(),
        }
    }
}

/// A signature cannot be revoked, so a signed token must show that its user still has the same password.
fn identity_of_claims(claims: &Claims, state: &State) -> Result<Identity, Error> {
    let Claims { subject, login, .. } = claims;
    match login {
        Some(login) if state.auth().password_digest(&subject.user) != Some(login.password) => {
            wait_or_refuse(login.index, state)
        }
        // Others have signed it, and any change since then may have been a new password.
        None if subject.revision < state.auth().revision() => {
            Err(Rejection::Auth(auth::Rejection::OldRevision).into())
        }
        Some(_) | None => Ok(Identity::Known(subject.clone())),
    }
}

/// Decides about a token that does not fit the current state, and whose login has this log index.
fn wait_or_refuse(login: u64, state: &State) -> Result<Identity, Error> {
    if login > state.applied() { Ok(Identity::Later(login)) } else { Err(Error::InvalidToken) }
}

/// Checks a request against the current permissions.
///
/// # Errors
/// The first missing permission.
pub(super) fn judge<T: Guarded>(state: &State, subject: &Subject, request: &T) -> Result<(), Error> {
    match state.authorize(subject, request) {
        Ok(_) => Ok(()),
        Err(rejection) => Err(Rejection::Auth(rejection).into()),
    }
}

/// Like [`judge`], for a read that is executed now. It also refuses credentials of an auth revision that this
/// member has not reached yet (upstream: v3_server.go, doSerialize).
///
/// # Errors
/// As [`judge`]; `OldRevision`.
pub(super) fn judge_read<T: Guarded>(state: &State, subject: &Subject, request: &T) -> Result<(), Error> {
    judge(state, subject, request)?;
    let auth = state.auth();
    if auth.is_enabled() && subject.revision != 0 && subject.revision != auth.revision() {
        return Err(Rejection::Auth(auth::Rejection::OldRevision).into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn invented_tokens_cannot_keep_others_out() {
        let mut identities = Identities::new(Tokens::new(Duration::from_secs(9), Default::default()));
        let mut wait =
            |index, stream| identities.wait(index, Unidentified::Watch(StreamId(stream)), Moment(9));
        wait(12, 0);
        (0..2 * WAITING_MAX as u64).for_each(|_| wait(1_000_000, 1));
        wait(11, 2);
        assert_eq!(identities.take_displaced().len(), WAITING_MAX + 2);
        let known = identities.take_known(12);
        assert!(matches!(known[..], [Unidentified::Watch(StreamId(0)), Unidentified::Watch(StreamId(2))]));
        assert_eq!(identities.expire(Moment(9)).len(), WAITING_MAX - 2);
    }
}
