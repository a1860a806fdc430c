//! Advice that the user pastes must reach the cluster that it is about, whatever the shell's defaults are by then.

use advice::{Advice, Cluster, Command, advice};
use client::Reason;
use cmdline::{Flags, Kind, value_of, variable_name};
use doctor::Finding;

use super::{
    CONNECTION, Context,
    choice::{Choice, flags_of},
};
use crate::{clusters::Entry, fail::Failed, flag, output};

/// What leads another command to the cluster of this one. Passwords are left out.
pub(super) fn cluster_of(
    path: &[&str],
    flags: &Flags,
    choice: &Choice,
    untyped: &[&str],
    variables: &[(String, String)],
) -> Cluster {
    let mut cluster = Cluster::default();
    if let Choice::Context(entry) = choice {
        cluster = cluster.with_flag(flag::CONTEXT.0, &entry.name);
    }
    let given = [flag::PASSWORD_FILE.0].into_iter().chain(CONNECTION).filter_map(|name| flags.find(name));
    for entry in given.filter(|entry| entry.changed) {
        let (name, last) = (entry.flag.name, entry.given.last().map_or("", String::as_str));
        let is_typed = !untyped.contains(&name);
        let value = match name {
            _ if !is_typed && matches!(choice, Choice::Context(_)) => continue,
            "endpoints" => &with_ports(&entry.given.join(",")),
            // The flag would hide the variable's password.
            "user" if !is_typed && last.contains(':') => continue,
            "user" => last.split(':').next().unwrap_or_default(),
            _ => last,
        };
        cluster = with_setting(cluster, name, value, variables);
    }
    if path.first() == Some(&"cert") && flags.changed(flag::DIR) {
        cluster = cluster.with_authority(flags.get(flag::DIR));
    }
    cluster
}

/// The same for a cluster in a list, by its name if it `is_context`.
pub(crate) fn cluster_of_entry(entry: &Entry, is_context: bool) -> Cluster {
    if is_context {
        return Cluster::default().with_flag(flag::CONTEXT.0, &entry.name);
    }
    let settings = flags_of(entry).into_iter().filter(|(name, _)| *name != flag::HTTP_ENDPOINTS.0);
    settings.fold(Cluster::default(), |cluster, (name, value)| with_setting(cluster, name, &value, &[]))
}

fn with_setting(
    cluster: Cluster,
    name: &'static str,
    value: &str,
    variables: &[(String, String)],
) -> Cluster {
    let of_etcdctl = variable_name("ETCDCTL", name);
    if [flag::CERTS_DIR.0, flag::PASSWORD_FILE.0].contains(&name) {
        cluster.with_flag_or_variable(name, variable_name("MAINSTAY", name), value)
    } else if value_of(variables, &of_etcdctl).is_some() {
        cluster.with_flag_or_variable(name, of_etcdctl, value)
    } else {
        cluster.with_flag(name, value)
    }
}

impl Context {
    /// The text of a command or an advice, for this cluster.
    pub(crate) fn suggest(&self, advice: impl Into<Advice>) -> String {
        advice.into().render(&self.cluster)
    }

    /// The command `name` as it was typed, without secrets. The flags in `changes` get these values; one that takes none, "true".
    pub(crate) fn retyped(&self, name: &str, changes: &[(&str, &str)]) -> String {
        let mut line = name.to_owned();
        for entry in self.flags.iter() {
            let name = entry.flag.name;
            let values = match changes.iter().find(|(changed, _)| *changed == name) {
                Some((_, value)) => vec![*value],
                None if self.from_variables.contains(&name) || name == flag::PASSWORD.0 => continue,
                None => entry.given.iter().map(String::as_str).collect(),
            };
            line.extend(values.into_iter().map(|value| match name {
                _ if entry.flag.kind == Kind::Bool && value == "true" => format!(" --{name}"),
                "user" => format!(" --user={}", output::quoted(value.split(':').next().unwrap_or_default())),
                "encryption-key-command" => format!(" --{name}=COMMAND"),
                _ => format!(" --{name}={}", output::quoted(value)),
            }));
        }
        line.extend(self.args.iter().any(|arg| arg.starts_with('-')).then_some(" --"));
        line.extend(self.args.iter().map(|arg| format!(" {}", output::quoted(arg))));
        // What was not typed stays as it is: a restore takes `--certs-dir` as a flag for something else than as a variable.
        Command::new(line).render(&Cluster::default())
    }

    /// Writes a note or a warning with commands in it to standard error.
    pub(crate) fn tell(&self, advice: Advice) {
        output::eprint_text(&self.suggest(advice));
    }

    /// A finding for JSON. Without contexts, the program that runs a cure supplies the connection itself.
    pub(crate) fn addressed(&self, finding: Finding) -> Finding {
        let finding = finding.advising_for(&self.cluster);
        if self.contexts.existing().is_some() { finding.curing(&self.cluster) } else { finding }
    }

    /// Whether the command is `get` or `history`, without `--from`.
    fn can_read_backup_alone(&self) -> bool {
        self.flags.optional(flag::KEYS_ONLY).is_some() && self.flags.optional(flag::FROM) == Some("")
    }

    /// An error that names the context where it matters, with a remedy that works beside one.
    pub(crate) fn explain(&self, mut failed: Failed) -> Failed {
        if let Some(node) = self.unused_node.as_ref().filter(|_| failed.unanswered) {
            failed.next = advice!("for the cluster of this control-plane node, {}", node.context_add());
        }
        let Some(entry) = self.named() else { return failed };
        let needs_login = matches!(failed.reason, Some(Reason::NoUser | Reason::AuthenticationFailed));
        if needs_login {
            failed.next = "add the context again with --overwrite, --user and --password-file; beside a context, variables for users are ignored".into();
        } else if failed.unanswered
            && let Some(location) = entry.backup.as_ref().filter(|_| self.can_read_backup_alone())
        {
            failed.next = advice!(
                "--from {} reads the backup without the cluster; or {}",
                output::quoted(location),
                &failed.next
            );
        }
        if needs_login || failed.unanswered {
            failed.what.insert_str(0, &self.header());
        }
        failed
    }
}

/// Our commands accept hosts without a port in a list of endpoints, and etcdctl does not.
pub(crate) fn with_ports(list: &str) -> String {
    let entries = client::endpoint_entries(&Vec::from_iter(list.split(',').map(str::to_owned)));
    entries.iter().map(|entry| client::with_usual_port(entry)).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use advice::mainstay;

    use super::*;

    #[test]
    fn each_host_of_a_list_gets_the_port() {
        assert_eq!(with_ports("db1, db2:7,https://db3:8,db4"), "db1:2379,db2:7,https://db3:8,db4:2379");
        assert_eq!(with_ports("[db1,db2]"), "db1:2379,db2:2379");
    }

    #[test]
    fn advice_names_the_cluster_however_it_was_chosen() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("contexts.yaml");
        let list = "current: prod\nclusters:\n- {name: prod, endpoints: p}\n- {name: stage, endpoints: s}\n";
        std::fs::write(&file, list).unwrap();
        for (line, expected) in [
            ("status", "mainstay --context=prod"),
            ("status --context stage", "mainstay --context=stage"),
            ("MAINSTAY_CONTEXT=stage status", "mainstay --context=stage"),
            ("status --endpoints a --user ann:secret", "mainstay --endpoints=a:2379 --user=ann"),
            ("MAINSTAY_ENDPOINTS=a MAINSTAY_USER=ann:secret status", "mainstay --endpoints=a:2379"),
            ("ETCDCTL_ENDPOINTS=a status", "ETCDCTL_ENDPOINTS=a:2379 mainstay"),
            ("status --endpoints a --certs-dir c", "MAINSTAY_CERTS_DIR=c mainstay --endpoints=a:2379"),
        ] {
            let pair =
                |word: &str| word.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
            let mut variables: Vec<_> = line.split(' ').filter_map(pair).collect();
            variables.push(("MAINSTAY_CONTEXT_FILE".into(), file.display().to_string()));
            let words: Vec<_> =
                line.split(' ').filter(|word| !word.contains('=')).map(str::to_owned).collect();
            let context = Context::new(crate::parse(&words).unwrap(), variables).unwrap();
            assert_eq!(
                context.suggest(mainstay!("etcdctl del k")),
                format!("{expected} etcdctl del k"),
                "{line}"
            );
        }
    }
}
