//! The settings that a member reports, so that they can be compared with the others'.

use doctor::SharedSettings;

pub(crate) fn shared_settings(
    settings: &config::Settings,
    backup: Option<&backup::Settings>,
) -> SharedSettings {
    let retention = |backup: &backup::Settings| {
        let backup::Retention { last, daily, weekly, points } = backup.retention;
        digest(&format!(
            "{last} {daily} {weekly} {}",
            points.map(|points| points.to_string()).unwrap_or_default()
        ))
    };
    SharedSettings {
        max_request_bytes: Some(settings.limits.request_bytes_max),
        max_txn_ops: Some(settings.limits.txn_ops_max),
        // The query says how this member reaches the place.
        backup_to: backup
            .and_then(|backup| backup.target.url().split('?').next())
            .map(|url| digest(url.trim_end_matches('/'))),
        backup_encrypt_to: backup.map(|backup| digest(&backup.target.public_keys().join(","))),
        backup_keep: backup.map(retention),
    }
}

/// Long enough to tell two settings apart, and too short to identify one. All releases must compute the same.
fn digest(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("{:05x}", crc32c::crc32c(text.as_bytes()) >> 12) }
}
