//! Checks what `.ci/run` and `.ci/long` leave out, in a repository whose lanes only note that they ran.
#![cfg(target_os = "linux")]

use std::{fs, os::unix::fs::PermissionsExt, process::Command};

use tempfile::TempDir;

const ALWAYS: [&str; 2] = ["lint", "rust"];
const OTHERS: [&str; 7] = ["kubernetes", "operations", "page", "past", "simulator", "store", "tools"];
/// A lane fails if the file `fail-LANE` exists beside the repository, and a process panics if `panic-LANE` does.
const LANE: &str = r#"#!/bin/sh
# A stand-in.
lane="$(basename "$0")"
echo "$lane" >>../ran
[ ! -e "../panic-$lane" ] || echo "a panic" >>"$MAINSTAY_TEST_PANIC_LOG"
[ ! -e "../fail-$lane" ]
"#;

struct Repository {
    dir: TempDir,
}

/// What a call of `.ci/run` has done.
struct Run {
    passed: bool,
    /// The lanes that ran, sorted, without those that always run.
    others: Vec<String>,
    table: String,
}

impl Repository {
    fn new() -> Repository {
        let repository = Repository { dir: TempDir::new().unwrap() };
        for script in [".ci/run", ".ci/common", ".ci/inputs"] {
            repository.write(script, &fs::read_to_string(e2e::root().join(script)).unwrap());
        }
        for lane in ALWAYS.iter().chain(&OTHERS) {
            assert!(e2e::root().join(".ci/lanes").join(lane).exists(), "there is no lane {lane}");
            repository.write(&format!(".ci/lanes/{lane}"), LANE);
        }
        for folder in ["crates", "tests", "xtask"] {
            repository.write(&format!("{folder}/lib.rs"), "");
        }
        assert!(repository.command("git").args(["init", "--quiet"]).status().unwrap().success());
        repository
    }

    fn write(&self, path: &str, text: &str) {
        let path = self.dir.path().join("repository").join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.current_dir(self.dir.path().join("repository")).env_remove("GIT_DIR");
        command.env("CARGO_TARGET_DIR", self.dir.path().join("target"));
        command
    }

    fn run(&self, arguments: &[&str]) -> Run {
        self.write("../ran", "");
        let output = self.command("bash").arg(".ci/run").args(arguments).output().unwrap();
        let ran = fs::read_to_string(self.dir.path().join("ran")).unwrap();
        let (mut always, mut others): (Vec<String>, Vec<String>) =
            ran.lines().map(str::to_owned).partition(|lane| ALWAYS.contains(&lane.as_str()));
        always.sort();
        if arguments.is_empty() {
            assert_eq!(always, ALWAYS, "{output:?}");
        }
        others.sort();
        Run { passed: output.status.success(), others, table: String::from_utf8(output.stdout).unwrap() }
    }
}

#[test]
fn a_lane_runs_again_when_one_of_its_inputs_changes() {
    let repository = Repository::new();
    assert_eq!(repository.run(&[]).others, OTHERS, "on a new machine");
    let again = repository.run(&[]);
    assert!(
        again.passed && again.others.is_empty() && again.table.contains("| page | left out"),
        "{}",
        again.table
    );
    let changes: [(&str, &[&str]); 12] = [
        ("crates/core/mvcc/src/lib.rs", &OTHERS),
        ("crates/new/src/lib.rs", &OTHERS),
        ("crates/kubernetes/validation/src/lib.rs", &["kubernetes", "past"]),
        ("crates/operations/backup/src/lib.rs", &["operations", "page", "past", "simulator"]),
        (
            "tests/interop/suite/history/history_test.go",
            &["kubernetes", "operations", "past", "store", "tools"],
        ),
        ("tests/interop/suite/harness/binary.go", &["kubernetes", "operations", "past", "store", "tools"]),
        ("tests/interop/suite/backup/run_test.go", &["operations"]),
        ("tests/ui/page.test.mjs", &["page"]),
        ("tests/sim/src/main.rs", &["simulator"]),
        ("docs/operate.md", &["operations", "tools"]),
        ("crates/core/mvcc/tests/main.rs", &[]),
        ("Cargo.lock", &OTHERS),
    ];
    for (path, lanes) in changes {
        repository.write(path, "changed");
        assert_eq!(repository.run(&[]).others, lanes, "after a change of {path}");
    }
    assert_eq!(repository.run(&["--all"]).others, OTHERS);
    assert_eq!(repository.run(&["page"]).others, ["page"]);
    assert!(!repository.run(&["no-such-lane"]).passed);
}

#[test]
fn a_long_step_is_discarded_only_by_its_own_inputs() {
    const STEPS: [&str; 8] =
        ["backups", "conformance", "kubeadm", "past", "suites", "upstream", "versions", "year"];
    let repository = Repository::new();
    for script in STEPS.map(|step| format!(".ci/steps/{step}")) {
        repository.write(&script, &fs::read_to_string(e2e::root().join(&script)).unwrap());
    }
    let hashes = || {
        let script = r#"source .ci/inputs; for step; do hash_inputs step "$step"; done"#;
        let output = repository.command("bash").args(["-ec", script, "-"]).args(STEPS).output().unwrap();
        String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect::<Vec<_>>()
    };
    let changes: [(&str, &[&str]); 14] = [
        ("crates/core/mvcc/src/lib.rs", &STEPS),
        ("tests/interop/suite/harness/binary.go", &STEPS),
        (".ci/long", &STEPS),
        (
            "packaging/mainstay.profdata",
            &["backups", "conformance", "kubeadm", "past", "suites", "upstream", "versions"],
        ),
        ("tests/interop/kubeadm/chart/new_test.go", &["kubeadm"]),
        ("tests/interop/suite/gateway/new_test.go", &["suites"]),
        ("tests/interop/suite/backup/new_test.go", &["backups"]),
        ("crates/operations/backup/tests/new.rs", &["backups"]),
        ("tests/interop/judge/main.go", &["versions"]),
        ("tests/interop/upstream-exceptions.tsv", &["upstream"]),
        ("docs/install.md", &["backups", "kubeadm", "suites", "year"]),
        ("docs/performance.md", &[]),
        (".ci/lanes/past", &[]),
        (".ci/steps/year", &["year"]),
    ];
    let mut before = hashes();
    for (path, steps) in changes {
        repository.write(path, "changed");
        let after = hashes();
        let discarded = (0..STEPS.len()).filter(|&index| before[index] != after[index]);
        assert_eq!(
            discarded.map(|index| STEPS[index]).collect::<Vec<_>>(),
            steps,
            "after a change of {path}"
        );
        before = after;
    }
}

#[test]
fn a_lane_that_has_failed_or_panicked_fails_the_run_and_is_not_left_out() {
    let repository = Repository::new();
    assert!(repository.run(&[]).passed);
    for cause in ["../fail-simulator", "../panic-store"] {
        repository.write(cause, "");
    }
    let failed = repository.run(&["--all"]);
    assert!(!failed.passed && failed.table.contains("| store | failed"), "{}", failed.table);
    assert!(repository.run(&["--list"]).table.contains("simulator   due"));
    let again = repository.run(&[]);
    assert!(!again.passed);
    assert_eq!(again.others, ["simulator", "store"]);
}
