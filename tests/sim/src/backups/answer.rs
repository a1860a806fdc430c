//! Checks the answer to "can I restore?" against an actual restore, and the restored state against the model.

use backup::{Archive, Coverage, Depth, Verdict, simulated};
use bytes::Bytes;

use super::open;
use crate::{
    check::{Checked, violation},
    options::SECOND,
    world::World,
};

/// A backup that is reported as current must contain every revision older than this: the allowed lag plus the
/// time the cluster can take to answer.
const LAG_MAX: u64 = 50 * SECOND;

impl World {
    /// The coverage that an inspector reports while the target's errors are disabled.
    pub(super) fn backup_answer(&self) -> Option<Coverage> {
        let backups = self.backups.as_ref()?;
        backups.bucket.calm(true);
        let found = simulated::inspector(&backups.target).answer(Depth::Newest, None, self.backup_time());
        backups.bucket.calm(self.settling);
        Some(found.coverage)
    }

    /// Restores a revision that the answer offers, and one that it does not.
    pub(super) fn check_backup(&mut self) -> Checked {
        let (Some(answer), Some(backups)) = (self.backup_answer(), &mut self.backups) else { return Ok(()) };
        if !backups.is_harmed && !answer.damaged.is_empty() {
            return violation(format!("an intact backup is called damaged: {:?}", answer.damaged));
        }
        let is_old = |(at, _): &&(u64, i64)| at + LAG_MAX < self.now;
        let due = backups.revisions.iter().rev().find(is_old).map_or(0, |(_, revision)| *revision);
        let newest = answer.ranges.last().map_or(0, |range| range.last);
        if !answer.verdict.loses_writes() && newest < due {
            return violation(format!(
                "a backup that ends at revision {newest} lacks {due}, and says: {answer:?}"
            ));
        }
        let mut tries = Vec::new();
        if !answer.ranges.is_empty() {
            let range = *backups.chance.pick(&answer.ranges);
            let inside =
                backups.chance.between(range.first.unsigned_abs(), range.last.unsigned_abs()).cast_signed();
            let outside = *backups.chance.pick(&[range.first - 1, range.last + 1]);
            let revisions = [*backups.chance.pick(&[inside, range.last]), outside];
            tries.extend(revisions.map(|revision| (Some(range.lineage), revision)));
        } else {
            tries.push((None, self.history.model.revision));
        }
        self.count(if answer.verdict == Verdict::Current { "backup current" } else { "backup not current" });
        tries.into_iter().try_for_each(|(lineage, revision)| self.try_restore(&answer, lineage, revision))
    }

    fn try_restore(&mut self, answer: &Coverage, lineage: Option<backup::Lineage>, revision: i64) -> Checked {
        let Some(backups) = &self.backups else { return Ok(()) };
        backups.bucket.calm(true);
        let name = lineage.map(|lineage| lineage.to_string());
        let restored = Archive::read(&backups.target)
            .and_then(|archive| simulated::restore(&archive, name.as_deref(), revision, &|file| open(&file)));
        let has = |range: &backup::Range| {
            Some(range.lineage) == lineage && (range.first..=range.last).contains(&revision)
        };
        // An object stays marked as damaged until a full verification, even if an intact copy with the same
        // version has reappeared.
        let is_offered = answer.ranges.iter().any(has)
            || restored.is_ok() && {
                let verified =
                    simulated::inspector(&backups.target).answer(Depth::All, None, self.backup_time());
                verified.coverage.ranges.iter().any(has)
            };
        backups.bucket.calm(self.settling);
        let pairs = match (restored, is_offered) {
            (Ok(pairs), true) => pairs,
            (Err(_), false) => return Ok(()),
            (Err(error), true) => {
                return violation(format!("revision {revision} is offered, and cannot be restored: {error}"));
            }
            (Ok(_), false) => {
                return violation(format!("revision {revision} can be restored, and is not in {answer:?}"));
            }
        };
        self.count("backup restored");
        let all = Bytes::from_static(b"\0");
        let right = self.history.model.pairs(&all, &all, revision);
        if pairs.iter().eq(right.iter().copied()) {
            Ok(())
        } else {
            violation(format!("revision {revision} is restored as {pairs:?}, and was {right:?}"))
        }
    }
}
