//! Refuses settings that need a Cargo feature which this build lacks.

use anyhow::{Result, ensure};
use config::{Discovery, Settings};

/// # Errors
/// Names the flag and the feature.
pub(crate) fn check(settings: &Settings) -> Result<()> {
    let discovers = !matches!(settings.cluster.discovery, Discovery::None);
    require(settings.backup.is_some(), "--backup-to", cfg!(feature = "backups"), "backups")?;
    require(discovers, "--discovery-srv or --discovery-token", cfg!(feature = "discovery"), "discovery")?;
    require(
        settings.monitoring.tracing.is_some(),
        "--enable-distributed-tracing",
        cfg!(feature = "traces"),
        "traces",
    )
}

fn require(is_set: bool, flag: &str, is_built: bool, feature: &str) -> Result<()> {
    ensure!(
        !is_set || is_built,
        "{flag} needs the feature `{feature}` of mainstay-server: enable it in Cargo.toml"
    );
    Ok(())
}
