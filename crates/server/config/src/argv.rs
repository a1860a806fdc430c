//! Parses the command line like Go's flag package: `-name v`, `--name v`, `-name=v`, `--name=v`, `--on`,
//! `--on=false`. The flags end at `--`, or at the first argument that is not a flag.

use std::{collections::BTreeSet, iter::once, path::Path};

use golang::quote;

use crate::{
    flag::Kind,
    table::{self, GONE, Named},
    values::Given,
};

/// The parsed command line.
#[derive(Debug, Default)]
pub(crate) struct Argv {
    pub(crate) given: Given,
    /// Names that were given.
    pub(crate) names: BTreeSet<&'static str>,
    /// The first argument that is not a flag.
    pub(crate) stray: Option<String>,
}

/// Why parsing stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// Help was requested.
    Help,
    /// An invalid argument, with the error text of Go's flag package.
    Mistake(String),
}

/// Parses the arguments after the program's name.
///
/// # Errors
/// Returns the first invalid argument or request for help.
pub(crate) fn parse(args: &[String]) -> Result<Argv, Stop> {
    let mut argv = Argv::default();
    let mut rest = args;
    while let Some((first, following)) = rest.split_first() {
        let Some(flag) = strip_dashes(first) else { break };
        rest = following;
        if flag.is_empty() {
            break;
        }
        rest = parse_one(&mut argv, first, flag, rest)?;
    }
    argv.stray = rest.first().cloned();
    Ok(argv)
}

/// The argument without its dashes: empty for `--`, `None` when it is not a flag.
fn strip_dashes(arg: &str) -> Option<&str> {
    let rest = arg.strip_prefix('-').filter(|rest| !rest.is_empty())?;
    Some(rest.strip_prefix('-').unwrap_or(rest))
}

/// Parses one flag. Returns the arguments that remain after the flag and its value.
fn parse_one<'a>(argv: &mut Argv, arg: &str, flag: &str, rest: &'a [String]) -> Result<&'a [String], Stop> {
    if flag.starts_with(['-', '=']) {
        return Err(Stop::Mistake(format!("bad flag syntax: {arg}")));
    }
    let (name, value) = flag.split_once('=').map_or((flag, None), |(name, value)| (name, Some(value)));
    let Some(named) = table::find(name) else { return Err(unknown(name)) };
    let (known, kind) = match named {
        Named::Flag(flag) => (flag.name, flag.kind),
        Named::Renamed(old) => (old.name, old.kind()),
        // These flags accept any value, or none.
        Named::Ignored(name) => (name, Kind::Bool),
    };
    let (value, rest) = match (value, kind) {
        (Some(value), _) => (value, rest),
        (None, Kind::Bool) => ("true", rest),
        (None, _) => match rest.split_first() {
            Some((value, rest)) => {
                check_next_word(named, value)?;
                (value.as_str(), rest)
            }
            None => return Err(Stop::Mistake(format!("flag needs an argument: -{name}"))),
        },
    };
    if let Named::Flag(flag) = named {
        flag.check_value(value).map_err(Stop::Mistake)?;
    }
    argv.given.set(named, value).map_err(|reason| {
        let what = if kind == Kind::Bool { "boolean value" } else { "value" };
        let of = if kind == Kind::Bool { "for" } else { "for flag" };
        Stop::Mistake(format!("invalid {what} {} {of} -{name}: {reason}", quote(value)))
    })?;
    argv.names.insert(known);
    Ok(rest)
}

/// One of Mainstay's own flags does not take another flag as its value.
fn check_next_word(named: Named, word: &str) -> Result<(), Stop> {
    let next = strip_dashes(word).map(|next| next.split_once('=').map_or(next, |(name, _)| name));
    match (named, next.filter(|next| table::find(next).is_some())) {
        (Named::Flag(flag), Some(next)) if flag.is_own => {
            Err(Stop::Mistake(cmdline::followed_by_flag(flag.name, next)))
        }
        _ => Ok(()),
    }
}

/// The command line of this process, without the discovery service's passwords and without the key command.
pub fn command_line() -> Vec<String> {
    let args: Vec<String> = std::env::args_os().map(|text| text.to_string_lossy().into_owned()).collect();
    without_passwords(&args)
}

/// Whether the program was started under etcd's name, or without any.
pub fn is_called_etcd(args: &[String]) -> bool {
    args.first().is_none_or(|path| Path::new(path).file_name().is_some_and(|name| name == "etcd"))
}

/// The arguments as the log shows them.
pub fn without_passwords(args: &[String]) -> Vec<String> {
    let before = once("").chain(args.iter().map(String::as_str));
    args.iter()
        .zip(before)
        .map(|(arg, before)| {
            // The argument may be the value of the preceding flag.
            let arg = hide_password(before, arg);
            match arg.split_once('=') {
                Some((flag, value)) => format!("{flag}={}", hide_password(flag, value)),
                None => arg,
            }
        })
        .collect()
}

fn hide_password(flag: &str, value: &str) -> String {
    match (flag.trim_start_matches('-'), value.split_once(':')) {
        ("discovery-password" | "encryption-key-command", _) => "left out".to_owned(),
        // A key passed by mistake instead of a file name has at least 43 characters.
        ("encryption-key-file", _) if value.len() >= 43 && !value.contains('.') => "left out".to_owned(),
        ("discovery-user", Some((name, _))) => format!("{name}:left out"),
        _ => usertext::secret::scrub(value).into_owned(),
    }
}

fn unknown(name: &str) -> Stop {
    if matches!(name, "help" | "h") {
        return Stop::Help;
    }
    let mut text = format!("flag provided but not defined: -{name}");
    if let Some((_, reason)) = GONE.iter().find(|(gone, _)| *gone == name) {
        text.push_str(&format!("\n--{name} was removed: {reason}"));
    }
    Stop::Mistake(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(args: &[&str]) -> Result<Argv, Stop> {
        super::parse(&args.iter().map(|arg| (*arg).to_string()).collect::<Vec<_>>())
    }

    #[test]
    fn all_ways_to_give_a_value() {
        for args in
            [&["-name", "x"][..], &["--name", "x"], &["-name=x"], &["--name=x"], &["--name=y", "--name=x"]]
        {
            assert_eq!(parse(args).unwrap().given.text("name"), "x", "{args:?}");
        }
        assert_eq!(parse(&["--name=a=b"]).unwrap().given.text("name"), "a=b");
        assert_eq!(parse(&["--name", "--version"]).unwrap().given.text("name"), "--version");
        for args in [&["--version"][..], &["-version=t"], &["--version=false", "--version=1"]] {
            assert!(parse(args).unwrap().given.is_true("version"), "{args:?}");
        }
    }

    #[test]
    fn passwords_are_not_logged() {
        let args = "etcd --name=a=b:c --discovery-password=secret -discovery-password -secret=1 \
                    --discovery-user=ann:secret --discovery-user ann:secret --debug";
        let shown = "etcd --name=a=b:c --discovery-password=left out -discovery-password left out \
                     --discovery-user=ann:left out --discovery-user ann:left out --debug";
        let args: Vec<String> = args.split(' ').map(str::to_owned).collect();
        assert_eq!(without_passwords(&args).join(" "), shown);
        let key = "ab".repeat(32);
        let args =
            ["--encryption-key-command=echo a=b", "--encryption-key-file", &key, "--encryption-key-file=k"];
        assert_eq!(
            without_passwords(&args.map(str::to_owned)).join(" "),
            "--encryption-key-command=left out --encryption-key-file left out --encryption-key-file=k"
        );
    }

    #[test]
    fn where_the_flags_end() {
        for (args, stray) in [
            (&["foo"][..], Some("foo")),
            (&["--name=x", "-", "--bogus"], Some("-")),
            (&["--name=x", "--", "--bogus"], Some("--bogus")),
            (&["--name=x", "--"], None),
            (&["--version", "false"], Some("false")),
            (&["--force", "x"], Some("x")),
            (&[""], Some("")),
        ] {
            assert_eq!(parse(args).unwrap().stray.as_deref(), stray, "{args:?}");
        }
    }

    /// The expected texts were recorded from etcd 3.7.1.
    #[test]
    fn mistakes() {
        for (args, text) in [
            (&["--bogus"][..], "flag provided but not defined: -bogus"),
            (&["--name"], "flag needs an argument: -name"),
            (&["--client-cert-auth=x"], r#"invalid boolean value "x" for -client-cert-auth: parse error"#),
            (&["--max-wals", "-3"], r#"invalid value "-3" for flag -max-wals: parse error"#),
            (&["-=x"], "bad flag syntax: -=x"),
            (&["---x"], "bad flag syntax: ---x"),
            (
                &["--initial-cluster-state=foo"],
                r#"invalid value "foo" for flag -initial-cluster-state: invalid value"#,
            ),
            (
                &["--v2-deprecation=foo"],
                r#"invalid value "foo" for flag -v2-deprecation: invalid value "foo""#,
            ),
            (&["--force=x", "--bogus"], "flag provided but not defined: -bogus"),
            (
                &["--enable-v2"],
                "flag provided but not defined: -enable-v2\n--enable-v2 was removed: the v2 API is gone",
            ),
        ] {
            assert_eq!(parse(args).unwrap_err(), Stop::Mistake(text.into()), "{args:?}");
        }
        for args in [&["-h"][..], &["--help"], &["--name=x", "-help=y", "--bogus"]] {
            assert_eq!(parse(args).unwrap_err(), Stop::Help, "{args:?}");
        }
    }
}
