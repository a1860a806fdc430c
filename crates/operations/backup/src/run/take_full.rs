//! Takes a full backup from the cluster, and reports its progress.

use std::path::Path;

use crate::{
    Event, Link, Report,
    decide::{
        catalogue::{Full, Seal},
        names::{FullName, Lineage, Name},
    },
    error::{Error, Result, file},
    full::{check_current, prepare, store},
    location::Target,
    source::Source,
};

/// The parameters of a full backup.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Order {
    pub(crate) lineage: Lineage,
    /// See [`Seal::follows`].
    pub(crate) follows: Option<(i64, i64)>,
    /// See [`Seal::without_quorum`].
    pub(crate) without_quorum: bool,
    /// See [`Seal::link`].
    pub(crate) link: Option<Link>,
}

/// Writes the documents again that are needed for ever, and rarely change. A bucket's rule that archives old objects would
/// otherwise reach them, however long it waits.
fn renew_documents(target: &Target) {
    if target.directory().is_some() {
        return;
    }
    for name in [Name::Owner, Name::Pruned].map(|name| name.to_string()) {
        // A retention policy refuses this, and the document may not exist. Neither harms the backup.
        let _ = target.read(&name).and_then(|bytes| target.write(&name, &bytes));
    }
}

/// Takes a full backup. Blocks until it is stored. It uses a separate connection, so other requests are not delayed.
///
/// # Errors
/// If the snapshot cannot be received, checked or stored. In that case, no full backup is added to the target.
pub(crate) fn take(
    settings: &client::Settings,
    target: &Target,
    Order { lineage, follows, without_quorum, link }: Order,
    report: &Report,
) -> Result<Full> {
    let begun = std::time::Instant::now();
    report(Event::FullBegins);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(file(Path::new("the event loop")))?;
    let source = runtime.block_on(Source::without_timeout(settings))?;
    let source = if without_quorum { source.without_quorum() } else { source };
    // A reply proves that this member is up to date. The following calls reuse the connection, because another member
    // may be partitioned and behind.
    let now = runtime.block_on(source.ask())?;
    if now.cluster != lineage.cluster {
        let what = format!("cluster {:x} has replaced {:x}", now.cluster.0, lineage.cluster.0);
        return Err(Error::Missing(what));
    }
    let quota = runtime.block_on(source.quota());
    let store_encrypted = runtime.block_on(crate::plaintext::is_store_encrypted(settings))?;
    let draft = target.plain_draft(target.form())?;
    let time = runtime
        .block_on(source.snapshot(&draft.0, |bytes, left| report(Event::FullGrows { bytes, left })))?;
    let hash = async |revision| match source.hash(revision).await {
        // The connection was idle while the file was checked, and may be closed.
        Err(_) => Source::without_timeout(settings).await?.hash(revision).await,
        answer => answer,
    };
    let (draft, revision, seal) = prepare(target, draft, |revision| runtime.block_on(hash(revision)))?;
    // Without a quorum, any member's data is better than none. The seal records that there was no quorum.
    if !without_quorum {
        check_current(revision, now.revision)?;
    }
    let seal = Seal {
        follows,
        without_quorum,
        link,
        quota,
        store_encrypted,
        recipients: target.recipients_sum(),
        ..seal
    };
    let full = Full { name: FullName { lineage, revision, time }, form: target.form(), seal };
    store(target, &full, &draft)?;
    renew_documents(target);
    report(Event::Full { revision, bytes: full.seal.bytes, took: begun.elapsed() });
    Ok(full)
}
