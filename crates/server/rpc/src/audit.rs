//! The audit log: the caller, the request and the result of each call, as a line of JSON (docs/audit.md).
//!
//! While the log is on, each call ([`crate::call::Call`]) has a [`Record`], which writes its line. Lines are
//! written nowhere else, so no kind of call is missed. They pass through a bounded queue to a separate
//! thread. When the queue is full, lines are dropped and counted, in a metric and in the log itself, so that
//! no request waits for the log.
//!
//! The log never contains values, passwords or tokens: there is a list of request fields that are shown
//! ([`request`]), and all others are omitted. Requests are shown as they were decoded, and users as the core has
//! identified them, so the way in which a client encodes a request has no effect on its line.

mod request;
mod trail;
mod txn;
mod writer;

use std::{
    io,
    path::PathBuf,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
        mpsc::{SyncSender, sync_channel},
    },
    thread::{self, JoinHandle},
};

use os::IgnorePoison;
use sha2::{Digest, Sha256};
use telemetry::metrics;

pub(crate) use trail::Record;
use writer::Message;

use crate::passwords::random;

/// Maximum number of lines that wait for the writer.
const QUEUE_LINES: usize = 16 << 10;
/// Maximum size of these lines in bytes.
const QUEUE_BYTES: usize = 16 << 20;
/// Length of the hash that stands for a key.
const SUM_BYTES: usize = 8;

/// Where the lines are written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuditOutput {
    /// Standard error.
    Stderr,
    /// A file to append to. It is reopened after it was renamed or removed.
    File(PathBuf),
}

/// The audit log of a process.
pub struct AuditLog {
    queue: SyncSender<Message>,
    shared: Arc<Shared>,
    /// Salt for the hashes of keys; `None` when keys are shown.
    salt: Option<[u8; 32]>,
    writer: Mutex<Option<JoinHandle<()>>>,
}

/// Counters shared by the callers and the writer.
#[derive(Debug, Default)]
struct Shared {
    /// Size of the waiting lines in bytes.
    waiting: AtomicUsize,
    /// Lines dropped since the last entry about dropped lines.
    dropped: AtomicU64,
}

impl AuditLog {
    /// Opens the log. With `redact_keys`, keys are shown as hashes, which only reveal whether two keys are equal. The
    /// hashes change with each restart.
    ///
    /// # Errors
    /// Fails if the file cannot be opened, or the system provides no random numbers.
    pub fn start(output: AuditOutput, redact_keys: bool) -> io::Result<AuditLog> {
        let mut salt = None;
        if redact_keys {
            let mut bytes = [0; 32];
            random(&mut bytes).map_err(|reason| io::Error::other(reason.to_string()))?;
            salt = Some(bytes);
        }
        let sink = writer::Sink::open(output)?;
        let (queue, lines) = sync_channel(QUEUE_LINES);
        let shared = Arc::new(Shared::default());
        let of_writer = Arc::clone(&shared);
        let work = move || writer::write(&lines, sink, &of_writer);
        let writer = thread::Builder::new().name("audit".into()).spawn(telemetry::scope::inherit(work))?;
        Ok(AuditLog { queue, shared, salt, writer: Mutex::new(Some(writer)) })
    }

    /// Queues a line, if there is room.
    fn write(&self, line: String) {
        let len = line.len();
        let room = self.shared.waiting.fetch_add(len, Relaxed) + len <= QUEUE_BYTES;
        if room && self.queue.try_send(Message::Line(line)).is_ok() {
            return;
        }
        self.shared.waiting.fetch_sub(len, Relaxed);
        self.shared.dropped.fetch_add(1, Relaxed);
        metrics().audit_lines_dropped_total.add(1);
    }

    /// Writes the queued lines and closes the log; later lines are dropped.
    pub fn close(&self) {
        let writer = self.writer.lock().ignore_poison().take();
        if let Some(writer) = writer
            && self.queue.send(Message::End).is_ok()
        {
            // A panic of the writer was already logged.
            let _ = writer.join();
        }
    }

    /// Appends a key as JSON: the key itself, or its hash.
    fn show_key(&self, key: &[u8], out: &mut Vec<u8>) {
        let Some(salt) = &self.salt else { return proto::outline::show(key, out) };
        let sum = Sha256::new().chain_update(salt).chain_update(key).finalize();
        out.extend_from_slice(b"\"#");
        for byte in &sum[..SUM_BYTES] {
            out.extend_from_slice(format!("{byte:02x}").as_bytes());
        }
        out.push(b'"');
    }
}

impl Drop for AuditLog {
    fn drop(&mut self) {
        self.close();
    }
}

#[cfg(test)]
mod tests;
