//! Gives the cluster simulator access to the decisions of a backup writer and to the restore of rows, without connections,
//! clocks or local files. Not part of the API: it can change without notice.

use std::path::Path;

use bolt::Db;
use bytes::Bytes;
use prost::Message;
use proto::mvccpb;
pub use snapshots::LocalFile;

use crate::{
    Archive, Full, History, Inspector, Lineage, Seal, Time,
    database::{self, compare::Extent},
    decide::{
        catalogue::FORMAT,
        feed::PROOF,
        names::{Form, FullName, Name},
        stamp::Origin,
    },
    error::Result,
    full::{check_current, write_document},
    location::{Target, packing::hexadecimal},
};
pub use crate::{
    decide::{
        feed::{Broken, Feed},
        follow::RevisionSum,
        jobs::Job,
        writer::{Answer, Begin, Millis, Question, Work, Writer},
    },
    location::{Listed, Store},
};

/// The last revisions of a lineage. The next writer compares them with the cluster to decide whether it can continue the
/// lineage.
///
/// # Errors
/// If the target cannot be read.
pub fn last_sums(archive: &Archive, history: &History) -> Result<Vec<RevisionSum>> {
    history.newest().map_or(Ok(Vec::new()), |newest| archive.last_sums(history, newest))
}

/// Reduces changes from before `until` to one state for every `every` milliseconds.
///
/// # Errors
/// If the target fails. Nothing is lost then.
pub fn thin(archive: &Archive, until: Time, every: u64, now: Time) -> Result<usize> {
    archive.thin_until(until, every, now)
}

/// The same target, with new objects stamped as belonging to the cluster `owner`.
#[must_use]
pub fn owned(mut target: Target, owner: &str) -> Target {
    target.origin = Some(Origin::of_owner(owner));
    target
}

/// An inspector that reads all objects immediately, so that it needs no thread.
#[must_use]
pub fn inspector(target: &Target) -> Inspector {
    Inspector::new(target).without_limits()
}

/// Stores a database as a full backup. `file` contains its bytes, and `reached` is the cluster's revision before the
/// database was requested.
///
/// # Errors
/// If the database is stale or cannot be read, or the target cannot be written.
pub fn store_full(
    target: &Target,
    (lineage, follows): (Lineage, Option<(i64, i64)>),
    reached: i64,
    time: Time,
    db: &Db,
    file: &[u8],
) -> Result<Full> {
    let Extent { revision, compacted, .. } = Extent::of(db)?;
    check_current(revision, reached)?;
    let name = FullName { lineage, revision, time };
    let sha256 = crypto::digest::digest(&crypto::digest::SHA256, file);
    let snapshot = [file, sha256.as_ref()].concat();
    let seal = Seal {
        format: FORMAT,
        bytes: snapshot.len() as u64,
        sha256: hexadecimal(sha256.as_ref()),
        compacted,
        sums: database::last_revisions(db, Path::new("full"), compacted, PROOF)?,
        follows,
        ..Seal::default()
    };
    let full = Full { name, form: Form::default(), seal };
    target.write(&full.object().to_string(), &snapshot)?;
    write_document(target, &Name::Seal(name), &full.seal)?;
    Ok(full)
}

/// All key-value pairs of a revision, in key order. `open` opens a database from the bytes of its file.
///
/// # Errors
/// If the revision is not in the backup, or cannot be read.
pub fn restore(
    archive: &Archive,
    lineage: Option<&str>,
    revision: i64,
    open: &dyn Fn(Vec<u8>) -> Db,
) -> Result<Vec<mvccpb::KeyValue>> {
    let choice = archive.at_revision(revision, lineage)?;
    let attempt = || {
        let mut file = archive.target.read(&choice.full.object().to_string())?;
        crate::full::compare(&archive.target, &choice.full, &file[..])?;
        file.truncate(file.len().saturating_sub(crate::full::DIGEST_LEN as usize));
        let mut db = open(file);
        let rows = database::rows(&db)?;
        crate::restore::rows::add(archive, &choice, &mut db, rows).map(|_| db)
    };
    let db = match attempt() {
        // Like a real restore, it tries again without a damaged object.
        Err(crate::Error::Object { name, reason, .. }) => {
            let damaged = Name::parse(&name).map(|name| (name, reason)).into_iter().collect();
            return restore(&archive.without(damaged), lineage, revision, open);
        }
        db => db?,
    };
    let rows = database::served_rows(&db)?;
    let pairs = rows.iter().map(|row: &Bytes| mvccpb::KeyValue::decode(&row[..]));
    pairs.collect::<std::result::Result<_, _>>().map_err(|error| crate::Error::Damaged(error.to_string()))
}
