//! Records calls of the tools with their output and exit code. A recording is also the script for the next
//! run.
//!
//! ```text
//! $ etcdctl get a -w json <<< text on standard input\n
//! {"header":{...}}
//! exit 0
//! ```
//!
//! `$` compares the whole output. `~` ignores numbers, such as sizes, times, terms and random ids. `+` does
//! the same for reports, which may get more lines, and more words at the end of a line. `!`
//! compares only the exit code, for output that is written for people. Words before the name of the program
//! set environment variables: `A=b etcdctl ...`. Standard error is never compared. JSON output is stored on
//! one line.

use std::{
    fs::{self, File},
    io::{Read, Write},
    os::unix::fs::symlink,
    path::Path,
    process::{Command, Stdio},
};

use e2e::{TIMEOUT, binary};
use serde_json::Value;
use tempfile::TempDir;

/// A placeholder for the address of the server.
const ENDPOINT: &str = "ENDPOINT";
/// The names of the binary.
const PROGRAMS: [&str; 4] = ["etcd", "etcdctl", "etcdutl", "mainstay"];

/// A call and its result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// The line of the script, with its mark.
    pub line: String,
    /// Standard output.
    pub output: Vec<String>,
    /// Exit code; `None` after a signal.
    pub code: Option<i32>,
}

/// Parses a script.
///
/// # Panics
/// Panics if it is invalid.
pub fn parse(text: &str) -> Vec<Call> {
    let mut calls: Vec<Call> = Vec::new();
    for line in text.lines() {
        if ["$ ", "~ ", "+ ", "! "].iter().any(|mark| line.starts_with(mark)) {
            calls.push(Call { line: line.to_owned(), output: Vec::new(), code: None });
            continue;
        }
        let call = calls.last_mut().unwrap_or_else(|| panic!("no call before {line}"));
        match line.strip_prefix("exit ") {
            Some(code) => call.code = Some(code.parse().unwrap_or_else(|e| panic!("{line}: {e}"))),
            None => call.output.push(line.to_owned()),
        }
    }
    calls
}

/// Formats a call as it is stored in the script.
pub fn format(call: &Call) -> String {
    let output: String = call.output.iter().map(|line| format!("{line}\n")).collect();
    format!("{}\n{output}exit {}\n", call.line, call.code.unwrap_or(-1))
}

/// The binary under all its names, in a temporary directory. Files that calls write there remain until this
/// is dropped.
pub struct Tools {
    dir: TempDir,
    endpoint: String,
}

impl Tools {
    /// Creates tools that use the server at `endpoint`, which is `HOST:PORT`.
    ///
    /// # Panics
    /// Panics if the links cannot be created.
    pub fn new(endpoint: &str) -> Tools {
        let dir = TempDir::new().expect("a directory");
        for program in PROGRAMS {
            symlink(binary::mainstay(), dir.path().join(program)).expect("a link to the binary");
        }
        Tools { dir, endpoint: endpoint.to_owned() }
    }

    /// The working directory of the calls.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// The command for a program, with a clean environment.
    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new(self.dir.path().join(program));
        command.current_dir(self.dir.path()).env_clear();
        command.env("ETCDCTL_ENDPOINTS", &self.endpoint).env("MAINSTAY_ENDPOINTS", &self.endpoint);
        command
    }

    /// Runs a line of a script.
    ///
    /// # Panics
    /// Panics if the line is invalid, or if the program does not exit.
    pub fn run(&self, line: &str) -> Call {
        let (mark, rest) = line.split_at(2);
        let (words, input) = rest.split_once(" <<< ").unwrap_or((rest, ""));
        let mut words = words.split_whitespace().peekable();
        let mut variables = Vec::new();
        while let Some((name, value)) = words.peek().and_then(|word| word.split_once('=')) {
            variables.push((name, value));
            words.next();
        }
        let mut command = self.command(words.next().unwrap_or_else(|| panic!("no program: {line}")));
        command.args(words.map(|word| word.replace(ENDPOINT, &self.endpoint))).envs(variables);
        let (stdout, code) = self.finish(&mut command, &input.replace("\\n", "\n"));
        let lines = on_lines(&stdout.replace(&self.endpoint, ENDPOINT));
        let output = match mark {
            "$ " => lines,
            "~ " => lines.iter().map(|line| shape(line)).collect(),
            "+ " => lines.iter().map(|line| shape(line).replace("N ms", "N s")).collect(),
            _ => Vec::new(),
        };
        Call { line: line.to_owned(), output, code }
    }

    fn finish(&self, command: &mut Command, input: &str) -> (String, Option<i32>) {
        let path = self.dir.path().join("stdout");
        let create = || File::create(&path).expect("a file for the output");
        starter::child::end_with_parent(command);
        let mut child =
            command.stdin(Stdio::piped()).stdout(create()).stderr(Stdio::null()).spawn().expect("it starts");
        // Fails if the program has already exited without reading its input.
        let _ = child.stdin.take().expect("it is piped").write_all(input.as_bytes());
        let status = starter::child::wait(&mut child, TIMEOUT);
        let code = status.unwrap_or_else(|| panic!("{command:?} goes on")).code();
        let mut bytes = Vec::new();
        File::open(&path).and_then(|mut file| file.read_to_end(&mut bytes)).expect("the output is there");
        (String::from_utf8(bytes).unwrap_or_else(|binary| binary.as_bytes().escape_ascii().to_string()), code)
    }
}

/// The lines of an output. If the whole output is JSON, it becomes a single line.
fn on_lines(output: &str) -> Vec<String> {
    match json(output) {
        Some(json) => vec![json.to_string()],
        None => output.lines().map(str::to_owned).collect(),
    }
}

fn json(text: &str) -> Option<Value> {
    serde_json::from_str::<Value>(text).ok().filter(|json| json.is_object() || json.is_array())
}

/// Replaces the numbers in a line, and removes units and column widths, which depend on them.
fn shape(line: &str) -> String {
    if let Some(json) = json(line) {
        return shape_of_json(json).to_string();
    }
    let mut shape = String::new();
    let mut word = String::new();
    for char in line.chars().chain([' ']) {
        if char.is_alphanumeric() || char == '.' {
            word.push(char);
            continue;
        }
        let is_unit = ["B", "kB", "MB", "GB"].contains(&&*word) && shape.ends_with("N ");
        shape.push_str(if is_unit { "B" } else { shape_of_word(&word) });
        word.clear();
        // Spaces and lines between columns are shortened.
        if !(matches!(char, ' ' | '-' | '─') && shape.ends_with(char)) {
            shape.push(char);
        }
    }
    // YAML quotes ids that consist only of digits.
    shape.trim_end().replace("\"N\"", "N")
}

/// Returns `N` for a number with or without a unit, and for a hexadecimal number, which is an id or a hash.
fn shape_of_word(word: &str) -> &str {
    if ["amd64", "arm64"].contains(&word) {
        return "ARCH";
    }
    let is_hex = word.chars().all(|c| c.is_ascii_digit() || ('a'..='f').contains(&c));
    let has_digit = word.contains(|c: char| c.is_ascii_digit());
    let is_number = word.starts_with(|c: char| c.is_ascii_digit());
    if is_number || is_hex && (has_digit || word.len() > 6) { "N" } else { word }
}

fn shape_of_json(json: Value) -> Value {
    match json {
        Value::Number(_) => 0.into(),
        Value::String(text) => shape(&text).into(),
        Value::Array(values) => values.into_iter().map(shape_of_json).collect(),
        Value::Object(members) => members
            .into_iter()
            .map(|(name, value)| (name, shape_of_json(value)))
            .collect::<serde_json::Map<_, _>>()
            .into(),
        other => other,
    }
}

/// Replays a recorded script and compares the results. JSON output may have new fields. New lines are allowed
/// in the `fields` and YAML formats, in reports, and in the output of `version`. Everything else must be
/// equal. If the run records a release, the results are then stored.
///
/// # Panics
/// Panics if there are differences, and lists them.
pub fn hold(recording: &str, tools: &Tools) {
    let path = crate::root().join("recorded").join(recording).with_extension("txt");
    let recorded = parse(&fs::read_to_string(&path).expect("the recording is there"));
    let now: Vec<Call> = recorded.iter().map(|call| tools.run(&call.line)).collect();
    let mut broken = String::new();
    let is_new = |call: &Call| call.code.is_none() && crate::recording().is_some();
    for (was, is) in recorded.iter().zip(&now).filter(|(was, _)| !is_new(was)) {
        let lost = lost(was, is);
        if !lost.is_empty() {
            broken +=
                &format!("{}\nthis is gone:\n{}\nnow it says:\n{}\n", was.line, lost.join("\n"), format(is));
        }
    }
    assert!(broken.is_empty(), "{recording}: the last release said something else\n{broken}");
    if crate::recording().is_some() {
        fs::write(path, now.iter().map(format).collect::<String>()).expect("the recording can be written");
    }
}

/// The recorded lines that are missing or different now.
fn lost(was: &Call, is: &Call) -> Vec<String> {
    let mut lost = Vec::new();
    if was.code != is.code {
        lost.push(format!("exit {}", was.code.unwrap_or(-1)));
    }
    let is_report = was.line.starts_with("+ ");
    let may_grow = is_report || [" fields", " yaml", "version"].iter().any(|end| was.line.ends_with(end));
    if !may_grow && is.output.len() > was.output.len() {
        lost.push("(no more lines)".to_owned());
    }
    let mut rest = is.output.iter();
    for line in &was.output {
        let mut ahead = rest.clone();
        let found = if may_grow {
            ahead.any(|now| now == line || is_report && now.starts_with(line.as_str()))
        } else {
            ahead.next().is_some_and(|now| same(line, now))
        };
        if found {
            rest = ahead;
        } else {
            lost.push(line.clone());
            if !may_grow {
                rest.next();
            }
        }
    }
    lost
}

/// Whether a line has the same meaning as before.
fn same(was: &str, is: &str) -> bool {
    let json = |text: &str| {
        serde_json::from_str::<Value>(text).ok().filter(|json| json.is_object() || json.is_array())
    };
    match (json(was), json(is)) {
        (Some(was), Some(is)) => holds(&was, &is),
        _ => was == is,
    }
}

/// Whether `is` contains everything in `was`.
pub fn holds(was: &Value, is: &Value) -> bool {
    match (was, is) {
        (Value::Object(was), Value::Object(is)) => {
            was.iter().all(|(name, value)| is.get(name).is_some_and(|now| holds(value, now)))
        }
        (Value::Array(was), Value::Array(is)) => {
            was.len() == is.len() && was.iter().zip(is).all(|(was, is)| holds(was, is))
        }
        _ => was == is,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(line: &str, output: &[&str]) -> Call {
        let output = output.iter().map(|line| (*line).to_owned()).collect();
        Call { line: line.to_owned(), output, code: Some(0) }
    }

    #[test]
    fn json_and_fields_may_grow_and_nothing_may_shrink() {
        let json = call("$ x -w json", &[r#"{"a":[{"b":1}]}"#]);
        assert_eq!(lost(&json, &call("$ x -w json", &[r#"{"new":0,"a":[{"b":1,"c":2}]}"#])), [""; 0]);
        assert_eq!(lost(&json, &call("$ x -w json", &[r#"{"a":[{"b":2}]}"#])), json.output);
        assert_eq!(lost(&json, &call("$ x -w json", &[r#"{"a":[]}"#])), json.output);
        let fields = call("$ x -w fields", &["a : 1", "b : 2"]);
        assert_eq!(lost(&fields, &call("$ x -w fields", &["a : 1", "new : 0", "b : 2"])), [""; 0]);
        assert_eq!(lost(&fields, &call("$ x -w fields", &["b : 2"])), ["a : 1"]);
        let report = call("+ x", &["A B", "N N"]);
        assert_eq!(lost(&report, &call("+ x", &["new", "A B C", "N N N"])), [""; 0]);
        assert_eq!(lost(&report, &call("+ x", &["A C B", "N N N"])), ["A B"]);
        let simple = call("$ x", &["a", "b"]);
        assert_eq!(lost(&simple, &call("$ x", &["a", "b", "c"])), ["(no more lines)"]);
        assert_eq!(lost(&simple, &call("$ x", &["a"])), ["b"]);
        assert_eq!(shape("| 20.1 kB |  7 |-----| 32ca9b71 e2e 1.5µs, 3.7.1"), "| N B | N |-| N N N, N");
        assert_eq!(shape(r#"{"took":"12ms","a":[1,true]}"#), r#"{"a":[0,true],"took":"N"}"#);
    }

    #[test]
    fn scripts_are_formatted_as_parsed() {
        let text = "$ a b\nout\n\nexit 0\n~ c <<< in\\n\nexit 2\n";
        let calls = parse(text);
        assert_eq!((calls.len(), calls[0].output.len(), calls[1].code), (2, 2, Some(2)));
        assert_eq!(calls.iter().map(format).collect::<String>(), text);
    }
}
