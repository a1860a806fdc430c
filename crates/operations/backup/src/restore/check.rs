//! Checks that the directory which a restore has made holds the state of its plan.

use snapshots::{NewMember, Uses, ledger};

use super::{Restored, build::missing_leases};
use crate::{
    database::compare::Extent,
    error::{Error, Result},
};

impl Restored {
    /// Opens the files of the restored member, and compares them with what the restore has read from the backup. Returns
    /// what they are used for.
    ///
    /// # Errors
    /// What cannot be opened, or differs.
    pub fn check(&self, member: &NewMember) -> Result<Uses> {
        let member = NewMember { initial_cluster_token: self.plan.token.clone(), ..member.clone() };
        let mut rows = ledger::Builder::default();
        let mut uses = Uses::default();
        let made = member.check_made(&mut |row| {
            rows.add(row);
            uses.add(row.pair.key);
        });
        let db = made.map_err(|failure| Error::Damaged(failure.text))?;
        let keys = rows.finish();
        let revision = Extent::of(&db)?.revision;
        let contents = keys.contents();
        let flaw = if revision != self.begins {
            format!("it is at revision {revision} instead of {}", self.begins)
        } else if contents.keys != self.contents.keys {
            format!("it has {} keys instead of {}", contents.keys, self.contents.keys)
        } else if contents != self.contents {
            "its keys differ from those in the backup".to_owned()
        } else if let Some(lease) = missing_leases(&db, &keys)?.first() {
            format!("it has keys of the lease {lease:x}, but not the lease")
        } else {
            return Ok(uses);
        };
        Err(Error::Damaged(flaw))
    }
}
