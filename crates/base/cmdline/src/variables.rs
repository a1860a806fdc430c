//! Reads flags from environment variables.

use std::collections::BTreeSet;

use usertext::value_of;

use crate::Flags;

/// A message about variables for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// `NAME=VALUE` has the tool's prefix, but belongs to no flag.
    Unknown(String),
    /// The flag of this variable is also given on the command line. The tool must not run.
    Conflict(String),
}

/// The variable of a flag, such as `ETCDCTL_DIAL_TIMEOUT` for `dial-timeout`.
pub fn variable_name(prefix: &str, flag: &str) -> String {
    format!("{prefix}_{}", flag.to_uppercase().replace('-', "_"))
}

impl Flags {
    /// Sets inherited flags that were not given on the command line, from environment variables whose names
    /// start with `prefix` and an underscore. As in etcd, invalid values are ignored. `others` lists the known
    /// variables that are not flags, without the prefix. Returns messages in the order of the variables, up to the
    /// first conflict.
    pub fn set_from_variables(
        &mut self,
        prefix: &str,
        variables: &[(String, String)],
        others: &[&str],
    ) -> Vec<Notice> {
        let mut used: BTreeSet<String> = others.iter().map(|name| format!("{prefix}_{name}")).collect();
        let mut shadowed = BTreeSet::new();
        let names: Vec<_> = self
            .iter()
            .filter(|entry| entry.inherited)
            .map(|entry| (entry.flag.name, entry.changed))
            .collect();
        for (name, changed) in names {
            let variable = variable_name(prefix, name);
            if changed {
                shadowed.insert(variable);
                continue;
            }
            if let Some(value) = value_of(variables, &variable) {
                let _ = self.set(name, value);
                used.insert(variable);
            }
        }
        let mut notices = Vec::new();
        for (name, value) in variables {
            if used.contains(name) {
                continue;
            }
            if shadowed.contains(name) {
                notices.push(Notice::Conflict(name.clone()));
                break;
            }
            if name.strip_prefix(prefix).is_some_and(|rest| rest.starts_with('_')) {
                notices.push(Notice::Unknown(format!("{name}={value}")));
            }
        }
        notices
    }
}
