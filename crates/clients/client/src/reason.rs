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
    PageNotFound,
    PermissionDenied,
    RootWithoutRole,
    TooLarge,
    TooManyOperations,
    UserExists,
    UserNotFound,
}

/// The ends of the messages. In the reason of a canceled watch, the code comes before them.
const MESSAGES: [(Reason, &str); 15] = [
    (Reason::Compacted, "required revision has been compacted"),
    (Reason::Corrupt, "etcdserver: corrupt cluster"),
    (Reason::FutureRevision, "required revision is a future revision"),
    (Reason::LearnerNotReady, "etcdserver: can only promote a learner member which is in sync with leader"),
    (Reason::LeaseNotFound, "etcdserver: requested lease not found"),
    (Reason::NoLeader, "etcdserver: no leader"),
    (Reason::NoSpace, "etcdserver: mvcc: database space exceeded"),
    (Reason::NoUser, "etcdserver: user name is empty"),
    (Reason::PageNotFound, "HTTP/1.1 404 Not Found"),
    (Reason::PermissionDenied, "etcdserver: permission denied"),
    (Reason::RootWithoutRole, "etcdserver: root user does not have root role"),
    (Reason::TooLarge, "etcdserver: request is too large"),
    (Reason::TooManyOperations, "etcdserver: too many operations in txn request"),
    (Reason::UserExists, "etcdserver: user name already exists"),
    (Reason::UserNotFound, "etcdserver: user name not found"),
];

impl Reason {
    /// The reason in a server's message; `None` for other messages.
    pub fn of(message: &str) -> Option<Reason> {
        // This one is from the gRPC library, and ends with the sizes.
        if message.contains("received message larger than max") {
            return Some(Reason::TooLarge);
        }
        MESSAGES.iter().find(|(_, end)| message.ends_with(end)).map(|(reason, _)| *reason)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_messages_are_those_of_etcd() {
        let contract = include_str!("../../../../contract/errors.tsv");
        for (reason, end) in MESSAGES {
            assert!(reason == Reason::PageNotFound || contract.contains(end), "{end}");
            assert_eq!(Reason::of(&format!("rpc error: code = Unknown desc = {end}")), Some(reason));
        }
        assert_eq!(Reason::of("/run/etcd.sock: permission denied"), None);
    }
}
