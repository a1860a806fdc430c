//! Tests the binary's command line as a process: its output and exit codes. No test starts a member.

mod contexts;
mod help;
mod suggestions;

use std::{
    fs::File,
    os::unix::process::CommandExt,
    process::{Command, Output, Stdio},
};

use tokio::net::TcpSocket;

/// Runs the binary under a name, with only these environment variables.
fn run(name: &str, args: &[&str], variables: &[(&str, &str)]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_mainstay"))
        .arg0(name)
        .args(args)
        .env_clear()
        .envs(variables.iter().copied())
        .output()
        .expect("the binary runs")
}

fn etcd(args: &[&str]) -> Output {
    run("/usr/local/bin/etcd", args, &[])
}

fn stdout(output: &Output) -> &str {
    str::from_utf8(&output.stdout).expect("UTF-8")
}

fn stderr(output: &Output) -> &str {
    str::from_utf8(&output.stderr).expect("UTF-8")
}

/// Level, message and error of each log line.
fn log(output: &Output) -> Vec<(String, String, String)> {
    let field = |line: &str, key: &str| {
        let start = line.find(&format!("\"{key}\":\""))? + key.len() + 4;
        let end = line[start..].find("\",\"").or_else(|| line[start..].rfind("\"}"))?;
        Some(line[start..start + end].to_string())
    };
    let parts = |line: &str| {
        assert!(line.starts_with("{\"level\":\"") && line.ends_with('}'), "{line}");
        ["level", "msg", "error"].map(|key| field(line, key).unwrap_or_default()).into()
    };
    stderr(output).lines().map(parts).collect()
}

#[test]
fn version() {
    let lines = ["etcd Version: 3.7.5", "Git SHA: ", "Mainstay Version: 1.2.0", "OS/Arch: "];
    for output in [etcd(&["--version"]), etcd(&["-version=true"]), run("mainstay", &["version"], &[])] {
        assert_eq!((output.status.code(), stderr(&output)), (Some(0), ""));
        let said: Vec<_> = stdout(&output).lines().collect();
        assert_eq!(said.len(), lines.len());
        assert!(said.iter().zip(lines).all(|(line, start)| line.starts_with(start)), "{said:?}");
    }
}

#[test]
fn help() {
    let own = run("mainstay", &["server", "--help"], &[]);
    for (name, output) in [("etcd", etcd(&["--help"])), ("etcd", etcd(&["-h"])), ("mainstay server", own)] {
        assert_eq!(output.status.code(), Some(0));
        assert!(stderr(&output).starts_with(&format!("Usage:\n\n  {name} [flags]\n")));
        let lines = stdout(&output).lines().chain(stderr(&output).lines());
        let texts = lines.filter(|line| !line.starts_with("  --"));
        assert_eq!(texts.filter(|line| line.chars().count() > 80).collect::<Vec<_>>(), [""; 0]);
        assert!(stdout(&output).contains("\nMember:\n  --name 'default'\n"));
    }
    for args in [&["help"][..], &[], &["--help"]] {
        let output = run("mainstay", args, &[]);
        assert_eq!((output.status.code(), stderr(&output)), (Some(0), ""));
        assert!(stdout(&output).contains("  server      Start a member; flags are those of etcd\n"));
    }
}

#[test]
fn wrong_command_lines_exit_with_2() {
    for (args, first) in [
        (&["--bogus"][..], "flag provided but not defined: -bogus"),
        (&["--name"], "flag needs an argument: -name"),
        (&["--max-wals=x"], "invalid value \"x\" for flag -max-wals: parse error"),
    ] {
        let output = etcd(args);
        assert_eq!((output.status.code(), stdout(&output)), (Some(2), ""), "{args:?}");
        assert!(stderr(&output).starts_with(&format!("{first}\nUsage:\n")), "{}", stderr(&output));
    }
    let output = etcd(&["--enable-v2"]);
    let said: Vec<_> = stderr(&output).lines().take(2).collect();
    assert_eq!(
        said,
        ["flag provided but not defined: -enable-v2", "--enable-v2 was removed: the v2 API is gone"]
    );
}

#[test]
fn wrong_configurations_exit_with_1_and_a_log_line() {
    let warned = |error: &str| ("warn".into(), "failed to verify flags".into(), error.into());
    let fatal = |error: &str| ("fatal".into(), "discovery failed".into(), error.into());
    for (args, last) in [
        (&["foo"][..], warned(r#"\"foo\" is not a valid flag"#)),
        (&["--heartbeat-interval=0"], warned("--heartbeat-interval must be >0 (set to 0ms)")),
        (&["--config-file=/no/such/file"], warned("open /no/such/file: no such file or directory")),
        (&["--cipher-suites=x"], fatal(r#"unexpected TLS cipher suite \"x\""#)),
        (
            &["--log-outputs=/no/such/folder/log"],
            warned("log-outputs: No such file or directory (os error 2)"),
        ),
    ] {
        let output = etcd(args);
        assert_eq!((output.status.code(), stdout(&output)), (Some(1), ""), "{args:?}");
        assert_eq!(log(&output).last(), Some(&last));
        assert!(log(&output).iter().any(|(_, message, _)| message == "Running: "), "{args:?}");
    }
    let output = run("etcd", &["--name=b"], &[("ETCD_NAME", "a")]);
    let [(level, message, _)] = &log(&output)[..] else { panic!("{}", stderr(&output)) };
    assert_eq!((output.status.code(), level.as_str()), (Some(1), "fatal"));
    assert!(message.starts_with("conflicting environment variable is shadowed"));
}

#[test]
fn startup_errors_go_to_the_configured_log_output() {
    let output = etcd(&["--log-outputs=stdout", "--election-timeout=1"]);
    assert_eq!((output.status.code(), stderr(&output)), (Some(1), ""));
    assert!(stdout(&output).contains("failed to verify flags"));
}

#[test]
fn the_name_etcdctl_selects_etcdctl() {
    for (name, args) in [("etcdctl", &["version"][..]), ("mainstay", &["etcdctl", "version"])] {
        let output = run(name, args, &[]);
        assert_eq!(output.status.code(), Some(0), "{name} {args:?}");
        assert_eq!(stdout(&output), "etcdctl version: 3.7.5\nAPI version: 3.7\n");
    }
    let output = run("etcdctl", &["get"], &[]);
    assert_eq!(output.status.code(), Some(128));
    let text = "Error: get command needs one argument as key and an optional argument as range_end\n";
    assert_eq!(stderr(&output), text);
}

#[test]
fn proxies_have_help_and_unknown_commands_exit_with_2() {
    for (name, proxy) in
        [("etcd", "gateway"), ("mainstay", "gateway"), ("etcd", "grpc-proxy"), ("mainstay", "grpc-proxy")]
    {
        let output = run(name, &[proxy], &[]);
        assert_eq!((output.status.code(), stderr(&output)), (Some(0), ""));
        assert!(stdout(&output).contains(&format!("Usage:\n  etcd {proxy} [command]\n")), "{output:?}");
    }
    let output = run("mainstay", &["bogus"], &[]);
    assert_eq!(output.status.code(), Some(2));
    assert!(stderr(&output).starts_with("Error: mainstay has no command \"bogus\"\n"));
}

#[test]
fn etcdctl_reports_why_no_server_replies() {
    // The socket reserves its port, and refuses connections because it does not listen.
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind("127.0.0.1:0".parse().expect("an address")).expect("a port");
    let nobody = socket.local_addr().expect("a port");
    let endpoints = format!("--endpoints=,{nobody}");
    let output = run("etcdctl", &[&endpoints, "--command-timeout=300ms", "get", "a"], &[]);
    assert_eq!(output.status.code(), Some(1));
    let warning = format!("Warning: cannot connect to http://{nobody}: connection refused\n");
    assert_eq!(stderr(&output), warning + "Error: context deadline exceeded\n");
    let output = run("etcdctl", &["--endpoints=foo,", "get", "a"], &[]);
    assert_eq!(output.status.code(), Some(2));
    assert!(stderr(&output).starts_with("Error: \"foo\" is not an endpoint: "), "{}", stderr(&output));
}

#[test]
fn write_errors_are_reported_except_for_a_closed_pipe() {
    for (name, args) in [("etcdctl", &["version"][..]), ("mainstay", &["man"])] {
        let to = |out: Stdio| {
            let mut command = Command::new(env!("CARGO_BIN_EXE_mainstay"));
            command.arg0(name).args(args).env_clear().stdout(out).output().expect("the binary runs")
        };
        let full = to(File::create("/dev/full").expect("Linux has it").into());
        assert_eq!(full.status.code(), Some(1), "{name}");
        assert!(stderr(&full).contains("No space left on device"), "{}", stderr(&full));
        let (reader, writer) = std::io::pipe().expect("a pipe");
        drop(reader);
        let closed = to(writer.into());
        assert_eq!((closed.status.code(), stderr(&closed)), (Some(141), ""), "{name}");
    }
}

#[test]
fn wrong_command_lines_of_mainstay_exit_with_2_and_a_hint() {
    for (args, advice) in [
        (&["member", "rm", "m1"][..], "mainstay member remove"),
        (&["lease", "show", "1"], "mainstay lease get"),
        (&["bench", "foo"], "one of put, get"),
        (&["help", "nosuch"], "mainstay help"),
        (&["user", "list"], "mainstay etcdctl user"),
        (&["get"], "Usage: mainstay get KEY [END]"),
        (&["get", "a", "--limit", "x"], "must be a whole number"),
        (&["demo", "--nodes", "x"], "Usage: mainstay demo"),
        (&["repair"], "mainstay repair --show-loss"),
        (&["migrate", "check"], "mainstay migrate check"),
    ] {
        let output = run("mainstay", args, &[]);
        assert_eq!(output.status.code(), Some(2), "{args:?}");
        assert!(
            stderr(&output).contains(advice) && stderr(&output).lines().count() <= 4,
            "{}",
            stderr(&output)
        );
    }
}

#[test]
fn an_empty_value_is_a_wrong_command_line() {
    for args in [
        &["restore", "--from=b", "--data-dir=d", "--at", ""][..],
        &["server", "--backup-to=/nosuch", "--backup-encrypt-to="],
        &["apiserver", "--data-dir=/dev/null/d", "--write-kubeconfig="],
        &["apiserver", "--data-dir=/dev/null/d", "--backup-to=b", "--backup-encrypt-to= "],
        &["apiserver", "--etcd-servers=127.0.0.1:1", "--data-dir="],
        &["apiserver", "--from=b", "--write-kubeconfig=k", "--at="],
        &["demo", "--for="],
        &["repair", "--show-loss", "d", "--wal-dir="],
        &["migrate", "check", ""],
        &["member", "remove", "--yes", ""],
    ] {
        let output = run("mainstay", args, &[]);
        assert_eq!(output.status.code(), Some(2), "{args:?}");
        assert!(stderr(&output).contains("is a variable not set?"), "{args:?}: {}", stderr(&output));
    }
    assert!(
        run("mainstay", &["man"], &[("MAINSTAY_OUTPUT", ""), ("MAINSTAY_ENDPOINTS", "")]).status.success()
    );
    assert!(run("etcdctl", &["version", "--user="], &[]).status.success());
}
