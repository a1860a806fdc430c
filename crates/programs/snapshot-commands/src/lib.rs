//! `snapshot status` and `snapshot restore`, which both etcdutl and etcdctl have. They need no member, so etcdctl
//! depends on none.

pub mod print;
pub mod status;

use cmdline::{
    Flag, Flags,
    typed::{Bool, Text, Uint},
};
use snapshots::{Failure, Key, dbfile::LockTimeout, logs::Log, restore::Restore};

use crate::print::Format;

const BUMP_REVISION: Uint = Uint("bump-revision");
const DATA_DIR: Text = Text("data-dir");
const INITIAL_ADVERTISE_PEER_URLS: Text = Text("initial-advertise-peer-urls");
const INITIAL_CLUSTER: Text = Text("initial-cluster");
const INITIAL_CLUSTER_TOKEN: Text = Text("initial-cluster-token");
const INITIAL_MEMORY_MAP_SIZE: Uint = Uint("initial-memory-map-size");
const MARK_COMPACTED: Bool = Bool("mark-compacted");
const NAME: Text = Text("name");
const SKIP_HASH_CHECK: Bool = Bool("skip-hash-check");
const WAL_DIR: Text = Text("wal-dir");

/// The flags of `snapshot restore`.
pub const RESTORE_FLAGS: &[Flag] = &[
    BUMP_REVISION.help("add this number to the restored revision, so that watchers notice the restore"),
    DATA_DIR.help("data directory to create; it must be empty or not exist"),
    INITIAL_ADVERTISE_PEER_URLS
        .help("peer URLs of this member, separated by commas")
        .default("http://localhost:2380"),
    INITIAL_CLUSTER
        .help("all members of the new cluster: NAME=PEER_URL,...")
        .default("default=http://localhost:2380"),
    INITIAL_CLUSTER_TOKEN
        .help("token from which the ids of the new cluster are derived")
        .default("etcd-cluster"),
    INITIAL_MEMORY_MAP_SIZE
        .help("accepted for compatibility; the database is not memory-mapped")
        .default("10737418240"),
    MARK_COMPACTED
        .help("treat all earlier revisions as compacted; this flag and --bump-revision require each other"),
    NAME.help("name of this member in --initial-cluster").default("default"),
    SKIP_HASH_CHECK
        .help("do not check the SHA-256; needed for a db file copied from a data directory, which has none"),
    WAL_DIR.help("directory of the log, if it is not in the data directory"),
];

/// The key of an encrypted data directory, if the command has the flags for it and one is given.
///
/// # Errors
/// Says what is wrong with the flags.
pub fn key(flags: &Flags) -> Result<Option<cipher::KeySource>, Failure> {
    keysource::from_flags(flags).map_err(Failure::bad_args)
}

/// Runs `snapshot status`, and returns the text for standard output.
///
/// # Errors
/// The error contains the exit code.
pub fn snapshot_status(
    write_out: &str,
    lock_timeout: LockTimeout,
    key: Key<'_>,
    args: &[String],
) -> Result<String, Failure> {
    let [path] = args else {
        return Err(Failure::bad_args("snapshot status requires exactly one argument"));
    };
    snapshots::dbfile::check_there(path.as_ref())?;
    let format = Format::from_name(write_out)?;
    print::status(format, &status::status(path.as_ref(), lock_timeout, key)?)
}

/// Runs `snapshot restore` with these flags. All flags in [`RESTORE_FLAGS`] must be declared.
///
/// # Errors
/// The error contains the exit code.
pub fn snapshot_restore(flags: &Flags, args: &[String]) -> Result<(), Failure> {
    let [snapshot] = args else {
        return Err(Failure::bad_args("snapshot restore requires exactly one argument"));
    };
    let text = |name: Text| flags.get(name).to_owned();
    let restore = Restore {
        snapshot: snapshot.clone(),
        name: text(NAME),
        data_dir: text(DATA_DIR),
        wal_dir: text(WAL_DIR),
        advertise_peer_urls: text(INITIAL_ADVERTISE_PEER_URLS),
        initial_cluster: text(INITIAL_CLUSTER),
        initial_cluster_token: text(INITIAL_CLUSTER_TOKEN),
        skip_hash_check: flags.get(SKIP_HASH_CHECK),
        memory_map_bytes: flags.get(INITIAL_MEMORY_MAP_SIZE),
        bump_revision: flags.get(BUMP_REVISION),
        mark_compacted: flags.get(MARK_COMPACTED),
        keep_old_ids: false,
    };
    restore.run(key(flags)?.as_ref(), Log::Stderr)
}
