//! Changes of the configuration, in the forms in which they are proposed, stored and applied.

mod codec;

use std::fmt;

use bytes::Bytes;
use types::raft::{Entry, EntryKind};

pub use codec::CodecError;

/// The effect of a change on a member, with the numbers of `raftpb.ConfChangeType`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ChangeKind {
    /// Makes it a voter, even if it is currently a learner.
    #[default]
    AddVoter = 0,
    /// Removes it.
    Remove = 1,
    /// Changes something that is opaque to raft, such as its addresses.
    Update = 2,
    /// Makes it a learner, even if it is currently a voter.
    AddLearner = 3,
}

/// One step of a change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Change {
    /// The effect.
    pub kind: ChangeKind,
    /// The member; 0 means that the step has no effect.
    pub id: u64,
}

/// How a change takes effect, with the numbers of `raftpb.ConfChangeTransition`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Transition {
    /// A single step takes effect immediately. Several steps use a joint configuration that the leader ends
    /// automatically.
    #[default]
    Auto = 0,
    /// Uses a joint configuration that the leader ends automatically.
    JointImplicit = 1,
    /// Uses a joint configuration that lasts until an empty change is proposed.
    JointExplicit = 2,
}

/// A change with a single step: `raftpb.ConfChange`, the only form that etcd writes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfChange {
    /// Identifies the waiting proposer; 0 if there is none.
    pub id: u64,
    /// The step.
    pub change: Change,
    /// Opaque to raft (in etcd: the member as JSON).
    pub context: Bytes,
}

/// A change with any number of steps: `raftpb.ConfChangeV2`. Without steps, it ends a joint configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfChangeV2 {
    /// How the change takes effect.
    pub transition: Transition,
    /// The steps, in order.
    pub changes: Vec<Change>,
    /// Opaque to raft.
    pub context: Bytes,
}

/// The reason why a change is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfChangeError {
    /// The entry's payload is not a valid conf change.
    #[error("undecodable conf change: {0}")]
    Undecodable(#[from] CodecError),
    /// A simple change was applied during a joint configuration.
    #[error("can't apply simple config change in joint config")]
    SimpleInJoint,
    /// A simple change would alter more than one voter.
    #[error("more than one voter changed without entering joint config")]
    ManyVoters,
    /// A joint configuration cannot start while another is active.
    #[error("config is already joint")]
    AlreadyJoint,
    /// A joint configuration cannot start without voters.
    #[error("can't make a zero-voter config joint")]
    JointFromNothing,
    /// There is no joint configuration that could be left.
    #[error("can't leave a non-joint config")]
    NotJoint,
    /// The change would remove the last voter.
    #[error("removed all voters")]
    NoVoters,
    /// A stored conf state is inconsistent: no sequence of changes leads to it.
    #[error("the conf state contradicts itself")]
    NotReproducible,
}

/// How a change is carried out.
pub(crate) enum Plan {
    Simple,
    EnterJoint { auto_leave: bool },
    LeaveJoint,
}

impl ConfChangeV2 {
    pub(crate) fn plan(&self) -> Plan {
        match (self.transition, self.changes.len()) {
            (Transition::Auto, 0) => Plan::LeaveJoint,
            (Transition::Auto, 1) => Plan::Simple,
            (Transition::Auto | Transition::JointImplicit, _) => Plan::EnterJoint { auto_leave: true },
            (Transition::JointExplicit, _) => Plan::EnterJoint { auto_leave: false },
        }
    }

    /// Decodes the change in an entry's payload; `None` for a normal entry.
    ///
    /// # Errors
    /// Fails if the payload is invalid.
    pub fn from_entry(entry: &Entry) -> Result<Option<ConfChangeV2>, ConfChangeError> {
        Ok(match entry.kind {
            EntryKind::Normal => None,
            EntryKind::ConfChange => Some(ConfChange::decode(&entry.data)?.into()),
            EntryKind::ConfChangeV2 => Some(ConfChangeV2::decode(&entry.data)?),
        })
    }
}

impl From<ConfChange> for ConfChangeV2 {
    fn from(v1: ConfChange) -> ConfChangeV2 {
        ConfChangeV2 { transition: Transition::Auto, changes: vec![v1.change], context: v1.context }
    }
}

/// A change in either form, for proposals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AnyConfChange {
    /// One step.
    V1(ConfChange),
    /// Any number of steps.
    V2(ConfChangeV2),
}

impl AnyConfChange {
    pub(crate) fn to_entry(&self) -> Entry {
        let (kind, data) = match self {
            AnyConfChange::V1(change) => (EntryKind::ConfChange, change.encode()),
            AnyConfChange::V2(change) => (EntryKind::ConfChangeV2, change.encode()),
        };
        Entry { kind, data, ..Entry::default() }
    }
}

impl From<ConfChange> for AnyConfChange {
    fn from(change: ConfChange) -> AnyConfChange {
        AnyConfChange::V1(change)
    }
}

impl From<ConfChangeV2> for AnyConfChange {
    fn from(change: ConfChangeV2) -> AnyConfChange {
        AnyConfChange::V2(change)
    }
}

/// Writes the name that `raftpb` uses.
impl fmt::Display for ChangeKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ChangeKind::AddVoter => "ConfChangeAddNode",
            ChangeKind::Remove => "ConfChangeRemoveNode",
            ChangeKind::Update => "ConfChangeUpdateNode",
            ChangeKind::AddLearner => "ConfChangeAddLearnerNode",
        })
    }
}

/// Writes a letter and the member: `v1` is a new voter, `l2` a new learner, `r3` is removed, `u4` is updated.
impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let letter = match self.kind {
            ChangeKind::AddVoter => 'v',
            ChangeKind::Remove => 'r',
            ChangeKind::Update => 'u',
            ChangeKind::AddLearner => 'l',
        };
        write!(f, "{letter}{}", self.id)
    }
}

/// Writes the name that `raftpb` uses.
impl fmt::Display for Transition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Transition::Auto => "ConfChangeTransitionAuto",
            Transition::JointImplicit => "ConfChangeTransitionJointImplicit",
            Transition::JointExplicit => "ConfChangeTransitionJointExplicit",
        })
    }
}

impl fmt::Display for ConfChangeV2 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "transition:{}", self.transition)?;
        for change in &self.changes {
            write!(f, " changes:{{type:{} node_id:{}}}", change.kind, change.id)?;
        }
        if !self.context.is_empty() {
            write!(f, " context:{}", golang::quote_bytes(&self.context))?;
        }
        Ok(())
    }
}
