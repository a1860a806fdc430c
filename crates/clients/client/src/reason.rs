//! The refusals that callers act on. etcd uses one gRPC code for many of them, so only its message tells them apart.

/// Why a server has refused a call or canceled a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each has its message in the table below")]
pub enum Reason {
    Compacted,
    Corrupt,
    FutureRevision,
    LearnerNotReady,
    LeaseNotFound,
    NoLeader,
    NoSpace,
    NoUser,
    /// An HTTP page does not exist. This reason has no etcd message.
    PageNotFound,
    PermissionDenied,
    RootWithoutRole,
    TooLarge,
    TooManyOperations,
    UserExists,
    UserNotFound,
    Unhealthy,
    AuthenticationFailed,
    InvalidToken,
    TooFewStarted,
    NotSupportedForLearner,
    /// A prefix is written faster than its limit allows. Only Mainstay has such limits.
    WriteRateExceeded,
    /// The events of one revision exceed a member's memory for watchers. Only Mainstay has such a limit.
    RevisionTooLarge,
}

/// The messages of etcd.
const MESSAGES: [(Reason, &str); 19] = [
    (Reason::AuthenticationFailed, "etcdserver: authentication failed, invalid user ID or password"),
    (Reason::InvalidToken, "etcdserver: invalid auth token"),
    (Reason::TooFewStarted, "etcdserver: re-configuration failed due to not enough started members"),
    (Reason::Compacted, "etcdserver: mvcc: required revision has been compacted"),
    (Reason::Corrupt, "etcdserver: corrupt cluster"),
    (Reason::FutureRevision, "etcdserver: mvcc: required revision is a future revision"),
    (Reason::LearnerNotReady, "etcdserver: can only promote a learner member which is in sync with leader"),
    (Reason::LeaseNotFound, "etcdserver: requested lease not found"),
    (Reason::NoLeader, "etcdserver: no leader"),
    (Reason::NoSpace, "etcdserver: mvcc: database space exceeded"),
    (Reason::NotSupportedForLearner, "etcdserver: rpc not supported for learner"),
    (Reason::NoUser, "etcdserver: user name is empty"),
    (Reason::PermissionDenied, "etcdserver: permission denied"),
    (Reason::RootWithoutRole, "etcdserver: root user does not have root role"),
    (Reason::TooLarge, "etcdserver: request is too large"),
    (Reason::TooManyOperations, "etcdserver: too many operations in txn request"),
    (Reason::Unhealthy, "etcdserver: unhealthy cluster"),
    (Reason::UserExists, "etcdserver: user name already exists"),
    (Reason::UserNotFound, "etcdserver: user name not found"),
];

impl Reason {
    /// The reason in a server's message or in the `cancel_reason` of a watch; `None` for other messages.
    pub fn of(message: &str) -> Option<Reason> {
        let (_, message) = proto::split_cancel_reason(message);
        // This message comes from the gRPC library, and ends with the sizes.
        if message.starts_with("grpc: received message larger than max (") {
            return Some(Reason::TooLarge);
        }
        // All limits of a prefix have the same code, and their messages contain the prefix and figures.
        if message.contains("quota exceeded: ") && message.contains("/s; try again later, ") {
            return Some(Reason::WriteRateExceeded);
        }
        if message.starts_with("mainstay: the events of a revision need more memory") {
            return Some(Reason::RevisionTooLarge);
        }
        // Older releases of etcd 3.5 answer calls for maintenance in the words of their package `auth`.
        let of_auth = message.strip_prefix("auth: ");
        let matches = |known: &str| {
            known == message || of_auth.is_some() && known.strip_prefix("etcdserver: ") == of_auth
        };
        MESSAGES.iter().find(|(_, known)| matches(known)).map(|(reason, _)| *reason)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_messages_are_those_of_etcd() {
        let contract = include_str!("../../../../contract/errors.tsv");
        for (reason, message) in MESSAGES {
            assert!(contract.contains(&format!("\t{message}\t")), "{message}");
            assert_eq!(Reason::of(&format!("rpc error: code = Unknown desc = {message}")), Some(reason));
            assert_eq!(Reason::of(&format!("no role is named {message}")), None);
        }
        assert_eq!(Reason::of("auth: invalid auth token"), Some(Reason::InvalidToken));
        assert_eq!(Reason::of("auth: permission denied"), Some(Reason::PermissionDenied));
        assert_eq!(Reason::of("/run/etcd.sock: permission denied"), None);
    }
}
