//! Findings about a member's start.

use advice::{advice, mainstay};

use crate::{Action, Finding, Kind, Step, Weight};

/// What a member waits for before it serves clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Awaited {
    /// The key for its data directory.
    Key,
    /// A leader that applies its first entry.
    Quorum,
}

impl Awaited {
    /// The finding, without the affected member.
    pub fn finding(self) -> Finding {
        let (what, next) = match self {
            Awaited::Key => (
                "the member waits for its encryption key",
                "make the source of the key work; the member's log has its error. The member then continues by itself".into(),
            ),
            Awaited::Quorum => (
                "the member has had no quorum since its start",
                advice!("start the members that are down. If they run, check the connections between the peer URLs; the logs of both sides name a refusal. Only if most are lost for good, `{}` shows how to continue with the rest", mainstay!("recover plan")),
            ),
        };
        Finding {
            kind: Kind::NotServing,
            weight: Weight::Fail,
            what: what.into(),
            at: Vec::new(),
            why: "it answers no client until then, and a restart does not help".into(),
            next,
            cure: (self == Awaited::Key).then(|| Step::of(Action::FixKey)).into_iter().collect(),
        }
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
