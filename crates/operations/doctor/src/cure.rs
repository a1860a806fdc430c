//! The steps that end a finding, for programs. `docs/findings.md` describes their JSON.

use serde::{Deserialize, Serialize};

/// What to do in one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    /// Run the command in `args`, with the connection to this cluster.
    Run,
    /// Stop the member if it runs, and start it with the settings in `args`, which are spelled as flags.
    Restart,
    /// The same, with its data directory moved away in between.
    Replace,
    /// Restart the member with the value that the flag `args[0]` has at the member `args[1]`.
    CopySetting,
    /// Correct the member's settings as the advice says, and restart it.
    FixSettings,
    /// Make the member and the others reach each other's peer URLs.
    FixNetwork,
    /// Give the member a disk that answers quickly and has room.
    FixDisk,
    /// Set the clock of the member's machine.
    FixClock,
    /// Make the source of the member's encryption key give the key in use.
    FixKey,
    /// Give the member valid and current files for TLS.
    FixCertificates,
    /// Make the member's log outputs accept lines.
    FixLog,
    /// Make the backup's location whole and usable for all members.
    FixBackup,
    /// An action that only a later release knows.
    #[serde(other)]
    Other,
}

/// One step of a cure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// What to do.
    pub action: Action,
    /// Where, as in [`Finding::at`](crate::Finding::at); empty for the whole cluster.
    pub member: String,
    /// See the action. Each is one argument, without any quoting.
    pub args: Vec<String>,
}

impl Step {
    /// A step whose member is not known yet, or that has none.
    pub fn of(action: Action) -> Step {
        Step::at(action, String::new())
    }

    /// A step at this member.
    pub fn at(action: Action, member: String) -> Step {
        Step { action, member, args: Vec::new() }
    }

    /// A command of `mainstay`.
    pub fn run<'a>(args: impl IntoIterator<Item = &'a str>) -> Step {
        args.into_iter().fold(Step::of(Action::Run).with("mainstay"), Step::with)
    }

    /// Adds an argument.
    #[must_use]
    pub fn with(mut self, arg: impl Into<String>) -> Step {
        self.args.push(arg.into());
        self
    }
}
