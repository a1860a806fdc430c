//! The audit log: a line for each stage of each request that `--audit-policy-file` selects, in `--audit-log-path`.

mod file;
mod policy;
mod record;

use std::path::PathBuf;

use file::LogFile;
use policy::Policy;
pub use record::{AUDIT_ID, Record, given_id};
use telemetry::log::Rotation;

use crate::files::{self, FileError};

/// The settings of the audit log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditSettings {
    /// `--audit-policy-file`.
    pub policy: Option<PathBuf>,
    /// `--audit-log-path`; `-` is the standard output.
    pub log: Option<PathBuf>,
    /// `--audit-log-maxsize`, `--audit-log-maxbackup`, `--audit-log-maxage` and `--audit-log-compress`.
    pub rotation: Rotation,
    /// `--audit-log-mode=blocking-strict`: a request fails if its receipt cannot be logged.
    pub strict: bool,
}

/// The audit log.
#[derive(Debug)]
pub struct Audit {
    policy: Policy,
    log: LogFile,
    strict: bool,
}

impl Audit {
    /// `None` when the audit log is disabled.
    ///
    /// # Errors
    /// When the policy is invalid, or the log cannot be opened.
    pub fn open(settings: &AuditSettings) -> Result<Option<Audit>, FileError> {
        let (Some(policy), Some(log)) = (&settings.policy, &settings.log) else { return Ok(None) };
        let policy = Policy::parse(&files::text(policy)?).map_err(|why| FileError::new(policy, why))?;
        let opened = LogFile::open(log, settings.rotation);
        let log = opened.map_err(|error| FileError::new(log, error))?;
        Ok(Some(Audit { policy, log, strict: settings.strict }))
    }
}
