//! `mainstay apiserver --from`: serves the Kubernetes API of an earlier moment, read-only. There is no store: the keys
//! of that moment are in memory, so no lease can expire, and no file has them.

use std::{
    io::{self, Write},
    path::PathBuf,
};

use anyhow::{Context, Result, bail, ensure};
use apiserver::{Command, Frozen, Program, Settings, StartError};
use backup::past::Loaded;
use cli::flag;
use cmdline::{Flag, Flags, Kind};
use mainstay_client::{Entry, LeaseId, Revision};
use mainstay_server::program::{memory_limit, new_dir};
use proto::mvccpb::KeyValue;
use usertext::escape::{shell_path, shell_word};

use crate::{memory, server::use_all_files, signals::StopSignal};

/// The flags that choose the state.
const FLAGS: [Flag; 7] = [
    flag::CONTEXT.help("without --from, read the backup of this context's cluster"),
    flag::FROM.help("serve the cluster as it was, read-only, from this backup or snapshot file"),
    flag::AT.help("the time, such as 2026-12-21T04:05:06Z or \"10m ago\"; the newest state by default"),
    flag::REVISION.help("the revision, instead of a time"),
    flag::LINEAGE.help("use this lineage of the backup only"),
    flag::KEY_FILE.help("file with the private key, if the backup is encrypted"),
    flag::INSTANCE_CREDENTIALS
        .help("if the bucket has no other credentials, get them from this instance's metadata service"),
];
/// The flags of the server that can be used with `--from`. Others would let more users in, or name servers to call.
const SERVER_FLAGS: [&str; 4] =
    ["write-kubeconfig", "secure-port", "encryption-provider-config", "etcd-prefix"];

/// The command line of a server for an earlier moment.
#[derive(Debug)]
pub struct Request {
    /// The flags that choose the state, for `cli::load_past`.
    pub flags: Flags,
    settings: Settings,
}

/// The part of the help that describes this use.
pub fn help() -> String {
    let lines: String =
        FLAGS.iter().map(|flag| format!("      --{:<28} {}\n", flag.name, flag.help)).collect();
    format!(
        "\nPoint-in-time reads:\n  mainstay apiserver --from BACKUP --at TIME --write-kubeconfig FILE\n\n{lines}\nOf the other flags, only \
         --{} can be used with --from.\n",
        SERVER_FLAGS.join(", --")
    )
}

/// Splits `--NAME=VALUE` or `--NAME`.
fn split(word: &str) -> Option<(&str, Option<&str>)> {
    let flag = word.strip_prefix("--")?;
    Some(flag.split_once('=').map_or((flag, None), |(name, value)| (name, Some(value))))
}

impl Request {
    /// Parses the words after `apiserver`. `None` if they are for an ordinary server, or ask for help.
    ///
    /// # Errors
    /// Describes what is wrong with them.
    pub fn parse(words: &[String]) -> Result<Option<Request>, String> {
        let own = |name: &str| FLAGS.iter().find(|flag| flag.name == name);
        let is_own = |word: &String| split(word).is_some_and(|(name, _)| own(name).is_some());
        if !words.iter().any(is_own) || words.iter().any(|word| word == "-h" || word == "--help") {
            return Ok(None);
        }
        let mut flags = Flags::of(&FLAGS);
        // The cluster's own server may have the usual port. The parser wants a store, which `serve` takes away again.
        let mut others = vec!["--secure-port=0".to_owned(), "--data-dir=.".to_owned()];
        let mut words = words.iter();
        while let Some(word) = words.next() {
            let is_known = |(name, _): &(&str, _)| own(name).is_some() || SERVER_FLAGS.contains(name);
            let (name, value) = split(word).filter(is_known).ok_or_else(|| {
                format!(
                    "{word:?} cannot be used with --from, which takes only --{}",
                    SERVER_FLAGS.join(", --")
                )
            })?;
            let value = match value {
                Some(value) => value,
                None if own(name).is_some_and(|flag| flag.kind == Kind::Bool) => "true",
                None => {
                    let next = words.next().ok_or_else(|| format!("flag needs an argument: --{name}"))?;
                    if let Some((other, _)) = split(next).filter(is_known) {
                        return Err(cmdline::followed_by_flag(name, other));
                    }
                    next
                }
            };
            match own(name) {
                Some(_) => flags.set_plainly(name, value)?,
                None => others.push(format!("--{name}={value}")),
            }
        }
        flags.check_values()?;
        Settings::check_values(&others)?;
        let settings = match Settings::parse(Program::Mainstay, &others)? {
            Command::Serve(settings) => settings,
            Command::Check(..) => {
                return Err("--check reads a running store: use it with --etcd-servers alone".to_owned());
            }
            Command::Help(_) | Command::Version => return Ok(None),
        };
        if settings.write_kubeconfig.is_none() {
            return Err(
                "--from needs --write-kubeconfig FILE: only the credentials in that file are accepted"
                    .to_owned(),
            );
        }
        Ok(Some(Request { flags, settings: *settings }))
    }

    /// The prefix of the keys that are served.
    pub fn prefix(&self) -> String {
        format!("{}/", self.settings.etcd_prefix)
    }

    /// Serves a state until a signal arrives.
    ///
    /// # Errors
    /// Fails if the state has no objects of Kubernetes, or if the server does not start.
    pub fn serve(self, loaded: Loaded) -> Result<()> {
        let Loaded { revision, time, pairs } = loaded;
        crate::demo::end_with_demo()?;
        let mut settings = self.settings;
        settings.select_release().map_err(anyhow::Error::msg)?;
        memory::use_small_pages();
        use_all_files();
        std::thread::spawn(apiserver::read_tables);
        ensure!(
            !pairs.is_empty(),
            "revision {revision} has no keys below {}/: give the --etcd-prefix of the cluster's API server",
            settings.etcd_prefix
        );
        settings.serve_past(Frozen::new(Revision(revision), pairs.into_iter().map(entry).collect()));
        let stop = StopSignal::catch()?;
        let keys = KeyDir(new_dir(&std::env::temp_dir(), "past")?);
        (settings.data_dir, settings.cert_dir) = (None, Some(keys.0.clone()));
        settings.memory_limit = memory_limit();
        let kubeconfig = settings.write_kubeconfig.clone().unwrap_or_default();
        let endpoints = settings.endpoints(&[]);
        let server = match apiserver::start(settings, endpoints, &|| stop.came().is_some()) {
            Err(StartError::Interrupted) => return Ok(()),
            started => started.context("cannot start the API server")?,
        };
        let time = time.map(|time| format!(", the newest at {time},")).unwrap_or_default();
        writeln!(
            io::stdout(),
            "the Kubernetes API of revision {revision}{time} is served read-only at {}",
            server.url()
        )?;
        let context = server.kubeconfig().filter(|written| written.is_shared);
        let context = context.map(|written| format!(" --context {}", shell_word(&written.context)));
        writeln!(
            io::stdout(),
            "{}try:  kubectl --kubeconfig {}{} get all --all-namespaces",
            super::context_line(&server, &kubeconfig),
            shell_path(&kubeconfig),
            context.unwrap_or_default()
        )?;
        stop.wait(|| server.has_ended());
        if server.has_ended() {
            bail!("the API server has lost a thread: the log says why");
        }
        server.stop();
        Ok(())
    }
}

fn entry(pair: KeyValue) -> Entry {
    Entry {
        key: pair.key.into(),
        value: pair.value.into(),
        create_revision: Revision(pair.create_revision),
        mod_revision: Revision(pair.mod_revision),
        version: pair.version,
        lease: (pair.lease != 0).then_some(LeaseId(pair.lease)),
    }
}

/// The directory with the server's own keys, which no other server accepts. It is removed when this is dropped.
struct KeyDir(PathBuf);

impl Drop for KeyDir {
    fn drop(&mut self) {
        // The keys are worthless once the server has stopped.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(words: &str) -> Result<Option<Request>, String> {
        Request::parse(&words.split(' ').map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn only_flags_that_keep_it_private_are_accepted() {
        let request =
            parse("--from b --instance-credentials --revision=7 --write-kubeconfig k").unwrap().unwrap();
        assert_eq!((request.flags.get(flag::REVISION), request.settings.port), (7, 0));
        assert!(request.settings.bind_address.is_loopback());
        assert!(parse("--data-dir d").unwrap().is_none() && parse("--from b --help").unwrap().is_none());
        for (words, part) in [
            ("--from b", "needs --write-kubeconfig"),
            ("--from b --write-kubeconfig k --bind-address 0.0.0.0", "cannot be used with --from"),
            ("--from b --write-kubeconfig k --token-auth-file=t", "cannot be used with --from"),
            ("--from b --write-kubeconfig k --revision x", "whole number"),
            ("--from", "needs an argument"),
            ("--from b --write-kubeconfig k --at=", "--at is empty"),
            ("--from= --write-kubeconfig k", "--from is empty"),
            ("--from b --write-kubeconfig=", "--write-kubeconfig is empty"),
            ("--from b --write-kubeconfig --at=now", "followed by --at"),
        ] {
            let error = parse(words).unwrap_err();
            assert!(error.contains(part), "{words}: {error}");
        }
    }
}
