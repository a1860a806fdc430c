//! What an error says about the write that got it (contract/fates.tsv, docs/clients.md).

use crate::status::{Code, Status};

/// What became of a write that has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It has had no effect and will have none. Clients send it again.
    NotExecuted,
    /// It has had no effect and will have none, because the request or the caller's credentials do not fit.
    Rejected,
    /// It may have taken effect, or may still do so.
    Unknown,
}

enum Match {
    /// The beginning of the message. Locks, elections and etcd's proxy keep the text of an error, but not its code.
    Text(&'static str),
    Code(Code),
}

/// The first row that matches decides. Without one, the fate is unknown.
const TABLE: &[(Match, Fate)] = &[
    (Match::Text("etcdserver: no leader"), Fate::NotExecuted),
    (Match::Text("etcdserver: too many requests"), Fate::NotExecuted),
    (Match::Text("etcdserver: rpc not supported for learner"), Fate::NotExecuted),
    (Match::Text("raft proposal dropped"), Fate::NotExecuted),
    (Match::Code(Code::Canceled), Fate::Unknown),
    (Match::Code(Code::DeadlineExceeded), Fate::Unknown),
    (Match::Code(Code::Unavailable), Fate::Unknown),
    (Match::Text("etcdserver: request timed out"), Fate::Unknown),
    (Match::Text("etcdserver: leader changed"), Fate::Unknown),
    (Match::Text("etcdserver: server stopped"), Fate::Unknown),
    (Match::Text("etcdserver: request canceled"), Fate::Unknown),
    (Match::Text("etcdserver: context deadline exceeded"), Fate::Unknown),
    (Match::Text("etcdserver:"), Fate::Rejected),
    (Match::Text("auth:"), Fate::Rejected),
    (Match::Text("election:"), Fate::Rejected),
    (Match::Text("mutex:"), Fate::Rejected),
    (Match::Text("grpc: received message larger than max"), Fate::Rejected),
    (Match::Text("grpc: error unmarshalling request"), Fate::Rejected),
    (Match::Text("mainstay: the values kept with ignore_value"), Fate::Rejected),
    (Match::Text("mainstay: the sorted range needs more memory"), Fate::Rejected),
    (Match::Code(Code::InvalidArgument), Fate::Rejected),
    (Match::Code(Code::NotFound), Fate::Rejected),
    (Match::Code(Code::PermissionDenied), Fate::Rejected),
    (Match::Code(Code::FailedPrecondition), Fate::Rejected),
    (Match::Code(Code::OutOfRange), Fate::Rejected),
    (Match::Code(Code::Unimplemented), Fate::Rejected),
    (Match::Code(Code::Unauthenticated), Fate::Rejected),
];

impl Status {
    /// What this error tells a client about its write.
    pub fn fate(&self) -> Fate {
        let row = TABLE.iter().find(|(pattern, _)| match pattern {
            Match::Text(text) => self.message.starts_with(text),
            Match::Code(code) => self.code == *code,
        });
        row.map_or(Fate::Unknown, |(_, fate)| *fate)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rows in the format of the contract.
    fn rows() -> Vec<String> {
        let row = |(pattern, fate): &(Match, Fate)| {
            let fate = match fate {
                Fate::NotExecuted => "not executed",
                Fate::Rejected => "rejected",
                Fate::Unknown => "unknown",
            };
            match pattern {
                Match::Text(text) => format!("text\t{text}\t{fate}"),
                Match::Code(code) => format!("code\t{}\t{fate}", code.digits()),
            }
        };
        TABLE.iter().map(row).collect()
    }

    #[test]
    fn the_table_matches_the_contract() {
        let contract = include_str!("../../../../contract/fates.tsv");
        assert_eq!(rows(), contract.lines().skip(1).collect::<Vec<_>>());
    }

    #[test]
    fn errors_that_the_table_does_not_know_leave_doubt() {
        assert_eq!(Status::over_budget().fate(), Fate::NotExecuted);
        assert_eq!(Status::message_too_large(2, 1).fate(), Fate::Rejected);
        for status in [
            Status::reply_lost(),
            Status::deadline_exceeded(),
            Status::new(Code::Unknown, "etcdserver: request timed out, possibly due to connection lost"),
            Status::new(Code::Unavailable, "etcdserver: an error of a later release"),
            Status::new(Code::Unknown, "storage: page 7"),
            Status::new(Code::ResourceExhausted, "mainstay: the transaction was applied"),
        ] {
            assert_eq!(status.fate(), Fate::Unknown, "{status:?}");
        }
    }
}
