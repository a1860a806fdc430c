//! Findings about a member's start.

use advice::{advice, mainstay};
use cmdline::text::size;

use crate::{Action, Finding, Kind, Step, Weight};

/// What a member waits for before it serves clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Awaited {
    /// The key for its data directory.
    Key,
    /// The word of every other initial member that it has no data either.
    Founders,
    /// A leader that applies its first entry.
    Quorum,
    /// The rest of the leader's database, of which this many bytes have arrived.
    Database(u64),
}

impl Awaited {
    /// The finding, without the affected member.
    pub fn finding(self) -> Finding {
        let (what, next) = match self {
            Awaited::Key => (
                "the member waits for its encryption key".to_owned(),
                "make the source of the key work; the member's log has its error. The member then continues by itself".into(),
            ),
            Awaited::Founders => (
                "the member has no data, and creates no cluster while another member of --initial-cluster may have some".to_owned(),
                "start all of them. If they run, check the connections between the peer URLs; the member's log says who does not answer, and why".into(),
            ),
            Awaited::Quorum => (
                "the member has had no quorum since its start".to_owned(),
                advice!("start the members that are down. If they run, check the connections between the peer URLs; the logs of both sides name a refusal. Only if most are lost for good, `{}` shows how to continue with the rest", mainstay!("recover plan")),
            ),
            Awaited::Database(bytes) => (
                format!("the member receives the database from the leader, and has {} so far", size(bytes.cast_signed())),
                "wait: it continues by itself. A restart begins the transfer again".into(),
            ),
        };
        Finding {
            kind: Kind::NotServing,
            weight: Weight::Fail,
            what,
            at: Vec::new(),
            why: "it answers no client until then, and a restart does not help".into(),
            next,
            cure: (self == Awaited::Key).then(|| Step::of(Action::FixKey)).into_iter().collect(),
        }
    }
}

/// The finding for a member that serves, and has received this much of the leader's database, without that member.
pub fn of_transfer(bytes: u64) -> Finding {
    Finding {
        kind: Kind::MemberBehind,
        weight: Weight::Note,
        why: "it was too far behind for the leader's log".into(),
        ..Awaited::Database(bytes).finding()
    }
}

/// The finding for a member with peers that still has `--force-new-cluster`, without that member.
pub fn of_forced_start() -> Finding {
    Finding {
        kind: Kind::RestartUnsafe,
        weight: Weight::Warn,
        what: "the member was started with --force-new-cluster, and has peers now".into(),
        at: Vec::new(),
        why: "a restart with that setting removes all other members".into(),
        next: "remove the setting, then restart the member while the others are well; `ok-to-stop` cannot see that a flag or a variable is gone".into(),
        cure: vec![Step::of(Action::FixSettings)],
    }
}
