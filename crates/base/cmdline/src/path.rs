//! The commands from the program down to the one that was called, and the flags that apply there.

use crate::{Command, Flags};

/// The commands from the root to the selected one.
pub(crate) type Path<R> = Vec<&'static Command<R>>;

/// The flags of a command, including the persistent flags of its parents.
pub(crate) fn known<R>(path: &Path<R>) -> Flags {
    let mut flags = Flags::default();
    let above = if path.last().is_some_and(|command| command.alone) { 1 } else { path.len() };
    for (up, command) in path.iter().rev().enumerate().take(above) {
        if up == 0 {
            command.flags.iter().for_each(|flag| flags.declare(flag, false));
        }
        command.persistent.iter().for_each(|flag| flags.declare(flag, up > 0));
    }
    flags
}
