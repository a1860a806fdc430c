//! Why a request is refused, and what its client can do.

use std::fmt;

use advice::{Advice, Command, mainstay};

use crate::{
    name::Name,
    rule::{Resource, Target},
};

/// Why a request is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// It would change limits or other state of Mainstay's own, and its user lacks the role root.
    NotRoot,
    /// It would exceed a limit.
    Exceeded(Box<Exceeded>),
}

/// A limit that a request would exceed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct Exceeded {
    /// The target of the limit.
    pub target: Target,
    /// The child that is at the limit, if the limit is for each child.
    pub child: Option<Name>,
    /// What is exhausted.
    pub resource: Resource,
    /// The use without this request, but with other requests in flight. Not set for the write rate.
    pub used: u64,
    /// What the request would add.
    pub wanted: u64,
    /// The limit.
    pub max: u64,
}

impl fmt::Display for Exceeded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Exceeded { target, child, resource, .. } = self;
        match child {
            Some(child) => write!(f, "quota exceeded: {child}")?,
            None => write!(f, "quota exceeded: {target}")?,
        }
        let max = resource.format(self.max);
        if *resource == Resource::WriteRate {
            write!(f, " is written faster than its limit of {max}")?;
        } else {
            let used = resource.format(self.used);
            let wanted = self.wanted;
            let wanted =
                if *resource == Resource::Bytes { resource.format(wanted) } else { wanted.to_string() };
            write!(f, " has {used}, and {wanted} more would exceed its limit of {max}")?;
        }
        let remedy = match resource {
            Resource::Bytes => "old revisions count until the next compaction: delete keys or write less",
            Resource::Keys => "delete keys",
            Resource::WriteRate => "try again later",
            Resource::Leases => "revoke leases",
            Resource::Watches => "cancel watches",
        };
        write!(f, "; {remedy}, or have root run `{}`", Advice::from(target.raise_command(*resource)).encode())
    }
}

impl Target {
    /// The command that changes a limit of this target, with a placeholder for the amount.
    pub fn raise_command(&self, resource: Resource) -> Command {
        let arguments = self.arguments();
        match resource {
            Resource::Bytes => mainstay!("quota set --bytes SIZE {arguments}"),
            Resource::Keys => mainstay!("quota set --keys N {arguments}"),
            Resource::WriteRate => mainstay!("quota set --write-rate SIZE/s {arguments}"),
            Resource::Leases => mainstay!("quota set --leases N {arguments}"),
            Resource::Watches => mainstay!("quota set --watches N {arguments}"),
        }
    }
}
