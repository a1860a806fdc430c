//! Finds what a running member does not notice, but would meet at its next start.

use std::{
    fs,
    io::ErrorKind,
    path::{Path, PathBuf},
};

use advice::{Advice, advice, mainstay};
use doctor::{Finding, Kind, Weight};
use usertext::escape::shell_path;

/// The settings of this start that matter for the next.
#[derive(Clone, Default)]
pub(crate) struct NextStart {
    forces_new_cluster: bool,
    /// `--config-file` and what it held, unless it is a pipe, which cannot be read again.
    file: Option<(PathBuf, Vec<u8>)>,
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
    pub(crate) fn of(settings: &config::Settings) -> NextStart {
        let path = settings.config_file.clone().filter(|path| path.is_file());
        let file = path.and_then(|path| Some((path.clone(), usertext::read_file(&path).ok()?)));
        NextStart { forces_new_cluster: settings.storage.force_new_cluster, file }
    }

    pub(super) fn examine(&self, has_peers: bool) -> Option<Finding> {
        let mut forces_new_cluster = self.forces_new_cluster;
        if let Some((path, held)) = &self.file
            && usertext::read_file(path).ok().as_ref() != Some(held)
        {
            // The error may quote the file, and findings are public.
            let Some(settings) = load(path) else {
                let what = format!("{} has changed, and is no valid configuration", shell_path(path));
                return Some(finding(
                    Weight::Fail,
                    what,
                    "a restart would fail",
                    "correct the file; do not restart the member before",
                ));
            };
            forces_new_cluster = settings.storage.force_new_cluster;
        }
        (forces_new_cluster && has_peers).then(doctor::of_forced_start)
    }
}

fn load(path: &Path) -> Option<Box<config::Settings>> {
    let args = ["mainstay".to_owned(), format!("--config-file={}", path.display())];
    let sources = config::Sources {
        args: &args,
        variables: &[],
        read: &usertext::read_file,
        default_host: &config::default_host,
    };
    match config::load(&sources) {
        Ok(config::Command::Start(settings)) => Some(settings),
        _ => None,
    }
}

/// The member goes on with its open files after they were deleted or moved.
pub(super) fn of_missing(path: &Path) -> Option<Finding> {
    fs::metadata(path).err().filter(|error| error.kind() == ErrorKind::NotFound)?;
    Some(finding(
        Weight::Fail,
        format!("{} is gone", shell_path(path)),
        "the member's copy of the data ends with its process",
        advice!(
            "do not stop it yet. Move the directory back if you can. Otherwise run `{}` at once; then, if the others are a quorum, restart a voter with an empty directory and `--replace-lost-member`, or remove a learner and add it again",
            mainstay!("backup now --to DIRECTORY")
        ),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_start_reads_the_file_as_it_is_then() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("config.yaml");
        assert!(
            of_missing(&path).is_some_and(|finding| finding.blocks_restart())
                && of_missing(dir.path()).is_none()
        );
        fs::write(&path, "force-new-cluster: true").unwrap();
        let next = NextStart::of(&load(&path).unwrap());
        assert!(next.examine(false).is_none());
        for (text, expected) in [
            ("force-new-cluster: true", Some(Weight::Warn)),
            ("name: a", None),
            ("name: [", Some(Weight::Fail)),
        ] {
            fs::write(&path, text).unwrap();
            assert_eq!(next.examine(true).map(|finding| finding.weight), expected, "{text}");
        }
    }
}
