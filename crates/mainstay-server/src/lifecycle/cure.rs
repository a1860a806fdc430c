//! Adds to the error of a start what the operator can do about it.
//!
//! Damaged files may no longer tell whether there are other members, and the flags only name the first ones. So the
//! cure for a member without others is always given.

use anyhow::anyhow;
use cipher::KeyError;
use config::Settings;
use node::BootError;
use usertext::escape::{shell_path, shell_word};

use crate::{membership::replace, support::causes};

const ALONE: &str = "If this is the only member, or the others are lost for good";

/// Returns `error` with its cures, or unchanged if there is none to add.
pub(crate) fn add(error: anyhow::Error, config: &node::Config, settings: &Settings) -> anyhow::Error {
    let text = causes::text_of(&error);
    let has_others = !config.urls_of_others().is_empty() || !settings.cluster.join.is_empty();
    let is_known = settings.cluster.replace_lost_member || text.contains("--replace-lost-member");
    let replacement = (has_others && !is_known && replace::would_help(&error))
        .then(|| "If the other members have a quorum, start with --replace-lost-member".to_owned());
    let cures: Vec<String> =
        replacement.into_iter().chain(without_others(&error, config, settings)).collect();
    if cures.is_empty() {
        return error;
    }
    anyhow!("{}. {}", text.trim_end_matches('.'), cures.join(". "))
}

fn without_others(error: &anyhow::Error, config: &node::Config, settings: &Settings) -> Option<String> {
    let boot = error.downcast_ref::<BootError>();
    if matches!(boot, Some(BootError::Keys(KeyError::Ring { .. }) | BootError::Raft(_))) {
        return Some(format!(
            "{ALONE}, move the directory away, and restore a backup: `mainstay restore --from BACKUP --data-dir {}`",
            shell_path(&config.data_dir)
        ));
    }
    let is_removed = matches!(boot, Some(BootError::Removed)) || error.is::<replace::Removed>();
    (is_removed || boot.is_some_and(BootError::is_damage)).then(|| {
        format!(
            "{ALONE}, keep the directory: `{}{}` shows what its files still hold, and how to continue with that",
            config.recover_plan_command(),
            key_flags(settings)
        )
    })
}

/// A key command may contain a password, so it is left out.
fn key_flags(settings: &Settings) -> String {
    let Some(key) = &settings.encryption else { return String::new() };
    let flags = [
        key.key_file.as_ref().map(|file| format!(" --encryption-key-file {}", shell_path(file))),
        key.key_command.as_ref().map(|_| " --encryption-key-command COMMAND".to_owned()),
        key.kms_socket.as_ref().map(|socket| format!(" --encryption-kms-socket {}", shell_word(socket))),
    ];
    flags.into_iter().flatten().collect()
}
