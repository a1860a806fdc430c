//! The state that a member keeps when it restarts in the same process.

use std::{sync::Arc, time::Duration};

use crate::{backups::Known, storage::Storage};

/// Examines a cluster for the web page: the members, this member's figures, and what is known about the backup.
pub type Doctor = fn(&[ui::Seen], &node::Summary, Option<&backup::Summary>) -> serde_json::Value;

/// What a member gets from the program around it.
#[derive(Clone, Debug)]
pub struct Program {
    /// The arguments that `/debug/vars` shows, without passwords.
    pub command_line: Vec<String>,
    /// Without it, the web page cannot be served.
    pub doctor: Option<Doctor>,
}

pub(crate) struct Setup {
    pub(crate) program: Program,
    pub(crate) storage: Storage,
    /// The state of the backup, if the member keeps one.
    pub(crate) backup: Option<Arc<Known>>,
    pub(crate) embedded: Embedded,
}

/// The settings that have no flag. The defaults match the binary's.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Embedded {
    /// See [`node::Config::campaigns_first`].
    pub(crate) campaigns_first: bool,
    /// How long a stop waits for clients, overriding etcd's timeout.
    pub(crate) grace: Option<Duration>,
}
