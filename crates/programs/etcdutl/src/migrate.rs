//! `migrate`: changes the storage version of a data directory's database.

use std::path::Path;

use bolt::Db;
use bytes::Bytes;
use cluster::{V2Request, Version, migrate_storage, read_storage_version};
use golang::join;
use proto::etcdserverpb::InternalRaftRequest;
use snapshots::{
    Failure, Key, LocalFile,
    dbfile::{self, For, LockTimeout, text_of},
    logs::Log,
};
use types::{
    Write, bucket,
    bucket::meta,
    raft::{Entry, EntryKind},
};

/// The first storage version that is recorded in the file.
const STORED_SINCE: Version = Version::new(3, 6, 0);
/// The lowest version that can be requested.
const LOWEST: Version = Version::new(3, 5, 0);

/// The settings of `migrate`.
#[derive(Clone, Debug)]
pub(crate) struct Migrate {
    pub(crate) data_dir: String,
    pub(crate) target: Version,
    /// Whether to migrate even if the log has entries that the target version cannot read.
    pub(crate) force: bool,
    pub(crate) lock_timeout: LockTimeout,
}

/// Parses `--target-version`.
///
/// # Errors
/// With etcdutl's message.
pub(crate) fn parse_target(text: &str) -> Result<Version, Failure> {
    let bad = |what: String| Err(Failure::bad_args(what));
    if text.matches('.').count() != 1 {
        return bad(format!("wrong target version format, expected \"X.Y\", got {}", golang::quote(text)));
    }
    for part in text.split('.') {
        if let Err(why) = number(part) {
            let part = golang::quote(part);
            return bad(format!("failed to parse target version: strconv.ParseInt: parsing {part}: {why}"));
        }
    }
    let target: Version = match format!("{text}.0").parse() {
        Ok(target) => target,
        Err(error) => return bad(format!("failed to parse target version: {error}")),
    };
    if target < LOWEST {
        let target = golang::quote(&target.cluster_text());
        return bad(format!("target version {target} not supported. Minimal \"3.5\""));
    }
    Ok(target)
}

fn number(text: &str) -> Result<i64, &'static str> {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err("invalid syntax");
    }
    text.parse().map_err(|_| "value out of range")
}

impl Migrate {
    /// Runs the migration.
    ///
    /// # Errors
    /// With etcd's message. The file is then unchanged.
    pub(crate) fn run(&self, key: Key<'_>, log: Log) -> Result<(), Failure> {
        let path = dbfile::db_path(&self.data_dir);
        dbfile::check_there(&path)?;
        let disk = crate::data_dir::for_writing(&crate::data_dir::member(self.data_dir.as_ref(), None), key)?;
        let database = LocalFile::on(disk, &path);
        let mut db = dbfile::open(&database, For::Writing, self.lock_timeout)?;
        let current = self.current(&db, log)?;
        if current == self.target {
            log.info("storage version up-to-date", &[("storage-version", current.cluster_text().into())]);
            return Ok(());
        }
        let report = |error: &Failure| {
            log.error("Failed to finalize config", &[("error", error.text.as_str().into())]);
        };
        let entries = entries(&**database.disk(), &self.data_dir).inspect_err(report)?;
        // A newer version can read all entries, including those of etcd 3.5 that are no longer valid
        // requests.
        let needs = if self.target < current { lowest_reader(&entries).inspect_err(report)? } else { None };
        if current.major != self.target.major {
            log.error(
                "Changing major storage version is not supported",
                &[
                    ("storage-version", current.to_string().into()),
                    ("target-storage-version", self.target.to_string().into()),
                ],
            );
        }
        let writes = match migrate_storage(Some(current), self.target, needs) {
            Ok(writes) => {
                for version in steps(current, self.target) {
                    log.info(
                        "updated storage version",
                        &[("new-storage-version", version.to_string().into())],
                    );
                }
                writes
            }
            Err(error) if self.force => {
                log.info("normal migrate failed, trying with force", &[("error", error.to_string().into())]);
                vec![self.forced(log)]
            }
            Err(error) => return Err(Failure::new(error.to_string())),
        };
        for write in &writes {
            db.apply(write).map_err(|e| Failure::new(text_of(&e)))?;
        }
        db.commit().map_err(|e| Failure::new(text_of(&e)))?;
        Ok(())
    }

    fn current(&self, db: &Db, log: Log) -> Result<Version, Failure> {
        let get = |key| db.snapshot().get(bucket::META, key).map_err(|e| Failure::new(text_of(&e)));
        let has_term = get(meta::TERM)?.is_some_and(|term| term.iter().any(|byte| *byte != 0));
        read_storage_version(get(meta::STORAGE_VERSION)?.as_deref(), has_term).ok_or_else(|| {
            log.error(
                "failed to detect storage version. Please make sure you are using data dir from etcd v3.5 and older",
                &[],
            );
            Failure::new("missing term information")
        })
    }

    fn forced(&self, log: Log) -> Write {
        let key = Bytes::from_static(meta::STORAGE_VERSION);
        if self.target < STORED_SINCE {
            log.warn("forcefully cleared storage version", &[]);
            return Write::delete(bucket::META, key);
        }
        let shown = self.target.cluster_text();
        log.warn("forcefully set storage version", &[("storage-version", shown.into())]);
        Write::put(bucket::META, key, self.target.to_string())
    }
}

/// The versions after `from`, up to and including `to`.
fn steps(from: Version, to: Version) -> Vec<Version> {
    let version = |minor| Version::new(to.major, minor, 0);
    if from < to {
        (from.minor + 1..=to.minor).map(version).collect()
    } else {
        (to.minor..from.minor).rev().map(version).collect()
    }
}

/// Reads the log of a data directory.
///
/// # Errors
/// When the log cannot be read.
fn entries(disk: &dyn vfs::Disk, data_dir: &str) -> Result<Vec<Entry>, Failure> {
    let wal_dir = join(data_dir, "member/wal");
    match dbfile::read_log(disk, Path::new(data_dir), Path::new(&wal_dir)) {
        Ok(recovered) => Ok(recovered.entries),
        Err(error) => Err(Failure::new(format!("failed to open wal: {error}"))),
    }
}

/// The lowest version that can read all entries, or `None` if any version can.
///
/// # Errors
/// When an entry is not a valid request.
fn lowest_reader(entries: &[Entry]) -> Result<Option<Version>, Failure> {
    let mut lowest = None;
    for entry in entries {
        lowest = lowest.max(needed_by(entry)?);
    }
    Ok(lowest)
}

/// The version that an entry requires, if the lowest target version cannot read the entry. This applies to only one
/// request type, which etcd's own tests use and which states the required version.
fn needed_by(entry: &Entry) -> Result<Option<Version>, Failure> {
    if entry.kind != EntryKind::Normal {
        return Ok(None);
    }
    let unreadable = |why: String| {
        Failure::new(format!("failed to read wal: the entry at index {} cannot be read: {why}", entry.index))
    };
    let request: InternalRaftRequest = match proto::decode(entry.data.clone()) {
        Ok(request) => request,
        // Every version can read the requests that etcd 3.5 writes about its members.
        Err(_) if V2Request::parse(&entry.data).is_some_and(|old| old.metadata().is_some()) => {
            return Ok(None);
        }
        Err(error) => return Err(unreadable(error.to_string())),
    };
    let Some(test) = request.downgrade_version_test else { return Ok(None) };
    let named = test.ver.parse::<Version>().map_err(|error| unreadable(error.to_string()))?;
    Ok(Some(named.max(STORED_SINCE)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use snapshots::Code;

    /// The texts were recorded from etcdutl 3.7.1.
    #[test]
    fn targets() {
        assert_eq!(parse_target("3.6").unwrap(), Version::new(3, 6, 0));
        for (text, error) in [
            ("3", "wrong target version format, expected \"X.Y\", got \"3\""),
            ("3.6.0", "wrong target version format, expected \"X.Y\", got \"3.6.0\""),
            ("3.4", "target version \"3.4\" not supported. Minimal \"3.5\""),
            ("3.x", "failed to parse target version: strconv.ParseInt: parsing \"x\": invalid syntax"),
            (".6", "failed to parse target version: strconv.ParseInt: parsing \"\": invalid syntax"),
        ] {
            let failure = parse_target(text).unwrap_err();
            assert_eq!((failure.text.as_str(), failure.code), (error, Code::BadArgs), "{text}");
        }
    }

    #[test]
    fn versions_between_source_and_target() {
        let texts = |from, to| -> Vec<String> {
            steps(Version::new(3, from, 0), Version::new(3, to, 0)).iter().map(Version::to_string).collect()
        };
        assert_eq!(texts(5, 7), ["3.6.0", "3.7.0"]);
        assert_eq!(texts(7, 5), ["3.6.0", "3.5.0"]);
        assert!(texts(6, 6).is_empty());
    }

    #[test]
    fn entries_that_need_a_version() {
        use prost::Message;
        let entry = |request: InternalRaftRequest| Entry {
            index: 7,
            data: request.encode_to_vec().into(),
            ..Entry::default()
        };
        let test = |ver: &str| {
            let test = proto::etcdserverpb::DowngradeVersionTestRequest { ver: ver.to_owned() };
            InternalRaftRequest { downgrade_version_test: Some(test), ..InternalRaftRequest::default() }
        };
        assert_eq!(needed_by(&entry(InternalRaftRequest::default())), Ok(None));
        assert_eq!(needed_by(&entry(test("3.7.0"))), Ok(Some(Version::new(3, 7, 0))));
        assert_eq!(needed_by(&entry(test("3.5.0"))), Ok(Some(STORED_SINCE)));
        let version =
            Entry { data: (&b"\x12\x03PUT\x1a\x0a/0/version\x22\x053.5.0"[..]).into(), ..Entry::default() };
        assert_eq!(needed_by(&version), Ok(None), "of etcd 3.5");
        assert!(needed_by(&entry(test("x"))).unwrap_err().text.contains("index 7"));
    }
}
