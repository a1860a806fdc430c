//! What an error says about the write that got it. This crate is published on its own, so it has a copy of the
//! servers' table.

/// What became of a write that has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// It has had no effect and will have none, and may be sent again.
    NotExecuted,
    /// It has had no effect and will have none, because the request or the caller's credentials do not fit.
    Rejected,
    /// It may have taken effect, or may still do so.
    Unknown,
}

enum Match {
    /// The beginning of the message. etcd's proxy keeps the text of an error, but not its code.
    Text(&'static str),
    /// A gRPC status code.
    Code(u32),
}

/// The first row that matches decides. Without one, the fate is unknown.
const TABLE: &[(Match, Fate)] = &[
    (Match::Text("etcdserver: no leader"), Fate::NotExecuted),
    (Match::Text("etcdserver: too many requests"), Fate::NotExecuted),
    (Match::Text("etcdserver: rpc not supported for learner"), Fate::NotExecuted),
    (Match::Text("raft proposal dropped"), Fate::NotExecuted),
    (Match::Code(1), Fate::Unknown),
    (Match::Code(4), Fate::Unknown),
    (Match::Code(14), Fate::Unknown),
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
    (Match::Code(3), Fate::Rejected),
    (Match::Code(5), Fate::Rejected),
    (Match::Code(7), Fate::Rejected),
    (Match::Code(9), Fate::Rejected),
    (Match::Code(11), Fate::Rejected),
    (Match::Code(12), Fate::Rejected),
    (Match::Code(16), Fate::Rejected),
];

impl Fate {
    pub(super) fn of(code: u32, message: &str) -> Fate {
        let row = TABLE.iter().find(|(pattern, _)| match pattern {
            Match::Text(text) => message.starts_with(text),
            Match::Code(listed) => code == *listed,
        });
        row.map_or(Fate::Unknown, |(_, fate)| *fate)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_matches_the_contract() {
        let row = |(pattern, fate): &(Match, Fate)| {
            let fate = match fate {
                Fate::NotExecuted => "not executed",
                Fate::Rejected => "rejected",
                Fate::Unknown => "unknown",
            };
            match pattern {
                Match::Text(text) => format!("text\t{text}\t{fate}"),
                Match::Code(code) => format!("code\t{code}\t{fate}"),
            }
        };
        let contract = include_str!("../../../../../../contract/fates.tsv");
        assert_eq!(TABLE.iter().map(row).collect::<Vec<_>>(), contract.lines().skip(1).collect::<Vec<_>>());
    }
}
