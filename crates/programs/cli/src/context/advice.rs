//! Advice that the user pastes must reach the cluster that it is about, and not the current context.

use client::Reason;
use cmdline::typed;

use super::{CONNECTION, Context};
use crate::{fail::Failed, flag, output};

/// The commands in advice that ask a cluster.
const CONNECTING: [&str; 20] = [
    "backup",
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

impl Context {
    /// A command of ours for the user to paste, with the typed flags that lead it to the same cluster. Passwords are left out.
    pub(crate) fn suggest(&self, command: &str) -> String {
        let names = [flag::CONTEXT.0, flag::PASSWORD_FILE.0].into_iter().chain(CONNECTION);
        let typed =
            names.filter(|name| self.is_typed(typed::Text(name))).filter_map(|name| self.flags.find(name));
        let word = |entry: &cmdline::Entry| {
            // etcdctl needs the ports.
            let all: Vec<_> = client::endpoint_entries(&entry.given)
                .iter()
                .map(|one| client::with_usual_port(one))
                .collect();
            let all = all.join(",");
            let last = entry.given.last().map_or("", String::as_str);
            let value = match entry.flag.name {
                "endpoints" => &all,
                "user" => last.split(':').next().unwrap_or_default(),
                _ => last,
            };
            format!(" --{}={}", entry.flag.name, output::quoted(value))
        };
        let (program, rest) = command.split_once(' ').unwrap_or((command, ""));
        format!("{program}{} {rest}", typed.map(word).collect::<String>())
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
            if begins && CONNECTING.contains(&name) && !command.contains("--endpoints") {
                before + &self.program_for(name) + rest
            } else {
                before + PROGRAM + rest
            }
        })
    }

    /// etcdctl lacks two of our flags, but takes their variables.
    fn program_for(&self, command: &str) -> String {
        let mut rest = self.clone();
        let mut variables = String::new();
        for name in [flag::CERTS_DIR, flag::PASSWORD_FILE]
            .into_iter()
            .filter(|name| command == "etcdctl" && self.is_typed(*name))
        {
            variables += &format!(
                "{}={} ",
                cmdline::variable_name("MAINSTAY", name.0),
                output::quoted(self.flags.get(name))
            );
            rest.flags.reset(name.0);
        }
        variables + &rest.suggest("mainstay")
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
