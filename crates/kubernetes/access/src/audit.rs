//! The audit log: a line for each stage of each request that `--audit-policy-file` selects, in `--audit-log-path`
//! and for a webhook.

mod file;
mod policy;
mod record;
mod webhook;

use std::path::PathBuf;

use file::LogFile;
use policy::Policy;
pub use record::{AUDIT_ID, Record, given_id};
use telemetry::log::Rotation;
use webhook::Webhook;
pub use webhook::WebhookSettings;

use crate::{
    files::{self, FileError},
    outbound::Egress,
};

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
    /// `None` without `--audit-webhook-config-file`.
    pub webhook: Option<WebhookSettings>,
}

/// The audit log.
#[derive(Debug)]
pub struct Audit {
    policy: Policy,
    log: Option<LogFile>,
    webhook: Option<Webhook>,
    strict: bool,
}

impl Audit {
    /// `None` when the audit log is disabled.
    ///
    /// # Errors
    /// When the policy is invalid, or the log cannot be opened.
    pub fn open(settings: &AuditSettings, egress: &Egress) -> Result<Option<Audit>, FileError> {
        let Some(policy) = &settings.policy else { return Ok(None) };
        let policy = Policy::parse(&files::text(policy)?).map_err(|why| FileError::new(policy, why))?;
        let open =
            |log: &PathBuf| LogFile::open(log, settings.rotation).map_err(|error| FileError::new(log, error));
        let log = settings.log.as_ref().map(open).transpose()?;
        let webhook = settings.webhook.as_ref().map(|webhook| Webhook::open(webhook, egress)).transpose()?;
        Ok((log.is_some() || webhook.is_some()).then_some(Audit {
            policy,
            log,
            webhook,
            strict: settings.strict,
        }))
    }

    /// Returns false if the line is missing from the file.
    fn write(&self, line: String) -> bool {
        let is_written = self.log.as_ref().is_none_or(|log| log.write(&line));
        if let Some(webhook) = &self.webhook {
            webhook.add(line);
        }
        is_written
    }

    /// The number of events that have not reached the webhook; `None` without one.
    pub fn dropped_events(&self) -> Option<u64> {
        self.webhook.as_ref().map(Webhook::dropped)
    }

    /// Blocks for a few seconds at most, until the webhook has the events so far.
    pub fn flush(&self) {
        self.webhook.iter().for_each(Webhook::flush);
    }
}
