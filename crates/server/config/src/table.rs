//! The table of all flags (contract/flags.tsv, rows of command `etcd`). Parsing, the help text and
//! docs/flags.md are derived from it. A new flag needs a row here and a typed value in [`crate::Settings`],
//! which the binary (`plan.rs`) passes to the crates that use it.

mod clustering;
mod member;
mod operation;
mod removed;
mod security;

use crate::{
    flag::{Flag, Kind},
    gates::Gate,
};

pub(crate) use removed::KEY_OF_3_6;
pub use removed::{GONE, IGNORED, RENAMED, Renamed, Replacement};

/// A group of flags.
#[derive(Clone, Copy, Debug)]
pub struct Section {
    /// The title, as in etcd's help text.
    pub title: &'static str,
    /// The flags in the order of the help text.
    pub flags: &'static [Flag],
}

/// All flags, in the order of the help text.
pub const SECTIONS: &[Section] = &[
    Section { title: "Start", flags: member::START },
    Section { title: "Member", flags: member::MEMBER },
    Section { title: "Clustering", flags: clustering::CLUSTERING },
    Section { title: "Security", flags: security::SECURITY },
    Section { title: "Auth", flags: security::AUTH },
    Section { title: "Profiling and Monitoring", flags: operation::MONITORING },
    Section { title: "Logging", flags: operation::LOGGING },
    Section { title: "Distributed tracing", flags: operation::TRACING },
    Section { title: "Features", flags: operation::FEATURES },
    Section { title: "Unsafe feature", flags: operation::UNSAFE },
    Section { title: "Backups", flags: operation::BACKUP },
    Section { title: "Encryption at rest", flags: security::ENCRYPTION },
    Section { title: "Mainstay", flags: operation::OWN },
];

/// Settings that exist only in the configuration file. Their names are their paths in it.
pub const FILE_ONLY: &[Flag] = security::FILE_ONLY;

/// All flags.
pub fn flags() -> impl Iterator<Item = &'static Flag> {
    SECTIONS.iter().flat_map(|section| section.flags)
}

/// All flags, and the settings that exist only in the configuration file.
pub(crate) fn settings() -> impl Iterator<Item = &'static Flag> {
    flags().chain(FILE_ONLY)
}

/// The meaning of a name on the command line.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Named {
    Flag(&'static Flag),
    Ignored(&'static str),
    Renamed(&'static Renamed),
}

/// Looks a name up.
pub(crate) fn find(name: &str) -> Option<Named> {
    let flag = flags().find(|flag| flag.name == name).map(Named::Flag);
    let ignored = || IGNORED.iter().find(|ignored| **ignored == name).map(|name| Named::Ignored(name));
    let renamed = || RENAMED.iter().find(|renamed| renamed.name == name).map(Named::Renamed);
    flag.or_else(ignored).or_else(renamed)
}

/// All valid names on the command line, sorted.
pub(crate) fn names() -> Vec<&'static str> {
    let mut names: Vec<_> = flags().map(|flag| flag.name).chain(IGNORED.iter().copied()).collect();
    names.extend(RENAMED.iter().map(|renamed| renamed.name));
    names.sort_unstable();
    names
}

/// The setting with this name, which must be in the table.
pub(crate) fn setting(name: &str) -> &'static Flag {
    settings()
        .find(|flag| flag.name == name)
        .expect("a test checks that the table has every name that the code uses")
}

/// The replacement of an old name.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Now {
    Flag(&'static Flag),
    Gate(Gate),
}

impl Renamed {
    pub(crate) fn resolve(&self) -> Now {
        match self.now {
            Replacement::Flag(name) => Now::Flag(setting(name)),
            Replacement::Gate(name) => {
                Now::Gate(Gate::from_name(name).expect("a test checks that the table names only known gates"))
            }
        }
    }

    /// The kind of values that the old name accepts.
    pub(crate) fn kind(&self) -> Kind {
        match self.resolve() {
            Now::Flag(flag) => flag.kind,
            Now::Gate(_) => Kind::Bool,
        }
    }

    /// The current spelling of the setting on the command line.
    pub(crate) fn advice(&self) -> String {
        match self.now {
            Replacement::Flag(name) => format!("--{name}"),
            Replacement::Gate(name) => format!("--feature-gates={name}=true"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn names_and_paths_are_unique_and_defaults_are_values() {
        let names = names();
        assert_eq!(names.iter().collect::<BTreeSet<_>>().len(), names.len());
        let keys: Vec<_> = settings().filter_map(|flag| flag.key).collect();
        assert_eq!(keys.iter().collect::<BTreeSet<_>>().len(), keys.len());
        for flag in settings() {
            flag.default_value();
        }
        for renamed in RENAMED {
            renamed.resolve();
            renamed.kind();
        }
    }
}
