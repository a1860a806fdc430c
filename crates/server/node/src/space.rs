//! Keeps a member working when the disk is full, whatever has filled it.
//!
//! There are three measures, from mild to severe:
//! - *Thresholds* for the free space. Below the lower threshold, requests that need space are refused before they
//!   are proposed. Above the upper threshold, they are accepted again. The core reads the [`Gauge`]; the [`Keeper`]
//!   measures.
//! - A *reserve*: a file that holds space for the member. It is preallocated or, where the file system cannot do that,
//!   filled with incompressible data. When a write finds the disk full, the file is shortened by a slice and the write
//!   is retried, and so on. This provides the space for deletes, compactions and alarms.
//! - *Waiting*: when the reserve is used up, a write waits until there is space. The log and the backend
//!   never see a full disk, because a failed write would stop the member. A waiting write is not
//!   acknowledged.
//!
//! The last part of the reserve is only for the log: a member cannot start without writing to the log, and the log must
//! not wait for a backend that has much to write.

mod disk;
mod filling;
mod gauge;
mod keeper;
mod marks;
pub(crate) mod steps;

use std::{
    fmt,
    path::PathBuf,
    sync::{Arc, Condvar, Mutex, MutexGuard, Weak},
    time::Duration,
};

use os::IgnorePoison;
use telemetry::log;
use types::mutant::{self, Mutant};
use vfs::{Disk, File, OpenMode};
use wal::SegmentPreparer;

use self::{gauge::WaitingWrite, marks::Marks};
use crate::{
    api::input::Input,
    config::Config,
    inbox::{IfAsleep, Inbox},
};

pub(crate) use self::{
    disk::RoomyDisk,
    gauge::{Gauge, Level},
    keeper::Keeper,
};

/// Pause between two attempts of a write that waits for space.
const RETRY: Duration = Duration::from_millis(100);
/// Growth of the reserve in one step, in bytes.
const STEP_BYTES: u64 = 4 << 20;
/// Size of the pieces in which the reserve grows, in bytes.
const PIECE_BYTES: u64 = 1 << 20;

/// Manages the disk space of one member.
pub(crate) struct Space {
    /// The underlying disk, whose calls never wait for space.
    disk: Arc<dyn Disk>,
    data_dir: PathBuf,
    wal_dir: PathBuf,
    reserve_path: PathBuf,
    /// Directories of the log's files, and the one file in them that does not belong to the log.
    log_dirs: [PathBuf; 3],
    db_path: PathBuf,
    /// Whether syncs are enabled.
    syncs: bool,
    marks: Marks,
    gauge: Gauge,
    /// Set when the start is complete.
    segments: Mutex<Option<SegmentPreparer>>,
    state: Mutex<State>,
    /// Wakes waiting writes when the situation has changed.
    woken: Condvar,
}

/// The reserve takes at most 1 / `RESERVE_SHARE` of a file system. On a small file system, there would otherwise
/// never be enough free space again.
const RESERVE_SHARE: u64 = 8;

/// The largest reserve that is reasonable for the file system of the data directory, in bytes.
fn fair_reserve(config: &Config, disk: &dyn Disk) -> u64 {
    let there = config.data_dir.ancestors().find_map(|dir| disk.total_bytes(dir).ok());
    there.map_or(u64::MAX, |total| total / RESERVE_SHARE)
}

struct State {
    reserve: Option<Arc<dyn File>>,
    /// Current size of the reserve, in bytes.
    held: u64,
    /// The reserve's size when space became short. Writes are accepted again only when the reserve has regained that
    /// size.
    owed: u64,
    /// Never `Stalled`, which is derived from waiting writes.
    level: Level,
    phase: Phase,
}

/// Whether a write may wait for space.
enum Phase {
    /// Startup is reading and validating the directory. Writes fail, because an error is better than a hang.
    Opening,
    /// The core runs while its inbox is open.
    Serving(Weak<Inbox<Input>>),
    /// The caller runs the member in steps. Only turns that can be suspended may wait.
    Stepped,
    Stopping,
}

impl Space {
    /// Opens the reserve of an earlier run. A failure does not prevent the start.
    pub(crate) fn new(config: &Config, disk: Arc<dyn Disk>) -> Space {
        if config.unsafe_no_fsync {
            log!(Warn, "fsync is off: acknowledged writes are not on disk, and a crash of the system loses the data of this member",
                "flag" => "unsafe-no-fsync");
        }
        let marks = Marks::new(config.reserve_bytes.min(fair_reserve(config, &*disk)));
        let reserve = disk.open(&config.reserve_path(), OpenMode::ReadWrite).ok();
        let mut held = reserve.as_ref().and_then(|file| file.len().ok()).unwrap_or(0);
        let may_be_made_anew = |free| free > 2 * marks.reserve();
        if let Some(file) = reserve.as_ref().filter(|file| filling::takes_no_room(&***file, held))
            && disk.free_bytes(&config.data_dir).is_ok_and(may_be_made_anew)
            && file.set_len(0).is_ok()
        {
            held = 0;
        }
        if let Some(file) = reserve.as_ref().filter(|_| held > marks.reserve()) {
            // An earlier run had a larger reserve configured.
            if file.set_len(marks.reserve()).is_ok() {
                held = marks.reserve();
            }
        }
        Space {
            disk,
            data_dir: config.data_dir.clone(),
            wal_dir: config.wal_dir(),
            reserve_path: config.reserve_path(),
            log_dirs: [config.wal_dir(), config.wal_side_dir(), config.snap_dir()],
            db_path: config.db_path(),
            syncs: !config.unsafe_no_fsync,
            marks,
            gauge: Gauge::default(),
            segments: Mutex::default(),
            state: Mutex::new(State { reserve, held, owed: 0, level: Level::Ample, phase: Phase::Opening }),
            woken: Condvar::new(),
        }
    }

    /// The core's view of the free space.
    pub(crate) fn gauge(&self) -> Gauge {
        self.gauge.clone()
    }

    /// Ends the start phase: from now on, writes wait for space while the core runs. Before a write waits, any segment
    /// that `segments` has prepared is removed.
    pub(crate) fn serve(&self, core: &Arc<Inbox<Input>>, segments: SegmentPreparer) {
        *self.segments() = Some(segments);
        self.lock().phase = Phase::Serving(Arc::downgrade(core));
    }

    /// Ends the start phase of a member whose caller runs it in steps.
    pub(crate) fn serve_in_steps(&self) {
        self.lock().phase = Phase::Stepped;
    }

    /// The member stops: writes no longer wait for space.
    pub(crate) fn stop(&self) {
        self.lock().phase = Phase::Stopping;
        self.woken.notify_all();
    }

    /// Breaks a reference cycle after the core has ended: the `SegmentPreparer` refers to this `Space` through its
    /// disk, and vice versa.
    fn end(&self) {
        *self.segments() = None;
    }

    fn segments(&self) -> MutexGuard<'_, Option<SegmentPreparer>> {
        self.segments.lock().ignore_poison()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // A poisoned lock is harmless, because each update leaves a valid state.
        self.state.lock().ignore_poison()
    }

    /// Measures the free space, and updates the level. Returns the free bytes. If measuring fails, the disk is assumed
    /// to have plenty: a write that finds it full handles that itself.
    pub(crate) fn look(&self) -> u64 {
        let flushed = self.gauge.bytes_flushed();
        let mut free = self.free();
        let is_short =
            |state: &State| self.marks.next(state.level, free, state.held, state.owed) > Level::Ample;
        let short = is_short(&self.lock());
        if short && self.give_up_segment() {
            free = self.free();
        }
        let mut state = self.lock();
        let mut next = self.marks.next(state.level, free, state.held, state.owed);
        if self.gauge.level() == Level::Stalled {
            // A write has found the disk full, whatever was measured.
            next = next.max(Level::Tight);
            self.woken.notify_all();
        }
        self.set_level(&mut state, next, free);
        self.gauge.looked(flushed, free.saturating_sub(self.marks.low()));
        free
    }

    fn free(&self) -> u64 {
        let free = |path| self.disk.free_bytes(path).unwrap_or(u64::MAX);
        free(&self.data_dir).min(free(&self.wal_dir))
    }

    /// Removes the segment that was created in advance, if there is one.
    fn give_up_segment(&self) -> bool {
        let segments = self.segments().clone();
        segments.is_some_and(|segments| segments.discard())
    }

    /// Enlarges the reserve by one step if that is needed and possible. Returns whether it did.
    fn grow(&self, free: u64) -> bool {
        let mut grown = 0;
        while grown < STEP_BYTES {
            let mut state = self.lock();
            let missing = self.marks.missing(state.level, free - grown.min(free), state.held, state.owed);
            if missing == 0 {
                break;
            }
            let bytes = missing.min(PIECE_BYTES);
            if !self.take_piece(&mut state, bytes) {
                return false;
            }
            grown += bytes;
        }
        let file = self.lock().reserve.clone().filter(|_| grown > 0);
        // This sync is not for durability. Without it, the log's next sync might have to flush the reserve's data.
        file.is_some_and(|file| file.sync_data().is_ok())
    }

    fn take_piece(&self, state: &mut State, bytes: u64) -> bool {
        if state.reserve.is_none() {
            state.reserve = self.disk.open(&self.reserve_path, OpenMode::Create).ok();
        }
        let Some(file) = &state.reserve else { return false };
        let taken = match file.allocate(state.held, bytes) {
            Ok(false) => file.write_if_room_at(&filling::bytes(state.held, bytes), state.held).is_ok(),
            allocated => allocated.is_ok(),
        };
        if taken {
            state.held += bytes;
        } else {
            let _ = file.set_len(state.held);
        }
        taken
    }

    /// Frees space for a write that found the disk full, or waits a little. Returns `false` when the write
    /// must fail.
    fn make_room<'a>(&'a self, share: ReserveShare, waiting: &mut Option<WaitingWrite<'a>>) -> bool {
        if mutant::is_on(Mutant::FullDiskStops) {
            return false;
        }
        if self.give_up_segment() {
            return true;
        }
        let mut state = self.lock();
        if state.level == Level::Ample {
            // Raise the level now, not at the next measurement. This also covers quotas of the file system, which no
            // measurement shows.
            self.set_level(&mut state, Level::Tight, 0);
        }
        if self.give_back(&mut state, share) {
            let next = self.marks.next(state.level, 0, state.held, state.owed);
            self.set_level(&mut state, next, 0);
            return true;
        }
        if !state.phase.is_patient() {
            return false;
        }
        waiting.get_or_insert_with(|| self.gauge.begin_waiting());
        if steps::are_taken() {
            drop(state);
            return steps::wait();
        }
        drop(self.woken.wait_timeout(state, RETRY));
        true
    }

    /// Shortens the reserve by one slice.
    fn give_back(&self, state: &mut State, share: ReserveShare) -> bool {
        let slice = match share {
            ReserveShare::Nothing => 0,
            ReserveShare::Some => self.marks.slice(state.held, false),
            ReserveShare::All => self.marks.slice(state.held, true),
        };
        let Some(file) = state.reserve.as_ref().filter(|_| slice > 0) else { return false };
        let left = state.held - slice;
        if file.set_len(left).is_err() {
            return false;
        }
        // Some file systems free the space only after a sync.
        let _ = file.sync_data();
        state.held = left;
        true
    }

    fn set_level(&self, state: &mut State, next: Level, free: u64) {
        let before = std::mem::replace(&mut state.level, next);
        if before == next {
            return;
        }
        self.gauge.set(next);
        if before == Level::Ample {
            // After a write has found the disk full, the next measurement may be seconds away.
            self.gauge.look_soon();
            state.owed = state.held;
            self.gauge.want_trim();
        }
        let held = state.held;
        match next {
            Level::Ample => {
                log!(Info, "there is space on the disk again; all writes are accepted", "free-bytes" => free, "reserve-bytes" => held);
            }
            Level::Tight => {
                log!(Warn, "the disk is almost full; writes that need space are refused until there is more", "free-bytes" => free, "reserve-bytes" => held);
            }
            Level::Starved | Level::Stalled => {
                log!(Warn, "the disk is full and the reserve is almost used up; only reads, compactions and alarms are served", "free-bytes" => free, "reserve-bytes" => held);
            }
        }
    }
}

/// The part of the reserve that a file may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReserveShare {
    /// The flags place the file on another disk.
    Nothing,
    /// Everything except the last part.
    Some,
    /// Everything: the file belongs to the log, or is written by the log thread.
    All,
}

impl Phase {
    fn is_patient(&self) -> bool {
        match self {
            Phase::Opening | Phase::Stopping => false,
            Phase::Stepped => steps::are_taken(),
            // Sending an empty batch checks whether the inbox is closed. A core that has failed joins the
            // threads that wait here, so those threads must notice the failure.
            Phase::Serving(core) => {
                core.upgrade().is_some_and(|core| core.send_all(&mut Vec::new(), IfAsleep::Leave))
            }
        }
    }
}

impl fmt::Debug for Space {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.lock();
        f.debug_struct("Space")
            .field("marks", &self.marks)
            .field("held", &state.held)
            .field("level", &state.level)
            .finish_non_exhaustive()
    }
}
