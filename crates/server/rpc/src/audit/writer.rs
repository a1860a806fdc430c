//! The thread that writes the lines of the audit log.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::{atomic::Ordering::Relaxed, mpsc::Receiver},
    time::{Duration, Instant, SystemTime},
};

use telemetry::{log, log::timestamp};

use super::{AuditOutput, Shared};

/// Time between two checks whether the file was renamed or removed.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

pub(super) enum Message {
    Line(String),
    End,
}

/// An open output.
pub(super) enum Sink {
    Stderr,
    File {
        path: PathBuf,
        file: File,
        looked: Instant,
        /// Whether the last line is incomplete, because the disk was full.
        is_cut: bool,
    },
}

impl Sink {
    pub(super) fn open(output: AuditOutput) -> io::Result<Sink> {
        Ok(match output {
            AuditOutput::Stderr => Sink::Stderr,
            AuditOutput::File(path) => {
                let file = open(&path)?;
                let is_cut = ends_within_line(&file, &path);
                Sink::File { path, file, looked: Instant::now(), is_cut }
            }
        })
    }

    fn write(&mut self, line: &str) -> io::Result<()> {
        match self {
            Sink::Stderr => io::stderr().write_all(line.as_bytes()),
            Sink::File { path, file, looked, is_cut } => {
                if looked.elapsed() >= LOOK_INTERVAL {
                    *looked = Instant::now();
                    if !is_at(file, path) {
                        *file = open(path)?;
                        *is_cut = ends_within_line(file, path);
                    }
                }
                append(file, line.as_bytes(), is_cut)
            }
        }
    }
}

/// Opens the file so that only its owner can read it.
fn open(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).mode(0o600).open(path)
}

/// Appends lines. If the previous line was only partly written, a newline is inserted first.
pub(super) fn append(file: &mut impl Write, line: &[u8], is_cut: &mut bool) -> io::Result<()> {
    if *is_cut {
        file.write_all(b"\n")?;
        *is_cut = false;
    }
    let mut rest = line;
    while !rest.is_empty() {
        match file.write(rest) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(count) => {
                *is_cut = !rest[..count].ends_with(b"\n");
                rest = &rest[count..];
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Whether an existing file ends without a newline. A pipe or an unreadable file counts as complete.
fn ends_within_line(file: &File, path: &Path) -> bool {
    let Some(end) =
        file.metadata().ok().filter(fs::Metadata::is_file).and_then(|meta| meta.len().checked_sub(1))
    else {
        return false;
    };
    let mut last = *b"\n";
    let read = File::open(path).and_then(|file| file.read_exact_at(&mut last, end));
    read.is_ok() && last != *b"\n"
}

/// Whether the path still refers to this file.
fn is_at(file: &File, path: &Path) -> bool {
    let same = |a: &fs::Metadata, b: &fs::Metadata| (a.dev(), a.ino()) == (b.dev(), b.ino());
    matches!((file.metadata(), fs::metadata(path)), (Ok(open), Ok(there)) if same(&open, &there))
}

/// Writes lines until it is stopped. A line that cannot be written counts as dropped; the first failure is
/// also written to the member's log.
pub(super) fn write(lines: &Receiver<Message>, mut sink: Sink, shared: &Shared) {
    let mut failing = false;
    while let Ok(Message::Line(line)) = lines.recv() {
        shared.waiting.fetch_sub(line.len(), Relaxed);
        let dropped = shared.dropped.load(Relaxed);
        let mut text = String::new();
        if dropped > 0 {
            text = format!("{{\"ts\":\"{}\",\"dropped\":{dropped}}}\n", timestamp(SystemTime::now()));
        }
        text.push_str(&line);
        match sink.write(&text) {
            Ok(()) => {
                failing = false;
                shared.dropped.fetch_sub(dropped, Relaxed);
            }
            Err(error) => {
                shared.dropped.fetch_add(1, Relaxed);
                telemetry::metrics().audit_lines_dropped_total.add(1);
                if !std::mem::replace(&mut failing, true) {
                    log!(Error, "the audit log cannot be written", "error" => error.to_string());
                }
            }
        }
    }
}
