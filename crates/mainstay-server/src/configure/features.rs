//! Refuses settings that need a Cargo feature which this build lacks.

use anyhow::{Result, ensure};
use config::{Discovery, Settings};

/// # Errors
/// Names the flag and the feature.
pub(crate) fn check(settings: &Settings) -> Result<()> {
    let discovers = !matches!(settings.cluster.discovery, Discovery::None);
    let location = settings.backup.as_ref().and_then(|backup| backup.to.split_once("://"));
    let has_bucket = location.is_some_and(|(scheme, _)| scheme != "file");
    require(
        has_bucket,
        "--backup-to with an object store",
        cfg!(feature = "object-stores"),
        "object-stores",
    )?;
    require(discovers, "--discovery-srv or --discovery-token", cfg!(feature = "discovery"), "discovery")?;
    require(
        settings.monitoring.tracing.is_some(),
        "--enable-distributed-tracing",
        cfg!(feature = "traces"),
        "traces",
    )
}

fn require(is_set: bool, flag: &str, is_built: bool, feature: &str) -> Result<()> {
    ensure!(!is_set || is_built, usertext::needs_feature(flag, feature));
    Ok(())
}
