//! Keeps the trial's disk away from the thread that decides when it leaves, since a call to a disk may never return.

use std::{
    io,
    sync::{Arc, Mutex, Weak, mpsc},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use os::IgnorePoison;

use super::{
    admission,
    record::{Directory, Ending, Record},
};

/// The interval between two looks at the free space.
const INTERVAL: Duration = Duration::from_millis(100);
/// The trial leaves when its disk has not answered for this long.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// The thread that saves the record and looks at the free space while the trial runs.
pub(super) struct Keeper {
    state: Arc<Mutex<State>>,
    thread: JoinHandle<Directory>,
}

#[derive(Default)]
struct State {
    unsaved: Option<Record>,
    /// Why the last record was not saved.
    failure: Option<String>,
    is_low: bool,
    /// How often the thread has returned from the disk.
    rounds: u64,
    /// The value of `rounds` at the guard's last look, that look's time, and for how long the value has stayed.
    seen: Option<(u64, Instant, Duration)>,
}

impl Keeper {
    /// `db_bytes` is the size of the voters' databases at the start.
    pub(super) fn start(directory: Directory, db_bytes: u64) -> io::Result<Keeper> {
        let state = Arc::<Mutex<State>>::default();
        let shared = Arc::downgrade(&state);
        let thread =
            thread::Builder::new().name("keeper".into()).spawn(move || keep(directory, db_bytes, &shared))?;
        Ok(Keeper { state, thread })
    }

    /// Has the record saved soon. Returns why the previous one was not saved.
    pub(super) fn save(&self, record: &Record) -> Option<String> {
        let mut state = self.state.lock().ignore_poison();
        state.unsaved = Some(record.clone());
        state.failure.clone()
    }

    /// Why the disk ends the trial. The guard calls this several times a second.
    pub(super) fn ending(&self) -> Option<Ending> {
        let mut state = self.state.lock().ignore_poison();
        let silence = match state.seen {
            // A long gap between two looks means that the whole process was stopped.
            Some((rounds, at, silence)) if rounds == state.rounds => {
                silence + at.elapsed().min(10 * INTERVAL)
            }
            Some(_) | None => Duration::ZERO,
        };
        state.seen = Some((state.rounds, Instant::now(), silence));
        state.is_low.then_some(Ending::LowSpace).or((silence > SILENCE_MAX).then_some(Ending::DiskStalled))
    }

    /// Waits for the disk, however long that takes.
    pub(super) fn stop(self) -> Directory {
        drop(self.state);
        self.thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

fn keep(directory: Directory, db_bytes: u64, shared: &Weak<Mutex<State>>) -> Directory {
    let database = directory.path().join("member/snap/db");
    while let Some(state) = shared.upgrade() {
        let unsaved = state.lock().ignore_poison().unsaved.take();
        if let Some(record) = unsaved {
            let failure = directory.save(&record).err().map(|error| format!("{error:#}"));
            state.lock().ignore_poison().failure = failure;
        }
        let db_bytes = database.metadata().map_or(db_bytes, |file| file.len().max(db_bytes));
        let free = admission::free_bytes(directory.path());
        let mut noted = state.lock().ignore_poison();
        noted.is_low = free.is_ok_and(|free| free < admission::kept_free(db_bytes));
        noted.rounds += 1;
        drop(noted);
        drop(state);
        thread::sleep(INTERVAL);
    }
    directory
}

/// Runs `work` on a thread of its own. Returns `None` if it has not ended within `time`, and leaves it running.
pub(super) fn within<T: Send + 'static>(
    time: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let (sender, result) = mpsc::channel();
    thread::Builder::new().spawn(move || sender.send(work()).is_ok()).ok()?;
    result.recv_timeout(time).ok()
}
