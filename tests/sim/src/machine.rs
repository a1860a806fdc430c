//! A machine with its disk, its clock, and possibly a running member.

use std::{
    future::Future,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Wake, Waker},
};

use node::{
    BootError, Config, MemoryShares, Port, TokenKind, WatchInput, WatchOutput,
    stepping::{ManualClock, Part, Stepped},
};
use types::{MemberId, Moment};
use vfs::{Disk, SimDisk};

use crate::{
    call::{Ask, Outcome, Pending, SlowReader, Who},
    check::history::Called,
    damage::{Damage, Hurt},
    encryption::KeyService,
    network::Endpoint,
    options::{Options, Sites},
    random::Random,
};

/// The wall clock at the beginning of each simulation, in milliseconds since 1970.
const BEGIN_UNIX_MS: i64 = 1_760_000_000_000;
const MILLION: i128 = 1_000_000;
/// Maximum number of keys for `small_steps`, which would be too slow with more.
const SMALL_STEPS_KEYS_MAX: u64 = 1_000;

/// A simulated machine.
pub(crate) struct Machine {
    pub(crate) name: String,
    pub(crate) config: Config,
    /// See [`Options::small_steps`].
    pub(crate) small_steps: bool,
    /// See [`Options::small_memory`].
    pub(crate) small_memory: bool,
    /// The original flags, saved while `config` holds those for replacing a lost member.
    pub(crate) flags: Option<Config>,
    pub(crate) disk: SimDisk,
    /// The disk as opened at the last start, with the keys of an encrypted member.
    pub(crate) opened: Arc<dyn Disk>,
    /// `None` while the member is not encrypted.
    pub(crate) key_service: Option<Arc<KeyService>>,
    pub(crate) life: Option<Life>,
    /// Number of starts so far.
    pub(crate) lives: u64,
    /// Known after the first start.
    pub(crate) id: MemberId,
    pub(crate) endpoint: Endpoint,
    /// Error of its clock in parts per million.
    pub(crate) drift: i64,
    /// Error of its wall clock in milliseconds.
    pub(crate) wall_off: i64,
    /// What its wall clock showed at the last start.
    started_unix_ms: Option<u64>,
    /// The end of the current or last pause of the machine.
    pub(crate) paused_until: u64,
    /// Its member does not start before this time.
    pub(crate) down_until: u64,
    /// The time until which its disk finishes no operation.
    pub(crate) stalled_until: u64,
    /// The workers that this stall holds up.
    pub(crate) stalled_parts: &'static [Part],
    /// How long each operation of its disk takes, and until when.
    pub(crate) slow_disk: (u64, u64),
    /// See [`Options::mixed`].
    mixed: bool,
    /// Whether the operator has requested its removal.
    pub(crate) leaving: bool,
    /// Whether it was removed, so that it cannot start again.
    pub(crate) gone: bool,
    /// Whether a fault of the disk may stop the member.
    pub(crate) may_fail: bool,
    /// Whether the member was asked to stop.
    pub(crate) stops: bool,
    /// The time until which its disk is full. It is 0 if the disk was never full.
    pub(crate) full_until: u64,
    /// Whether another process is filling its disk.
    pub(crate) filled: bool,
    /// The fault of its disk, if it has damaged data.
    pub(crate) hurt: Option<Hurt>,
    /// Whether it was ever hurt. One repair may not have found all of the damage.
    pub(crate) was_hurt: bool,
    /// Whether a start set the database aside after a bad read, and was then interrupted by another fault. The
    /// next start finishes the repair.
    pub(crate) repair_interrupted: bool,
    /// The damaged bytes, as long as they have not been overwritten.
    pub(crate) damages: Vec<Damage>,
    /// Whether it cannot start again, so that the operator replaces it.
    pub(crate) broken: bool,
    /// Whether it replaces itself with the help of the others.
    pub(crate) replaces_itself: bool,
    /// Whether it is a voter, as far as the operator knows.
    pub(crate) voter: bool,
    /// Whether it has published its client URLs.
    pub(crate) published: bool,
    /// The time at which it was last informed that a message was not delivered.
    pub(crate) unreachable_reported_at: u64,
}

/// A running member.
pub(crate) struct Life {
    pub(crate) number: u64,
    pub(crate) stepped: Stepped,
    pub(crate) port: Port,
    pub(crate) memory: MemoryShares,
    /// Exchanges requests and replies with the core; `None` once the core has exited.
    drive: Option<Pin<Box<dyn Future<Output = ()>>>>,
    woken: Arc<Flag>,
    pub(crate) calls: Vec<OpenCall>,
    pub(crate) streams: Vec<OpenStream>,
    time: ManualClock,
    born_at: u64,
    /// The time of the next turn of the core.
    pub(crate) turn_at: Option<u64>,
    /// Number of consecutive turns that the core requested immediately, without any input.
    pub(crate) spins: u32,
    /// Which workers are busy.
    pub(crate) busy: [bool; Part::ALL.len()],
    /// Whether the last attempt to begin a rotation of the data key returned an error.
    pub(crate) rotation_failed: bool,
}

/// A call that waits for its answer.
pub(crate) struct OpenCall {
    pub(crate) client: usize,
    pub(crate) who: Who,
    pub(crate) ask: Ask,
    pub(crate) called: Called,
    pub(crate) pending: Pending,
    /// `None` if the client reads its reply at once.
    pub(crate) reader: Option<SlowReader>,
}

/// A watch stream with one watcher.
pub(crate) struct OpenStream {
    pub(crate) watcher: usize,
    pub(crate) input: WatchInput,
    pub(crate) output: WatchOutput,
}

/// A waker that records whether it was called.
#[derive(Debug, Default)]
pub(crate) struct Flag(AtomicBool);

impl Wake for Flag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// The peer URL of a member.
pub(crate) fn peer_url(name: &str) -> String {
    format!("http://{name}:2380")
}

impl Machine {
    pub(crate) fn new(machine_index: usize, names: &[String], options: &Options) -> Machine {
        let name = names[machine_index].clone();
        let cluster: Vec<String> = names.iter().map(|name| format!("{name}={}", peer_url(name))).collect();
        let config = Config {
            initial_cluster: cluster.join(","),
            advertise_peer_urls: vec![peer_url(&name)],
            advertise_client_urls: vec![format!("http://{name}:2379")],
            tick: options.tick,
            election_ticks: options.election_ticks,
            pre_vote: options.pre_vote,
            leader_hold: Sites::HOLD,
            snapshot_count: options.snapshot_count,
            snapshot_catchup_entries: options.catchup_entries,
            append_bytes_max: options.append_bytes_max,
            segment_bytes: options.segment_bytes,
            wals_max: options.wals_max,
            // Users are logged in without passwords.
            tokens: TokenKind::Signed,
            reserve_bytes: options.reserve_bytes,
            // Some members commit often, so that more crashes hit a commit.
            backend_batch_age: if machine_index.is_multiple_of(3) {
                Config::BATCH_AGE
            } else {
                std::time::Duration::from_millis(100)
            },
            ..Config::new(&name, "/data")
        };
        Machine {
            small_steps: options.small_steps && options.keys <= SMALL_STEPS_KEYS_MAX,
            small_memory: options.small_memory,
            name,
            config,
            flags: None,
            disk: SimDisk::new(),
            opened: Arc::new(SimDisk::new()),
            key_service: None,
            life: None,
            lives: 0,
            id: MemberId(0),
            endpoint: Endpoint::default(),
            drift: 0,
            wall_off: 0,
            started_unix_ms: None,
            paused_until: 0,
            down_until: 0,
            stalled_until: 0,
            stalled_parts: &[],
            slow_disk: (0, 0),
            mixed: options.mixed,
            leaving: false,
            gone: false,
            may_fail: false,
            stops: false,
            full_until: 0,
            filled: false,
            hurt: None,
            was_hurt: false,
            repair_interrupted: false,
            damages: Vec::new(),
            broken: false,
            replaces_itself: false,
            voter: true,
            published: false,
            unreachable_reported_at: 0,
        }
    }

    /// A member on which the others rely.
    pub(crate) fn is_well(&self) -> bool {
        self.published && self.voter && self.hurt.is_none() && !self.broken && !self.leaving && !self.gone
    }

    /// Whether the member may stop or fail to start.
    pub(crate) fn may_give_up(&self) -> bool {
        self.may_fail || self.leaving || self.hurt.is_some()
    }

    /// Starts the member at a simulated time, with its own random seed.
    pub(crate) fn start(&mut self, now: u64, seed: u64) -> Result<(), BootError> {
        self.lives += 1;
        self.started_unix_ms = Some(self.unix_ms(now));
        let time = ManualClock::default();
        time.set(Moment(0), self.unix_ms(now));
        let mut config = Config { seed, ..self.config.clone() };
        if self.small_steps {
            let mut random = Random::stream(seed, "steps");
            let limits = &mut config.work_limits;
            limits.slice_rows = *random.pick(&[2, 5, 40]);
            limits.part_keys = *random.pick(&[1, 4, 40]);
            limits.inline_rows = *random.pick(&[0, 1, 8]);
        }
        if self.small_memory {
            let mut random = Random::stream(seed, "memory");
            config.log_queue_bytes_max = *random.pick(&[300, 3_000, 30_000]);
            config.work_limits.sorted_bytes = *random.pick(&[500, 5_000, 50_000]);
            config.unflushed_bytes_max = *Random::stream(seed, "unflushed").pick(&[2_000, 20_000, 1 << 20]);
            config.memory = MemoryShares {
                // No real limit is smaller than one entry.
                leader_log: config.memory.leader_log,
                ..MemoryShares::of(Some(*random.pick(&[20_000, 400_000])))
            };
        }
        // Most leaders read the entries that follow a database from their log on disk.
        config.memory.sending_log = *Random::stream(seed, "sending").pick(&[0, 0, 2_000, 1 << 20]);
        // Most starts keep a checkpoint of the key index, and some find one that they do not need.
        config.checkpoint_from_bytes =
            *Random::stream(seed, "checkpoint").pick(&[4_000, 16_000, 16_000, 60_000, u64::MAX]);
        let memory = config.memory;
        self.endpoint = Endpoint::new(self.mixed);
        let endpoint = self.endpoint.clone();
        let disk = Arc::clone(&self.opened);
        let database = config.snap_dir().join("db");
        let may_set_aside = self.may_fail && self.disk.files().contains(&database);
        let stepped = Stepped::start(config, disk, time.clone(), |_| Ok(Box::new(endpoint)));
        self.repair_interrupted |= may_set_aside && !self.disk.files().contains(&database);
        let stepped = stepped?;
        self.id = stepped.handle().summary().member_id;
        self.endpoint.set_own(self.id);
        let port = stepped.handle().port();
        let driven = port.clone();
        self.life = Some(Life {
            number: self.lives,
            memory,
            stepped,
            port,
            drive: Some(Box::pin(async move { driven.drive().await })),
            woken: Arc::default(),
            calls: Vec::new(),
            streams: Vec::new(),
            time,
            born_at: now,
            turn_at: None,
            spins: 0,
            busy: [false; Part::ALL.len()],
            rotation_failed: false,
        });
        Ok(())
    }

    /// Sets the wall clock back to what it showed at the previous start, like a machine without a battery.
    pub(crate) fn reset_wall_clock(&mut self, now: u64) {
        if let Some(started) = self.started_unix_ms {
            self.wall_off += started as i64 - self.unix_ms(now) as i64;
        }
    }

    fn unix_ms(&self, now: u64) -> u64 {
        let since = (now / 1_000_000) as i64;
        (BEGIN_UNIX_MS + since + self.wall_off).max(0) as u64
    }

    /// Sets its clocks according to a simulated time.
    pub(crate) fn set_clock(&self, now: u64) {
        if let Some(life) = &self.life {
            let shown = i128::from(now - life.born_at) * (MILLION + i128::from(self.drift)) / MILLION;
            life.time.set(Moment(shown as u64), self.unix_ms(now));
        }
    }

    /// The simulated time at which this machine's clock will show `moment`.
    pub(crate) fn world_time(&self, moment: Moment) -> u64 {
        let Some(life) = &self.life else { return u64::MAX };
        let rate = MILLION + i128::from(self.drift);
        life.born_at + ((i128::from(moment.0) * MILLION + rate - 1) / rate) as u64
    }

    /// Sets whether another member is reachable. The time of the change is taken from this machine's clock.
    pub(crate) fn set_reach(&self, other: MemberId, reached: bool) {
        if let Some(life) = &self.life {
            self.endpoint.set_active(other, reached.then(|| life.time.instant(life.time.now())));
        }
    }
}

impl Life {
    /// Passes requests to the core and collects its answers. Returns the finished calls.
    pub(crate) fn poll(&mut self) -> Vec<(OpenCall, Outcome)> {
        let mut ended = Vec::new();
        let waker = Waker::from(Arc::clone(&self.woken));
        let mut context = Context::from_waker(&waker);
        while self.woken.0.swap(false, Ordering::Relaxed) {
            self.drive.take_if(|drive| drive.as_mut().poll(&mut context).is_ready());
            let mut index = 0;
            while index < self.calls.len() {
                match self.calls[index].pending.as_mut().poll(&mut context) {
                    std::task::Poll::Ready(outcome) => {
                        ended.push((self.calls.remove(index), outcome));
                    }
                    std::task::Poll::Pending => index += 1,
                }
            }
        }
        ended
    }

    /// Makes the next poll check all calls and streams, because a request was made.
    pub(crate) fn wake(&self) {
        self.woken.0.store(true, Ordering::Relaxed);
    }

    /// Whether there is anything to exchange with clients.
    pub(crate) fn is_woken(&self) -> bool {
        self.woken.0.load(Ordering::Relaxed)
    }

    /// The waker of the streams.
    pub(crate) fn waker(&self) -> Waker {
        Waker::from(Arc::clone(&self.woken))
    }
}
