//! `cargo xtask changed`: lints the workspace, and tests the changed crates and their dependants.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

/// The package of the binary.
const BINARY: &str = "mainstay";
/// The package through which tests start the binary. Cargo does not know that it depends on it.
const STARTS_BINARY: &str = "e2e";
/// What decides how every crate is compiled.
const BUILD_SETTINGS: [&str; 3] = ["Cargo.toml", "Cargo.lock", ".cargo"];

/// Checks what differs from `base`, or from the commit at which this branch has left it. Returns whether all passed.
pub(crate) fn run(base: &str) -> Result<bool> {
    let root = crate::root()?;
    let workspace = Workspace::read(&root)?;
    let files = changed_files(&root, base)?;
    let mut packages = workspace.affected_by(&files);
    packages.extend(workspace.readers_of(&root, &files)?);

    // Clippy skips unchanged crates by itself.
    let mut commands = vec![
        vec!["fmt", "--all", "--check"],
        vec!["clippy", "--workspace", "--all-targets", "--locked", "--", "-D", "warnings"],
    ];
    if packages.is_empty() {
        println!("No crate is affected by what differs from {base}, so no test runs.");
    } else {
        commands.push(test_arguments(packages));
    }
    for arguments in commands {
        println!("== cargo {}", arguments.join(" "));
        if !crate::cargo().current_dir(&root).args(arguments).status()?.success() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// With the binary's package, the dependencies have the features that they have in a plain `cargo test`, so nothing is
/// compiled twice.
fn test_arguments(mut packages: BTreeSet<&str>) -> Vec<&str> {
    packages.insert(BINARY);
    let mut arguments = vec!["test", "--locked", "--no-fail-fast"];
    arguments.extend(packages.into_iter().flat_map(|package| ["--package", package]));
    arguments
}

/// The paths of changed, new and deleted files. A moved file counts at both places.
fn changed_files(root: &Path, base: &str) -> Result<Vec<PathBuf>> {
    let mut files = git(root, &["diff", "-z", "--name-only", "--no-renames", "--merge-base", base, "--"])?;
    files.extend(git(root, &["ls-files", "-z", "--others", "--exclude-standard"])?);
    Ok(files)
}

/// Runs a command of git that prints paths.
fn git(root: &Path, arguments: &[&str]) -> Result<Vec<PathBuf>> {
    let output = Command::new("git").current_dir(root).args(arguments).output().context("running git")?;
    // This is how `git grep` says that it has found nothing.
    let is_empty = output.status.code() == Some(1) && output.stderr.is_empty();
    ensure!(
        output.status.success() || is_empty,
        "git {}: {}",
        arguments.join(" "),
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(String::from_utf8_lossy(&output.stdout).split_terminator('\0').map(PathBuf::from).collect())
}

struct Workspace {
    packages: Vec<Package>,
}

struct Package {
    name: String,
    /// Relative to the root of the repository.
    dir: PathBuf,
    /// The packages of the workspace that it is built from.
    dependencies: Vec<String>,
    /// Those that only its tests use.
    dev_dependencies: Vec<String>,
}

impl Workspace {
    fn read(root: &Path) -> Result<Workspace> {
        let output = crate::cargo()
            .current_dir(root)
            .args(["metadata", "--format-version=1", "--no-deps"])
            .output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr).trim());
        let metadata: Value = serde_json::from_slice(&output.stdout)?;
        let top = Path::new(metadata["workspace_root"].as_str().context("Cargo names no workspace")?);
        let packages = metadata["packages"].as_array().context("Cargo lists no packages")?;
        let packages: Option<Vec<Package>> =
            packages.iter().map(|package| Package::parse(package, top)).collect();
        Ok(Workspace { packages: packages.context("Cargo describes a package in an unknown form")? })
    }

    fn owner(&self, file: &Path) -> Option<&str> {
        let owner = self.packages.iter().find(|package| file.starts_with(&package.dir))?;
        Some(&owner.name)
    }

    /// The packages that contain these files, those that are built from them, and those whose tests use either.
    fn affected_by(&self, files: &[PathBuf]) -> BTreeSet<&str> {
        if files.iter().any(|file| BUILD_SETTINGS.iter().any(|setting| file.starts_with(setting))) {
            return self.names(|_| true);
        }
        let mut affected: BTreeSet<&str> = files.iter().filter_map(|file| self.owner(file)).collect();
        loop {
            let count = affected.len();
            let dependants = self.names(|package| any_in(&package.dependencies, &affected));
            affected.extend(dependants);
            if affected.len() == count {
                break;
            }
        }
        let testers = self.names(|package| any_in(&package.dev_dependencies, &affected));
        affected.extend(testers);
        affected
    }

    /// Tests read pages of the manual and tables of the contract, which are in no package. This finds the packages
    /// whose code names such a file.
    fn readers_of(&self, root: &Path, files: &[PathBuf]) -> Result<BTreeSet<&str>> {
        let mut readers = BTreeSet::new();
        for file in files.iter().filter(|file| self.owner(file).is_none()) {
            // Code often joins the directory and the name. A name without an extension would match ordinary words.
            let name = file.extension().and(file.file_name()).unwrap_or(file.as_os_str());
            let literal = format!("{}\"", name.to_string_lossy());
            let sources = git(root, &["grep", "-lzF", "--untracked", "-e", &literal, "--", "*.rs"])?;
            readers.extend(sources.iter().filter_map(|source| self.owner(source)));
        }
        Ok(readers)
    }

    fn names(&self, is_wanted: impl Fn(&Package) -> bool) -> BTreeSet<&str> {
        self.packages
            .iter()
            .filter(|package| is_wanted(package))
            .map(|package| package.name.as_str())
            .collect()
    }
}

fn any_in(names: &[String], set: &BTreeSet<&str>) -> bool {
    names.iter().any(|name| set.contains(name.as_str()))
}

impl Package {
    fn parse(metadata: &Value, top: &Path) -> Option<Package> {
        let manifest = Path::new(metadata["manifest_path"].as_str()?);
        let mut package = Package {
            name: metadata["name"].as_str()?.to_owned(),
            dir: manifest.parent()?.strip_prefix(top).ok()?.to_owned(),
            dependencies: Vec::new(),
            dev_dependencies: Vec::new(),
        };
        for dependency in metadata["dependencies"].as_array()?.iter().filter(|one| one["path"].is_string()) {
            let name = dependency["name"].as_str()?.to_owned();
            if dependency["kind"] == "dev" {
                package.dev_dependencies.push(name);
            } else {
                package.dependencies.push(name);
            }
        }
        if package.name == STARTS_BINARY {
            package.dependencies.push(BINARY.to_owned());
        }
        Some(package)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_change_selects_its_dependants_and_the_tests_of_the_binary() -> Result<()> {
        let workspace = Workspace::read(&crate::root()?)?;
        let affected = |file: &str| workspace.affected_by(&[file.into()]);
        let cases: [(&str, &[&str], &[&str]); 4] = [
            ("crates/programs/cli/src/lib.rs", &["cli", "mainstay", "e2e", "compat"], &["node", "sim"]),
            (
                "crates/kubernetes/validation/src/deleted.rs",
                &["kube-validation", "apiserver", "fuzz", "mainstay", "e2e", "compat"],
                &["kube-model", "cli", "node", "sim"],
            ),
            // Only the tests of `peer` use it, so what is built from `peer` stays the same.
            ("tests/starter/src/lib.rs", &["starter", "peer"], &["mainstay-server"]),
            ("Cargo.lock", &["types", "sim", "xtask"], &[]),
        ];
        for (file, selected, left_out) in cases {
            let found = affected(file);
            println!("{file}: {found:?}");
            assert!(selected.iter().all(|name| found.contains(name)), "{file}: {found:?}");
            assert!(!left_out.iter().any(|name| found.contains(name)), "{file}: {found:?}");
        }
        assert!(affected("docs/flags.md").is_empty());
        Ok(())
    }

    #[test]
    fn the_binary_is_always_built_with_the_selected_packages() {
        assert!(test_arguments(["sim"].into()).ends_with(&["--package", "mainstay", "--package", "sim"]));
    }

    #[test]
    fn new_moved_and_committed_files_count_and_select_their_readers() -> Result<()> {
        let dir = tempfile::tempdir()?;
        let root = dir.path();
        let commit = ["-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "-qam", "test"];
        fs::create_dir(root.join("reader"))?;
        for (file, text) in
            [("reader/lib.rs", r#"include_str!("../table.tsv")"#), ("table.tsv", ""), ("old", "a")]
        {
            fs::write(root.join(file), text)?;
        }
        for arguments in [&["init", "-q"][..], &["add", "."], &commit, &["branch", "base"]] {
            git(root, arguments)?;
        }
        assert!(changed_files(root, "HEAD")?.is_empty());
        fs::write(root.join("table.tsv"), "changed")?;
        git(root, &commit)?;
        git(root, &["mv", "old", "moved"])?;
        fs::write(root.join("new"), "")?;
        assert_eq!(changed_files(root, "HEAD")?, ["moved", "old", "new"].map(PathBuf::from));
        assert!(changed_files(root, "no-such-branch").is_err());

        let reader = Package {
            name: "reader".into(),
            dir: "reader".into(),
            dependencies: vec![],
            dev_dependencies: vec![],
        };
        let workspace = Workspace { packages: vec![reader] };
        assert!(workspace.readers_of(root, &changed_files(root, "HEAD")?)?.is_empty());
        assert_eq!(workspace.readers_of(root, &changed_files(root, "base")?)?, ["reader"].into());
        Ok(())
    }
}
