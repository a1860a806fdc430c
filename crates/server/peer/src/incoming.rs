//! Receives a snapshot file from another member. The file gets its final name only when it is complete.

use std::{
    io,
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::HeaderMap;
use http_body_util::BodyExt;
use telemetry::metrics;
use tokio::{sync::mpsc, time::timeout};
use vfs::{Disk, OpenMode};

use crate::{compat::FILE_SUM, config::SnapshotCheck, posted::Posted, shared::Shared};

/// Maximum number of pieces that wait to be written.
const PIECES_AHEAD: usize = 4;
/// A sender that sends nothing for this long is considered dead.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Writes `first` and the rest of `body` as the file of the snapshot at `index`. Returns its size in bytes.
pub(crate) async fn save(shared: &Shared, index: u64, first: Bytes, mut body: Posted) -> io::Result<u64> {
    let start = Instant::now();
    let (sender, pieces) = mpsc::channel(PIECES_AHEAD);
    let file = Unfinished {
        disk: Arc::clone(&shared.config.disk),
        dir: shared.config.snap_dir.clone(),
        // Files with this prefix are removed at startup.
        name: format!("tmp-{index:016x}-{}", shared.received.fetch_add(1, Ordering::Relaxed)),
        check: Arc::clone(&shared.config.check),
        finished: false,
    };
    let writing = shared.runtime.spawn_blocking(move || file.write(index, pieces));
    let received = async {
        let mut len = first.len() as u64;
        let mut sum = crc32c::crc32c(&first);
        sender.send(first).await.map_err(|_| io::ErrorKind::BrokenPipe)?;
        loop {
            let frame = match timeout(TIMEOUT, body.frame()).await {
                Ok(Some(frame)) => frame.map_err(io::Error::other)?,
                Ok(None) => return Ok::<u64, io::Error>(len),
                Err(_) => return Err(io::ErrorKind::TimedOut.into()),
            };
            match frame.into_data() {
                Ok(bytes) if bytes.is_empty() => {}
                Ok(bytes) => {
                    len += bytes.len() as u64;
                    sum = crc32c::crc32c_append(sum, &bytes);
                    // Fails when the writer has stopped after a disk error, which `written` reports.
                    sender.send(bytes).await.map_err(|_| io::ErrorKind::BrokenPipe)?;
                }
                Err(frame) => compare(frame.trailers_ref(), sum)?,
            }
        }
    };
    let received = received.await;
    // The empty piece marks the end of the file. Without it the writer discards the file.
    if received.is_ok() {
        let _ = sender.send(Bytes::new()).await;
    }
    drop(sender);
    let written = writing.await.map_err(io::Error::other)?;
    // The first failure is reported. A closed channel means that the disk failed.
    let len = match (received, written) {
        (Err(error), _) if error.kind() != io::ErrorKind::BrokenPipe => return Err(error),
        (_, Err(error)) | (Err(error), Ok(_)) => return Err(error),
        (Ok(received), Ok(written)) if received != written => {
            return Err(io::Error::other(format!("{received} bytes were received and {written} written")));
        }
        (Ok(len), Ok(_)) => len,
    };
    metrics().snap_db_save_total_duration_seconds.observe(start.elapsed().as_secs_f64());
    Ok(len)
}

/// Compares the checksum of the received file with the checksum in the sender's trailer, if there is one.
pub(crate) fn compare(trailers: Option<&HeaderMap>, came: u32) -> io::Result<()> {
    let Some(expected) = trailers.and_then(|trailers| trailers.get(FILE_SUM)) else { return Ok(()) };
    let expected = expected.to_str().ok().and_then(|text| u32::from_str_radix(text, 16).ok());
    if expected == Some(came) {
        return Ok(());
    }
    Err(io::Error::other("the file was damaged in transit: its checksum differs from the sender's"))
}

/// A file that is removed unless it is renamed to its final name.
struct Unfinished {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    name: String,
    check: SnapshotCheck,
    finished: bool,
}

impl Unfinished {
    /// Writes pieces until an empty one marks the end.
    fn write(mut self, index: u64, mut pieces: mpsc::Receiver<Bytes>) -> io::Result<u64> {
        let path = self.dir.join(&self.name);
        let file = cipher::open(&*self.disk, &path, OpenMode::CreateNew)?;
        let mut len = 0;
        let mut first = true;
        loop {
            match pieces.blocking_recv() {
                None => return Err(io::ErrorKind::UnexpectedEof.into()),
                Some(piece) if piece.is_empty() && !first => break,
                Some(piece) => {
                    file.write_all_at(&piece, len)?;
                    len += piece.len() as u64;
                }
            }
            first = false;
        }
        if len == 0 {
            return Err(io::Error::other("the file is empty"));
        }
        if file.len()? != len {
            return Err(io::Error::other("the file does not have the length that was written"));
        }
        let start = Instant::now();
        file.sync_data()?;
        metrics().snap_db_fsync_duration_seconds.observe(start.elapsed().as_secs_f64());
        drop(file);
        (self.check)(&path, index)
            .map_err(|what| io::Error::other(format!("the file is damaged: {what}")))?;
        let target = self.dir.join(file_name(index));
        // Another sender has finished first. Its file is equivalent, and may already be in use.
        if !self.disk.exists(&target)? {
            self.disk.rename(&path, &target)?;
            self.finished = true;
            self.disk.sync_dir(&self.dir)?;
        }
        Ok(len)
    }
}

impl Drop for Unfinished {
    fn drop(&mut self) {
        if !self.finished {
            // If this fails, the next start removes the file.
            let _ = self.disk.remove_file(Path::new(&self.dir.join(&self.name)));
        }
    }
}

/// The name of the file of a snapshot.
pub(crate) fn file_name(index: u64) -> String {
    format!("{index:016x}.snap.db")
}
