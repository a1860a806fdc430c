//! The state that a member keeps when it restarts in the same process.

use std::{sync::Arc, time::Duration};

use crate::{backups::Known, storage::Storage};

pub(crate) struct Setup {
    /// The arguments that `/debug/vars` shows, without passwords.
    pub(crate) command_line: Vec<String>,
    pub(crate) storage: Storage,
    /// The state of the backup, if the member keeps one.
    pub(crate) backup: Option<Arc<Known>>,
    pub(crate) ignored: Vec<config::Ignored>,
    pub(crate) shared: doctor::SharedSettings,
    pub(crate) has_ui: bool,
    pub(crate) next_start: crate::findings::NextStart,
    pub(crate) embedded: Embedded,
}

/// The settings that have no flag. The defaults match the binary's.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Embedded {
    /// See [`node::Config::campaigns_first`].
    pub(crate) campaigns_first: bool,
    /// How long a stop waits for clients, overriding etcd's timeout.
    pub(crate) grace: Option<Duration>,
    /// Whether this is the member of a trial.
    pub(crate) is_trial: bool,
}
