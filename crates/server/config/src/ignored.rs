//! Finds settings for encryption, TLS, backups and the rollback that were given and have no effect. etcd's rules ignore
//! them with at most a line in the log, but here the price is plaintext, no backup, or an etcd that no longer starts.
//! What [`crate::protection`] refuses never gets here.

use std::collections::BTreeSet;

use serde_json::Value;
use usertext::spelling;

use crate::{
    flag::variable,
    notice::Notice,
    settings::{Ignored, Settings, Tls},
    table,
    url::Url,
};

/// Whether a flag, or a key of the configuration file, is about encryption, TLS, backups or the rollback.
fn protects(name: &str) -> bool {
    const BEGINNINGS: [&str; 4] = ["encryption-", "backup-", "client-transport-", "peer-transport-"];
    const ENDINGS: [&str; 6] =
        ["certs-dir", "cert-file", "key-file", "ca-file", "crl-file", "client-cert-auth"];
    let is_of_discovery = name.starts_with("discovery-");
    name == "emulate-version"
        || BEGINNINGS.iter().any(|part| name.starts_with(part))
        || ENDINGS.iter().any(|part| name.ends_with(part)) && !is_of_discovery
}

/// `flags` are those on the command line. `notices` are those of reading the configuration.
pub(crate) fn find(
    settings: &Settings,
    has_file: bool,
    flags: &BTreeSet<&'static str>,
    variables: &[(String, String)],
    notices: &[Notice],
) -> Vec<Ignored> {
    let mut found = Vec::new();
    for name in table::settings().map(|flag| flag.name).filter(|name| has_file && protects(name)) {
        let given = match usertext::value_of(variables, &variable(name)) {
            _ if flags.contains(name) => format!("--{name}"),
            Some(_) => variable(name),
            None => continue,
        };
        if !settings.is_given(name) {
            found.push(Ignored {
                what: format!("{given} is ignored, because the member has a configuration file"),
                next: "move the setting into the file of `--config-file`, and restart the member".into(),
            });
        }
    }
    found.extend(misspelled_variables(settings, variables));
    found.extend(with_prefix_of_commands(settings, variables));
    found.extend(notices.iter().filter_map(misspelled_key));
    let listeners = &settings.listeners;
    let for_clients: Vec<Url> = [&listeners.client[..], &listeners.client_http].concat();
    found.extend(unused_tls(&settings.client_tls, &for_clients, "--cert-file", "--listen-client-urls"));
    found.extend(unused_tls(&settings.peer_tls, &listeners.peer, "--peer-cert-file", "--listen-peer-urls"));
    found
}

fn misspelled(given: &str, meant: &str) -> Ignored {
    Ignored {
        what: format!("{given} is ignored, because no setting has this name"),
        next: format!("rename {given} to {meant}, and restart the member"),
    }
}

/// Other variables that begin with `ETCD_` belong to start scripts, or to the services of Kubernetes.
fn misspelled_variables(settings: &Settings, variables: &[(String, String)]) -> Vec<Ignored> {
    let known: BTreeSet<String> = table::names().into_iter().map(variable).collect();
    let missing = table::settings().filter(|flag| protects(flag.name) && !settings.is_given(flag.name));
    let missing: Vec<String> = missing.map(|flag| variable(flag.name)).collect();
    let unknown = variables.iter().filter(|(name, value)| !known.contains(name) && !value.is_empty());
    let found = unknown.filter_map(|(name, _)| {
        let meant = spelling::nearest(name, missing.iter().map(String::as_str))?;
        Some(misspelled(name, meant))
    });
    found.collect()
}

/// Commands take variables that begin with `MAINSTAY_`, and members do not. Those for TLS may well be meant for commands.
fn with_prefix_of_commands(settings: &Settings, variables: &[(String, String)]) -> Vec<Ignored> {
    let missing =
        table::settings().filter(|flag| flag.name.starts_with("backup-") && !settings.is_given(flag.name));
    let found = missing.filter_map(|flag| {
        let given = cmdline::variable_name("MAINSTAY", flag.name);
        usertext::value_of(variables, &given).map(|_| misspelled(&given, &variable(flag.name)))
    });
    found.collect()
}

fn misspelled_key(notice: &Notice) -> Option<Ignored> {
    let field = |wanted| {
        let (_, value) = notice.fields.iter().find(|(name, _)| *name == wanted)?;
        Value::as_str(value)
    };
    let meant = field("did-you-mean").filter(|key| protects(key))?;
    Some(misspelled(field("key")?, meant))
}

fn unused_tls(tls: &Tls, urls: &[Url], flag: &str, listen_flag: &str) -> Option<Ignored> {
    let is_plain = urls.iter().all(|url| !url.scheme().is_tls());
    let is_reachable = urls.iter().any(|url| url.scheme() == crate::Scheme::Http && !url.is_local());
    (!tls.is_empty() && is_plain && is_reachable).then(|| Ignored {
        what: format!("{flag} is ignored, because no URL of {listen_flag} has TLS"),
        next: format!(
            "use https:// in `{listen_flag}` and in the URLs that the member advertises, or remove `{flag}`"
        ),
    })
}

#[cfg(test)]
mod tests {
    use crate::{Command, Sources, load};

    /// `line` has variables and flags. The configuration file has the text `file`.
    fn ignored(line: &str, file: &str) -> Vec<String> {
        let (flags, variables): (Vec<&str>, Vec<&str>) =
            line.split(' ').partition(|word| word.starts_with('-'));
        let args: Vec<String> = ["etcd"].iter().chain(&flags).map(|word| (*word).to_owned()).collect();
        let pairs = variables.iter().filter_map(|word| word.split_once('='));
        let variables: Vec<_> = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let read = |_: &std::path::Path| Ok(file.as_bytes().to_vec());
        let sources =
            Sources { args: &args, variables: &variables, read: &read, default_host: &|| Err(String::new()) };
        let Ok(Command::Start(settings)) = load(&sources) else { panic!("{line} does not start") };
        settings.ignored.iter().map(|one| one.what.split(' ').next().unwrap().to_owned()).collect()
    }

    #[test]
    fn only_settings_that_would_protect_something_are_found() {
        let tls = "--cert-file=c --key-file=k --advertise-client-urls=http://a:1 --listen-client-urls";
        let cases: [(&str, &str, &[&str]); _] = [
            ("MAINSTAY_BACKUP_TO=/b MAINSTAY_CERTS_DIR=c", "", &["MAINSTAY_BACKUP_TO"]),
            ("--config-file=f ETCD_CERT_FILE=c ETCD_NAME=a", "", &["ETCD_CERT_FILE"]),
            ("--config-file=f --backup-to=/b --name=a", "", &["--backup-to"]),
            ("--config-file=f --backup-to=/b ETCD_CERT_FILE=", "backup-to: /b", &[]),
            ("--config-file=f", "bakup-to: /b\nnme: a", &["bakup-to"]),
            ("ETCD_BACKUPTO=/b ETCD_NAM=a ETCD_BACKUP_SERVICE_HOST=h", "", &["ETCD_BACKUPTO"]),
            ("ETCD_BACKUP_TO=/b ETCD_BACKUP_T0=/b", "", &[]),
            ("ETCD_BACKUP_TO=/b", "", &[]),
            ("--config-file=f ETCD_EMULATE_VERSION=3.6", "", &["ETCD_EMULATE_VERSION"]),
            ("--config-file=f ETCD_EMULATE_VERSION=3.6", "emulate-version: '3.6'", &[]),
            ("--config-file=f", "emulate_version: '3.6'", &["emulate_version"]),
            ("ETCD_EMULATED_VERSION=3.6", "", &["ETCD_EMULATED_VERSION"]),
            ("ETCD_VERSION=3.6 ETCD_UNSUPPORTED_ARCH=arm64", "", &[]),
            (&format!("{tls}=http://0.0.0.0:1"), "", &["--cert-file"]),
            (&format!("{tls}=http://127.0.0.1:1"), "", &[]),
            (&format!("{tls}=http://0.0.0.0:1,https://0.0.0.0:2"), "", &[]),
        ];
        for (line, file, expected) in cases {
            assert_eq!(ignored(line, file), expected, "{line}");
        }
    }
}
