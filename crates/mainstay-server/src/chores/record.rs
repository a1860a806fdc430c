//! Copies the member's events to a file, and adds those that only its network threads can see.
//!
//! The file lies on the disk that may be the trouble. So it has a thread of its own, for which only a stop waits, and only briefly.
//! It is never synced: after a power cut it may be older than the data, or damaged, and is then started anew.

use std::{
    fs,
    io::{self, ErrorKind, Read, Write},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::Path,
    sync::{
        Arc, OnceLock,
        mpsc::{Receiver, RecvTimeoutError, Sender, channel},
    },
    thread,
    time::{Duration, Instant, UNIX_EPOCH},
};

use doctor::Latencies;
use incidents::{Event, EventKind, FILE_NAME, Failure, RECORD_BYTES_MAX, Record};
use rpc::{Method, errors::Code, metrics::HANDLING_BUCKETS};
use telemetry::log;
use ui::Site;

/// Time between two looks at the events and at the counters of calls.
const INTERVAL: Duration = Duration::from_secs(1);
/// While a trouble only goes on, writes of the file become rarer, up to this interval.
const WRITE_INTERVAL_MAX: Duration = Duration::from_mins(1);
/// How long a stop waits for the last write.
const STOP_WAIT: Duration = Duration::from_secs(2);
const WRITES: [Method; 5] =
    [Method::Put, Method::DeleteRange, Method::Txn, Method::LeaseGrant, Method::LeaseRevoke];
const FAILURES: [(Failure, &[Code]); 3] = [
    (Failure::Unavailable, &[Code::Unavailable, Code::Internal, Code::Unknown, Code::DataLoss]),
    (Failure::Abandoned, &[Code::Canceled, Code::DeadlineExceeded]),
    (Failure::Refused, &[Code::ResourceExhausted]),
];

/// The counters of the server for clients, once it runs.
pub(crate) type Counters = Arc<OnceLock<Arc<rpc::Metrics>>>;

/// Writes the file a last time when it is dropped.
pub(crate) struct Keeper {
    stop: Sender<()>,
    ended: Receiver<()>,
}

impl Keeper {
    /// `written_ms` is from [`last_write`].
    pub(crate) fn start(data_dir: &Path, written_ms: u64, site: Site) -> io::Result<Keeper> {
        let path = data_dir.join("member/mainstay").join(FILE_NAME);
        let ((stop, stops), (ends, ended)) = (channel(), channel());
        let work = move || {
            keep(&path, written_ms, &site, &stops);
            drop((site, ends));
        };
        thread::Builder::new().name("events".into()).spawn(telemetry::scope::inherit(work))?;
        Ok(Keeper { stop, ended })
    }
}

impl Drop for Keeper {
    fn drop(&mut self) {
        let _ = self.stop.send(());
        let _ = self.ended.recv_timeout(STOP_WAIT);
    }
}

/// When the database was last written; 0 if that is not known. Must be called before the member opens it.
pub(crate) fn last_write(database: &Path) -> u64 {
    let time = fs::metadata(database).and_then(|about| about.modified()).ok();
    time.and_then(|time| time.duration_since(UNIX_EPOCH).ok()).map_or(0, |since| since.as_millis() as u64)
}

fn keep(path: &Path, written_ms: u64, site: &Site, stops: &Receiver<()>) {
    match read(path) {
        Ok(earlier) => site.resume(earlier, written_ms),
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => log!(Warn, "the file of events cannot be read, and is started anew",
            "path" => path.display().to_string(), "error" => error.to_string()),
    }
    let (mut written, mut due, mut has_failed) = (None, Instant::now(), false);
    loop {
        let version = site.record_version();
        let is_new = written.is_none_or(|(events, _)| events != version.0);
        if is_new || (written != Some(version) && due <= Instant::now()) {
            let record = site.record();
            let newest = record.events.last().map_or(0, |event| event.unix_ms);
            due = Instant::now()
                + WRITE_INTERVAL_MAX.min(Duration::from_millis(record.unix_ms.saturating_sub(newest) / 4));
            written = Some(version);
            let failure = write(path, &record).err();
            if let Some(error) = failure.as_ref().filter(|_| !has_failed) {
                log!(Warn, "the file of events cannot be written", "error" => error.to_string());
            }
            has_failed = failure.is_some();
        }
        if stops.recv_timeout(INTERVAL) != Err(RecvTimeoutError::Timeout) {
            break;
        }
    }
    if write(path, &site.record()).is_err() {
        // Without the stop in it, the file would report a crash.
        let _ = fs::remove_file(path);
    }
}

fn read(path: &Path) -> io::Result<Record> {
    let mut bytes = Vec::new();
    fs::File::open(path)?.take(RECORD_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    Record::parse(&bytes).ok_or_else(|| io::Error::other("it is damaged"))
}

fn write(path: &Path, record: &Record) -> io::Result<()> {
    // Only this one level: the directory of a member that has stopped meanwhile must not come back.
    let _ = fs::DirBuilder::new().mode(0o700).create(path.with_file_name(""));
    let part = path.with_added_extension("tmp");
    let bytes = serde_json::to_vec(record)?;
    let file = fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&part);
    let written = file.and_then(|mut file| file.write_all(&bytes)).and_then(|()| fs::rename(&part, path));
    written.inspect_err(|_| _ = fs::remove_file(&part))
}

/// The durations of the writes of clients.
pub(crate) fn write_latencies(counters: &Counters) -> Latencies {
    let Some(counters) = counters.get() else { return Latencies::default() };
    let all = writes_from(counters, 0);
    let up_to =
        |(bucket, bound): (usize, &f64)| (*bound, all.saturating_sub(writes_from(counters, bucket + 1)));
    Latencies::of((HANDLING_BUCKETS.iter().enumerate().map(up_to).collect(), all))
}

/// The number of writes in this bucket of durations and in all later ones.
fn writes_from(counters: &rpc::Metrics, bucket: usize) -> u64 {
    counters.sum(|shard| {
        let counts = WRITES.iter().flat_map(|method| &shard.method(*method).handling.counts[bucket..]);
        counts.map(rpc::metrics::Count::value).sum()
    })
}

/// Makes events of the calls that fail or are slow, until the member stops.
pub(crate) async fn count_calls(counters: Counters, summary: Arc<node::Summary>) {
    let beyond_a_second = HANDLING_BUCKETS.partition_point(|bound| *bound <= 1.0);
    let mut before = [0; 2 * FAILURES.len() + 1];
    loop {
        tokio::time::sleep(INTERVAL).await;
        let Some(counters) = counters.get() else { continue };
        let failed =
            [(true, &WRITES[..]), (false, &[Method::Range])].into_iter().flat_map(|(writes, methods)| {
                FAILURES.map(|(failure, codes)| {
                    let of = |method: &Method| {
                        codes.iter().map(|code| counters.handled(*method, *code)).sum::<u64>()
                    };
                    (EventKind::Calls { writes, failure }, methods.iter().map(of).sum())
                })
            });
        // Reads of many keys are slow by nature.
        let slow = (
            EventKind::Calls { writes: true, failure: Failure::Slow },
            writes_from(counters, beyond_a_second),
        );
        for ((kind, total), before) in failed.chain([slow]).zip(&mut before) {
            let count = total - std::mem::replace(before, total);
            if count > 0 {
                let event = Event { count, ..Event::until(backup::clock().0, 0, summary.member_id, kind) };
                summary.events().with(|log| log.add(event));
            }
        }
    }
}
