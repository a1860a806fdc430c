//! Reads the rows of a stored state with the choices and the checks of a restore, but builds no database.

use bolt::Db;
use snapshots::{LocalFile, ledger, walk::Row};

use super::{Restore, Until, build, gather, rows};
use crate::{Found, Target, Time, database::compare::Extent, error::Result, full};

/// Keeps what it needs of the rows of a state. They come in any order, and some come twice.
pub(crate) trait Collect {
    /// A row of [`View::db`].
    fn stored(&mut self, row: &Row<'_>);
    /// A row of a delta, which cannot be looked up later.
    fn later(&mut self, row: &Row<'_>) -> Result<()>;
}

/// A state that was read.
pub(crate) struct View<C> {
    pub(crate) collected: C,
    /// The full backup or the snapshot.
    pub(crate) db: Db,
    /// `None` for a snapshot file.
    pub(crate) lineage: Option<String>,
    pub(crate) revision: i64,
    /// See [`Restored::time`](super::Restored::time).
    pub(crate) time: Option<Time>,
}

/// Only reads the target. For `spare` see [`full::open`]. Each attempt begins with a `new` collection.
pub(crate) fn read<C: Collect>(
    target: Target,
    until: Until,
    lineage: Option<String>,
    spare: &dyn Fn() -> Result<LocalFile>,
    new: &dyn Fn() -> C,
    warn: &dyn Fn(&str),
) -> Result<View<C>> {
    let (chosen, (collected, db)) =
        gather(&Restore::of_moment(target, until, lineage), warn, |archive, chosen| {
            let choice = &chosen.choice;
            let mut collected = new();
            // The full backup itself was compared with the cluster when it was taken.
            let mut all = (choice.revision > choice.full.revision()).then(ledger::Builder::default);
            let db = full::open(&archive.target, &choice.full, spare, &mut |row| {
                all.iter_mut().for_each(|all| all.add(row));
                collected.stored(row);
            })?;
            let metadata = rows::read(archive, choice, &db.snapshot(), &mut |row| {
                all.iter_mut().for_each(|all| all.add(row));
                collected.later(row)
            })?;
            if let Some((hash, all)) = metadata.hash.zip(all) {
                let full = Extent::of(&db)?;
                let compacted = full.compacted.max(choice.reduced.unwrap_or(-1));
                build::compare(
                    choice,
                    Extent { revision: choice.revision, compacted, ..full },
                    &all.finish(),
                    &hash,
                )?;
            }
            Ok((collected, db))
        })?;
    if let (Until::Time(asked), Some(time)) = (until, chosen.time)
        && (Found { revision: chosen.plan.revision, time }).is_before_gap(asked)
    {
        warn(&format!(
            "this is the state at {}; the backup does not know which writes followed until {asked}",
            time.rounded_up()
        ));
    }
    Ok(View {
        collected,
        db,
        lineage: Some(chosen.plan.lineage),
        revision: chosen.plan.revision,
        time: chosen.time,
    })
}
