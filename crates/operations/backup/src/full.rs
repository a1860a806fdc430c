//! Checks, packs, stores and fetches full backups.

use std::{
    io::{self, Read},
    path::Path,
};

use snapshots::LocalFile;
use types::bucket::{self, auth};

use crate::{
    HashRecord,
    database::{self, compare::Extent},
    decide::{
        catalogue::{FORMAT, Full, Seal},
        feed::PROOF,
        names::{Form, Name},
        obstacle::Operation,
        stamp::Stamp,
        users::UsersVersion,
    },
    error::{Error, Result, file},
    location::{Draft, Target, packing},
};

/// Length of the SHA-256 that follows the database in a snapshot.
pub(crate) const DIGEST_LEN: u64 = 32;
/// Full backups up to this size are verified in memory, and larger ones as files.
const IN_MEMORY_BYTES: u64 = 4 << 20;

/// Refuses a snapshot that is older than `reached`, the cluster's revision before the request. A proxy or a reconnect
/// can lead to a partitioned member, whose old data would then be stored with the current time.
pub(crate) fn check_current(revision: i64, reached: i64) -> Result<()> {
    if revision >= reached {
        return Ok(());
    }
    Err(Error::Missing(format!(
        "the member that sent the snapshot is behind: it has revision {revision}, but the cluster has reached {reached}; \
         try again, or connect to the members without a proxy"
    )))
}

/// Compresses and encrypts a snapshot as the target is configured.
pub(crate) fn pack(target: &Target, plain: Draft, seal: Seal) -> Result<(Draft, Seal)> {
    let form = target.form();
    if form == Form::default() {
        return Ok((plain, seal));
    }
    let draft = target.draft()?;
    let (bytes, sha256) = target.pack_file(&plain.0, &draft.0)?;
    let seal = Seal { bytes, unpacked: Some(seal.bytes), sha256, ..seal };
    if !form.age {
        return Ok((draft, seal));
    }
    // The checksums of an encrypted full backup would let an attacker guess values, so they are removed or masked.
    let hash = seal.hash.map(|hash| HashRecord { hash: 0, ..hash });
    Ok((draft, Seal { hash, sums: target.mask(seal.sums), ..seal }))
}

/// Checks every page and row, and compares the keys with a hash from a member.
pub(crate) fn check(
    snapshot: &LocalFile,
    ask: impl FnOnce(i64) -> Result<Option<HashRecord>>,
) -> Result<(i64, Seal)> {
    let damaged =
        |what: String| Error::Damaged(format!("the snapshot that a member sent cannot be used: {what}"));
    let path = &snapshot.path;
    let sha256 = digest(snapshot, damaged)?;
    let db = database::open(snapshot, false)?;
    let extent = Extent::of(&db)?;
    let Extent { revision, compacted, .. } = extent;
    let mut hash = ask(revision)?;
    if let Some(record) = &hash {
        match extent.compare(&db, record)? {
            Some(true) => {}
            Some(false) => {
                return Err(damaged(format!(
                    "its keys up to revision {revision} differ from the cluster's keys; `mainstay doctor` compares the members"
                )));
            }
            None => hash = None,
        }
    }
    let UsersVersion { revision: auth_revision, is_enabled: auth_enabled } = users(&db, path)?;
    let bytes = snapshot.open().and_then(|opened| opened.size()).map_err(file(path))?;
    let sums = database::last_revisions(&db, path, compacted, PROOF)?;
    let seal = Seal {
        format: FORMAT,
        bytes,
        sha256,
        compacted,
        auth_revision,
        auth_enabled,
        hash,
        sums,
        ..Seal::default()
    };
    Ok((revision, seal))
}

/// Checks every page and row of a snapshot. Returns the SHA-256 of its database in hexadecimal.
///
/// # Errors
/// `File` if it cannot be read. Otherwise what `damaged` makes of a description of the damage.
fn digest(snapshot: &LocalFile, damaged: impl FnOnce(String) -> Error) -> Result<String> {
    // The check does not tell a failed read from damage, and a restore answers damage by proposing an older state. So
    // it counts only if it is found twice, in a file that can be read.
    match snapshots::check_whole(snapshot).or_else(|_| snapshots::check_whole(snapshot)) {
        Ok(whole) => Ok(packing::hexadecimal(&whole.sha256)),
        Err(failure) => {
            let read = snapshot.open().and_then(|mut stream| io::copy(&mut stream, &mut io::sink()));
            read.map_err(file(&snapshot.path))?;
            Err(damaged(failure.text))
        }
    }
}

/// The auth revision in a database, and whether authentication is enabled.
fn users(db: &bolt::Db, path: &Path) -> Result<UsersVersion> {
    let read = |key| {
        let stored = db.snapshot().get(bucket::AUTH, key);
        stored.map_err(|error| Error::Damaged(format!("{}: {error}", path.display())))
    };
    let revision = read(auth::REVISION)?.and_then(|value| <[u8; 8]>::try_from(&value[..]).ok());
    let is_enabled = read(auth::ENABLED)?.is_some_and(|value| value[..] == [1]);
    Ok(UsersVersion { revision: revision.map_or(0, u64::from_be_bytes), is_enabled })
}

fn to_json(target: &Target, name: &Name, document: &impl serde::Serialize) -> Result<Vec<u8>> {
    #[derive(serde::Serialize)]
    struct Stamped<'a, T> {
        #[serde(flatten)]
        document: &'a T,
        stamp: Stamp,
    }
    let mut text = serde_json::to_vec_pretty(&Stamped { document, stamp: target.stamp(name) })
        .map_err(|error| Error::Misused(format!("{name} cannot be written as JSON: {error}")))?;
    text.push(b'\n');
    Ok(text)
}

/// Writes a small document.
pub(crate) fn write_document(target: &Target, name: &Name, document: &impl serde::Serialize) -> Result<()> {
    target.write(&name.to_string(), &to_json(target, name, document)?)
}

/// Writes a small document unless a different one exists under this name. Returns whether the target now has this
/// document.
pub(crate) fn create_document(
    target: &Target,
    name: &Name,
    document: &impl serde::Serialize,
) -> Result<bool> {
    target.create(&name.to_string(), &to_json(target, name, document)?)
}

/// Copies a full backup to a file, unpacks it, and checks all of it.
///
/// # Errors
/// `Object` if it has changed since it was stored.
pub(crate) fn fetch(target: &Target, full: &Full, to: &LocalFile) -> Result<()> {
    let name = full.object();
    if full.form == Form::default() {
        target.fetch(&name.to_string(), to)?;
        compare(target, full, to.open().map_err(file(&to.path))?)?;
    } else {
        let packed = Draft(to.beside("packed"));
        target.fetch(&name.to_string(), &packed.0)?;
        compare(target, full, packed.0.open().map_err(file(&packed.0.path))?)?;
        target.unpack_file(&name, full.form, &packed.0, to)?;
    }
    check_inside(target, full, to)
}

/// Checks every page and row of an unpacked full backup.
fn check_inside(target: &Target, full: &Full, snapshot: &LocalFile) -> Result<()> {
    let damaged = |reason| target.damaged(&full.object(), reason);
    digest(snapshot, damaged)?;
    // Seals written by the first release do not contain the backup's name, so the revision is compared with the name.
    match Extent::of(&database::open(snapshot, false)?)?.revision {
        revision if revision == full.revision() => Ok(()),
        revision => Err(damaged(format!("it has revision {revision}, which does not match its name"))),
    }
}

/// Compares the stored bytes of a full backup with its seal.
pub(crate) fn compare(target: &Target, full: &Full, mut stored: impl Read) -> Result<()> {
    let name = full.object();
    let mut found = || -> io::Result<(String, String)> {
        if full.form != Form::default() {
            return Ok((packing::sha256(&mut stored)?, full.seal.sha256.clone()));
        }
        let sha256 = packing::sha256(stored.by_ref().take(full.seal.bytes.saturating_sub(DIGEST_LEN)))?;
        let mut end = Vec::new();
        stored.by_ref().take(DIGEST_LEN + 1).read_to_end(&mut end)?;
        Ok((sha256, packing::hexadecimal(&end)))
    };
    let (sha256, end) =
        found().map_err(|error| target.failed(Operation::Read, &format!("{name} cannot be read"), &error))?;
    let known = &full.seal.sha256;
    match (sha256 == *known, end == *known) {
        (true, true) => Ok(()),
        (true, false) => Err(target.damaged(&name, "the checksum at its end has changed".to_owned())),
        (false, _) => Err(target.damaged(&name, format!("its SHA-256 is {sha256} instead of {known}"))),
    }
}

/// Reads a stored full backup, and compares it with its seal. `is_deep` also checks its pages and rows, unless the
/// private key to decrypt them is missing. Nothing is written to the target.
///
/// # Errors
/// `Object` if it has changed since it was stored.
pub(crate) fn verify(target: &Target, full: &Full, is_deep: bool) -> Result<()> {
    let name = full.object().to_string();
    let local =
        target.directory().filter(|_| full.form == Form::default()).map(|directory| directory.join(&name));
    if let (true, Some(path)) = (is_deep, local) {
        compare(target, full, target.open_object(&name)?)?;
        // A writer may remove the file during the check.
        check_inside(target, full, &LocalFile::clear(path))
            .map_err(|error| target.open_object(&name).err().unwrap_or(error))
    } else if is_deep && target.reads(full.form) {
        // A failure here says nothing about the backup.
        let copy = target.scratch().map_err(|error| Error::Misused(error.reason()))?;
        fetch(target, full, &copy.0)
    } else if full.seal.bytes <= IN_MEMORY_BYTES {
        compare(target, full, &target.read(&name)?[..])
    } else {
        compare(target, full, target.open_object(&name)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_copy_is_not_damage() {
        let dir = tempfile::tempdir().unwrap();
        let target = Target::open(dir.path().to_str().unwrap()).unwrap();
        let object = "000001-c4668dca9780861d/full-0000000000000000023-1798921237786.db";
        let Some(Name::Full(name, form)) = Name::parse(object) else { panic!("{object} is no full backup") };
        let full = Full { name, form, seal: Seal::default() };
        let copy = LocalFile::clear(dir.path().join("copy"));
        assert!(matches!(check_inside(&target, &full, &copy), Err(Error::File { .. })));
        assert!(matches!(check(&copy, |_| Ok(None)), Err(Error::File { .. })));

        std::fs::write(&copy.path, [7; 4096 + 32]).unwrap();
        assert!(matches!(check_inside(&target, &full, &copy), Err(Error::Object { .. })));
        assert!(matches!(check(&copy, |_| Ok(None)), Err(Error::Damaged(_))));
    }
}
