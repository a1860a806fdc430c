//! Backups of releases. Each is stored with the data directory of its member, so that a writer can resume it.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use e2e::{
    binary,
    client::Client,
    server::{Exit, NAME, PEER_URL, Server, poll, run_command},
};
use proto::etcdserverpb as pb;
use serde_json::Value;
use starter::Process;
use tempfile::TempDir;

use super::{FIRST_RELEASE, Stored, TEST_KEY, facts, make};

/// Prefix of the keys that the backup process itself writes to the cluster.
const OWN: &[u8] = b"mainstay/backup/";

/// How a backup is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Packing {
    /// Neither compressed nor encrypted.
    Plain,
    /// Compressed and encrypted.
    Encrypted,
}

impl Packing {
    fn name(self) -> &'static str {
        match self {
            Packing::Plain => "backup-plain",
            Packing::Encrypted => "backup-encrypted",
        }
    }
}

/// The keys of a cluster at a revision, except the keys that the backup process writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct State {
    /// The revision.
    pub revision: i64,
    /// One line for each key.
    pub keys: String,
}

impl State {
    /// The current state of a cluster.
    ///
    /// # Panics
    /// Panics if the cluster does not answer.
    pub fn of(client: &Client) -> State {
        let all = client.ok(pb::RangeRequest {
            key: vec![0].into(),
            range_end: vec![0].into(),
            ..Default::default()
        });
        let line = |kv| {
            // A key's description shows only the beginning of a long value, so add a checksum.
            let sum = |kv: &proto::mvccpb::KeyValue| {
                kv.value.iter().fold(0_u32, |sum, byte| sum.wrapping_mul(31).wrapping_add(u32::from(*byte)))
            };
            format!("{} sum {}\n", facts::key(kv), sum(kv))
        };
        let keys = all.kvs.iter().filter(|kv| !kv.key.starts_with(OWN)).map(line).collect();
        State { revision: all.header.expect("replies have headers").revision, keys }
    }

    /// The states that were described when a backup was stored, the oldest first.
    ///
    /// # Panics
    /// Panics if the description is invalid.
    pub fn expected(stored: &Stored) -> Vec<State> {
        let parse = |text: &str| {
            let (first, keys) = text.split_once('\n').expect("a revision, then keys");
            State { revision: first.parse().expect("a revision"), keys: keys.to_owned() }
        };
        stored.expected().split("## revision ").skip(1).map(parse).collect()
    }
}

/// A directory with `backup`, the member's `data`, and the private key `test-key.txt` if there is one.
pub struct Backup {
    dir: TempDir,
    packing: Packing,
}

/// The backups of all releases, with the names of their folders.
pub fn of_all_releases(packing: Packing) -> Vec<(String, Stored)> {
    super::named(packing.name(), &[FIRST_RELEASE])
}

/// Creates the backup of a release with the current binary: a full backup, and two rounds of changes after it.
///
/// # Panics
/// Panics if a command fails.
pub fn store(release: &str, packing: Packing) {
    let backup = Backup { dir: TempDir::new().expect("a directory"), packing };
    if packing == Packing::Encrypted {
        succeeded(run_command(
            Command::new(binary::mainstay()).args(["backup", "new-key"]).arg(backup.key()),
        ));
        let key = fs::read_to_string(backup.key()).expect("the key is there");
        fs::write(backup.key(), format!("# {TEST_KEY}\n{key}")).expect("the key can be written");
    }
    let server = backup.member();
    let client = server.client();
    make::write(&client);
    let writer = backup.write(&server);
    let mut states = vec![backup.catch_up(&client)];
    client.ok(pb::LeaseGrantRequest { ttl: make::TTL, id: 9 });
    client.ok(make::put("after/leased", "with a lease that the full backup lacks", 9));
    client.ok(make::put("app/05", vec![255, 0, 13], 0));
    states.push(backup.catch_up(&client));
    let key = b"app/0".to_vec().into();
    let range_end = b"app/1".to_vec().into();
    client.ok(pb::DeleteRangeRequest { key, range_end, ..Default::default() });
    client.ok(make::put("after/last", vec![b'y'; 5000], 0));
    states.push(backup.catch_up(&client));
    writer.stop();
    server.stop();
    let facts: String =
        states.iter().map(|state| format!("## revision {}\n{}", state.revision, state.keys)).collect();
    Stored::new(release, packing.name()).pack(backup.dir.path(), &facts);
}

/// A running `backup run`.
pub struct Writer(Process);

impl Writer {
    /// Stops the writer after it has stored the last changes.
    pub fn stop(self) {
        super::stop(self.0);
    }
}

impl Backup {
    /// Unpacks a stored backup.
    pub fn unpack(stored: &Stored, packing: Packing) -> Backup {
        Backup { dir: stored.unpack(), packing }
    }

    /// The folder of the backup.
    pub fn target(&self) -> PathBuf {
        self.dir.path().join("backup")
    }

    fn key(&self) -> PathBuf {
        self.dir.path().join("test-key.txt")
    }

    /// Starts the member whose backup this is.
    ///
    /// # Panics
    /// Panics if it does not become healthy.
    pub fn member(&self) -> Server {
        start(&self.dir.path().join("data"))
    }

    /// Starts a writer.
    ///
    /// # Panics
    /// Panics if it cannot be started.
    pub fn write(&self, member: &Server) -> Writer {
        let mut command = self.command(&["backup", "run", "--to"]);
        command.args(["--check-every=500ms", "--endpoints", &member.address().to_string()]);
        if self.packing == Packing::Encrypted {
            command.args(["--compress", "--encrypt-to"]).arg(self.key());
        }
        Writer(Process::start(&mut command).expect("it starts"))
    }

    /// Waits until the backup has the current state of the cluster, and returns that state.
    ///
    /// # Panics
    /// Panics if that takes too long.
    pub fn catch_up(&self, client: &Client) -> State {
        let caught_up = poll(|| {
            let state = State::of(client);
            self.fulls().iter().any(|full| full["until"].as_i64() >= Some(state.revision)).then_some(state)
        });
        caught_up.expect("the writer stores all changes")
    }

    /// The rows of `backup list`.
    pub fn fulls(&self) -> Vec<Value> {
        let listed = run_command(&mut self.command(&["backup", "list", "-o", "json", "--to"]));
        serde_json::from_str(&listed.stdout).unwrap_or_default()
    }

    /// A command with the backup's directory as its last argument.
    pub fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(binary::mainstay());
        command.env_clear().stdin(Stdio::null()).args(words).arg(self.target());
        command
    }

    /// Like [`Backup::command`], with the private key if there is one.
    pub fn command_with_key(&self, words: &[&str]) -> Command {
        let mut command = self.command(words);
        if self.packing == Packing::Encrypted {
            command.arg("--key-file").arg(self.key());
        }
        command
    }

    /// Restores a revision, or the newest one, and returns the keys that a member then serves.
    ///
    /// # Panics
    /// Panics if that fails.
    pub fn restored_keys(&self, revision: Option<i64>) -> String {
        let dir = TempDir::new().expect("a directory");
        let data = dir.path().join("data");
        let mut command = self.command_with_key(&["restore", "--from"]);
        command
            .args(["--name", NAME, "--initial-cluster", &format!("{NAME}={PEER_URL}"), "--data-dir"])
            .arg(&data);
        succeeded(run_command(command.args(revision.map(|revision| format!("--revision={revision}")))));
        State::of(&start(&data).client()).keys
    }
}

fn start(data: &Path) -> Server {
    Server::start_on(data, &[]).unwrap_or_else(|exit| panic!("{exit:?}"))
}

fn succeeded(exit: Exit) {
    assert_eq!(exit.code, Some(0), "{exit:?}");
}
