//! The members of a cluster, and its quorum.

use cmdline::text::shown;
use proto::etcdserverpb as pb;

/// A member with its status, or the reason why it does not answer.
#[expect(missing_docs, reason = "the fields of the member list, with its first client URL")]
pub struct Seen {
    pub id: u64,
    pub name: String,
    pub learner: bool,
    pub endpoint: String,
    pub status: Result<pb::StatusResponse, String>,
}

impl Seen {
    /// Its name, or its id if it has no name yet. Control characters are escaped.
    pub fn label(&self) -> String {
        if self.name.is_empty() { format!("{:x}", self.id) } else { shown(self.name.as_bytes()) }
    }

    /// The label with the word `member`, for the start of a sentence.
    pub fn title(&self) -> String {
        format!("member {}", self.label())
    }
}

/// The members that answer, with their status.
pub fn states(seen: &[Seen]) -> impl Iterator<Item = (&Seen, &pb::StatusResponse)> {
    seen.iter().filter_map(|one| one.status.as_ref().ok().map(|status| (one, status)))
}

/// How many voting members answer, how many are needed for a quorum, and which member is the leader.
#[expect(missing_docs, reason = "named above")]
pub struct Quorum {
    pub answering: usize,
    pub voters: usize,
    pub needed: usize,
    pub leader: Option<u64>,
}

impl Quorum {
    /// Counts the voting members.
    pub fn of(seen: &[Seen]) -> Quorum {
        let voters = || seen.iter().filter(|one| !one.learner);
        Quorum {
            answering: voters().filter(|one| one.status.is_ok()).count(),
            voters: voters().count(),
            needed: voters().count() / 2 + 1,
            leader: states(seen).map(|(_, status)| status.leader).find(|leader| *leader != 0),
        }
    }

    /// How many more voting members can fail without the quorum being lost; 0 if it is already lost.
    pub fn spare(&self) -> usize {
        self.answering.saturating_sub(self.needed)
    }

    /// Whether too few members answer, or none of them knows a leader.
    pub fn is_lost(&self) -> bool {
        self.answering < self.needed || self.leader.is_none()
    }

    /// The problem if the quorum is lost.
    pub fn problem(&self) -> String {
        let Quorum { answering, voters, needed, .. } = self;
        if answering < needed {
            format!(
                "there is no quorum: {answering} of {voters} voting members answer, but {needed} are needed"
            )
        } else {
            format!("there is no leader, although {answering} of {voters} voting members answer")
        }
    }

    /// The remedy for this problem.
    pub fn remedy(&self) -> &'static str {
        if self.answering < self.needed {
            "start the members that are down. If most of them are lost for good, `mainstay recover plan` shows how to continue with the rest"
        } else {
            "wait for the election; if none succeeds, check the connections between the members' peer URLs"
        }
    }
}
