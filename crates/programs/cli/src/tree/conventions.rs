//! Holds every command to one word for one idea.

use cmdline::{Kind, Outcome};

use super::{PROGRAM, foreign::is_foreign, leaves};

/// Names that a command may accept, but not show, and the word for their idea.
const SYNONYMS: [(&str, &str); 7] = [
    ("rev", "revision"),
    ("dir", "certs-dir"),
    ("metrics", "http-endpoints"),
    ("duration", "for"),
    ("json", "output"),
    ("format", "output"),
    ("command-timeout", "timeout"),
];

fn parse(path: &[&str], more: &str) -> Outcome<crate::context::Run> {
    PROGRAM.parse(&path.iter().copied().chain(more.split(' ')).map(str::to_owned).collect::<Vec<_>>())
}

fn accepts(path: &[&str], flags: &str) -> bool {
    matches!(parse(path, &format!("{flags} --help")), Outcome::Print { .. })
}

#[test]
fn each_idea_has_one_spelling() {
    let mut broken = Vec::new();
    for (path, command) in leaves().into_iter().filter(|(_, command)| !is_foreign(command)) {
        let mut demand =
            |holds: bool, rule: String| broken.extend((!holds).then(|| format!("{path:?}: {rule}")));
        for flag in command.flags {
            let name = flag.name;
            if let Some((_, word)) = SYNONYMS.iter().find(|(synonym, _)| *synonym == name) {
                demand(
                    flag.hidden && accepts(&path, &format!("--{word}=1")),
                    format!("--{name} is called --{word}"),
                );
            }
            if flag.kind == Kind::Duration || name == "ttl" {
                let takes = |value: &&str| accepts(&path, &format!("--{name}={value}"));
                demand(
                    ["90", "2m", "7d"].iter().all(takes),
                    format!("--{name} takes seconds, units and days"),
                );
            }
            demand(name != "revision" || accepts(&path, "--rev 1"), "--rev is accepted too".into());
        }
        if command.usage.contains("PREFIX") || command.usage == "KEY [END]" {
            demand(matches!(parse(&path, "--prefix a/"), Outcome::Run(_)), "it takes --prefix P".into());
        }
        demand(path == ["demo"] || accepts(&path, "-o json"), "it takes -o json".into());
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

/// The binary's test of suggestions passes them to the parsers.
#[test]
fn each_command_has_an_example() {
    let mut lacking = leaves();
    lacking.retain(|(path, command)| {
        !command.example.contains(&[&[PROGRAM.root.name], &path[..]].concat().join(" "))
    });
    assert_eq!(lacking.iter().map(|(path, _)| path.join(" ")).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn flags_of_etcdctl_get_a_hint() {
    for (flags, hint) in
        [("-w json", "-o json"), ("--command-timeout=1s", "--timeout"), ("--cluster", "all members")]
    {
        assert!(
            matches!(parse(&["status"], flags), Outcome::Failed(failure) if failure.error.contains(hint)),
            "{flags}"
        );
    }
}
