//! Logs in the JSON format of zap: `{"level","ts","caller","msg",...}`.
//!
//! A separate thread writes the lines, so that requests never wait. Its queue is limited in lines and bytes.
//! When it is full, lines are dropped and counted, and the number is logged as soon as there is room.

mod journal;
mod rotate;
mod text;
mod zone;

use std::{
    fs::{File, OpenOptions},
    io::{self, Write},
    path::Path,
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicU8, AtomicU64, AtomicUsize, Ordering},
        mpsc::{Receiver, SyncSender, TrySendError, sync_channel},
    },
    thread,
    time::{Duration, Instant, SystemTime},
};

use os::IgnorePoison;
use serde_json::Value;
use usertext::secret::scrub;

use self::journal::Journal;
pub use crate::level::Level;
use crate::scope::Scope;

pub use self::{
    rotate::{RotatingFile, Rotation},
    text::{duration, size, timestamp},
    zone::local_timestamp,
};

/// Maximum number of queued lines.
const QUEUE_LINES: usize = 8192;
/// Maximum size of all queued lines.
const QUEUE_BYTES: usize = 16 << 20;
/// Maximum time for [`flush`]: the process must be able to exit even if nothing reads its log any more.
const FLUSH_TIME: Duration = Duration::from_secs(10);
/// Time between two attempts to queue a flush request while the queue is full.
const FLUSH_PAUSE: Duration = Duration::from_millis(10);

/// The format of lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// One JSON object per line.
    #[default]
    Json,
    /// Columns separated by tabs, the fields as JSON at the end.
    Console,
}

/// A destination of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Standard error.
    Stderr,
    /// Standard output.
    Stdout,
    /// The systemd journal, or standard error if there is none.
    Journal,
    /// A file, to which lines are appended.
    File(String),
    /// A file that is replaced with a new one when it is full.
    Rotated(String, Rotation),
}

struct Logger {
    queue: SyncSender<Message>,
    /// Size of the queued lines.
    waiting: Arc<AtomicUsize>,
    dropped: AtomicU64,
    format: Format,
}

impl Logger {
    /// Writes a line, preceded by the number of dropped lines if there are any. Counts the line as dropped if
    /// there is no room.
    fn write(&self, level: Level, location: &str, message: &str, fields: &[(&str, Value)]) {
        if !self.take(self.text(level, location, message, fields)) {
            self.dropped.fetch_add(1, Ordering::Relaxed);
            return;
        }
        let dropped = self.dropped.swap(0, Ordering::Relaxed);
        if dropped > 0 {
            let location = caller(file!(), line!());
            let fields = [("count", dropped.into())];
            if !self.take(self.text(Level::Warn, &location, "dropped log lines", &fields)) {
                self.dropped.fetch_add(dropped, Ordering::Relaxed);
            }
        }
    }

    fn text(&self, level: Level, location: &str, message: &str, fields: &[(&str, Value)]) -> String {
        match self.format {
            Format::Json => json(level, location, message, fields),
            Format::Console => console(level, location, message, fields),
        }
    }

    /// Queues a line. Returns whether there was room.
    fn take(&self, line: String) -> bool {
        let len = line.len();
        let room = self.waiting.fetch_add(len, Ordering::Relaxed) + len <= QUEUE_BYTES;
        let taken = room && self.queue.try_send(Message::Line(line)).is_ok();
        if !taken {
            self.waiting.fetch_sub(len, Ordering::Relaxed);
        }
        taken
    }

    /// Waits up to `time` until all queued lines are written.
    fn flush(&self, time: Duration) {
        let until = Instant::now() + time;
        let (done, written) = sync_channel(1);
        loop {
            match self.queue.try_send(Message::Flush(done.clone())) {
                Ok(()) => break,
                Err(TrySendError::Full(_)) if Instant::now() < until => thread::sleep(FLUSH_PAUSE),
                Err(TrySendError::Full(_) | TrySendError::Disconnected(_)) => return,
            }
        }
        let _ = written.recv_timeout(until.saturating_duration_since(Instant::now()));
    }
}

enum Message {
    Line(String),
    Flush(SyncSender<()>),
}

static LOGGER: OnceLock<Logger> = OnceLock::new();
/// When the writer began the line that it is writing.
static WRITING_SINCE: Mutex<Option<Instant>> = Mutex::new(None);
static LEVEL: AtomicU8 = AtomicU8::new(Level::Info as u8);

/// Starts the writer. Lines logged before this call are dropped.
///
/// # Errors
/// Fails if an output file cannot be opened, or the thread cannot be started.
pub fn start(level: Level, format: Format, outputs: &[Output]) -> io::Result<()> {
    LEVEL.store(level as u8, Ordering::Relaxed);
    let mut sinks: Vec<Box<dyn Write + Send>> = Vec::new();
    let mut without_journal = None;
    for output in outputs {
        sinks.push(match output {
            Output::Stderr => Box::new(io::stderr()),
            Output::Stdout => Box::new(io::stdout()),
            Output::Journal => match Journal::open(Path::new(journal::SOCKET)) {
                Ok(journal) => Box::new(journal),
                Err(error) => {
                    without_journal = Some(error.to_string());
                    Box::new(io::stderr())
                }
            },
            Output::File(path) => Box::new(open(path)?),
            Output::Rotated(path, rotation) => Box::new(RotatingFile::open(Path::new(path), *rotation)?),
        });
    }
    let (queue, lines) = sync_channel(QUEUE_LINES);
    let waiting = Arc::new(AtomicUsize::new(0));
    let logger = Logger { queue, waiting: Arc::clone(&waiting), dropped: AtomicU64::new(0), format };
    // Without its thread, a logger would swallow the very line that says so.
    let work = move || write_lines(&lines, &waiting, &WRITING_SINCE, &mut sinks);
    let spawned = thread::Builder::new().name("logger".into()).spawn(work);
    spawned.map_err(|error| {
        io::Error::new(error.kind(), format!("the thread of the log cannot be started: {error}"))
    })?;
    // A second logger is dropped, which ends its thread.
    let _ = LOGGER.set(logger);
    if let Some(error) = without_journal {
        let message = "the systemd journal is not available; logging to standard error";
        write(Level::Warn, file!(), line!(), message, &[("error", error.into())]);
    }
    Ok(())
}

fn open(path: &str) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).open(path)
}

fn write_lines(
    lines: &Receiver<Message>,
    waiting: &AtomicUsize,
    since: &Mutex<Option<Instant>>,
    sinks: &mut [Box<dyn Write + Send>],
) {
    let mark = |now| *since.lock().ignore_poison() = now;
    while let Ok(message) = lines.recv() {
        match message {
            Message::Line(line) => {
                mark(Some(Instant::now()));
                // A failure to write the log must not stop the member.
                sinks.iter_mut().for_each(|sink| drop(sink.write_all(line.as_bytes())));
                mark(None);
                waiting.fetch_sub(line.len(), Ordering::Relaxed);
            }
            Message::Flush(done) => {
                sinks.iter_mut().for_each(|sink| drop(sink.flush()));
                let _ = done.send(());
            }
        }
    }
}

/// How long the writer has been waiting for an output, such as a full pipe. `None` between lines.
pub fn blocked_for() -> Option<Duration> {
    WRITING_SINCE.lock().ignore_poison().map(|since| since.elapsed())
}

/// Whether lines of this level are written.
pub fn enabled(level: Level) -> bool {
    match Scope::current() {
        Some(scope) => scope.sink(level).is_some(),
        None => level as u8 >= LEVEL.load(Ordering::Relaxed),
    }
}

/// Waits up to ten seconds until all lines so far are written. Must be called before the process exits.
pub fn flush() {
    if let Some(logger) = LOGGER.get() {
        logger.flush(FLUSH_TIME);
    }
}

/// Writes a line. Use the macro [`crate::log!`], which adds the caller and checks the level first. Fields
/// with null are omitted, as zap does for missing errors.
pub fn write(level: Level, file: &str, line: u32, message: &str, fields: &[(&str, Value)]) {
    if let Some(scope) = Scope::current() {
        if let Some(sink) = scope.sink(level) {
            sink(json(level, &caller(file, line), message, fields).trim_end());
        }
    } else if let Some(logger) = LOGGER.get() {
        logger.write(level, &caller(file, line), message, fields);
    }
}

/// The last two elements of the path, like in zap.
pub fn caller(file: &str, line: u32) -> String {
    let mut parts = file.rsplit('/').filter(|part| *part != "src");
    let name = parts.next().unwrap_or(file);
    match parts.next() {
        Some(folder) => format!("{folder}/{name}:{line}"),
        None => format!("{name}:{line}"),
    }
}

fn json(level: Level, caller: &str, message: &str, fields: &[(&str, Value)]) -> String {
    let mut line = format!(
        "{{\"level\":\"{}\",\"ts\":\"{}\",\"caller\":{},\"msg\":{}",
        level.name(),
        local_timestamp(SystemTime::now()),
        Value::from(caller),
        Value::from(message)
    );
    for (key, value) in fields.iter().filter(|(_, value)| !value.is_null()) {
        line.push_str(&format!(",{}:{value}", Value::from(*key)));
    }
    line.push_str("}\n");
    usertext::escape::controls(scrub(&line).into_owned())
}

fn console(level: Level, caller: &str, message: &str, fields: &[(&str, Value)]) -> String {
    let fields = fields.iter().filter(|(_, value)| !value.is_null());
    let fields: Vec<String> = fields.map(|(key, value)| pair(key, value)).collect();
    let tail = if fields.is_empty() { String::new() } else { format!("\t{{{}}}", fields.join(", ")) };
    let time = local_timestamp(SystemTime::now());
    let line = format!("{time}\t{}\t{caller}\t{message}{tail}\n", level.name());
    usertext::escape::controls(scrub(&line).into_owned())
}

/// Formats a field with spaces for the console format, like zap.
fn pair(key: &str, value: &Value) -> String {
    format!("{}: {}", Value::from(key), spaced(value))
}

fn spaced(value: &Value) -> String {
    match value {
        Value::Array(values) => format!("[{}]", values.iter().map(spaced).collect::<Vec<_>>().join(", ")),
        Value::Object(map) => {
            let pairs: Vec<String> = map.iter().map(|(key, value)| pair(key, value)).collect();
            format!("{{{}}}", pairs.join(", "))
        }
        scalar => scalar.to_string(),
    }
}

/// Writes a log line: `log!(Info, "message", "key" => value, ...)`. Values must be convertible to
/// `serde_json::Value`.
#[macro_export]
macro_rules! log {
    ($level:ident, $message:expr $(, $key:literal => $value:expr)* $(,)?) => {
        if $crate::log::enabled($crate::log::Level::$level) {
            $crate::log::write(
                $crate::log::Level::$level,
                file!(),
                ::std::line!(),
                $message,
                &[$(($key, $crate::log::Field::from($value))),*],
            );
        }
    };
}

/// The value of a field.
pub type Field = Value;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_pipe_shows() {
        let ((queue, lines), (mut reader, pipe)) = (sync_channel(1), io::pipe().unwrap());
        let writer = thread::spawn(move || {
            write_lines(&lines, &AtomicUsize::new(0), &WRITING_SINCE, &mut [Box::new(pipe)]);
        });
        queue.send(Message::Line("x".repeat(4 << 20))).unwrap();
        io::Read::read_exact(&mut reader, &mut [0]).unwrap();
        assert!(blocked_for().is_some());
        drop((queue, reader));
        writer.join().unwrap();
        assert_eq!(blocked_for(), None);
    }

    #[test]
    fn json_lines_have_zaps_shape() {
        let fields = [("n", 3.into()), ("s", "x".into()), ("error", Value::Null)];
        let line = json(Level::Info, "node/boot.rs:7", "a \"quoted\" word", &fields);
        let value: Value = serde_json::from_str(&line).unwrap();
        assert_eq!(value["level"], "info");
        assert_eq!(value["caller"], "node/boot.rs:7");
        assert_eq!(value["msg"], "a \"quoted\" word");
        assert_eq!((&value["n"], &value["s"]), (&3.into(), &"x".into()));
        assert!(value.get("error").is_none(), "{line}");
        assert!(line.ends_with("}\n") && line.starts_with("{\"level\":\"info\",\"ts\":\""));
    }

    #[test]
    fn a_line_cannot_control_a_terminal() {
        let name = "a\u{9b}2J\u{202e}";
        let fields = [("user", name.into())];
        let line = json(Level::Warn, "a.rs:1", name, &fields);
        assert_eq!(serde_json::from_str::<Value>(&line).unwrap()["user"], name);
        for line in [line, console(Level::Warn, "a.rs:1", name, &fields)] {
            assert_eq!(line.matches(r"a\u009b2J\u202e").count(), 2, "{line}");
        }
    }

    #[test]
    fn columns_have_zaps_shape() {
        let fields = [("urls", Value::from(vec!["a", "b"])), ("n", 3.into()), ("error", Value::Null)];
        let line = console(Level::Warn, "node/boot.rs:7", "a word", &fields);
        let (_, rest) = line.split_once('\t').unwrap();
        assert_eq!(rest, "warn\tnode/boot.rs:7\ta word\t{\"urls\": [\"a\", \"b\"], \"n\": 3}\n");
    }

    #[test]
    fn few_long_lines_do_not_fill_the_memory() {
        let (queue, lines) = sync_channel(QUEUE_LINES);
        let waiting = Arc::new(AtomicUsize::new(0));
        let logger =
            Logger { queue, waiting: Arc::clone(&waiting), dropped: AtomicU64::new(0), format: Format::Json };
        let long = "x".repeat(QUEUE_BYTES / 2 + 1);
        assert_eq!([long.clone(), long, "short".into()].map(|line| logger.take(line)), [true, false, true]);
        // The writer exits when the sender is dropped.
        drop(logger);
        write_lines(&lines, &waiting, &Mutex::default(), &mut []);
        assert_eq!(waiting.load(Ordering::Relaxed), 0, "what is written makes room");
    }

    #[test]
    fn dropped_lines_are_counted_and_reported_later() {
        let (queue, lines) = sync_channel(2);
        let logger =
            Logger { queue, waiting: Arc::default(), dropped: AtomicU64::new(0), format: Format::Json };
        let write = || logger.write(Level::Info, "node/boot.rs:7", "a word", &[]);
        (0..5).for_each(|_| write());
        // This makes room for one line, which the next write uses.
        assert!(lines.try_recv().is_ok());
        write();
        assert_eq!(lines.try_iter().count(), 2);
        write();
        let last = lines.try_iter().last();
        assert!(matches!(last, Some(Message::Line(line)) if line.contains("\"count\":3")));
    }

    #[test]
    fn a_log_that_nobody_reads_does_not_hold_up_the_end() {
        let (queue, lines) = sync_channel(1);
        let logger =
            Logger { queue, waiting: Arc::default(), dropped: AtomicU64::new(0), format: Format::Json };
        // The first flush times out waiting for the writer, and the second times out waiting for room in the queue.
        (0..2).for_each(|_| logger.flush(Duration::from_millis(1)));
        assert_eq!(lines.try_iter().count(), 1);
    }

    #[test]
    fn callers_are_short() {
        assert_eq!(caller("crates/server/node/src/core/apply.rs", 3), "core/apply.rs:3");
        assert_eq!(caller("crates/server/node/src/boot.rs", 3), "node/boot.rs:3");
    }
}
