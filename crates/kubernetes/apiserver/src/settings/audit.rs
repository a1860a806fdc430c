//! The flags of the audit log.

use std::time::Duration;

use kube_access::audit::{AuditSettings, WebhookSettings};
use telemetry::log::Rotation;

use super::given::Given;

pub(super) fn read(given: &mut Given, ignored: &mut Vec<String>) -> Result<AuditSettings, String> {
    let mut settings = AuditSettings {
        policy: given.path("audit-policy-file"),
        log: given.path("audit-log-path"),
        rotation: Rotation {
            megabytes_max: given.parsed("audit-log-maxsize", "100", "a number of megabytes")?,
            backups_max: given.parsed("audit-log-maxbackup", "0", "a number of files")?,
            days_max: given.parsed("audit-log-maxage", "0", "a number of days")?,
            compress: given.switch("audit-log-compress", false)?,
            local_time: false,
        },
        strict: given.text("audit-log-mode", "blocking") == "blocking-strict",
        webhook: webhook(given)?,
    };
    let has_destination = settings.log.is_some() || settings.webhook.is_some();
    if has_destination && settings.policy.is_none() {
        return Err(
            "--audit-log-path and --audit-webhook-config-file must be used together with --audit-policy-file"
                .to_owned(),
        );
    }
    // Gardener always passes a policy, and a destination only if its user has one.
    if !has_destination && let Some(policy) = settings.policy.take() {
        ignored.push(format!("audit-policy-file={} without --audit-log-path", policy.display()));
    }
    Ok(settings)
}

fn webhook(given: &mut Given) -> Result<Option<WebhookSettings>, String> {
    let Some(config) = given.path("audit-webhook-config-file") else { return Ok(None) };
    if given.text("audit-webhook-mode", "batch") != "batch" {
        return Err("--audit-webhook-mode must be batch: to refuse requests that cannot be logged, use --audit-log-path with --audit-log-mode=blocking-strict".to_owned());
    }
    let older = "audit-webhook-batch-initial-backoff";
    let backoff_flag = if given.0.contains_key(older) { older } else { "audit-webhook-initial-backoff" };
    let rate: f64 = given.parsed("audit-webhook-batch-throttle-qps", "10", "a number")?;
    let is_throttled = given.switch("audit-webhook-batch-throttle-enable", true)? && rate > 0.0;
    Ok(Some(WebhookSettings {
        interval: if is_throttled {
            Duration::from_secs_f64(rate.recip().min(3600.0))
        } else {
            Duration::ZERO
        },
        burst: given.parsed("audit-webhook-batch-throttle-burst", "15", "a number of requests")?,
        config,
        buffer_size: given.parsed("audit-webhook-batch-buffer-size", "10000", "a number of events")?,
        batch_size: given.parsed("audit-webhook-batch-max-size", "400", "a number of events")?,
        wait_max: given.time("audit-webhook-batch-max-wait", "30s")?,
        backoff: given.time(backoff_flag, "10s")?,
    }))
}
