//! Checks, packs, stores and fetches full backups.

use std::io::{self, Read};

use bolt::{ByteSink, Db, Layout};
use os::IgnorePoison;
use snapshots::{
    LocalFile, ledger,
    walk::{self, Digest, Intact, Visit},
};

use crate::{
    HashRecord,
    database::{self, compare::Extent},
    decide::{
        catalogue::{FORMAT, Full, Seal},
        checksum,
        feed::PROOF,
        names::{Form, Name},
        obstacle::Operation,
        stamp::Stamp,
        users::UsersVersion,
    },
    error::{Error, Result, file},
    location::{
        Draft, FileVersion, Target,
        packing::{self, Hashed},
    },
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

/// Checks a snapshot, and meanwhile compresses and encrypts it as the target is configured. Returns the file to store,
/// its revision and its seal. `ask` gets a member's hash for a revision.
pub(crate) fn prepare(
    target: &Target,
    plain: Draft,
    ask: impl FnOnce(i64) -> Result<Option<HashRecord>>,
) -> Result<(Draft, i64, Seal)> {
    let form = target.form();
    if form == Form::default() {
        return check(&plain.0, None, ask).map(|(revision, seal)| (plain, revision, seal));
    }
    let draft = target.draft()?;
    let mut checked = Ok(Default::default());
    let fill = |out: &mut dyn io::Write| {
        checked = check(
            &plain.0,
            Some(Duplicate { file: &draft.0, write: &mut |piece| out.write_all(piece) }),
            ask,
        );
        Ok(())
    };
    let (bytes, sha256) = target.pack_file(fill, &draft.0)?;
    let (revision, seal) = checked?;
    let seal = Seal { bytes, unpacked: Some(seal.bytes), sha256, ..seal };
    if !form.age {
        return Ok((draft, revision, seal));
    }
    // The checksums of an encrypted full backup would let an attacker guess values, so they are removed or masked.
    let hash = seal.hash.map(|hash| HashRecord { hash: 0, ..hash });
    Ok((draft, revision, Seal { hash, sums: target.mask(seal.sums), ..seal }))
}

/// Checks every page and row, and compares the keys with a hash from a member.
fn check(
    snapshot: &LocalFile,
    copy: Option<Duplicate<'_>>,
    ask: impl FnOnce(i64) -> Result<Option<HashRecord>>,
) -> Result<(i64, Seal)> {
    let damaged =
        |what: String| Error::Damaged(format!("the snapshot that a member sent cannot be used: {what}"));
    let path = &snapshot.path;
    let mut rows = ledger::Builder::default();
    let (Intact { db, .. }, sha256) = walk(snapshot, copy, &mut |row| rows.add(row), damaged)?;
    let extent = Extent::of(&db)?;
    let Extent { revision, compacted, .. } = extent;
    let mut hash = ask(revision)?;
    if let Some(record) = &hash {
        match extent.compare(&rows.finish(), record) {
            Some(true) => {}
            Some(false) => {
                return Err(damaged(format!(
                    "its keys up to revision {revision} differ from the cluster's keys, so the members may differ from each other"
                )));
            }
            None => hash = None,
        }
    }
    let UsersVersion { revision: auth_revision, is_enabled: auth_enabled } =
        database::users::version(&db.snapshot())?;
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

/// Where a walk writes the bytes of a snapshot.
struct Duplicate<'a> {
    file: &'a LocalFile,
    write: ByteSink<'a>,
}

/// Checks the digest and every page and row of a snapshot. Also returns the SHA-256 of its database in hexadecimal.
///
/// # Errors
/// `File` if it cannot be read or copied. Otherwise what `damaged` makes of a description of the damage.
fn walk(
    snapshot: &LocalFile,
    mut copy: Option<Duplicate<'_>>,
    visit: Visit<'_>,
    damaged: impl FnOnce(String) -> Error,
) -> Result<(Intact, String)> {
    let mut write = |piece: &[u8]| {
        copy.as_mut().map_or(Ok(()), |copy| (copy.write)(piece).map_err(|error| file(&copy.file.path)(error)))
    };
    let mut written = Ok(());
    let mut sink = |piece: &[u8]| {
        written = write(piece);
        if written.is_ok() { Ok(()) } else { Err(io::ErrorKind::Other.into()) }
    };
    let walked = walk::check(snapshot, Digest::Required, Some(&mut sink), visit);
    written?;
    let failure = match walked {
        Ok(intact) => {
            let sha256 = intact.sha256.unwrap_or_default();
            return write(&sha256).map(|()| (intact, packing::hexadecimal(&sha256)));
        }
        Err(failure) => failure,
    };
    // The check does not tell a failed read from damage, and a restore answers damage by proposing an older state. So
    // it counts only if it is found twice, in a file that can be read.
    if walk::check(snapshot, Digest::Required, None, &mut |_| {}).is_ok() {
        return Err(file(&snapshot.path)(io::Error::other(failure.text)));
    }
    let read = snapshot.open().and_then(|mut stream| io::copy(&mut stream, &mut io::sink()));
    read.map_err(file(&snapshot.path))?;
    Err(damaged(failure.text))
}

/// Stores the file that [`prepare`] has returned, and then its seal.
pub(crate) fn store(target: &Target, full: &Full, draft: &Draft) -> Result<()> {
    target.take(&full.object().to_string(), &draft.0)?;
    *target.read_back.lock().ignore_poison() = version_in_place(target, full);
    write_document(target, &Name::Seal(full.name), &full.seal)
}

fn to_json(target: &Target, name: &Name, document: &impl serde::Serialize) -> Result<Vec<u8>> {
    #[derive(serde::Serialize)]
    struct Stamped<'a, T> {
        #[serde(flatten)]
        document: &'a T,
        stamp: Stamp,
    }
    let failed = |error| Error::Misused(format!("{name} cannot be written as JSON: {error}"));
    let mut value = serde_json::to_value(Stamped { document, stamp: target.stamp(name) }).map_err(failed)?;
    checksum::add(&mut value);
    let mut text = serde_json::to_vec_pretty(&value).map_err(failed)?;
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

/// The file of a full backup that can be read where it is.
fn in_place(target: &Target, full: &Full) -> Option<LocalFile> {
    let directory = target.directory().filter(|_| full.form == Form::default())?;
    Some(LocalFile::clear(directory.join(full.object().to_string())))
}

fn version_in_place(target: &Target, full: &Full) -> Option<FileVersion> {
    FileVersion::of(&in_place(target, full)?.path)
}

/// Checks all of a full backup, and opens it for reading. Unless it can be read in place, it is fetched to the file that
/// `spare` names.
///
/// # Errors
/// `Object` if it has changed since it was stored.
pub(crate) fn open(
    target: &Target,
    full: &Full,
    spare: impl FnOnce() -> Result<LocalFile>,
    visit: Visit<'_>,
) -> Result<Db> {
    let snapshot = match in_place(target, full) {
        Some(stored) => stored,
        None => spare().and_then(|spare| download(target, full, &spare).map(|()| spare))?,
    };
    Ok(check_inside(target, full, &snapshot, None, visit)?.db)
}

/// Copies a full backup to a file, unpacks it, and checks all of it.
///
/// # Errors
/// `Object` if it has changed since it was stored.
pub(crate) fn fetch(target: &Target, full: &Full, to: &LocalFile, visit: Visit<'_>) -> Result<Layout> {
    let Some(stored) = in_place(target, full) else {
        download(target, full, to)?;
        return Ok(check_inside(target, full, to, None, visit)?.layout);
    };
    // Not as a stream, which would wait for the disk at each step.
    let copy = to.create().and_then(|_| to.open_as(vfs::OpenMode::ReadWrite)).map_err(file(&to.path))?;
    let mut at = 0;
    let write = &mut |piece: &[u8]| copy.write_all_at(piece, at).map(|()| at += piece.len() as u64);
    Ok(check_inside(target, full, &stored, Some(Duplicate { file: to, write }), visit)?.layout)
}

/// Writes the snapshot in a full backup to a file. A packed object is compared with its seal meanwhile.
fn download(target: &Target, full: &Full, to: &LocalFile) -> Result<()> {
    let name = full.object();
    if full.form == Form::default() {
        return target.fetch(&name.to_string(), to);
    }
    let packed = Draft(to.beside("packed"));
    let mut stored = Hashed::new(if target.directory().is_some() {
        target.open_object(&name.to_string())?
    } else {
        target.fetch(&name.to_string(), &packed.0)?;
        packed.0.open().map_err(file(&packed.0.path))?
    });
    // Damage can look like a wrong key, so the seal speaks first.
    let unpacked = target.unpack_file(&name, full.form, &mut stored, to);
    compare_sum(target, full, &stored.finish().map_err(|error| unreadable(target, full, &error))?)
        .and(unpacked)
}

/// Checks every page and row of an unpacked full backup. If it was stored like this, it is compared with its seal.
fn check_inside(
    target: &Target,
    full: &Full,
    snapshot: &LocalFile,
    copy: Option<Duplicate<'_>>,
    visit: Visit<'_>,
) -> Result<Intact> {
    let damaged = |reason| target.damaged(&full.object(), reason);
    let is_plain = full.form == Form::default();
    let is_stored =
        |path: &str| in_place(target, full).is_some_and(|stored| stored.path.display().to_string() == path);
    let intact = match walk(snapshot, copy, visit, damaged) {
        Ok((intact, sha256)) if is_plain => compare_sum(target, full, &sha256).map(|()| intact),
        // The seal tells whether the data or the digest has changed.
        Err(error @ Error::Object { .. }) if is_plain => {
            let stored = snapshot.open().map_err(|error| unreadable(target, full, &error))?;
            compare(target, full, stored).and(Err(error))
        }
        // For example, a writer has removed the file.
        Err(Error::File { path, source }) if is_stored(&path) => Err(unreadable(target, full, &source)),
        walked => walked.map(|(intact, _)| intact),
    }?;
    // Seals written by the first release do not contain the backup's name, so the revision is compared with the name.
    match Extent::of(&intact.db)?.revision {
        revision if revision == full.revision() => Ok(intact),
        revision => Err(damaged(format!("it has revision {revision}, which does not match its name"))),
    }
}

fn unreadable(target: &Target, full: &Full, error: &io::Error) -> Error {
    target.failed(Operation::Read, &format!("{} cannot be read", full.object()), error)
}

fn compare_sum(target: &Target, full: &Full, sha256: &str) -> Result<()> {
    let known = &full.seal.sha256;
    if sha256 == known {
        return Ok(());
    }
    Err(target.damaged(&full.object(), format!("its SHA-256 is {sha256} instead of {known}")))
}

/// Compares the stored bytes of a full backup with its seal.
pub(crate) fn compare(target: &Target, full: &Full, mut stored: impl Read) -> Result<()> {
    let name = full.object();
    let mut found = || -> io::Result<(String, String)> {
        if full.form != Form::default() {
            return Ok((Hashed::new(&mut stored).finish()?, full.seal.sha256.clone()));
        }
        let sha256 =
            Hashed::new(stored.by_ref().take(full.seal.bytes.saturating_sub(DIGEST_LEN))).finish()?;
        let mut end = Vec::new();
        stored.by_ref().take(DIGEST_LEN + 1).read_to_end(&mut end)?;
        Ok((sha256, packing::hexadecimal(&end)))
    };
    let (sha256, end) = found().map_err(|error| unreadable(target, full, &error))?;
    compare_sum(target, full, &sha256)?;
    if end == full.seal.sha256 {
        return Ok(());
    }
    Err(target.damaged(&name, "the checksum at its end has changed".to_owned()))
}

/// Reads a stored full backup, and compares it with its seal. `is_deep` also checks its pages and rows, unless the
/// private key to decrypt them is missing. Nothing is written to the target.
///
/// # Errors
/// `Object` if it has changed since it was stored.
pub(crate) fn verify(target: &Target, full: &Full, is_deep: bool) -> Result<()> {
    let name = full.object().to_string();
    let was_read_back = || {
        version_in_place(target, full).is_some_and(|now| {
            target.read_back.lock().ignore_poison().take_if(|known| *known == now).is_some()
        })
    };
    if is_deep && let Some(stored) = in_place(target, full) {
        check_inside(target, full, &stored.in_background(), None, &mut |_| {}).map(drop)
    } else if is_deep && target.reads(full.form) {
        // A failure here says nothing about the backup.
        let copy = target.scratch().map_err(|error| Error::Misused(error.reason()))?;
        fetch(target, full, &copy.0, &mut |_| {}).map(drop)
    } else if full.seal.bytes <= IN_MEMORY_BYTES {
        compare(target, full, &target.read(&name)?[..])
    } else if was_read_back() {
        // Its seal was just computed from this very file.
        Ok(())
    } else {
        compare(target, full, target.open_object(&name)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_full_backup_is_read_again_unless_it_is_the_checked_file() {
        let dir = tempfile::tempdir().unwrap();
        let target = Target::open(dir.path().to_str().unwrap()).unwrap();
        let lineage = crate::Lineage { number: 1, cluster: types::ClusterId(1) };
        let name = crate::decide::names::FullName { lineage, revision: 2, time: crate::Time(3) };
        // The seal does not fit, so each read is an error.
        let full = Full { name, form: Form::default(), seal: Seal { bytes: u64::MAX, ..Seal::default() } };
        for is_changed in [false, true] {
            let draft = target.draft().unwrap();
            std::fs::write(&draft.0.path, "checked").unwrap();
            store(&target, &full, &draft).unwrap();
            if is_changed {
                std::fs::write(in_place(&target, &full).unwrap().path, "other").unwrap();
            }
            assert_eq!(verify(&target, &full, false).is_err(), is_changed);
            assert!(verify(&target, &full, false).is_err());
        }
    }

    #[test]
    fn a_lost_copy_is_not_damage() {
        let dir = tempfile::tempdir().unwrap();
        let target = Target::open(dir.path().to_str().unwrap()).unwrap();
        let object = "000001-c4668dca9780861d/full-0000000000000000023-1798921237786.db";
        let Some(Name::Full(name, form)) = Name::parse(object) else { panic!("{object} is no full backup") };
        let full = Full { name, form, seal: Seal::default() };
        let copy = LocalFile::clear(dir.path().join("copy"));
        assert!(matches!(check_inside(&target, &full, &copy, None, &mut |_| {}), Err(Error::File { .. })));
        assert!(matches!(check(&copy, None, |_| Ok(None)), Err(Error::File { .. })));

        std::fs::write(&copy.path, [7; 4096 + 32]).unwrap();
        assert!(matches!(check_inside(&target, &full, &copy, None, &mut |_| {}), Err(Error::Object { .. })));
        assert!(matches!(check(&copy, None, |_| Ok(None)), Err(Error::Damaged(_))));
    }
}
