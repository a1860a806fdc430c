//! Runs scripts: commands for a group of nodes, whose output must match the recorded output.
//!
//! The scripts of this project are in `scenarios`. `RAFT_SCRIPTS` can name a directory with the scripts of etcd-io/raft
//! and their `SHA256SUMS`. Those scripts are not part of this project, so they verify it independently. If the variable
//! is not set, the test that runs them is skipped, except under `CI`, where it fails.

mod confchange;
mod datadriven;
mod describe;
mod env;
mod interaction;
mod network;
mod quorum;
mod scenario;
mod storage;

use std::{fs, path::Path};

use datadriven::{Case, parse, with_outputs};
use sha2::{Digest, Sha256};

/// Number of upstream's scripts.
const UPSTREAM_SCRIPTS: usize = 41;
/// Minimum number of this project's scripts.
const OWN_SCRIPTS_MIN: usize = 25;

#[test]
fn upstream_scripts_pass() {
    let Some(folder) = std::env::var_os("RAFT_SCRIPTS") else {
        assert!(std::env::var_os("CI").is_none(), "RAFT_SCRIPTS is not set");
        println!("skipped: RAFT_SCRIPTS is not set");
        return;
    };
    let folder = Path::new(&folder);
    let listed = fs::read_to_string(folder.join("SHA256SUMS")).expect("SHA256SUMS is readable");
    let mut results = Vec::new();
    for line in listed.lines() {
        let (sum, name) = line.split_once("  ./").expect("a line is a sum and a path");
        let script = fs::read(folder.join(name)).expect("the script is readable");
        let found: String = Sha256::digest(&script).iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(found, sum, "{name} was changed");
        let text = String::from_utf8(script).expect("the script is text");
        results.push((name.to_string(), compare(name, &text)));
    }
    assert_eq!(results.len(), UPSTREAM_SCRIPTS);
    assert_passed(&results);
}

/// With `UPDATE_SCRIPTS=1`, this test records the outputs instead of comparing them.
#[test]
fn our_scripts_pass() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts/scenarios");
    let files = fs::read_dir(&folder).expect("the folder is readable");
    let mut names: Vec<String> =
        files.map(|file| file.expect("a file").file_name().into_string().expect("a plain name")).collect();
    names.sort();
    assert!(names.len() >= OWN_SCRIPTS_MIN, "only {} scripts", names.len());
    let mut results = Vec::new();
    for name in names {
        let path = folder.join(&name);
        let text = fs::read_to_string(&path).expect("the script is readable");
        if std::env::var_os("UPDATE_SCRIPTS").is_some() {
            let outputs: Vec<String> = outputs("scenarios", &parse(&text)).collect();
            fs::write(&path, with_outputs(&text, &outputs)).expect("the script is writable");
        } else {
            let result = compare("scenarios", &text);
            results.push((name, result));
        }
    }
    assert_passed(&results);
}

/// For each script, prints its number of commands, or the first difference from its recorded output.
fn assert_passed(results: &[(String, Result<usize, String>)]) {
    let mut failed = Vec::new();
    for (name, result) in results {
        match result {
            Ok(commands) => println!("ok      {name} ({commands} commands)"),
            Err(report) => {
                println!("FAILED  {name}\n{report}");
                failed.push(name);
            }
        }
    }
    assert!(failed.is_empty(), "{} of {} scripts failed: {failed:?}", failed.len(), results.len());
}

/// Runs one script. The name of its directory selects the commands.
fn compare(name: &str, text: &str) -> Result<usize, String> {
    let cases = parse(text);
    for (case, actual) in cases.iter().zip(outputs(name, &cases)) {
        if actual != case.expected {
            let line = case.line;
            let command = &case.command;
            return Err(format!(
                "line {line}: {command}\n--- expected\n{}--- actual\n{actual}---",
                case.expected
            ));
        }
    }
    Ok(cases.len())
}

/// The output of each command, including newlines.
fn outputs<'a>(name: &str, cases: &'a [Case]) -> impl Iterator<Item = String> + 'a {
    let mut execute: Box<dyn FnMut(&Case) -> String> = match name.split('/').next() {
        Some("scenarios") => {
            let mut env = env::Env::default();
            Box::new(move |case| scenario::handle(&mut env, case))
        }
        Some("interaction") => {
            let mut env = env::Env::default();
            Box::new(move |case| interaction::handle(&mut env, case))
        }
        Some("quorum") => Box::new(quorum::handle),
        Some("confchange") => {
            let mut group = confchange::Group::default();
            Box::new(move |case| group.handle(case))
        }
        other => panic!("no runner for {other:?}"),
    };
    cases.iter().map(move |case| {
        let mut output = execute(case);
        if !output.ends_with('\n') {
            output.push('\n');
        }
        output
    })
}
