//! The command's own flags. All others are the server's.

use std::{
    path::{self, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use cmdline::{
    Flags, Kind,
    typed::{Bool, List, Period, Size, Text},
};
use config::{LogOutput, Rotation, Settings};

use super::record::Access;

/// The shortest interval between two comparisons.
const INTERVAL_MIN: Duration = Duration::from_millis(100);

/// Splits the words after the command's name into its own and the server's.
pub fn split(words: &[String]) -> (Vec<String>, Vec<String>) {
    let (mut own, mut server) = (Vec::new(), Vec::new());
    let mut words = words.iter().cloned();
    while let Some(word) = words.next() {
        let name = match word.split('=').next().unwrap_or_default() {
            "-o" => "output",
            "-y" => "yes",
            name => name.strip_prefix("--").unwrap_or_default(),
        };
        match cli::TRIAL_FLAGS.iter().find(|flag| flag.name == name) {
            Some(flag) if flag.kind != Kind::Bool && !word.contains('=') => {
                own.extend([word].into_iter().chain(words.next()));
            }
            // The command's parser also explains a word that is neither a flag nor a value.
            None if word != "-h" && word != "--help" && (word.starts_with('-') || !server.is_empty()) => {
                server.push(word);
            }
            Some(_) | None => own.push(word),
        }
    }
    (own, server)
}

pub(super) struct Options {
    pub(super) data_dir: PathBuf,
    pub(super) login: Option<(String, String)>,
    pub(super) compare_every: Duration,
    /// The size of the largest database that a voter is asked to read.
    pub(super) scan_bytes_max: u64,
    pub(super) duration: Option<Duration>,
    pub(super) is_dry_run: bool,
    pub(super) asks: bool,
    pub(super) is_json: bool,
    given: Access,
}

impl Options {
    /// For the command and its subcommands, which lack some of the flags.
    pub(super) fn of(flags: &Flags) -> Result<Options> {
        let text = |name| flags.optional(Text(name)).filter(|text| !text.is_empty()).map(str::to_owned);
        let is_on = |name| flags.optional(Bool(name)).unwrap_or(false);
        let time = |name| golang::duration::wait(flags.optional(Period(name)).unwrap_or(0));
        let or_variable = |name| {
            let variable = |prefix| std::env::var(cmdline::variable_name(prefix, name)).ok();
            let mut variables = ["MAINSTAY", "ETCDCTL"].into_iter().filter_map(variable);
            text(name).or_else(|| variables.find(|value| !value.is_empty()))
        };
        let login = |user: String| match user.split_once(':') {
            Some((name, password)) => Ok((name.to_owned(), password.to_owned())),
            None => or_variable("password")
                .map(|password| (user.clone(), password))
                .context("the password is missing: set MAINSTAY_PASSWORD, or write --user NAME:PASSWORD"),
        };
        let output = text("output");
        ensure!(matches!(output.as_deref(), None | Some("json")), "--output has only the format json");
        let [ca, cert, key] = ["cacert", "cert", "key"].map(|name| or_variable(name).map(PathBuf::from));
        ensure!(cert.is_some() == key.is_some(), "--cert and --key must be given together");
        let joined = client::endpoint_entries(flags.optional(List("join")).unwrap_or_default());
        let endpoints = joined.iter().map(|address| client::with_usual_port(address)).collect();
        Ok(Options {
            data_dir: path::absolute(text("data-dir").unwrap_or_default())?,
            login: or_variable("user").filter(|_| flags.find("user").is_some()).map(login).transpose()?,
            compare_every: time("compare-every").max(INTERVAL_MIN),
            scan_bytes_max: flags.optional(Size("scan-up-to")).unwrap_or(0).try_into().unwrap_or(0),
            duration: Some(time("for")).filter(|time| !time.is_zero()),
            is_dry_run: is_on("dry-run"),
            asks: !is_on("yes"),
            is_json: output.is_some(),
            given: Access { endpoints, ca, cert, key, skip_verify: false },
        })
    }

    /// How to call the cluster. `usual` has the files that no flag of the command names.
    pub(super) fn access(&self, usual: client::Tls) -> Result<Access> {
        let file = |given: &Option<PathBuf>, usual| given.clone().or(usual).map(path::absolute).transpose();
        Ok(Access {
            endpoints: self.given.endpoints.clone(),
            ca: file(&self.given.ca, usual.ca)?,
            cert: file(&self.given.cert, usual.cert)?,
            key: file(&self.given.key, usual.key)?,
            skip_verify: usual.skip_verify,
        })
    }

    /// Turns a server's settings into the trial's. It writes no file outside of its directory.
    pub(super) fn apply(&self, settings: &mut Settings) {
        mainstay_server::program::trial::restrain(settings);
        settings.member.data_dir.clone_from(&self.data_dir);
        let keeps_streams = settings.is_given("log-outputs");
        let log = &mut settings.log;
        log.outputs.retain(|output| keeps_streams && !matches!(output, LogOutput::File(_)));
        log.outputs.push(LogOutput::File(self.data_dir.join("trial.log").display().to_string()));
        log.rotation = Some(Rotation {
            megabytes_max: 16,
            days_max: 0,
            backups_max: 1,
            local_time: false,
            compress: false,
        });
    }
}
