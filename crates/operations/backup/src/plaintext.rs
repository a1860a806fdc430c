//! Keeps the data of an encrypted store from reaching plaintext through its backup, unless the operator says so.

use client::{Reason, Settings};
use keysource::Report;
use tokio::task::JoinSet;

use crate::{
    Lineage,
    archive::Archive,
    error::{Error, Result},
};

/// Whether the first member that answers has an encrypted directory. etcd and proxies have no such report.
///
/// # Errors
/// If no member answers in time.
pub(crate) async fn is_store_encrypted(settings: &Settings) -> Result<bool> {
    let mut asked = JoinSet::new();
    for address in settings.endpoints.clone() {
        let settings = settings.clone();
        asked.spawn(async move { client::get_page(&address, &settings, Report::PATH).await });
    }
    let mut outcome = Ok(false);
    while let Some(Ok(answer)) = asked.join_next().await {
        match answer {
            Ok(text) => {
                return Ok(serde_json::from_str(&text).is_ok_and(|report: Report| report.key.is_some()));
            }
            Err(error) if error.reason() == Some(Reason::PageNotFound) => return Ok(false),
            Err(error) if error.is_timeout() => outcome = Err(error.into()),
            Err(_) => {}
        }
    }
    outcome
}

/// Refuses to begin a plaintext backup of an encrypted store. One that exists goes on, and its members have a finding.
pub(crate) async fn check_backup(settings: &Settings, archive: &Archive) -> Result<()> {
    let begins = archive.target.is_plaintext_by_default() && archive.catalogue.fulls().next().is_none();
    if !begins || !is_store_encrypted(settings).await? {
        return Ok(());
    }
    Err(Error::Target {
        url: archive.target.url().to_owned(),
        action: "the store is encrypted, but its backup would not be".to_owned(),
        reason: "give --encrypt-to (on a member, --backup-encrypt-to) a public key, or `none` for a \
                 backup in plaintext"
            .to_owned(),
        obstacle: None,
    })
}

/// Refuses to restore the backup of an encrypted store, unless a key or the operator allows it. The newest full backup
/// counts, also for an earlier state.
pub(crate) fn check_restore(archive: &Archive, lineage: Lineage, is_allowed: bool) -> Result<()> {
    let newest = archive.catalogue.history(lineage).and_then(|history| history.fulls.last());
    if is_allowed || !newest.is_some_and(|full| full.seal.store_encrypted) {
        return Ok(());
    }
    Err(Error::Misused(
        "the store was encrypted, but the new data directory would not be: add --encryption-key-file FILE, or --plaintext"
            .to_owned(),
    ))
}
