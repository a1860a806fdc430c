//! A value that is read from files, and read again when they change. A thread of its own looks at them, because a file on
//! a mount that hangs would stop a thread that serves requests.

use std::{
    fmt, fs, iter,
    os::unix::fs::MetadataExt,
    path::PathBuf,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::{Duration, Instant},
};

/// The time between two looks that nothing has asked for.
const INTERVAL: Duration = Duration::from_millis(500);
/// A look that takes longer is not waited for.
pub const LOOK_TIME_MAX: Duration = Duration::from_secs(1);
/// A look that takes longer is reported.
pub const HUNG_AFTER: Duration = Duration::from_secs(5);
/// Delay before retrying changed files that failed to load. The failure may be transient: file descriptors
/// ran out, or a file was read while it was being written.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

type Callback = Box<dyn FnOnce() + Send>;

/// The last valid value. The thread ends when this is dropped.
pub struct Watched<T> {
    state: Arc<Mutex<State<T>>>,
    requests: mpsc::Sender<Callback>,
}

struct State<T> {
    value: Arc<T>,
    /// Why `value` is not what the files have now.
    error: Option<String>,
    is_reported: bool,
    looking_since: Option<Instant>,
}

impl<T: Send + Sync + 'static> Watched<T> {
    /// Calls `load` now, and whenever one of `files` changes, appears or disappears.
    ///
    /// # Errors
    /// The error of the first call.
    pub fn new<E: ToString>(
        files: Vec<PathBuf>,
        load: impl Fn() -> Result<T, E> + Send + 'static,
    ) -> Result<Watched<T>, E> {
        let seen = stamps(&files);
        let state = State { value: Arc::new(load()?), error: None, is_reported: false, looking_since: None };
        let state = Arc::new(Mutex::new(state));
        let (requests, inbox) = mpsc::channel();
        if !files.is_empty() {
            let load = Box::new(move || load().map_err(|error| error.to_string()));
            let watcher = Watcher { state: Arc::clone(&state), files, load, seen, retry: None };
            if let Err(error) =
                thread::Builder::new().name("tls-files".into()).spawn(move || watcher.run(&inbox))
            {
                lock(&state).error = Some(format!("no thread can be started to read them again: {error}"));
            }
        }
        Ok(Watched { state, requests })
    }

    /// The value at the last look.
    pub fn current(&self) -> Arc<T> {
        Arc::clone(&lock(&self.state).value)
    }

    /// Asks for a look, and calls `done` after it. `done` is dropped if the files hang.
    pub fn look(&self, done: impl FnOnce() + Send + 'static) {
        if lock(&self.state).looking_since.is_none_or(|since| since.elapsed() < LOOK_TIME_MAX) {
            // Without a thread, there is nothing to wait for.
            let _ = self.requests.send(Box::new(done));
        }
    }

    /// Why the files cannot be used as they are now.
    pub fn error(&self) -> Option<String> {
        let state = lock(&self.state);
        let hangs = state.looking_since.is_some_and(|since| since.elapsed() >= HUNG_AFTER);
        hangs.then(|| "their file system does not answer".to_owned()).or_else(|| state.error.clone())
    }

    /// The error of changed files, once for each change.
    pub fn unreported_error(&self) -> Option<String> {
        let mut state = lock(&self.state);
        let is_reported = std::mem::replace(&mut state.is_reported, true);
        state.error.as_ref().filter(|_| !is_reported).cloned()
    }
}

impl<T> fmt::Debug for Watched<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watched").finish_non_exhaustive()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

struct Watcher<T> {
    state: Arc<Mutex<State<T>>>,
    files: Vec<PathBuf>,
    load: Box<dyn Fn() -> Result<T, String> + Send>,
    seen: Vec<Option<Stamp>>,
    /// When to load the files again, after they could not be loaded.
    retry: Option<Instant>,
}

impl<T> Watcher<T> {
    fn run(mut self, inbox: &mpsc::Receiver<Callback>) {
        loop {
            let waiting: Vec<Callback> = match inbox.recv_timeout(INTERVAL) {
                Ok(first) => iter::once(first).chain(inbox.try_iter()).collect(),
                Err(RecvTimeoutError::Timeout) => Vec::new(),
                Err(RecvTimeoutError::Disconnected) => return,
            };
            lock(&self.state).looking_since = Some(Instant::now());
            self.look(Instant::now());
            lock(&self.state).looking_since = None;
            waiting.into_iter().for_each(|done| done());
        }
    }

    fn look(&mut self, now: Instant) {
        let seen = stamps(&self.files);
        let has_changed = self.seen != seen;
        if !has_changed && self.retry.is_none_or(|time| now < time) {
            return;
        }
        // Opening a named pipe would hang even after the file is put back.
        let loaded = match seen.iter().position(|stamp| stamp.is_some_and(|stamp| !stamp.is_file)) {
            Some(index) => Err(format!("{} is not a regular file", self.files[index].display())),
            None => (self.load)(),
        };
        self.seen = seen;
        self.retry = loaded.is_err().then_some(now + RETRY_PAUSE);
        let mut state = lock(&self.state);
        state.is_reported &= !has_changed;
        state.error = loaded.map(|value| state.value = Arc::new(value)).err();
    }
}

/// Identifies a version of a file. The modification time and the length are not enough: keys of the same type
/// have the same length, and a copy can keep the modification time. The inode number or the change time
/// differs even then.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Stamp {
    is_file: bool,
    number: u64,
    len: u64,
    changed: (i64, i64),
    modified: (i64, i64),
}

fn stamps(files: &[PathBuf]) -> Vec<Option<Stamp>> {
    let stamp = |meta: fs::Metadata| Stamp {
        is_file: meta.is_file(),
        number: meta.ino(),
        len: meta.len(),
        changed: (meta.ctime(), meta.ctime_nsec()),
        modified: (meta.mtime(), meta.mtime_nsec()),
    };
    files.iter().map(|path| fs::metadata(path).map(stamp).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether the look has taken place.
    fn look(watched: &Watched<u8>) -> bool {
        let (done, looked) = mpsc::channel();
        watched.look(move || done.send(()).unwrap());
        looked.recv().is_ok()
    }

    #[test]
    fn the_last_valid_value_stays_while_files_are_invalid_or_hang() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("file");
        let write = |text: &str| {
            fs::write(dir.path().join("new"), text).unwrap();
            fs::rename(dir.path().join("new"), dir.path().join("file")).unwrap();
        };
        write("1");
        let (loads, begun) = mpsc::channel();
        let gate = Arc::new(Mutex::new(()));
        let own_gate = Arc::clone(&gate);
        let watched = Watched::new(vec![file.clone()], move || {
            loads.send(()).unwrap();
            let _open = lock(&own_gate);
            fs::read_to_string(&file).unwrap().parse::<u8>()
        })
        .unwrap();
        write("half");
        assert!(look(&watched) && watched.unreported_error().is_some() && *watched.current() == 1);
        assert!(look(&watched) && watched.unreported_error().is_none() && watched.error().is_some());
        write("2");
        assert!(look(&watched) && watched.error().is_none() && *watched.current() == 2);

        begun.try_iter().for_each(drop);
        let closed = lock(&gate);
        write("33");
        begun.recv().unwrap();
        lock(&watched.state).looking_since = Some(Instant::now() - HUNG_AFTER);
        assert!(!look(&watched) && watched.error().is_some() && *watched.current() == 2);
        lock(&watched.state).looking_since = None;
        drop(closed);
        assert!(look(&watched) && *watched.current() == 33);
    }

    #[test]
    fn files_that_could_not_be_loaded_are_tried_again() {
        let watched = Watched::new(Vec::new(), || Ok::<_, String>(1)).unwrap();
        let state = Arc::clone(&watched.state);
        let load = Box::new(|| Err("no descriptor is left".to_owned()));
        let mut watcher = Watcher { state, files: Vec::new(), load, seen: vec![None], retry: None };
        let start = Instant::now();
        watcher.look(start);
        watcher.load = Box::new(|| Ok(2));
        for (time, value) in [(start, 1), (start + RETRY_PAUSE, 2)] {
            watcher.look(time);
            assert_eq!(*watched.current(), value);
        }
    }
}
