//! Decides how to continue after a failed call.

mod fate;

use std::time::Duration;

use self::fate::Fate;
use super::health::is_inability;
use crate::Error;

/// Whether a request may be sent again although the previous attempt may have been executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    /// The request changes nothing, or its effect is harmless if the call fails.
    Read,
    /// The request writes. It is only sent again if it was certainly not executed.
    Write,
    /// The request writes, but may be sent again: its compares prevent a second execution, or a second
    /// execution has no further effect. Its result may still remain unknown.
    Repeatable,
}

/// Which errors lead to another attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RetryMode {
    /// Requests that were certainly not executed are sent again, whatever the server replied.
    Persistent,
    /// A server's reply is final, except that a read is retried if the server is unavailable. Go's client does the
    /// same, and tools print the reply. A write is still retried on the next member if the current member has no
    /// leader.
    Plain,
}

/// The identity of the caller, as far as it matters for tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Asker {
    /// A user with a password, who can log in again.
    User,
    /// Anonymous, or identified by a certificate. There is no token that could expire.
    Nameless,
    /// A caller with a token that this client cannot renew.
    Foreign,
}

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The request was not sent, or the server has not processed it.
    NotSent(String),
    /// The request was not sent, because the member could not confirm that there is a leader.
    NotReady { code: u32, message: String },
    /// The connection broke before the reply.
    Broken(String),
    /// The server replied with an error.
    Refused { code: u32, message: String },
    /// The server is out of memory, and does not say whether it has executed the request. Early releases of Mainstay
    /// sent this error both before and after a write.
    Overloaded,
    /// The reply exceeds the caller's limit.
    ReplyTooLarge { bytes: usize, max: usize },
}

/// How to continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Try another endpoint.
    Retry {
        /// Whether the connection is broken.
        reconnect: bool,
        /// Whether the request may have been executed.
        in_doubt: bool,
    },
    /// Get a new token, then try again.
    LogIn,
    /// Try the same endpoint again: the auth revision changed while the server checked the request.
    Again,
    /// Return the error to the caller.
    Fail,
}

pub(crate) const UNAVAILABLE: u32 = 14;
/// The codes for "canceled" and "deadline exceeded". The server, or a proxy in front of it, stopped waiting
/// for the result.
const GIVEN_UP: [u32; 2] = [1, 4];
const OUTDATED: &str = "etcdserver: revision of auth store is old";
/// Older releases of etcd 3.5 answer calls for maintenance in the words of their package `auth`.
const NO_TOKEN: [&str; 6] = [
    "etcdserver: invalid auth token",
    OUTDATED,
    "etcdserver: user name is empty",
    "auth: invalid auth token",
    "auth: revision in header is old",
    "auth: user name is empty",
];
/// A learner refuses nearly all requests with this message, before it executes anything.
pub(crate) const LEARNER: &str = "etcdserver: rpc not supported for learner";
/// A member without a leader refuses requests with this message, before it proposes anything.
pub(crate) const NO_LEADER: &str = "etcdserver: no leader";
/// The code and the message with which Mainstay reports a lack of memory. etcd sends this message with another code,
/// and only before it proposes a write.
pub(crate) const RESOURCE_EXHAUSTED: u32 = 8;
pub(crate) const TOO_MANY_REQUESTS: &str = "etcdserver: too many requests";
/// Replaces that message for a write, because callers would take it to mean "not executed".
const OVERLOADED: &str = "the server is out of memory, and its release does not say whether the write was executed; \
                          read the current state before you repeat the write";

impl Failure {
    /// The failure as it must be reported for a request of this class.
    pub(crate) fn of_class(self, class: Class) -> Failure {
        match (self, class) {
            (Failure::Overloaded, Class::Read) => {
                Failure::Refused { code: RESOURCE_EXHAUSTED, message: TOO_MANY_REQUESTS.to_owned() }
            }
            (Failure::Overloaded, Class::Write | Class::Repeatable) => {
                Failure::Refused { code: UNAVAILABLE, message: OVERLOADED.to_owned() }
            }
            (failure, _) => failure,
        }
    }

    /// Whether a request of this class may have written something in the attempt that failed.
    pub(crate) fn leaves_doubt(&self, class: Class) -> bool {
        class != Class::Read
            && match self {
                Failure::NotSent(_) | Failure::NotReady { .. } => false,
                Failure::Broken(_) | Failure::Overloaded | Failure::ReplyTooLarge { .. } => true,
                Failure::Refused { code, message } => Fate::of(*code, message) == Fate::Unknown,
            }
    }

    pub(crate) fn reason(&self) -> String {
        match self {
            Failure::NotSent(reason) | Failure::Broken(reason) => reason.clone(),
            Failure::Refused { message, .. } | Failure::NotReady { message, .. } => message.clone(),
            Failure::Overloaded => TOO_MANY_REQUESTS.to_owned(),
            Failure::ReplyTooLarge { bytes, .. } => format!("the reply has {bytes} bytes"),
        }
    }

    /// How to continue with a request of this class.
    pub(crate) fn next(&self, class: Class, asker: Asker, mode: RetryMode) -> Next {
        let (code, message) = match self {
            Failure::NotSent(_) => return Next::Retry { reconnect: true, in_doubt: false },
            Failure::Broken(_) => return Next::Retry { reconnect: true, in_doubt: class != Class::Read },
            Failure::NotReady { .. } => return Next::Retry { reconnect: false, in_doubt: false },
            Failure::Overloaded => return self.clone().of_class(class).next(class, asker, mode),
            Failure::ReplyTooLarge { .. } => return Next::Fail,
            Failure::Refused { code, message } => (*code, message.as_str()),
        };
        if asker == Asker::User && needs_token(message) {
            return Next::LogIn;
        }
        if asker == Asker::Nameless && message == OUTDATED {
            return Next::Again;
        }
        let not_begun = Fate::of(code, message) == Fate::NotExecuted
            && (mode == RetryMode::Persistent || is_inability(self));
        let passing = match mode {
            RetryMode::Persistent => code == UNAVAILABLE || GIVEN_UP.contains(&code),
            RetryMode::Plain => code == UNAVAILABLE && class != Class::Write,
        };
        match (not_begun, passing) {
            (true, _) => Next::Retry { reconnect: false, in_doubt: false },
            (_, true) => Next::Retry { reconnect: false, in_doubt: class != Class::Read },
            _ => Next::Fail,
        }
    }

    /// Whether the same request may succeed later or with another member.
    pub(crate) fn may_pass(&self) -> bool {
        matches!(self.next(Class::Read, Asker::Foreign, RetryMode::Persistent), Next::Retry { .. })
    }

    /// Converts a failure of the leader check that precedes a request. The request itself was not sent.
    pub(crate) fn of_question(self) -> Failure {
        match self {
            Failure::Refused { code, message } if message != LEARNER => Failure::NotReady { code, message },
            failure => failure,
        }
    }

    /// Whether to report this failure rather than later connection errors in the same round. True for "no leader",
    /// whose probable cause is that the remaining members are down.
    pub(crate) fn explains_others(&self) -> bool {
        matches!(self, Failure::Refused { message, .. } if message == NO_LEADER)
    }

    /// Whether a server replied, as opposed to a broken connection.
    pub(crate) fn is_answer(&self) -> bool {
        !matches!(self, Failure::NotSent(_) | Failure::Broken(_))
    }

    /// Converts the failure into an error for the caller. [`crate::Client`] handles compacted revisions,
    /// because the oldest readable revision needs another request.
    pub(crate) fn into_error(self) -> Error {
        let (code, message) = match self {
            Failure::NotSent(reason) | Failure::Broken(reason) => return Error::Unavailable { reason },
            Failure::ReplyTooLarge { bytes, .. } => {
                return Error::TooLarge { reason: self.reason(), bytes: Some(bytes) };
            }
            Failure::NotReady { message, .. } => return Error::Unavailable { reason: message },
            Failure::Overloaded => (RESOURCE_EXHAUSTED, TOO_MANY_REQUESTS.to_owned()),
            Failure::Refused { code, message } => (code, message),
        };
        match message.as_str() {
            "etcdserver: permission denied" => Error::PermissionDenied,
            "etcdserver: requested lease not found" => Error::LeaseNotFound,
            "etcdserver: mvcc: database space exceeded" => Error::NoSpace,
            "etcdserver: request is too large" => Error::TooLarge { reason: message, bytes: None },
            "etcdserver: authentication failed, invalid user ID or password" => {
                Error::Unauthenticated { reason: message }
            }
            text if needs_token(text) => Error::Unauthenticated { reason: message },
            _ if code == UNAVAILABLE => Error::Unavailable { reason: message },
            _ => Error::Refused { code, message },
        }
    }
}

/// Whether a new token may help. For watches, the server adds a prefix to the message.
pub(crate) fn needs_token(message: &str) -> bool {
    NO_TOKEN.iter().any(|text| message.ends_with(text))
}

pub(crate) const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";
pub(crate) const AUTH_IS_OFF: &str = "etcdserver: authentication is not enabled";
pub(crate) const LEASE_EXISTS: &str = "etcdserver: lease already exists";

/// How long to keep retrying if no member executes the call.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RetryLimits {
    pub(crate) mode: RetryMode,
    /// Time limit while no member can be reached.
    pub(crate) unreached: Duration,
    /// Maximum number of refusals by members.
    pub(crate) refusals: u32,
}

impl RetryLimits {
    /// No limit except the call's timeout.
    pub(crate) const ENDLESS: RetryLimits =
        RetryLimits { mode: RetryMode::Persistent, unreached: Duration::MAX, refusals: u32::MAX };
    /// Tries each member once.
    pub(crate) const NONE: RetryLimits =
        RetryLimits { mode: RetryMode::Plain, unreached: Duration::ZERO, refusals: 0 };
}

/// The failures of one call so far.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Tally {
    refusals: u32,
    /// Number of learners in this round.
    learners: usize,
    /// Whether the last failure in this round was a member's reply.
    answered: bool,
    /// Whether a member had no leader in this round.
    electing: bool,
}

/// How long etcd members hold back a write while there is no leader.
const ELECTION: Duration = Duration::from_secs(7);

impl Tally {
    /// Starts a new round, in which all members are tried again.
    pub(crate) fn round(&mut self) {
        (self.learners, self.answered, self.electing) = (0, false, false);
    }

    pub(crate) fn add(&mut self, failure: &Failure) {
        self.answered = failure.is_answer();
        self.electing |= matches!(failure, Failure::NotReady { .. });
        self.refusals = self.refusals.saturating_add(u32::from(self.answered));
        let learner = matches!(failure, Failure::Refused { message, .. } if message == LEARNER);
        self.learners += usize::from(learner);
    }

    /// Whether the same member may be tried again immediately.
    pub(crate) fn may_ask_again(&self) -> bool {
        self.refusals <= AGAIN_MAX
    }

    /// Whether to give up after a round. `members` is the number of members, and `next` is the start of the
    /// next round, relative to the start of the call.
    pub(crate) fn is_over(&self, members: usize, retry_limits: RetryLimits, next: Duration) -> bool {
        // If all members are learners, or there are no members, waiting does not help.
        self.learners == members
            || match (self.electing, self.answered) {
                (true, _) => next > retry_limits.unreached.max(ELECTION),
                (_, true) => self.refusals >= retry_limits.refusals,
                _ => next > retry_limits.unreached,
            }
    }
}

/// Maximum number of immediate retries, in case the auth revision keeps changing.
const AGAIN_MAX: u32 = 100;

/// The backoff before all endpoints are tried again.
#[derive(Debug, Default)]
pub struct Pause(u32);

const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(500);

impl Pause {
    /// The next pause, which is longer than the previous one.
    pub fn grow(&mut self) -> Duration {
        self.next()
    }

    pub(crate) fn next(&mut self) -> Duration {
        let pause = PAUSE_MIN.saturating_mul(1 << self.0.min(10));
        self.0 += 1;
        pause.min(PAUSE_MAX)
    }
}

#[cfg(test)]
mod tests;
