//! The two builds of a release, and their comparison.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, ensure};

use crate::dist::{SUMS, VERSION, chart, output, sha256};

/// Prefixes of variables that change the binary. Both builds would inherit them, and still nobody else would get the
/// same files. With a wrapper that caches, the second build would be a copy of the first.
const FOREIGN_INPUTS: [&str; 7] = [
    "CARGO_BUILD_RUSTC",
    "CARGO_PROFILE_DIST_",
    "CARGO_PROFILE_RELEASE_",
    "CFLAGS",
    "GIT_SHA",
    "RUSTC_WORKSPACE_WRAPPER",
    "RUSTC_WRAPPER",
];

/// A folder that `cargo xtask dist` has filled, and whose files match their checksums.
pub(super) struct Build {
    pub(super) folder: PathBuf,
    /// The digests by file name, with that of the checksums themselves.
    digests: BTreeMap<String, String>,
}

impl Build {
    /// Builds with what Cargo has compiled before.
    pub(super) fn in_checkout(root: &Path, options: &[String]) -> Result<Build> {
        Build::make(&mut dist(root, options)?, &crate::target(root).join("packages"))
    }

    /// Builds the commit from nothing, in other directories.
    pub(super) fn in_clone(root: &Path, options: &[String]) -> Result<Build> {
        let mut dist = dist(root, options)?;
        let room = tempfile::tempdir_in(crate::target(root))?;
        let (clone, target) = (room.path().join("source"), room.path().join("compiled"));
        output(Command::new("git").args(["clone", "--quiet", "--shared"]).arg(root).arg(&clone))?;
        fs::create_dir(&target)?;
        dist.env("CARGO_MANIFEST_DIR", clone.join("xtask"))
            .env("CARGO_TARGET_DIR", &target)
            .env("CARGO_BUILD_BUILD_DIR", &target);
        Build::make(&mut dist, &crate::target(root).join("packages-again"))
    }

    fn make(dist: &mut Command, folder: &Path) -> Result<Build> {
        let status = dist.arg("--out").arg(folder).status()?;
        ensure!(status.success(), "cargo xtask dist: {status}");
        Build::read(folder)
    }

    pub(super) fn read(folder: &Path) -> Result<Build> {
        let read = |name: &str| {
            let path = folder.join(name);
            fs::read(&path)
                .with_context(|| format!("reading {}, which cargo xtask dist makes", path.display()))
        };
        let sums = read(SUMS)?;
        let mut digests = BTreeMap::from([(SUMS.to_owned(), sha256(&sums))]);
        let shown = folder.display();
        for line in String::from_utf8_lossy(&sums).lines() {
            let (digest, name) = line
                .split_once("  ")
                .filter(|(_, name)| !name.contains('/'))
                .with_context(|| format!("{shown}/{SUMS} is damaged in the line {line:?}"))?;
            ensure!(sha256(&read(name)?) == digest, "{shown}/{name} has changed since it was built");
            digests.insert(name.to_owned(), digest.to_owned());
        }
        ensure!(
            digests.contains_key(&chart::file_name(VERSION)),
            "{shown} is no build of {VERSION}, the version of this checkout"
        );
        Ok(Build { folder: folder.canonicalize()?, digests })
    }

    /// Fails unless the other build has the same files.
    pub(super) fn compare(&self, other: &Build) -> Result<()> {
        ensure!(self.folder != other.folder, "both builds are {}: give two folders", self.folder.display());
        let names: BTreeSet<&str> =
            self.digests.keys().chain(other.digests.keys()).map(String::as_str).collect();
        let differing: Vec<&str> =
            names.into_iter().filter(|name| self.digests.get(*name) != other.digests.get(*name)).collect();
        ensure!(
            differing.is_empty(),
            "nothing is signed, because {} and {} differ in\n  {}\ndocs/verify.md lists the inputs of a build",
            self.folder.display(),
            other.folder.display(),
            differing.join("\n  ")
        );
        Ok(())
    }

    /// Copies the files that have a checksum. The folder may also hold those of earlier builds.
    pub(super) fn copy_to(&self, out: &Path) -> Result<()> {
        for name in self.digests.keys() {
            fs::copy(self.folder.join(name), out.join(name)).with_context(|| format!("copying {name}"))?;
        }
        Ok(())
    }
}

fn check_committed(root: &Path) -> Result<()> {
    // The earlier steps of `.ci/long --release` write their results there, and no build reads them.
    let status = ["status", "--porcelain", "--", ".", ":!.ci/results.tsv"];
    let changes = output(Command::new("git").args(status).current_dir(root))?;
    ensure!(
        changes.is_empty(),
        "a release is built from a commit; commit or remove these changes:\n{changes}"
    );
    Ok(())
}

/// Returns the command for a build, unless it would depend on more than the commit.
fn dist(root: &Path, options: &[String]) -> Result<Command> {
    check_committed(root)?;
    for name in env::vars_os().filter_map(|(name, _)| name.into_string().ok()) {
        ensure!(
            !FOREIGN_INPUTS.iter().any(|prefix| name.starts_with(prefix)),
            "unset {name}: with it, others could not reproduce the release"
        );
    }
    let mut dist = Command::new(env::current_exe()?);
    // The build runs the scripts of other projects.
    dist.arg("dist").args(options).env_remove("COSIGN_PASSWORD");
    Ok(dist)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_results_of_steps_may_be_uncommitted() {
        let room = tempfile::tempdir().unwrap();
        output(Command::new("git").arg("init").current_dir(&room)).unwrap();
        fs::create_dir(room.path().join(".ci")).unwrap();
        fs::write(room.path().join(".ci/results.tsv"), "").unwrap();
        check_committed(room.path()).unwrap();
        fs::write(room.path().join("Cargo.toml"), "").unwrap();
        assert!(check_committed(room.path()).unwrap_err().to_string().contains("Cargo.toml"));
    }

    #[test]
    fn only_two_whole_builds_with_the_same_files_are_equal() {
        let room = tempfile::tempdir().unwrap();
        let chart = chart::file_name(VERSION);
        let build = |folder: &str, files: &[(&str, &str)]| {
            let folder = room.path().join(folder);
            fs::create_dir(&folder).unwrap();
            let mut sums = String::new();
            for (name, content) in files {
                fs::write(folder.join(name), content).unwrap();
                sums += &format!("{}  {name}\n", sha256(content.as_bytes()));
            }
            fs::write(folder.join(SUMS), sums).unwrap();
            folder
        };
        let first = build("first", &[(&chart, ""), ("a", "1")]);
        let compare = |other: &Path| Build::read(&first)?.compare(&Build::read(other)?);
        let second = build("second", &[(&chart, ""), ("a", "1")]);
        compare(&second).unwrap();
        fs::write(second.join("a"), "2").unwrap();
        for (other, reason) in [
            (second, "a has changed"),
            (first.join("."), "give two folders"),
            (build("other", &[(&chart, ""), ("a", "2")]), "\n  a\n"),
            (build("less", &[(&chart, "")]), "\n  a\n"),
            (build("more", &[(&chart, ""), ("a", "1"), ("b", "")]), "\n  b\n"),
            (build("outside", &[(&chart, ""), ("../a", "1")]), "is damaged"),
            (build("empty", &[]), "is no build of"),
        ] {
            let refused = compare(&other).unwrap_err().to_string();
            assert!(refused.contains(reason), "{reason}: {refused}");
        }
    }
}
