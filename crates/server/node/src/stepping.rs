//! Runs a member without threads, for a simulator. The caller decides which worker runs next.
//!
//! The workers are the same as with threads, turn for turn; only the caller and the clock differ. If the member has a
//! disk space reserve, a write that finds the disk full waits: its turn is suspended and continues with the next step.
//! Such turns have a dedicated thread, but never run at the same time as anything else. Without a reserve the write
//! fails, as during a start.

mod manual_worker;

use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, mpsc::Receiver},
    time::Duration,
};

use manual_worker::ManualWorker;
use types::{Moment, Write, raft::Entry};
use vfs::Disk;

use crate::{
    BootError, Config, NodeHandle, Peers, Repairs,
    api::input::Input,
    backend_thread::BackendThread,
    boot::{HasPeers, Ready, make_ready},
    clock::Clock,
    core::Core,
    inbox::Inbox,
    log_thread::{LogThread, SegmentKeeper, SideSyncer},
    reader_thread::Reader,
    space::Space,
};

pub use crate::{
    clock::ManualClock,
    core::{RaftFigures, SpaceFigures},
};

/// The workers other than the core.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// Appends to the WAL.
    Log,
    /// Creates WAL segments in advance, and removes old ones.
    Segments,
    /// Syncs the side files of the WAL.
    Side,
    /// Commits to the backend file.
    Backend,
    /// Reads history and hashes.
    Reader,
}

impl Part {
    /// All of them.
    pub const ALL: [Part; 5] = [Part::Log, Part::Segments, Part::Side, Part::Backend, Part::Reader];
}

/// A member without threads.
pub struct Stepped {
    core: Option<Core>,
    inbox: Arc<Inbox<Input>>,
    inputs: Vec<Input>,
    stage: Stage,
    log: ManualWorker<LogThread>,
    segments: ManualWorker<SegmentKeeper>,
    side: ManualWorker<SideSyncer>,
    backend: ManualWorker<BackendThread>,
    reader: ManualWorker<Reader>,
    space: Arc<Space>,
    /// Whether writes wait for space.
    patient: bool,
    clock: Clock,
    reserve_grown_at: Moment,
    handle: NodeHandle,
    published: Receiver<()>,
    repairs: Repairs,
    began_at_checkpoint: bool,
}

#[derive(Debug)]
enum Stage {
    Running,
    /// The last batch is being written to the file.
    Sealing,
    Ended(Result<(), String>),
}

impl Stepped {
    /// Starts a member with `config`; `connect` creates its transport to the others.
    ///
    /// # Errors
    /// See [`BootError`].
    pub fn start(
        config: Config,
        disk: Arc<dyn Disk>,
        clock: ManualClock,
        connect: impl FnOnce(NodeHandle) -> io::Result<Box<dyn Peers>>,
    ) -> Result<Stepped, BootError> {
        let clock = Clock::Manual(clock);
        // The order of reads must be the same in every run.
        let config = Config { decrypts_ahead: false, ..config };
        let patient = config.reserve_bytes > 0;
        let ready = make_ready(config, disk, HasPeers::Yes, clock.clone(), connect)?;
        let Ready { repairs, parts, log, backend, reader, space, handle, published } = ready;
        if patient {
            space.serve_in_steps();
        } else {
            space.stop();
        }
        let (keeper, segment_jobs) = log.segments();
        let mut stepped = Stepped {
            side: ManualWorker::new(SideSyncer::default(), log.side.jobs()),
            log: ManualWorker::new(log, parts.log.jobs()),
            segments: ManualWorker::new(keeper, segment_jobs),
            backend: ManualWorker::new(backend, parts.backend.jobs()),
            reader: ManualWorker::new(reader, parts.reader.jobs()),
            inbox: Arc::clone(&handle.inbox),
            inputs: Vec::new(),
            core: None,
            stage: Stage::Running,
            reserve_grown_at: clock.now(),
            clock,
            handle,
            published,
            repairs,
            began_at_checkpoint: parts.checkpoint.name().is_some(),
            space,
            patient,
        };
        let mut core = Core::new(parts);
        core.keep_written(true);
        core.begin();
        stepped.core = Some(core);
        Ok(stepped)
    }

    /// A handle to the member.
    pub fn handle(&self) -> NodeHandle {
        self.handle.clone()
    }

    /// Counts of data that was restored from other members before the start.
    pub fn repairs(&self) -> Repairs {
        self.repairs
    }

    /// Whether the start has loaded a checkpoint of the key index.
    pub fn began_at_checkpoint(&self) -> bool {
        self.began_at_checkpoint
    }

    /// Whether the member has published its attributes since the last call, so that client listeners may
    /// open.
    pub fn take_published(&self) -> bool {
        self.published.try_recv().is_ok()
    }

    /// When the core needs a turn even without new input; `None` once it is about to end.
    pub fn next_wake(&self) -> Option<Moment> {
        match self.stage {
            Stage::Running => self.core.as_ref().map(Core::next_wake),
            Stage::Sealing | Stage::Ended(_) => None,
        }
    }

    /// Whether the core has unprocessed inputs.
    pub fn has_inputs(&self) -> bool {
        !self.inputs.is_empty() || !self.inbox.is_empty()
    }

    /// One turn of the core.
    pub fn turn(&mut self) {
        let Some(core) = &mut self.core else { return };
        self.inbox.receive(&mut self.inputs, Some(Duration::ZERO));
        if matches!(self.stage, Stage::Running) {
            core.turn(&mut self.inputs);
            if core.goes_on() {
                return;
            }
            self.space.stop();
            core.refuse_waiting();
            self.stage = Stage::Sealing;
        }
        if !core.last_turn(&mut self.inputs)
            && let Some(core) = self.core.take()
        {
            // There are no threads to wait for: each worker finds its stop job in its next turn.
            self.stage = Stage::Ended(core.finish(&self.inbox));
            self.space.end_tending();
        }
    }

    /// Lets a worker take its queued jobs. Returns whether it has work.
    pub fn take_jobs(&mut self, part: Part) -> bool {
        match part {
            Part::Log => self.log.take_jobs(),
            Part::Segments => self.segments.take_jobs(),
            Part::Side => self.side.take_jobs(),
            Part::Backend => self.backend.take_jobs(),
            Part::Reader => self.reader.take_jobs(),
        }
    }

    /// Lets a worker run the jobs that it took, or continue them. Returns `true` when it waits for space on
    /// the disk and must be called again. It can only wait if `may` is set. That requires a thread, so set it
    /// only when the disk may be full.
    pub fn work(&mut self, part: Part, may: bool) -> bool {
        let may = may && self.patient;
        match part {
            Part::Log => self.log.turn(may),
            Part::Segments => self.segments.turn(may),
            Part::Side => self.side.turn(may),
            Part::Backend => self.backend.turn(may),
            Part::Reader => self.reader.turn(may),
        }
    }

    /// Measures the free space and fills the reserve, as the space thread does.
    pub fn tend_space(&mut self) {
        if self.core.is_some() {
            self.space.tend(&self.clock, &mut self.reserve_grown_at);
        }
    }

    /// Requests an orderly stop, which takes further turns of the core and of the workers.
    pub fn stop(&self) {
        self.space.stop();
        // Fails only when the member has ended already.
        let _ = self.inbox.send(Input::Stop);
    }

    /// How the member ended; `None` while the core runs or a worker has jobs left.
    pub fn ended(&self) -> Option<&Result<(), String>> {
        match &self.stage {
            Stage::Ended(result) => Some(result),
            Stage::Running | Stage::Sealing => None,
        }
    }

    /// The state of raft and of the store; `None` once the core has ended.
    pub fn figures(&self) -> Option<RaftFigures> {
        self.core.as_ref().map(Core::figures)
    }

    /// The children of `prefix`, and all limits; `None` in the middle of an entry, and once the core has ended.
    pub fn space_figures(&mut self, prefix: &[u8]) -> Option<SpaceFigures> {
        self.core.as_mut()?.space_figures(prefix)
    }

    /// Entries in the in-memory log from `low` to `high`, both inclusive. Missing ones are skipped.
    pub fn entries(&self, low: u64, high: u64) -> Vec<Entry> {
        self.core.as_ref().map_or_else(Vec::new, |core| core.entries(low, high))
    }

    /// The writes of each entry applied since the last call, by index. They are equal on every member.
    pub fn take_written(&mut self) -> Vec<(u64, Vec<Write>)> {
        self.core.as_mut().map_or_else(Vec::new, Core::take_written)
    }

    /// Stops recording the writes for [`Stepped::take_written`]. The member then does the same work as one in
    /// a server.
    pub fn forget_written(&mut self) {
        if let Some(core) = &mut self.core {
            core.keep_written(false);
        }
    }

    /// The length of each queue, for checks that they are bounded.
    pub fn queue_lengths(&self) -> BTreeMap<&'static str, usize> {
        let jobs = [
            ("inbox", self.inbox.len()),
            ("log", self.log.waiting()),
            ("backend", self.backend.waiting()),
            ("reader", self.reader.waiting()),
        ];
        BTreeMap::from(jobs)
    }
}

impl Drop for Stepped {
    fn drop(&mut self) {
        // Dropping a member is like killing its process: nothing more becomes durable. Without this call, `Space` would
        // keep a reference to the disk.
        self.space.end_tending();
    }
}
