//! Checks `.ci/run` and `.ci/long`, in a repository whose lanes and steps only note that they ran.
#![cfg(target_os = "linux")]

use std::{fs, os::unix::fs::PermissionsExt, process::Command};

use tempfile::TempDir;

/// It fails if the file `fail-NAME` exists beside the repository, and a process panics if `panic-NAME` does.
const STAND_IN: &str = r#"#!/bin/sh -e
# A stand-in.
name="${step:-$(basename "$0")}"
echo "$name" >>../ran
[ ! -e "../panic-$name" ] || echo "a panic" >>"$MAINSTAY_TEST_PANIC_LOG"
[ ! -e "../fail-$name" ] || false
echo "has ended"
"#;
const RESULTS: &str = ".ci/results.tsv";

/// The name and the tags of a step. If it has passed: on which day of January, and in how many minutes.
type Step<'a> = (&'a str, &'a str, Option<(u32, u32)>);

struct Repository {
    dir: TempDir,
}

/// What a call of a script has done.
#[derive(Debug)]
struct Run {
    passed: bool,
    /// The lanes or steps that ran, in order.
    ran: Vec<String>,
    output: String,
}

impl Repository {
    fn new() -> Repository {
        let repository = Repository { dir: TempDir::new().unwrap() };
        for script in [".ci/run", ".ci/long", ".ci/common", ".ci/results"] {
            repository.write(script, &fs::read_to_string(e2e::root().join(script)).unwrap());
        }
        for lane in lanes() {
            repository.write(&format!(".ci/lanes/{lane}"), STAND_IN);
        }
        for file in ["crates/lib.rs", "tests/compat/releases.tsv", "xtask/lib.rs"] {
            repository.write(file, "");
        }
        repository.write("Cargo.toml", "version = \"1.2.3\"\n");
        repository.write("README.md", &readme(&["1.2.3 at abc"]));
        repository.git(&["init", "--quiet"]);
        repository
    }

    fn with_steps(steps: &[Step<'_>]) -> Repository {
        let repository = Repository::new();
        let mut rows = vec!["step\tresult\tcommit\tseed\tdate\tseconds\n".to_owned()];
        for (step, tags, pass) in steps {
            repository.write(&format!(".ci/steps/{step}"), &format!("# tags: standalone {tags}\n{STAND_IN}"));
            rows.extend(pass.map(|(day, minutes)| {
                format!("{step}\tpassed\tunknown\t7\t2020-01-{day:02}T00:00:00Z\t{}\n", minutes * 60)
            }));
        }
        repository.write(RESULTS, &rows.concat());
        repository.commit();
        repository
    }

    fn write(&self, path: &str, text: &str) {
        let path = self.dir.path().join("repository").join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.dir.path().join("repository").join(path)).unwrap()
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.current_dir(self.dir.path().join("repository")).env_remove("GIT_DIR");
        command.env("CARGO_TARGET_DIR", self.dir.path().join("target"));
        command
    }

    fn git(&self, arguments: &[&str]) {
        let author = ["-c", "user.name=test", "-c", "user.email=test@example.com"];
        assert!(self.command("git").args(author).args(arguments).status().unwrap().success());
    }

    fn commit(&self) {
        self.git(&["add", "."]);
        self.git(&["commit", "--quiet", "--message=test"]);
    }

    fn run(&self, command: &str) -> Run {
        self.write("../ran", "");
        let output = self.command("bash").args(command.split(' ')).output().unwrap();
        Run {
            passed: output.status.success(),
            ran: self.read("../ran").lines().map(str::to_owned).collect(),
            output: String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
        }
    }

    /// The result and the seed in the row of a step.
    fn recorded(&self, step: &str) -> (String, String) {
        let table = self.read(RESULTS);
        let rows: Vec<&str> = table.lines().filter(|row| row.starts_with(&format!("{step}\t"))).collect();
        assert_eq!(rows.len(), 1, "{table}");
        let cells: Vec<&str> = rows[0].split('\t').collect();
        (cells[1].to_owned(), cells[3].to_owned())
    }
}

/// A README with a figure of each of these builds.
fn readme(builds: &[&str]) -> String {
    format!("<!-- figures: -->\nMeasured with {}.\n<!-- end -->\nMeasured with another.\n", builds.join("; "))
}

/// The names of the real lanes, sorted.
fn lanes() -> Vec<String> {
    let files = fs::read_dir(e2e::root().join(".ci/lanes")).unwrap();
    let mut names: Vec<String> = files.map(|file| file.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
fn each_run_runs_every_lane() {
    let repository = Repository::new();
    for _ in 0..2 {
        let mut run = repository.run(".ci/run");
        run.ran.sort();
        assert!(run.passed && run.ran == lanes(), "{run:?}");
    }
    assert_eq!(repository.run(".ci/run web-page").ran, ["web-page"]);
    assert_eq!(repository.run(".ci/run lint").ran, ["lint"]);
    assert!(!repository.run(".ci/run no-such-lane").passed);
}

#[test]
fn a_lane_that_has_failed_or_panicked_fails_the_run() {
    for (cause, lane) in [("fail", "simulator"), ("fail", "web-page"), ("panic", "store")] {
        let repository = Repository::new();
        repository.write(&format!("../{cause}-{lane}"), "");
        let run = repository.run(".ci/run");
        assert!(!run.passed && run.output.contains(&format!("| {lane} | failed")), "{run:?}");
        assert_eq!(run.ran.len(), lanes().len());
        let shows = |lane| run.output.contains(&format!("=== {lane}\n"));
        assert!(shows(lane) && !shows("lint"), "{run:?}");
    }
}

#[test]
fn the_time_goes_to_the_steps_whose_last_pass_is_oldest() {
    let repository = Repository::with_steps(&[
        ("added", "", None),
        ("huge", "", Some((3, 90))),
        ("measured", "measurement", Some((1, 1))),
        ("newest", "", Some((4, 10))),
        ("oldest", "", Some((2, 10))),
    ]);
    let run = repository.run(".ci/long --for 1h");
    assert!(run.passed && run.ran == ["added", "oldest", "newest"], "{run:?}");
    // No edit discards a pass, and a step that is longer than the budget runs when it is the oldest.
    repository.write("crates/lib.rs", "changed");
    assert!(repository.run(".ci/long --for 1h").output.contains("commit or remove your changes"));
    repository.commit();
    assert_eq!(repository.run(".ci/long --for 5m").ran[0], "huge");
    assert_eq!(repository.run(".ci/long measured").ran, ["measured"]);
    for wrong in ["", " --for", " --for 1", " --for 0h", " --all", " added no-such-step", " ../run"] {
        let run = repository.run(&format!(".ci/long{wrong}"));
        assert!(!run.passed && run.ran.is_empty(), "{wrong}: {run:?}");
    }
}

#[test]
fn a_step_that_has_failed_comes_first_and_keeps_its_seed() {
    for cause in ["fail", "panic"] {
        let repository = Repository::with_steps(&[("a", "", Some((1, 1))), ("b", "", Some((2, 1)))]);
        let cause = format!("{cause}-b");
        repository.write(&format!("../{cause}"), "");
        assert!(!repository.run(".ci/long b").passed);
        let (result, seed) = repository.recorded("b");
        assert!(result == "failed" && seed != "7", "{result} {seed}");
        repository.write(RESULTS, &repository.read(RESULTS).replace(&format!("\t{seed}\t"), "\t42\t"));

        let run = repository.run(".ci/long --for 1h");
        assert!(!run.passed && run.ran == ["b", "a"], "{run:?}");
        fs::remove_file(repository.dir.path().join(cause)).unwrap();
        assert!(repository.run(".ci/long b").passed);
        assert_eq!(repository.recorded("b"), ("passed".to_owned(), "42".to_owned()));
        assert!(repository.run(".ci/long b").passed);
        assert_ne!(repository.recorded("b").1, "42");
    }
}

#[test]
fn a_step_fails_with_any_of_its_parts_and_with_a_skipped_test() {
    let repository = Repository::with_steps(&[]);
    for (script, passes) in [
        ("one() { true; }; together one one", true),
        ("one() { true; }; other() { false; true; }; together other one", false),
        ("tests echo '--- PASS: TestOne'", true),
        (r"tests printf '%s\n' '--- PASS: TestOne' '--- SKIP: TestOther'", false),
        ("tests echo 'test result: ok. 0 passed'", false),
        ("tests sh -c 'echo --- PASS: TestOne; exit 1'", false),
    ] {
        repository.write(".ci/steps/step", &format!("# tags: standalone\n{script}\ntrue\n"));
        repository.commit();
        let run = repository.run(".ci/long step");
        assert_eq!(run.passed, passes, "{script}: {run:?}");
    }
}

#[test]
fn a_release_needs_figures_of_its_version() {
    let repository = Repository::with_steps(&[("other", "", Some((1, 1)))]);
    for (text, refused) in [
        (readme(&["1.2.3 at abc", "1.2.3 at def"]), None),
        (readme(&["1.2.3 at abc", "1.2.2 at def"]), Some("figures of 1.2.2 at def;")),
        (readme(&["1.2.3 at abc with changes"]), Some("with changes;")),
        (readme(&["1.2.3 at abc, void"]), Some("void;")),
        (readme(&[]), Some("no named build")),
        (
            fs::read_to_string(e2e::root().join("README.md")).unwrap().replace(" at ", "-other at "),
            Some("-other at "),
        ),
    ] {
        repository.write("README.md", &text);
        repository.commit();
        let run = repository.run(".ci/long --may-release");
        assert!(
            run.passed == refused.is_none() && run.output.contains(refused.unwrap_or("allow")),
            "{run:?}"
        );
    }
}

#[test]
fn a_release_needs_no_failed_step_and_the_tests_of_its_files_on_its_commit() {
    let repository = Repository::with_steps(&[
        ("added", "", None),
        ("files", "release", Some((1, 1))),
        ("measured", "measurement", None),
        ("other", "", Some((1, 1))),
    ]);
    let assert_reasons = |expected: &[&str]| {
        let run = repository.run(".ci/long --may-release");
        let reasons: Vec<&str> =
            run.output.lines().filter_map(|line| line.strip_prefix("No release: ")).collect();
        assert!(run.ran.is_empty() && run.passed == expected.is_empty(), "{run:?}");
        assert_eq!(reasons.len(), expected.len(), "{run:?}");
        assert!(reasons.iter().zip(expected).all(|(reason, start)| reason.starts_with(start)), "{run:?}");
    };
    assert_reasons(&["added has never run", "files has not run on this commit"]);
    assert_eq!(repository.run(".ci/long --release").ran, ["files"]);
    repository.write("../fail-measured", "");
    repository.run(".ci/long added measured");
    assert_reasons(&["the results are not committed"]);
    // The commit of the results is the same program.
    repository.commit();
    assert_reasons(&[]);

    repository.write("../fail-other", "");
    repository.run(".ci/long other");
    repository.write("crates/lib.rs", "changed");
    assert_reasons(&["there are uncommitted changes", "other has failed"]);
    repository.commit();
    assert_reasons(&["other has failed", "files has not run on this commit"]);
}

#[test]
fn a_pass_from_before_the_last_release_does_not_count() {
    let repository = Repository::with_steps(&[("other", "", None)]);
    repository.run(".ci/long other");
    repository.commit();
    assert!(repository.run(".ci/long --may-release").passed);
    repository.git(&["branch", "released"]);
    repository.write("tests/compat/releases.tsv", "commit\trelease\nreleased\t1.2.2\n");
    repository.commit();
    let run = repository.run(".ci/long --may-release");
    assert!(!run.passed && run.output.contains("other has not run since the last release"), "{run:?}");
    repository.run(".ci/long other");
    repository.commit();
    assert!(repository.run(".ci/long --may-release").passed);
}

#[test]
fn only_what_the_steps_write_is_taken_from_another_checkout() {
    let repository = Repository::with_steps(&[]);
    repository.write("tests/fuzz/corpus/grpc/old", "");
    for file in [RESULTS, "tests/fuzz/corpus/grpc/new", ".ci/run", "crates/lib.rs", ".git/hooks/pre-commit"] {
        repository.write(&format!("../other/{file}"), "changed");
    }
    repository.write("../copy", "set -e; source .ci/results; copy_outputs ../other .; git status -suall");
    let run = repository.run("../copy");
    assert_eq!(run.output, " M .ci/results.tsv\n?? tests/fuzz/corpus/grpc/new\n");
    assert!(run.passed && !repository.dir.path().join("repository/.git/hooks/pre-commit").exists());
}
