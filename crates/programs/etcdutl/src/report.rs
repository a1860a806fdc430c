//! Reports what a data directory or snapshot contains, and what may surprise the operator when another server
//! uses it.
//!
//! A report consists of groups of facts and a list of remarks. The facts come from the database ([`db`]),
//! from the log, and from other files in the directory ([`log`]). [`remarks`] evaluates them, and [`rollback`] adds
//! what a return to etcd would mean.

mod db;
mod keys;
mod log;
mod remarks;
mod rollback;
mod show;

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use snapshots::{
    Failure, Key, LocalFile,
    dbfile::{self, For},
    walk::{self, Digest, Findings},
};

pub use self::remarks::{release_for_users, version_warning};

/// The severity of a remark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Weight {
    /// Information.
    Note,
    /// A protection ends with a rollback to etcd.
    Ends,
    /// The behaviour will change noticeably.
    Surprise,
    /// etcd would not take the member's place.
    Rejected,
    /// No server can start with these files.
    Blocks,
}

/// Something that the operator should know before another server uses the directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Remark {
    pub(crate) weight: Weight,
    pub(crate) text: String,
}

/// An ordered group of facts, each with a name and a value.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Group {
    pub(crate) name: &'static str,
    pub(crate) facts: Vec<(&'static str, serde_json::Value)>,
}

/// The report. See the module's documentation.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Report {
    pub(crate) groups: Vec<Group>,
    /// The most severe first.
    pub(crate) remarks: Vec<Remark>,
    files: rollback::Files,
}

impl Report {
    /// Whether no server can start with these files.
    pub(crate) fn blocked(&self) -> bool {
        self.remarks.iter().any(|remark| remark.weight == Weight::Blocks)
    }
}

/// The relevant settings of a server that would start with the directory.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Start<'a> {
    /// `--wal-dir`; `None` when the log is in the data directory.
    pub(crate) wal_dir: Option<&'a Path>,
    /// `--max-learners`.
    pub(crate) learners_max: usize,
}

impl Default for Start<'_> {
    fn default() -> Self {
        Start { wal_dir: None, learners_max: 1 }
    }
}

/// Reads a data directory or a file. Takes a shared lock on the database, and writes nothing.
///
/// # Errors
/// When the database cannot be read at all. Other problems are part of the report.
pub(crate) fn read(path: &Path, start: Start<'_>, key: Key<'_>) -> Result<Report, Failure> {
    dbfile::check_there(path)?;
    let is_dir = path.is_dir();
    if is_dir {
        let own = ["member", "member/snap", "member/wal", "member/mainstay", "member/mainstay/wal"];
        own.iter().try_for_each(|dir| check_readable(&path.join(dir)))?;
        start.wal_dir.map(check_readable).transpose()?;
        dbfile::check_data_dir(path)?;
    }
    let db_path = if is_dir { path.join("member/snap/db") } else { path.to_owned() };
    let member =
        node::Config { learners_max: start.learners_max, ..crate::data_dir::member(path, start.wal_dir) };
    let with_cure = |error: Failure| {
        if is_dir { Failure::new(format!("{error}. {}", log::cure(&member))) } else { error }
    };
    dbfile::check_there(&db_path).map_err(with_cure)?;
    let database = if is_dir {
        LocalFile::on(crate::data_dir::for_reading(&member, key)?, db_path)
    } else {
        snapshots::keys::file(path, key)?
    };
    let db = dbfile::open(&database, For::Reading, Some(std::time::Duration::ZERO)).map_err(with_cure)?;
    let snapshot = db.snapshot();
    let mut remarks = remarks::Remarks::default();
    let mut keys = keys::Counter::default();
    let digest = if is_dir { Digest::Ignored } else { Digest::IfPresent };
    let found = walk::findings(&database, &snapshot, digest, None, &mut |row| keys.add(row))?;
    let mut groups = vec![origin(path, is_dir, &found, &mut remarks)];
    if !database.is_clear() {
        remarks.note(
            "it is encrypted, so etcd cannot open it until you run `mainstay encryption disable DIRECTORY`",
        );
    }
    let keys = keys.finish();
    let facts = db::read(&snapshot, &found, &keys, &mut remarks);
    let files = rollback::Files {
        version: facts.small.as_ref().and_then(|small| small.cluster.version()),
        has_users: facts.small.as_ref().is_some_and(|small| small.auth.is_enabled()),
        is_encrypted: !database.is_clear(),
        own: keys.own,
    };
    groups.extend(facts.groups());
    if is_dir {
        groups.extend(log::read(database.disk(), &member, &facts, &mut remarks));
    }
    Ok(Report { groups, remarks: remarks.sorted(), files })
}

/// Fails if a directory or one of its files is forbidden, which the later steps could take for absent.
fn check_readable(dir: &Path) -> Result<(), Failure> {
    let judge = |path: &Path, error: Option<io::Error>| match error {
        Some(error) if error.kind() == io::ErrorKind::PermissionDenied => Err(Failure::new(format!(
            "{} cannot be checked: permission denied. Run the check as the member's user",
            path.display()
        ))),
        Some(_) | None => Ok(()),
    };
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) => return judge(dir, Some(error)),
    };
    let mut files = entries.flatten().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file()));
    files.try_for_each(|file| judge(&file.path(), fs::File::open(file.path()).err()))
}

fn origin(path: &Path, is_dir: bool, found: &Findings, remarks: &mut remarks::Remarks) -> Group {
    let mut facts = vec![("path", path.display().to_string().into())];
    if is_dir {
        let served = PathBuf::from(path).join("member/mainstay").exists();
        let by = if served { "etcd or Mainstay; Mainstay has served it" } else { "etcd" };
        facts.extend([("kind", "data directory".into()), ("written by", by.into())]);
        return Group { name: "origin", facts };
    }
    let has_digest = found.digest != Ok(None);
    facts.push(("kind", if has_digest { "snapshot" } else { "database file" }.into()));
    let digest = if !has_digest {
        remarks.note(
            "the file has no SHA-256: restore it with --skip-hash-check, and only if you trust the copy",
        );
        "none"
    } else if let Err(error) = &found.digest {
        remarks
            .blocks(format!("the SHA-256 at the end of the snapshot does not match its contents: {error}"));
        "wrong"
    } else {
        "right"
    };
    facts.push(("SHA-256", digest.into()));
    Group { name: "origin", facts }
}
