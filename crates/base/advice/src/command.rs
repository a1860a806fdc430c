//! A suggested command, and the cluster that it is about.

use cmdline::words;
use serde::{Deserialize, Deserializer, Serialize};
use usertext::escape::shell_word;

/// The commands that never connect to the user's cluster. All others get its flags.
const LOCAL: [&str; 18] = [
    "apiserver",
    "backup new-key",
    "bbolt",
    "bench disk",
    "cert init",
    "context",
    "demo",
    "encryption disable",
    "encryption enable",
    "encryption new-key",
    "etcdutl",
    "fleet",
    "help",
    "migrate",
    "repair",
    "server",
    "trial",
    "version",
];

/// A command of `mainstay` for the user to run. [`mainstay!`](crate::mainstay) makes one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Command {
    #[serde(deserialize_with = "printable")]
    line: String,
}

/// Reads a text that comes from a server, and may contain control characters.
///
/// # Errors
/// If the value is no string.
pub fn printable<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    Ok(usertext::escape::controls(String::deserialize(from)?.replace('\n', " ")))
}

impl Command {
    /// `line` is what follows `mainstay`, quoted for a shell.
    pub fn new(line: String) -> Command {
        Command { line }
    }

    /// Whether it connects to a cluster, or reads its backup or its directory of certificates.
    pub fn needs_cluster(&self) -> bool {
        !LOCAL.iter().any(|name| self.is(name)) && !self.line.ends_with(" --help")
    }

    fn is(&self, name: &str) -> bool {
        self.line.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    }

    /// The line for a shell.
    pub fn render(&self, cluster: &Cluster) -> String {
        let quote = |value: &str| shell_word(&words::to_bytes(value)).into_owned();
        let mut words = self.program(cluster, quote);
        words.extend(Some(self.line.clone()).filter(|line| !line.is_empty()));
        if let Some(dir) =
            cluster.authority.as_ref().filter(|_| self.is("cert") && !self.line.ends_with(" --help"))
        {
            words.push(format!("--dir {}", quote(dir)));
        }
        words.join(" ")
    }

    /// The arguments before the command's own, for a program that runs it without a shell.
    pub fn launcher(&self, cluster: &Cluster) -> Vec<String> {
        let mut words = self.program(cluster, str::to_owned);
        if words.first().is_some_and(|first| first != PROGRAM) {
            words.insert(0, "env".into());
        }
        words
    }

    fn program(&self, cluster: &Cluster, quote: impl Fn(&str) -> String) -> Vec<String> {
        let mut variables = Vec::new();
        let mut flags = vec![PROGRAM.to_owned()];
        for setting in cluster.settings.iter().filter(|_| self.needs_cluster()) {
            match setting.etcdctl_variable.as_ref().filter(|_| self.is("etcdctl")) {
                Some(variable) => variables.push(format!("{variable}={}", quote(&setting.value))),
                None => flags.push(format!("--{}={}", setting.flag, quote(&setting.value))),
            }
        }
        [variables, flags].concat()
    }
}

const PROGRAM: &str = "mainstay";

/// What leads a command to one cluster. The default adds nothing: it is for a log, and for a user who has chosen nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cluster {
    settings: Vec<Setting>,
    authority: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Setting {
    flag: &'static str,
    value: String,
    etcdctl_variable: Option<String>,
}

impl Cluster {
    /// Adds a flag of the connection, such as `context` or `endpoints`. The value must not be a secret.
    #[must_use]
    pub fn with_flag(mut self, flag: &'static str, value: &str) -> Cluster {
        self.settings.push(Setting { flag, value: value.to_owned(), etcdctl_variable: None });
        self
    }

    /// The same, but `mainstay etcdctl` gets the value in `variable`. It lacks some of our flags, and refuses a flag beside its
    /// own variable.
    #[must_use]
    pub fn with_flag_or_variable(mut self, flag: &'static str, variable: String, value: &str) -> Cluster {
        self.settings.push(Setting { flag, value: value.to_owned(), etcdctl_variable: Some(variable) });
        self
    }

    /// Sets the directory on which `mainstay cert` works.
    #[must_use]
    pub fn with_authority(self, dir: &str) -> Cluster {
        Cluster { authority: Some(dir.to_owned()), ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mainstay;

    #[test]
    fn each_command_gets_what_its_program_takes() {
        let cluster = Cluster::default()
            .with_flag("endpoints", "a:1")
            .with_flag_or_variable("certs-dir", "MAINSTAY_CERTS_DIR".into(), "my certs")
            .with_authority("ca");
        for (command, expected) in [
            (mainstay!("del -- -k"), "mainstay --endpoints=a:1 --certs-dir='my certs' del -- -k"),
            (mainstay!("cert sync"), "mainstay --endpoints=a:1 --certs-dir='my certs' cert sync --dir ca"),
            (
                mainstay!("etcdctl alarm list"),
                "MAINSTAY_CERTS_DIR='my certs' mainstay --endpoints=a:1 etcdctl alarm list",
            ),
            (mainstay!("server --join a"), "mainstay server --join a"),
            (mainstay!("cert init"), "mainstay cert init --dir ca"),
            (mainstay!("cert --help"), "mainstay cert --help"),
        ] {
            assert_eq!(command.render(&cluster), expected);
        }
        assert_eq!(
            mainstay!("etcdctl alarm list").launcher(&cluster),
            ["env", "MAINSTAY_CERTS_DIR=my certs", "mainstay", "--endpoints=a:1"]
        );
    }
}
