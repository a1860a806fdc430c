//! Advice that the user pastes must reach the cluster that it is about, and not the current context.

use client::Reason;
use cmdline::typed;
use doctor::{Action, Finding};

use super::{CONNECTION, Context};
use crate::{fail::Failed, flag, output};

/// The commands in advice that ask a cluster.
const CONNECTING: [&str; 21] = [
    "backup",
    "cert",
    "compact",
    "debug",
    "del",
    "doctor",
    "du",
    "encryption",
    "etcdctl",
    "get",
    "health",
    "history",
    "kv",
    "lease",
    "member",
    "put",
    "quota",
    "recover",
    "status",
    "top",
    "undo",
];

/// How a value is written as part of an argument.
type Quote = fn(&str) -> String;

impl Context {
    /// A command of ours for the user to paste, with the typed flags that lead it to the same cluster. Passwords are left out.
    pub(crate) fn suggest(&self, command: &str) -> String {
        let (program, rest) = command.split_once(' ').unwrap_or((command, ""));
        [vec![program.into()], self.connection_flags(output::quoted), vec![rest.into()]].concat().join(" ")
    }

    fn connection_flags(&self, quote: Quote) -> Vec<String> {
        let names = [flag::CONTEXT.0, flag::PASSWORD_FILE.0].into_iter().chain(CONNECTION);
        let typed =
            names.filter(|name| self.is_typed(typed::Text(name))).filter_map(|name| self.flags.find(name));
        let word = |entry: &cmdline::Entry| {
            let last = entry.given.last().map_or("", String::as_str);
            let value = match entry.flag.name {
                "endpoints" => &with_ports(&entry.given.join(",")),
                "user" => last.split(':').next().unwrap_or_default(),
                _ => last,
            };
            format!("--{}={}", entry.flag.name, quote(value))
        };
        typed.map(word).collect()
    }

    /// Gives those flags to the commands in the advice and in the cure of a finding, unless they have them.
    pub(crate) fn address(&self, finding: &mut Finding) {
        finding.next = self.advice(&finding.next);
        if self.contexts.existing().is_none() {
            return;
        }
        for step in finding.cure.iter_mut().filter(|step| step.action == Action::Run) {
            let Some(command) = step.args.get(1).filter(|name| CONNECTING.contains(&name.as_str())) else {
                continue;
            };
            let mut program = self.program_for(command, str::to_owned);
            // Steps run without a shell, which would set the variables.
            if program[0] != "mainstay" {
                program.insert(0, "env".into());
            }
            step.args.splice(..1, program);
        }
    }

    /// A text in which our commands have those flags. For users without contexts it stays as it is.
    pub(crate) fn advice(&self, text: &str) -> String {
        const PROGRAM: &str = "mainstay ";
        if self.contexts.existing().is_none() {
            return text.to_owned();
        }
        let mut parts = text.split(PROGRAM);
        let first = parts.next().unwrap_or_default().to_owned();
        parts.fold(first, |before, rest| {
            let command = rest.split(['`', ';', '\n']).next().unwrap_or_default();
            let name = command.split([' ', ',']).next().unwrap_or_default();
            let begins =
                before.is_empty() || ["`", ": ", "  ", "or ", "; "].iter().any(|end| before.ends_with(end));
            let has_own_target = command.contains("--endpoints") || command.starts_with("cert init");
            if begins && CONNECTING.contains(&name) && !has_own_target {
                before + &self.program_for(name, output::quoted).join(" ") + " " + rest
            } else {
                before + PROGRAM + rest
            }
        })
    }

    /// etcdctl lacks two of our flags, but takes their variables.
    fn program_for(&self, command: &str, quote: Quote) -> Vec<String> {
        let mut rest = self.clone();
        let mut variables = Vec::new();
        for name in [flag::CERTS_DIR, flag::PASSWORD_FILE]
            .into_iter()
            .filter(|name| command == "etcdctl" && self.is_typed(*name))
        {
            variables.push(format!(
                "{}={}",
                cmdline::variable_name("MAINSTAY", name.0),
                quote(self.flags.get(name))
            ));
            rest.flags.reset(name.0);
        }
        [variables, vec!["mainstay".into()], rest.connection_flags(quote)].concat()
    }

    /// Whether the command is `get` or `history`, without `--from`.
    fn can_read_backup_alone(&self) -> bool {
        self.flags.optional(flag::KEYS_ONLY).is_some() && self.flags.optional(flag::FROM) == Some("")
    }

    /// An error that names the context where it matters, with a remedy that works beside one.
    pub(crate) fn explain(&self, mut failed: Failed) -> Failed {
        failed.next = self.advice(&failed.next);
        let Some(entry) = self.named() else { return failed };
        let needs_login = matches!(failed.reason, Some(Reason::NoUser | Reason::AuthenticationFailed));
        if needs_login {
            failed.next = "add the context again with --overwrite, --user and --password-file; beside a context, variables for users are ignored".into();
        } else if failed.unanswered
            && let Some(location) = entry.backup.as_ref().filter(|_| self.can_read_backup_alone())
        {
            failed.next = format!(
                "--from {} reads the backup without the cluster; or {}",
                output::quoted(location),
                failed.next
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
    use super::*;

    #[test]
    fn each_host_of_a_list_gets_the_port() {
        assert_eq!(with_ports("db1, db2:7,https://db3:8,db4"), "db1:2379,db2:7,https://db3:8,db4:2379");
        assert_eq!(with_ports("[db1,db2]"), "db1:2379,db2:2379");
    }
}
