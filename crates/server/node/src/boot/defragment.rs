//! Defragments the database before the member serves requests, if enough of it is free.

use std::time::Instant;

use bolt::{BoltError, Db};
use state::State;
use telemetry::log;

use crate::{backend_thread::DEFRAG_PAGES_PER_STEP, config::Config, file_size::FileSize};

/// Defragments, unless that would free less space than the configured threshold. `state` reads from the file.
///
/// # Errors
/// When the file cannot be read or written.
pub(super) fn defragment_if_due(config: &Config, db: &mut Db, state: &mut State) -> Result<(), BoltError> {
    let Some(threshold) = config.defragment_from_bytes else { return Ok(()) };
    let before = FileSize::of(db);
    if before.total - before.in_use < threshold {
        log!(Info, "Skipping defragmentation",
            "current-db-size-bytes" => before.total,
            "current-db-size" => log::size(before.total),
            "current-db-size-in-use-bytes" => before.in_use,
            "current-db-size-in-use" => log::size(before.in_use),
            "bootstrap-defrag-threshold-bytes" => threshold,
            "bootstrap-defrag-threshold" => log::size(threshold));
        return Ok(());
    }
    before.log_defragment_begin(&config.db_path());
    let begun = Instant::now();
    while !db.shrink_step(DEFRAG_PAGES_PER_STEP)?.done {
        db.commit()?;
        // The old snapshot would pin the freed pages.
        state.refreshed(db.snapshot());
    }
    FileSize::of(db).log_defragment_end(before, &config.db_path(), begun.elapsed());
    Ok(())
}
