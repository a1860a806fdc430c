//! Why a process cannot use the location. This travels with the verdict, and chooses its advice.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The kind of an error of the location.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// The operating system denies access to a file or a directory.
    PermissionDenied,
    /// The object store accepts the credentials, but they lack a permission.
    AccessDenied,
    /// The object store does not accept the credentials, or there are none.
    CredentialsRefused,
    /// The object is in a storage class from which it cannot be read.
    Archived,
    /// A retention policy or a hold forbids replacing or removing the object.
    RetentionPolicy,
    /// The directory or the bucket does not exist.
    Missing,
    /// There was no answer in time.
    Timeout,
    /// There is no connection to the server.
    Unreachable,
    /// The disk or the user's quota is full.
    NoSpace,
    /// The file system is mounted read-only.
    ReadOnly,
    /// Any other error. Causes from later releases also map to this.
    #[serde(other)]
    Other,
}

/// An error of the location, in a form that anyone may see: it names no path, server, object or account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Obstacle {
    /// Its kind.
    pub cause: Cause,
    /// What has failed, with the operating system's message or the object store's error code.
    pub text: String,
}

/// What a process does with the location.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    List,
    Read,
    Write,
    Remove,
}

impl Obstacle {
    /// `detail` must not contain anything that the user has configured, or that a server has said about it.
    pub(crate) fn new(operation: Operation, cause: Cause, detail: &str) -> Obstacle {
        let what = match operation {
            Operation::List => "the location cannot be listed",
            Operation::Read => "an object cannot be read",
            Operation::Write => "an object cannot be written",
            Operation::Remove => "an object cannot be removed",
        };
        let text = match (cause.words(), detail) {
            ("", "") => what.to_owned(),
            ("", only) | (only, "") => format!("{what}: {only}"),
            (words, detail) => format!("{what}: {words} ({detail})"),
        };
        Obstacle { cause, text }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Cause {
    /// Empty if the operating system's message says the same.
    fn words(self) -> &'static str {
        match self {
            Cause::AccessDenied => "permission denied",
            Cause::CredentialsRefused => "the credentials are missing or refused",
            Cause::Archived => "it is archived",
            Cause::RetentionPolicy => "a retention policy protects it",
            Cause::Missing => "the location is missing",
            Cause::Timeout => "no answer in time",
            Cause::Unreachable => "no connection to the server",
            Cause::PermissionDenied | Cause::NoSpace | Cause::ReadOnly | Cause::Other => "",
        }
    }

    /// The recommended action, if the cause alone implies one.
    #[must_use]
    pub fn advice(self) -> Option<&'static str> {
        Some(match self {
            Cause::PermissionDenied => {
                "give all files of the location to the user who writes the backup, as with chown -R. If the user numbers differ, \
                 share the location with a common group: `chgrp -R GROUP LOCATION && chmod -R g+rwX LOCATION && chmod 2770 LOCATION`"
            }
            Cause::AccessDenied => {
                "grant the credentials the missing permission on the bucket; the full error in the log names it"
            }
            Cause::CredentialsRefused => {
                "correct or renew the credentials for the bucket, and restart the process if they are in its environment"
            }
            Cause::Archived => {
                "exclude the backup from the bucket's rule that archives objects, and move the archived ones back to a class that can be read"
            }
            Cause::RetentionPolicy => {
                "protect the bucket with versioning instead of a retention policy, or accept that old backups stay until the policy lets them go"
            }
            Cause::Missing => "check that the location is mounted, or that its bucket exists",
            Cause::Timeout | Cause::Unreachable => {
                "check the file server or the object store, and the network to it; the backup resumes by itself"
            }
            Cause::NoSpace => "make room in the location, or keep fewer backups with --keep",
            Cause::ReadOnly => "mount the location for writing",
            Cause::Other => return None,
        })
    }
}
