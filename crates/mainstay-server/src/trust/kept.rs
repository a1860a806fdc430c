//! The files in which a member keeps its revocations and its clients.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result};
use doctor::trust::{Der, KeptClients, KeptRevocations};
use os::IgnorePoison;
use serde_json::json;
use telemetry::log;
use tls::{
    distrust::{Distrust, Revocations},
    revocation::List,
};
use tokio::{task::spawn_blocking, time::sleep};
use vfs::RealDisk;

use super::{INTERVAL, Trust};

/// The pause after a file could not be written.
const RETRY_PAUSE: Duration = Duration::from_secs(30);

/// A damaged file does not prevent the start: the cluster has the lists too, and the records say since when they are whole.
fn read<T>(path: &Path, parse: impl FnOnce(&[u8]) -> Result<T>) -> Option<T> {
    if !path.exists() {
        return None;
    }
    let parsed = fs::read(path).map_err(anyhow::Error::from).and_then(|bytes| parse(&bytes));
    if let Err(error) = &parsed {
        log!(Warn, "a file cannot be read, and will be written anew", "path" => path.display().to_string(), "error" => error.to_string());
    }
    parsed.ok()
}

/// What the member distrusted when it last ran.
pub(crate) fn distrust(data_dir: &Path) -> Distrust {
    let revocations = read(&KeptRevocations::path(data_dir), |bytes| {
        let KeptRevocations { lists, applied, ignored } = serde_json::from_slice(bytes)?;
        let lists =
            lists.iter().map(|(Der(list), Der(authority))| List::verify(list, &[authority]).map(Arc::new));
        Ok(Revocations {
            lists: lists.collect::<Option<_>>().context("a signature is invalid")?,
            applied,
            ignored,
        })
    });
    Distrust::new(revocations.unwrap_or_default())
}

pub(super) fn clients(data_dir: &Path) -> KeptClients {
    read(&KeptClients::path(data_dir), |bytes| Ok(serde_json::from_slice(bytes)?))
        .unwrap_or_else(|| KeptClients { since: backup::clock().0, ..KeptClients::default() })
}

/// Writes the files after each change, until the member stops.
pub(super) async fn save(trust: &Trust) {
    let mut version = 0;
    loop {
        sleep(INTERVAL).await;
        let saved = save_revocations(trust, &mut version).await;
        if let Err(error) = saved.and(save_clients(trust).await) {
            log!(Warn, "the member's revocations or clients cannot be saved; trying again", "error" => error.to_string());
            sleep(RETRY_PAUSE).await;
        }
    }
}

async fn save_revocations(trust: &Trust, saved: &mut u64) -> io::Result<()> {
    let version = trust.distrust.version();
    if version != *saved {
        let Revocations { lists, applied, ignored } = trust.distrust.revocations();
        let lists = lists.iter().map(|list| (Der(list.der.clone()), Der(list.authority.clone()))).collect();
        let kept = KeptRevocations { lists, applied, ignored };
        write(KeptRevocations::path(&trust.data_dir), move || json!(kept).to_string()).await?;
        *saved = version;
    }
    Ok(())
}

async fn save_clients(trust: &Trust) -> io::Result<()> {
    if !trust.clients.lock().ignore_poison().may_save() {
        return Ok(());
    }
    if trust.acceptors.iter().any(|acceptor| acceptor.handshakes.has_news()) {
        trust.collect();
    }
    let Some(kept) = trust.clients.lock().ignore_poison().take_unsaved() else { return Ok(()) };
    write(KeptClients::path(&trust.data_dir), move || json!(kept).to_string()).await
}

async fn write(path: PathBuf, text: impl FnOnce() -> String + Send + 'static) -> io::Result<()> {
    spawn_blocking(move || {
        let text = text();
        // The directory of a member that has stopped meanwhile must not come back.
        fs::metadata(path.with_file_name("."))?;
        vfs::replace_file(&RealDisk, &path, text.as_bytes())
    })
    .await?
}
