//! The reader thread runs long reads, so that the core thread need not wait for them.

use std::{
    collections::{BTreeSet, VecDeque},
    path::PathBuf,
    sync::Arc,
    time::Instant,
};

use bytes::Bytes;
use mvcc::{HashAll, HashJob, History, MvccError, Rows};
use proto::etcdserverpb::LeaseTimeToLiveResponse;
use state::{Job, PartialReply, Unread};
use telemetry::metrics;
use vfs::Disk;
use watch::{HistoryQuery, JobId};

use crate::{
    api::{
        call::Reply,
        input::{BackendDone, Input, JobOwner, LogRead, ReadDone},
        port::ReplyTo,
    },
    inbox::Inbox,
    worker::JobHandler,
};

/// Keys or rows processed in one step of a hash. The next constant limits the bytes of rows.
const HASH_ROWS_PER_STEP: usize = 256;
const HASH_BYTES_PER_STEP: usize = 1 << 20;

/// Rows handled in one step of a state machine job.
const JOB_ROWS_PER_STEP: usize = 256;
/// Number of read job steps per turn.
const JOBS_PER_TURN: usize = 4;

/// Bytes of the log that one job reads.
const LOG_BYTES_PER_JOB: u64 = 1 << 20;

/// Maximum number of queued hashes. Each keeps an old state in memory, and its caller may be gone.
const HASHES_MAX: usize = 16;

/// A job of the reader thread.
pub(crate) enum ReadJob {
    /// A slice of history for watchers.
    History { query: HistoryQuery, view: History },
    /// Rows for watchers.
    Rows { job: JobId, rows: Rows },
    /// A hash that a compaction stores. `of` is returned with it.
    CompactionHash { job: Box<HashJob>, of: u64 },
    /// A key-value hash for a client.
    HashKv { reply_to: ReplyTo, job: Box<HashJob> },
    /// A hash of the whole file, for a client.
    Hash { reply_to: ReplyTo, hash: Box<HashAll> },
    /// Rows that must be compared, sorted or read.
    Step { owner: JobOwner, job: Job },
    /// An answer to which the keys of a lease must be added.
    LeaseKeys { reply_to: ReplyTo, reply: LeaseTimeToLiveResponse, keys: Arc<BTreeSet<lease::Key>> },
    /// A value that is slow to drop.
    Discard(Box<dyn Send>),
    /// An answer for which a few rows must be read.
    Fill { reply_to: ReplyTo, reply: Box<Reply>, unread: Unread },
    /// A part of the log.
    Log(LogRead),
    /// Stop, and drop unfinished hashes.
    Stop,
}

/// Runs state machine jobs, and hashes, which read all rows. Both proceed in steps, as long as no watcher is waiting
/// for a read. Read jobs run round-robin.
pub(crate) struct Reader {
    hashes: VecDeque<Hashing>,
    reads: VecDeque<(JobOwner, Job)>,
    /// This job runs a step in every turn, because all writes wait for it.
    entry: Option<(JobOwner, Job)>,
    disk: Arc<dyn Disk>,
    wal_dir: PathBuf,
    core: Arc<Inbox<Input>>,
}

impl JobHandler for Reader {
    type Job = ReadJob;

    fn handle(&mut self, batch: &mut Vec<ReadJob>) -> bool {
        for job in batch.drain(..) {
            match job {
                ReadJob::Stop => return false,
                ReadJob::History { query, view } => {
                    self.report(ReadDone::History { job: query.job, result: text(query.read(view)) });
                }
                ReadJob::Rows { job, rows } => {
                    let values: Result<Vec<Bytes>, MvccError> =
                        (0..rows.len()).map(|i| rows.fetch(i).map(own)).collect();
                    self.report(ReadDone::Rows { job, result: text(values) });
                }
                // A compaction waits for this hash.
                ReadJob::CompactionHash { job, of } => {
                    self.hashes.push_front(Hashing::Compaction { job, of });
                }
                ReadJob::HashKv { reply_to, .. } | ReadJob::Hash { reply_to, .. }
                    if self.hashes.len() >= HASHES_MAX =>
                {
                    self.report(ReadDone::Busy { reply_to });
                }
                ReadJob::HashKv { reply_to, job } => {
                    self.hashes.push_back(Hashing::Kv { reply_to, job, begun: None });
                }
                ReadJob::Hash { reply_to, hash } => {
                    self.hashes.push_back(Hashing::All { reply_to, hash, begun: None });
                }
                ReadJob::Step { owner: owner @ JobOwner::Entry(_), job } => self.entry = Some((owner, job)),
                ReadJob::Step { owner, job } => self.reads.push_back((owner, job)),
                ReadJob::LeaseKeys { reply_to, reply, keys } => {
                    let reply =
                        Reply::LeaseTimeToLive(LeaseTimeToLiveResponse { keys: copy_keys(&keys), ..reply });
                    self.report(ReadDone::Answer { reply_to, result: Ok(Box::new(reply)) });
                }
                ReadJob::Log(read) => self.read_log(read),
                ReadJob::Discard(garbage) => drop(garbage),
                ReadJob::Fill { reply_to, mut reply, unread } => {
                    let result = text(unread.fill(partial(&mut reply))).map(|()| reply);
                    self.report(ReadDone::Answer { reply_to, result });
                }
            }
        }
        self.entry = self.entry.take().and_then(|job| self.step(job));
        for _ in 0..JOBS_PER_TURN {
            let unfinished = self.reads.pop_front().and_then(|job| self.step(job));
            self.reads.extend(unfinished);
        }
        if let Some(done) = self.hashes.front_mut().and_then(Hashing::step) {
            self.hashes.pop_front();
            self.report(done);
        }
        if self.has_more() {
            // On machines with few CPUs, answers to clients should not wait for this.
            std::thread::yield_now();
        }
        true
    }

    fn has_more(&self) -> bool {
        !self.hashes.is_empty() || !self.reads.is_empty() || self.entry.is_some()
    }
}

impl Drop for Reader {
    /// If the thread panics, the core must be informed; otherwise it would wait forever.
    fn drop(&mut self) {
        if std::thread::panicking() {
            let error = "the reader thread has panicked".into();
            let _ = self.core.send(Input::Backend(BackendDone::Failed { error, damaged: false }));
        }
    }
}

impl Reader {
    pub(crate) fn new(disk: Arc<dyn Disk>, wal_dir: PathBuf, core: Arc<Inbox<Input>>) -> Reader {
        Reader { hashes: VecDeque::new(), reads: VecDeque::new(), entry: None, disk, wal_dir, core }
    }

    fn read_log(&self, mut read: LogRead) {
        let before = read.cursor;
        let result = match read.cursor.read(&*self.disk, &self.wal_dir, read.after, LOG_BYTES_PER_JOB) {
            Ok(_) if read.cursor == before => Err(format!("entry {} is missing or damaged", read.after + 1)),
            result => text(result),
        };
        self.report(ReadDone::Log { read, result });
    }

    /// Runs a step of a job. Returns the job if it is not finished.
    fn step(&self, (owner, mut job): (JobOwner, Job)) -> Option<(JobOwner, Job)> {
        match job.step(JOB_ROWS_PER_STEP) {
            Ok(false) => return Some((owner, job)),
            Ok(true) => self.report(ReadDone::Step { owner, result: Ok(job) }),
            Err(failure) => {
                // Free the job's memory before the caller can retry.
                drop(job);
                self.report(ReadDone::Step { owner, result: Err(failure) });
            }
        }
        None
    }

    fn report(&self, done: ReadDone) {
        // The send fails only when the core is gone, and then the process is exiting.
        let _ = self.core.send(Input::Read(done));
    }
}

/// Copies keys into one buffer, which the network thread frees much faster than many small buffers.
fn copy_keys(keys: &BTreeSet<lease::Key>) -> Vec<Bytes> {
    let mut all = Vec::with_capacity(keys.iter().map(|key| key.len()).sum());
    keys.iter().for_each(|key| all.extend_from_slice(key));
    let mut all = Bytes::from(all);
    keys.iter().map(|key| all.split_to(key.len())).collect()
}

fn partial(reply: &mut Reply) -> PartialReply<'_> {
    match reply {
        Reply::Put(reply) => PartialReply::Put(&mut reply.prev_kv),
        Reply::DeleteRange(reply) => PartialReply::DeleteRange(reply),
        Reply::Txn(reply) => PartialReply::Txn(reply),
        other => unreachable!("{other:?} never lacks rows"),
    }
}

/// A hash in progress.
enum Hashing {
    Compaction { job: Box<HashJob>, of: u64 },
    Kv { reply_to: ReplyTo, job: Box<HashJob>, begun: Option<Instant> },
    All { reply_to: ReplyTo, hash: Box<HashAll>, begun: Option<Instant> },
}

impl Hashing {
    /// Runs a step. Returns `None` while there is more to do.
    fn step(&mut self) -> Option<ReadDone> {
        match self {
            Hashing::Compaction { job, of } => {
                let result = ended(job.step(HASH_ROWS_PER_STEP, HASH_BYTES_PER_STEP))?;
                Some(ReadDone::CompactionHash { of: *of, result })
            }
            Hashing::Kv { reply_to, job, begun } => {
                let begun = *begun.get_or_insert_with(Instant::now);
                let result = ended(job.step(HASH_ROWS_PER_STEP, HASH_BYTES_PER_STEP))?;
                metrics().mvcc_hash_rev_duration_seconds.observe(begun.elapsed().as_secs_f64());
                Some(ReadDone::HashKv { reply_to: *reply_to, result })
            }
            Hashing::All { reply_to, hash, begun } => {
                let begun = *begun.get_or_insert_with(Instant::now);
                let result = ended(hash.step(HASH_ROWS_PER_STEP))?;
                metrics().mvcc_hash_duration_seconds.observe(begun.elapsed().as_secs_f64());
                Some(ReadDone::Hash { reply_to: *reply_to, result })
            }
        }
    }
}

fn ended<T>(step: Result<Option<T>, MvccError>) -> Option<Result<T, String>> {
    step.transpose().map(text)
}

fn text<T, E: std::fmt::Display>(result: Result<T, E>) -> Result<T, String> {
    result.map_err(|e| e.to_string())
}

/// Copies a row. It may be part of a page, which would otherwise stay in memory.
fn own(row: Bytes) -> Bytes {
    Bytes::copy_from_slice(&row)
}

#[cfg(test)]
mod tests {
    use std::{path::Path, time::Duration};

    use bolt::{Db, Options};
    use mvcc::{CompactStep, Store};
    use types::{LeaseId, bucket};
    use vfs::SimDisk;

    use super::*;

    /// A hash of many rows, and a read for a watcher.
    fn jobs() -> (ReadJob, ReadJob) {
        let mut db = Db::open(Arc::new(SimDisk::new()), Path::new("/db"), Options::default()).unwrap();
        for name in bucket::ALL {
            db.create_bucket(name).unwrap();
        }
        db.commit().unwrap();
        let (mut store, _) = Store::open(db.snapshot()).unwrap();
        for n in 0..10 * HASH_ROWS_PER_STEP {
            store.txn().put(&n.to_be_bytes(), b"value", LeaseId::NONE);
        }
        store.compact(5).unwrap();
        let hash = loop {
            if let CompactStep::Hash(job) = store.compact_step(usize::MAX).unwrap() {
                break ReadJob::CompactionHash { job, of: 0 };
            }
        };
        let extent = watch::Extent::Part { from_sub: 0 };
        let query = HistoryQuery { job: JobId(1), from: 7, to: 7, bytes_max: 1 << 20, rows_max: 1, extent };
        (hash, ReadJob::History { query, view: store.history(7, 7).unwrap() })
    }

    #[test]
    fn watchers_do_not_wait_for_hashes() {
        let (hash, history) = jobs();
        let core = Arc::new(Inbox::default());
        let mut reader = Reader::new(Arc::new(SimDisk::new()), PathBuf::new(), Arc::clone(&core));
        let mut done = Vec::new();
        let mut batch = vec![hash, history];
        while done.len() < 2 {
            assert!(reader.handle(&mut batch));
            core.receive(&mut done, Some(Duration::ZERO));
        }
        assert!(!reader.has_more() && !reader.handle(&mut vec![ReadJob::Stop]));
        assert!(matches!(done[0], Input::Read(ReadDone::History { result: Ok(_), .. })), "{:?}", done[0]);
        assert!(
            matches!(done[1], Input::Read(ReadDone::CompactionHash { of: 0, result: Ok(_) })),
            "{:?}",
            done[1]
        );
    }
}
