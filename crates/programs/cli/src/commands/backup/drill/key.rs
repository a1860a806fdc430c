//! The key that encrypts a drill member's data: the user's key, or a random key if the backup is encrypted. Data that
//! is encrypted in the backup is then never stored unencrypted in the temporary directory.

use std::{process::Command, sync::Arc};

use cipher::{KeyBytes, KeySource, LocalKeys};
use cmdline::words;

use crate::{
    commands::encryption,
    context::Context,
    fail::{Done, Failed},
    flag,
};

/// The variable that passes a random key to the member. The key must not be in a file or in the arguments.
const VARIABLE: &str = "MAINSTAY_DRILL_KEY";

/// See the module.
#[derive(Default)]
pub(super) struct DrillKey {
    /// `None` for an unencrypted member.
    pub(super) source: Option<KeySource>,
    /// The flags that pass the key to the member.
    flags: Vec<String>,
    /// The value of [`VARIABLE`].
    random: Option<String>,
}

impl DrillKey {
    pub(super) fn of(context: &Context) -> Done<DrillKey> {
        if let Some(source) = encryption::key(context)? {
            let given = keysource::words_of(&context.flags);
            let mut flags: Vec<_> = given.iter().map(|(name, value)| format!("--{name}={value}")).collect();
            flags.push(format!("--encryption-key-timeout={}ns", context.flags.get(keysource::TIMEOUT)));
            return Ok(DrillKey { source: Some(source), flags, random: None });
        }
        if context.flags.get(flag::KEY_FILE).is_empty() {
            return Ok(DrillKey::default());
        }
        let mut key = KeyBytes::default();
        let random = cipher::system_randomness();
        random
            .fill(&mut key)
            .map_err(|error| Failed::new(format!("cannot generate a key for the member: {error}")))?;
        Ok(DrillKey {
            source: Some(KeySource::new(Arc::new(LocalKeys::new(key, Vec::new(), random)))),
            flags: vec![format!("--encryption-key-command=echo ${VARIABLE}")],
            random: Some(key.iter().map(|byte| format!("{byte:02x}")).collect()),
        })
    }

    /// Adds the key to the command that starts the member.
    pub(super) fn pass_to(&self, member: &mut Command) {
        member.args(self.flags.iter().map(|flag| words::to_os(flag)));
        member.envs(self.random.iter().map(|key| (VARIABLE, key)));
    }
}
