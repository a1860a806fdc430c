//! Test fixtures: data written by each release. [`store`] creates it, [`open`] opens it, and [`facts`] describes its
//! content as lines to compare. [`backup`] and [`kubernetes`] do the same for backups and for the API server.

pub mod backup;
pub mod encrypted;
mod facts;
pub mod kubernetes;
pub mod limits;
mod make;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use e2e::server::{NAME, PEER_URL, Server};
use starter::Process;
use tempfile::TempDir;

pub use facts::facts;

/// The first release, which had no backups and no API server.
const FIRST_RELEASE: &str = "461d878";
/// A notice stored with the fixtures' private keys and tokens, saying that they are not secret.
const TEST_KEY: &str = "TEST KEY: it is public, and protects only data that was made up for tests.";

/// A kind of data that is kept for each release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A member that was stopped cleanly.
    Stopped,
    /// A member that was killed while its database was behind its log.
    Killed,
    /// A member with users, leases, an alarm and a compacted history.
    Users,
    /// One of three members.
    OfThree,
    /// A file that `etcdctl snapshot save` has written.
    Snapshot,
}

/// All kinds, with the names of their files.
pub const KINDS: [(Kind, &str); 5] = [
    (Kind::Stopped, "stopped"),
    (Kind::Killed, "killed"),
    (Kind::Users, "users"),
    (Kind::OfThree, "of-three"),
    (Kind::Snapshot, "snapshot"),
];

/// Data that a release has stored.
#[derive(Clone, Debug)]
pub struct Stored {
    /// The compressed archive with its files.
    archive: PathBuf,
}

impl Stored {
    fn new(release: &str, name: &str) -> Stored {
        Stored { archive: crate::root().join("data").join(release).join(format!("{name}.tar.gz")) }
    }

    /// The description of the content, recorded when it was stored.
    ///
    /// # Panics
    /// Panics if there is no description.
    pub fn expected(&self) -> String {
        let path = self.expectation();
        fs::read_to_string(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()))
    }

    fn expectation(&self) -> PathBuf {
        self.archive.with_extension("").with_extension("txt")
    }

    /// Unpacks the archive to a temporary directory.
    ///
    /// # Panics
    /// Panics if `tar` fails.
    pub fn unpack(&self) -> TempDir {
        let dir = TempDir::new().expect("a directory");
        tar(Command::new("tar").arg("-xzf").arg(&self.archive).arg("-C").arg(dir.path()));
        dir
    }

    fn pack(&self, dir: &Path, facts: &str) {
        fs::create_dir_all(self.archive.parent().expect("it is in a folder")).expect("a folder can be made");
        // Segments and databases consist mostly of zeros. Archiving them as sparse files also makes unpacking fast.
        let sparse = ["--sparse", "--hole-detection=raw", "--owner=0", "--group=0", "-czf"];
        tar(Command::new("tar").args(sparse).arg(&self.archive).arg("-C").arg(dir).arg("."));
        fs::write(self.expectation(), facts).expect("the expectation can be written");
    }
}

fn tar(command: &mut Command) {
    let ended = command.output().expect("tar is there");
    assert!(ended.status.success(), "{command:?}: {}", String::from_utf8_lossy(&ended.stderr));
}

/// The stored data of all releases, with the names of their folders.
///
/// # Panics
/// Panics if there is none.
pub fn of_all_releases(kind: Kind) -> Vec<(String, Stored)> {
    named(name(kind), &[])
}

fn name(kind: Kind) -> &'static str {
    KINDS.into_iter().find(|(other, _)| *other == kind).expect("each kind has a name").1
}

/// The data with this name from every release, except releases that did not have the feature.
fn named(name: &str, except: &[&str]) -> Vec<(String, Stored)> {
    let releases = fs::read_dir(crate::root().join("data")).expect("releases stored something");
    let mut all: Vec<_> = releases
        .map(|release| release.expect("the folder can be read").file_name().to_string_lossy().into_owned())
        .filter(|release| !except.contains(&release.as_str()))
        .map(|release| (release.clone(), Stored::new(&release, name)))
        .collect();
    all.sort_by(|a, b| a.0.cmp(&b.0));
    assert!(!all.is_empty(), "no release stored {name}");
    all
}

/// Creates the data of a release with the current binary.
pub fn store(release: &str, kind: Kind) {
    let (dir, facts) = make::make(kind);
    Stored::new(release, name(kind)).pack(dir.path(), &facts);
}

/// Sends SIGTERM, and waits until the process has exited without an error.
fn stop(mut process: Process) {
    let status = process.stop(e2e::TIMEOUT);
    assert!(status.is_some_and(|status| status.success()), "it ended with {status:?}");
}

/// Starts the current binary with the data that was unpacked to `dir`.
///
/// # Panics
/// Panics if it does not become healthy.
pub fn open(kind: Kind, dir: &Path) -> Server {
    let data = dir.join("data");
    let server = match kind {
        Kind::Stopped | Kind::Killed => Server::start_on(&data, &[]),
        Kind::Users => Server::start_alarmed(&data, &[]),
        // The other members do not exist any more.
        Kind::OfThree => Server::start_on(&data, &["--name=m0", "--force-new-cluster"]),
        Kind::Snapshot => {
            restore(&dir.join("snapshot.db"), &data);
            Server::start_on(&data, &[])
        }
    };
    server.unwrap_or_else(|exit| panic!("{kind:?}: {exit:?}"))
}

fn restore(snapshot: &Path, data: &Path) {
    let mut command = Command::new(e2e::binary::mainstay());
    command.args(["etcdutl", "snapshot", "restore"]).arg(snapshot).arg("--data-dir").arg(data);
    command.args(["--name", NAME, "--initial-advertise-peer-urls", PEER_URL]);
    command.arg("--initial-cluster").arg(format!("{NAME}={PEER_URL}"));
    let exit = e2e::server::run_command(&mut command);
    assert_eq!(exit.code, Some(0), "{exit:?}");
}
