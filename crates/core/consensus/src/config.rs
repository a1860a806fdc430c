//! The settings of a node.

use crate::{Level, error::StartError, message::RESERVED_IDS};

/// How the leader confirms linearizable reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReadMode {
    /// The leader asks a quorum whether it still leads. Correct with any clocks.
    #[default]
    Safe,
    /// The leader relies on the rule that no other leader is elected within an election timeout. Incorrect if
    /// clocks drift too much. Requires `check_quorum`.
    LeaseBased,
}

/// The settings of a node. [`Config::new`] returns etcd's settings (contract/semantics.md 15.8).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The id of this member. Not 0, and not one of the two highest numbers.
    pub id: u64,
    /// Minimum number of ticks without a leader before a campaign. Each timeout is a random number in
    /// `[election_ticks, 2 * election_ticks)`. Must be greater than `heartbeat_ticks`.
    pub election_ticks: u32,
    /// Ticks between heartbeats, at least 1.
    pub heartbeat_ticks: u32,
    /// The last index that the state machine has applied; 0 if it starts from the store's snapshot.
    pub applied: u64,
    /// Whether entries are written and applied concurrently with the node, with completion reported through `persisted`
    /// and `applied`. Otherwise this work is done between `ready` and `advance`.
    pub async_storage_writes: bool,
    /// Maximum size of the encoded entries in one append message. A single larger entry is still sent. 0
    /// means one entry per message.
    pub message_bytes_max: u64,
    /// Maximum size of the encoded entries that are being applied. A single larger entry is still handed out.
    /// 0 means the same as `message_bytes_max`.
    pub committed_bytes_max: u64,
    /// Maximum payload of the leader's uncommitted entries. Proposals that exceed it are dropped. 0 means no
    /// limit.
    pub uncommitted_bytes_max: u64,
    /// Maximum number of append messages in flight per follower, at least 1.
    pub inflight_messages_max: usize,
    /// Maximum payload in flight per follower, at least `message_bytes_max`. The last message may exceed it.
    /// 0 means no limit.
    pub inflight_bytes_max: u64,
    /// Whether a leader steps down if it does not hear from a quorum for an election timeout, and whether
    /// members that have a leader ignore candidates.
    pub check_quorum: bool,
    /// Whether a node first asks the others whether it could win a campaign.
    pub pre_vote: bool,
    /// How the leader confirms linearizable reads.
    pub read_mode: ReadMode,
    /// Whether a follower forwards proposals to the leader. Otherwise it drops them.
    pub proposal_forwarding: bool,
    /// Whether a follower responds to an append that only raises its commit index. Such a response repeats an earlier
    /// one. If the earlier response was lost, the leader sends another append with the same commit index after the next
    /// heartbeat.
    pub acknowledge_commits: bool,
    /// Whether a member that asks for a read index counts towards the quorum that confirms the read. With three voters,
    /// a read on a follower then needs no heartbeats.
    pub reader_confirms: bool,
    /// Whether the leader refuses conf changes that do not fit the active configuration. Otherwise the caller
    /// must ensure that they fit when they are applied.
    pub conf_change_validation: bool,
    /// Whether a leader steps down when it applies its own removal or demotion to learner.
    pub step_down_on_removal: bool,
    /// The seed for random election timeouts. It should differ between members; the id is mixed in as well.
    pub seed: u64,
    /// Log lines below this level are discarded.
    pub log_level: Level,
}

impl Config {
    /// The settings that etcd uses for a member.
    pub fn new(id: u64) -> Config {
        Config {
            id,
            election_ticks: 10,
            heartbeat_ticks: 1,
            applied: 0,
            async_storage_writes: true,
            message_bytes_max: 1 << 20,
            committed_bytes_max: 0,
            uncommitted_bytes_max: 0,
            inflight_messages_max: 512,
            inflight_bytes_max: 0,
            check_quorum: true,
            pre_vote: true,
            read_mode: ReadMode::Safe,
            proposal_forwarding: true,
            acknowledge_commits: true,
            reader_confirms: false,
            conf_change_validation: true,
            step_down_on_removal: false,
            seed: 0,
            log_level: Level::Info,
        }
    }

    /// Replaces each 0 with the default that it stands for, and rejects invalid settings.
    pub(crate) fn validated(mut self) -> Result<Config, StartError> {
        let refuse = |what| Err(StartError::Config(what));
        if self.id == 0 || RESERVED_IDS.contains(&self.id) {
            return refuse("the id is reserved");
        }
        if self.heartbeat_ticks == 0 {
            return refuse("heartbeat ticks must be at least 1");
        }
        if self.election_ticks <= self.heartbeat_ticks {
            return refuse("election ticks must exceed heartbeat ticks");
        }
        if self.inflight_messages_max == 0 {
            return refuse("in-flight messages must be at least 1");
        }
        if self.inflight_bytes_max != 0 && self.inflight_bytes_max < self.message_bytes_max {
            return refuse("in-flight bytes must be at least the message size");
        }
        if self.read_mode == ReadMode::LeaseBased && !self.check_quorum {
            return refuse("lease-based reads need check-quorum");
        }
        if self.committed_bytes_max == 0 {
            self.committed_bytes_max = self.message_bytes_max.max(1);
        }
        for bound in [&mut self.uncommitted_bytes_max, &mut self.inflight_bytes_max] {
            if *bound == 0 {
                *bound = u64::MAX;
            }
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_settings_are_refused() {
        assert!(Config::new(1).validated().is_ok());
        let broken: [fn(&mut Config); 8] = [
            |c| c.id = 0,
            |c| c.id = u64::MAX,
            |c| c.id = u64::MAX - 1,
            |c| c.heartbeat_ticks = 0,
            |c| c.election_ticks = c.heartbeat_ticks,
            |c| c.inflight_messages_max = 0,
            |c| c.inflight_bytes_max = 1,
            |c| (c.read_mode, c.check_quorum) = (ReadMode::LeaseBased, false),
        ];
        for (case, breaks) in broken.iter().enumerate() {
            let mut config = Config::new(1);
            breaks(&mut config);
            assert!(matches!(config.validated(), Err(StartError::Config(_))), "case {case}");
        }
    }
}
