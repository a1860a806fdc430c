//! Compares our results with those of Go, on the texts that `tests/interop/suite/cmd/formats` generates.

use std::{
    env, io,
    process::{Command, Stdio},
};

use golang::{NumberError, duration, url::Url};

fn number<T: ToString>(parsed: Result<T, NumberError>) -> String {
    parsed.map_or_else(|error| format!("{error:?}"), |number| number.to_string())
}

fn ours(function: &str, input: &[u8]) -> String {
    let text = &*String::from_utf8_lossy(input);
    match function {
        "duration" => duration::parse(text)
            .map_or_else(|error| error, |nanos| format!("{nanos} {}", duration::format(nanos))),
        "signed" => number(golang::parse_signed(text)),
        "unsigned" => number(golang::parse_unsigned(text)),
        "bool" => number(golang::parse_bool(text).ok_or(NumberError::Syntax)),
        "quote" => golang::quote_bytes(input),
        "join" => golang::join(text, "member/../wal"),
        "url" => match Url::parse(text) {
            Ok(Url { scheme, user, host, path, query, fragment }) => {
                format!("{scheme} {} {host} {path} {query} {fragment}", user.is_some())
            }
            Err(error) => error.to_string(),
        },
        "target" => Url::is_request_target(text).to_string(),
        other => panic!("there is no function {other}"),
    }
}

#[test]
fn results_equal_those_of_go() {
    let output = Command::new("go")
        .args(["run", "./cmd/formats"])
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/interop/suite"))
        .stderr(Stdio::inherit())
        .output();
    if output.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
        assert!(env::var_os("CI").is_none(), "Go is needed when CI is set");
        return eprintln!("skipped: Go is not installed");
    }
    let lines = String::from_utf8(output.unwrap().stdout).unwrap();
    let mut differences = Vec::new();
    for line in lines.lines() {
        let fields: Vec<&str> = line.splitn(3, '\t').collect();
        let [function, input, theirs] = fields[..] else { panic!("not three fields: {line}") };
        let byte = |at| u8::from_str_radix(&input[at..at + 2], 16).unwrap();
        let input: Vec<u8> = (0..input.len()).step_by(2).map(byte).collect();
        let ours = ours(function, &input);
        if ours != theirs {
            differences.push(format!("{function} of {}: {ours}, but Go says {theirs}", input.escape_ascii()));
        }
    }
    assert!(lines.lines().count() > 100_000, "the generator has failed");
    assert!(differences.is_empty(), "{} differences:\n{}", differences.len(), differences.join("\n"));
}
