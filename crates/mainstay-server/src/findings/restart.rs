//! Finds what a running member does not notice, but would meet at its next start.

use std::{
    path::Path,
    sync::{Arc, Mutex, OnceLock},
};

use advice::{Advice, advice, mainstay};
use config::Settings;
use doctor::{Action, Finding, Kind, Step, Weight};
use os::IgnorePoison;
use telemetry::{
    log,
    scope::{self, Scope},
};
use usertext::escape::shell_path;

/// Why a member would not start with these settings.
type Check = fn(&Settings) -> Vec<anyhow::Error>;

/// Loads and checks the member's own arguments again, as `--check-config` would. The default is for a member without any.
#[derive(Clone, Default)]
pub(crate) struct NextStart(Option<Arc<State>>);

struct State {
    settings: Settings,
    check: Check,
    /// The reasons that the first check has found, although the member had just started: a pipe cannot be read twice, and a
    /// program that embeds a member may change its settings.
    known: OnceLock<Vec<String>>,
    logged: Mutex<Vec<String>>,
}

fn finding(weight: Weight, what: String, why: &str, next: impl Into<Advice>) -> Finding {
    Finding {
        kind: Kind::RestartUnsafe,
        weight,
        what,
        at: Vec::new(),
        why: why.into(),
        next: next.into(),
        cure: Vec::new(),
    }
}

impl NextStart {
    pub(crate) fn of(settings: &Settings, check: Check) -> NextStart {
        NextStart(Some(Arc::new(State {
            settings: settings.clone(),
            check,
            known: OnceLock::new(),
            logged: Mutex::default(),
        })))
    }

    pub(super) fn examine(&self, has_peers: bool) -> Option<Finding> {
        let State { settings, check, known, logged } = self.0.as_deref()?;
        let mut forces_new_cluster = settings.storage.force_new_cluster;
        let mut reasons = match config::load_again(settings) {
            Ok(config::Command::Start(mut next)) => {
                forces_new_cluster = next.storage.force_new_cluster;
                // The key's source is watched, and has a finding of its own.
                next.encryption.take_if(|source| Some(&*source) == settings.encryption.as_ref());
                // A start logs while it plans. The check must not repeat those lines.
                let errors = scope::within(Some(Scope::new(None)), || check(&next));
                errors.iter().map(|error| format!("{error:#}")).collect()
            }
            Ok(config::Command::Help | config::Command::Version) => Vec::new(),
            Err(error) => vec![error.reason()],
        };
        let known = known.get_or_init(|| reasons.clone());
        reasons.retain(|reason| !known.contains(reason));
        // The reasons may quote a file, and findings are public.
        let before = std::mem::replace(&mut *logged.lock().ignore_poison(), reasons.clone());
        for reason in reasons.iter().filter(|reason| !before.contains(reason)) {
            log!(Warn, "this member would not start again", "error" => reason.as_str());
        }
        if reasons.is_empty() {
            return (forces_new_cluster && has_peers).then(doctor::of_forced_start);
        }
        let invalid = finding(
            Weight::Fail,
            "the member's settings, or the files that they name, are no longer valid".into(),
            "a restart would fail",
            advice!(
                "do not restart it yet; its log and `{}` with its flags say what to correct",
                mainstay!("server --check-config")
            ),
        );
        Some(Finding { cure: vec![Step::of(Action::FixSettings)], ..invalid })
    }
}

/// The member goes on with its open files after they were deleted or moved.
pub(super) fn of_displaced(path: &Path) -> Finding {
    finding(
        Weight::Fail,
        format!("{} is gone, or was replaced by another file", shell_path(path)),
        "the member's copy of the data ends with its process",
        advice!(
            "do not stop it yet. Move the files back if you can. Otherwise run `{}` at once; then, if the others are a quorum, restart a voter with an empty directory and `--replace-lost-member`, or remove a learner and add it again",
            mainstay!("backup now --to DIRECTORY")
        ),
    )
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn the_next_start_reads_the_file_as_it_is_then() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("config.yaml");
        fs::write(&path, "force-new-cluster: true").unwrap();
        let args = ["etcd".to_owned(), format!("--config-file={}", path.display())];
        let sources = config::Sources {
            args: &args,
            variables: &[],
            read: &usertext::read_file,
            default_host: &|| Err(String::new()),
        };
        let Ok(config::Command::Start(settings)) = config::load(&sources) else { panic!("it does not load") };
        let next = NextStart::of(&settings, crate::program::check_settings);
        assert!(next.examine(false).is_none());
        for (text, expected) in [
            ("force-new-cluster: true", Some(Weight::Warn)),
            ("name: a", None),
            ("name: [", Some(Weight::Fail)),
            ("mainstay-audit-log: /no/such/directory/log", Some(Weight::Fail)),
            ("backup-to: /b\nbackup-encrypt-to: /no/such/file", Some(Weight::Fail)),
            ("nmae: a", None),
        ] {
            fs::write(&path, text).unwrap();
            assert_eq!(next.examine(true).map(|finding| finding.weight), expected, "{text}");
        }
    }
}
