//! The binary that is measured, and its name in the records.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, ensure};

use crate::dist;

pub(super) struct Subject {
    pub(super) program: PathBuf,
    /// `VERSION at COMMIT`.
    pub(super) build: String,
}

impl Subject {
    /// Builds the binary of a release from the working tree.
    pub(super) fn build(root: &Path) -> Result<Subject> {
        let sources = ["crates", "Cargo.toml", "Cargo.lock", ".cargo", "packaging", "xtask"];
        let changes = git(root, &[&["status", "--porcelain", "--"][..], &sources].concat())?;
        let mut subject = Subject::given(root, dist::build(root)?, "HEAD")?;
        if !changes.is_empty() {
            subject.build.push_str(" with changes");
        }
        Ok(subject)
    }

    /// A binary that is said to be built from a commit. What it knows about itself must agree with that.
    pub(super) fn given(root: &Path, program: PathBuf, commit: &str) -> Result<Subject> {
        let commit =
            git(root, &["rev-parse", "--verify", "--end-of-options", &format!("{commit}^{{commit}}")])?;
        let manifest = git(root, &["show", &format!("{commit}:Cargo.toml")])?;
        let build = name(&printed(Command::new(&program).arg("version"))?, &commit, &manifest)?;
        Ok(Subject { program, build })
    }
}

/// `about` is the output of `mainstay version`.
fn name(about: &str, commit: &str, manifest: &str) -> Result<String> {
    let field = |name| about.lines().find_map(|line| line.strip_prefix(name));
    let version = field("Mainstay Version: ").context("the binary is not Mainstay")?;
    let line = format!("version = \"{version}\"");
    ensure!(
        manifest.lines().any(|other| other == line),
        "the binary has version {version}, but the commit {commit} has not"
    );
    if let Some(built) = field("Git SHA: ").filter(|text| text.chars().all(|c| c.is_ascii_hexdigit())) {
        ensure!(commit.starts_with(built), "the binary is built from {built}, not from {commit}");
    }
    Ok(format!("{version} at {commit:.8}"))
}

fn git(root: &Path, words: &[&str]) -> Result<String> {
    printed(Command::new("git").args(words).current_dir(root))
}

fn printed(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("cannot run {command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_binary_must_agree_with_its_commit() {
        for (about, agrees) in [
            ("Git SHA: Not provided\nMainstay Version: 1.2.3", true),
            ("Git SHA: 0123456\nMainstay Version: 1.2.3", true),
            ("Git SHA: fffffff\nMainstay Version: 1.2.3", false),
            ("Mainstay Version: 1.2.4", false),
            ("etcd Version: 1.2.3", false),
        ] {
            let name = name(about, "0123456789ab", "version = \"1.2.3\"").ok();
            assert_eq!(name.as_deref(), agrees.then_some("1.2.3 at 01234567"), "{about}");
        }
    }
}
