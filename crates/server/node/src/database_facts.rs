//! Facts about a database that are compared with raft's log at startup.

use std::fmt::Write as _;

use cluster::{Change, Cluster, Member, Version};
use types::{MemberId, raft::ConfState};

/// The first version that determines the members from the database.
pub(crate) const DATABASE_DECIDES_SINCE: Version = Version::new(3, 6, 0);

pub(crate) const REMEDY: &str =
    "To correct the database, run all members with etcd 3.5.26 or a later 3.5 once, and then upgrade";

/// Facts about a database that are compared with raft's log at startup.
#[derive(Clone, Copy, Debug)]
pub struct DbFacts<'a> {
    /// Index of the last entry whose effects it contains.
    pub applied: u64,
    /// Its members.
    pub cluster: &'a Cluster,
    /// Its storage version.
    pub storage: Option<Version>,
}

impl<'a> DbFacts<'a> {
    pub(crate) fn of(state: &'a state::State) -> DbFacts<'a> {
        DbFacts { applied: state.applied(), cluster: state.cluster(), storage: state.storage_version() }
    }

    /// Whether the database lists the members of `cluster`.
    pub(crate) fn lists(&self, cluster: &Cluster) -> bool {
        roster(cluster) == roster(self.cluster)
    }

    /// Compares the members with those in a leader's raft configuration, for a database that this leader has
    /// sent.
    ///
    /// # Errors
    /// The difference, with a remedy.
    pub(crate) fn check_conf_state(&self, conf_state: &ConfState) -> Result<(), String> {
        self.check_members(&members_of(conf_state, self.cluster), "the leader's snapshot")
    }

    /// Compares the members with `expected`, which comes from `source`.
    ///
    /// # Errors
    /// The difference, with a remedy.
    pub(crate) fn check_members(&self, expected: &Cluster, source: &str) -> Result<(), String> {
        if self.storage.is_some_and(|version| version >= DATABASE_DECIDES_SINCE) || self.lists(expected) {
            return Ok(());
        }
        Err(format!(
            "the database lists the members {}, but according to {source} they are {}: etcd 3.5 before 3.5.26 could store a wrong list, and later versions rely on it. {REMEDY}",
            text(self.cluster),
            text(expected)
        ))
    }
}

/// The members of a raft configuration, with the addresses from `known`.
pub(crate) fn members_of(conf_state: &ConfState, known: &Cluster) -> Cluster {
    let mut members = Cluster::new(usize::MAX);
    let ConfState { voters, learners, .. } = conf_state;
    let ids = voters.iter().map(|id| (id, false)).chain(learners.iter().map(|id| (id, true)));
    for (id, is_learner) in ids {
        let known = known.member(MemberId(*id)).cloned().unwrap_or_default();
        let member = Member { id: MemberId(*id), is_learner, ..known };
        let _ = members.change(&Change::Add(member).to_wire(0));
    }
    members
}

fn roster(cluster: &Cluster) -> Vec<(MemberId, bool)> {
    cluster.members().map(|member| (member.id, member.is_learner)).collect()
}

fn text(cluster: &Cluster) -> String {
    let mut text = String::new();
    for member in cluster.members() {
        let comma = if text.is_empty() { "" } else { ", " };
        let learner = if member.is_learner { " (learner)" } else { "" };
        let _ = write!(text, "{comma}{}{learner}", member.id);
    }
    if text.is_empty() { "none".into() } else { text }
}
