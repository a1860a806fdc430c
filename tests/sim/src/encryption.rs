//! Encryption at rest: keys that are wrong or come late, rotations, and conversions of stopped members.
//!
//! Checks that no nonce is used twice, that no key or value of the load is ever written in plaintext to an
//! encrypted member's disk, and that in the end every rotation has finished and has left no old key in use.

use std::{
    collections::HashMap,
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use cipher::{KeyBytes, KeySource, KeyWrapper, LocalKeys, NonceUse, Randomness, WrapError, WrappedKey};
use node::BootError;
use vfs::{CrashPlan, Fault, OpenMode, SimDisk};

use crate::{
    check::{Checked, violation},
    machine::Machine,
    options::SECOND,
    random::Random,
    world::{Event, World},
};

/// Parts of the keys and values of the load.
const MARKERS: [&[u8]; 2] = [b"key-000", b"........"];
/// Mean time between two rotations in a cluster.
const ROTATION_GAP: u64 = 15 * SECOND;
/// A conversion is interrupted within this many disk operations.
const CONVERSION_IOS_MAX: u64 = 90;

/// Which members are encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encryption {
    /// None.
    Off,
    /// All.
    On,
    /// Some, and stopped members are converted in both directions.
    Mixed,
    /// All members are encrypted, and every process draws the same "random" numbers. Never set by a seed; a test checks
    /// that the repeated nonces are detected.
    WithoutRandomness,
}

/// The randomness of all members, and the nonces that they have used.
#[derive(Debug)]
pub(crate) struct Secrets(Mutex<Drawn>);

#[derive(Debug)]
struct Drawn {
    random: Option<Random>,
    tags: HashMap<([u8; 8], [u8; 12]), [u8; 16]>,
    repeated: Option<NonceUse>,
}

impl Secrets {
    pub(crate) fn new(seed: u64, encryption: Encryption) -> Arc<Secrets> {
        let random = (encryption != Encryption::WithoutRandomness).then(|| Random::stream(seed, "secrets"));
        Arc::new(Secrets(Mutex::new(Drawn { random, tags: HashMap::new(), repeated: None })))
    }

    fn drawn(&self) -> MutexGuard<'_, Drawn> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Randomness for Secrets {
    fn fill(&self, bytes: &mut [u8]) -> io::Result<()> {
        let random = &mut self.drawn().random;
        bytes.fill_with(|| random.as_mut().map_or(7, |random| random.next() as u8));
        Ok(())
    }

    fn observes_nonces(&self) -> bool {
        true
    }

    fn nonce_used(&self, used: NonceUse) {
        let mut drawn = self.drawn();
        if drawn.tags.insert((used.key, used.nonce), used.tag).is_some_and(|tag| tag != used.tag) {
            drawn.repeated.get_or_insert(used);
        }
    }
}

/// The key source of one machine.
#[derive(Debug)]
pub(crate) struct KeyService {
    secrets: Arc<Secrets>,
    /// The numbers of its key-encryption keys; the last key is used for wrapping. Empty during an outage.
    keys: Mutex<Vec<u64>>,
}

impl KeyService {
    fn new(secrets: &Arc<Secrets>, keys: Vec<u64>) -> Arc<KeyService> {
        Arc::new(KeyService { secrets: Arc::clone(secrets), keys: Mutex::new(keys) })
    }

    fn keys(&self) -> MutexGuard<'_, Vec<u64>> {
        self.keys.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn source(self: &Arc<KeyService>) -> KeySource {
        KeySource { wrapper: self.clone(), random: self.secrets.clone() }
    }

    fn local(&self) -> Result<LocalKeys, WrapError> {
        let key = |number: &u64| std::array::from_fn(|at| number.to_le_bytes()[at % 8]);
        let mut older: Vec<KeyBytes> = self.keys().iter().map(key).collect();
        let current = older.pop().ok_or_else(|| WrapError::Unavailable("no answer".into()))?;
        Ok(LocalKeys::new(current, older, self.secrets.clone()))
    }
}

impl KeyWrapper for KeyService {
    fn wrap(&self, data_key: &KeyBytes) -> Result<WrappedKey, WrapError> {
        self.local()?.wrap(data_key)
    }

    fn unwrap(&self, wrapped: &WrappedKey) -> Result<KeyBytes, WrapError> {
        self.local()?.unwrap(wrapped)
    }
}

impl Machine {
    /// Gives the member's disk its keys, for the next start.
    pub(crate) fn open_disk(&mut self) -> Result<(), BootError> {
        self.disk.look_for(&MARKERS);
        let source = self.key_service.as_ref().map(KeyService::source);
        self.opened = node::open_disk(&self.config, Arc::new(self.disk.clone()), source, 0)?;
        Ok(())
    }

    fn is_rotating(&self) -> bool {
        cipher::keys_of(&*self.opened).is_some_and(|keys| keys.rotating_to().is_some())
    }
}

impl World {
    pub(crate) fn plan_rotation(&mut self) {
        if self.options.encryption != Encryption::Off {
            let gap = self.key_chance.around(ROTATION_GAP);
            self.heap.plan(self.now + gap, Event::Rotate);
        }
    }

    /// Begins a rotation on a running member, often with a new key-encryption key.
    pub(crate) fn rotate(&mut self) {
        self.plan_rotation();
        let machine_index = self.key_chance.below(self.machines.len() as u64) as usize;
        self.rotate_at(machine_index);
    }

    /// If a rotation failed while writing the key ring, it may already have stored its key. It would then continue only
    /// after a restart, so the operator retries it, as the manual says.
    pub(crate) fn repeat_failed_rotations(&mut self) {
        for machine_index in 0..self.machines.len() {
            if self.machines[machine_index].life.as_ref().is_some_and(|life| life.rotation_failed) {
                self.count("rotation repeated");
                self.rotate_at(machine_index);
            }
        }
    }

    fn rotate_at(&mut self, machine_index: usize) {
        let machine = &mut self.machines[machine_index];
        let (Some(service), Some(keys)) = (&machine.key_service, cipher::keys_of(&*machine.opened)) else {
            return;
        };
        let Some(life) = machine.life.as_mut().filter(|_| machine.paused_until <= self.now) else { return };
        if self.key_chance.one_in(2) {
            service.keys().push(self.key_chance.next());
        }
        life.rotation_failed = keys.rotate(self.now / SECOND).is_err();
        if !life.rotation_failed {
            // The operator destroys the earlier keys immediately.
            let mut known = service.keys();
            *known = known.last().copied().into_iter().collect();
            drop(known);
            self.count("rotation begun");
        } else if machine.disk.power_lost() {
            self.power_lost(machine_index);
        }
    }

    /// Sets up a machine's keys before it starts, and may inject a key fault or convert its directory.
    /// Returns `false` if the start must wait.
    pub(crate) fn prepare_keys(&mut self, machine_index: usize) -> bool {
        let encryption = self.options.encryption;
        let machine = &mut self.machines[machine_index];
        if encryption == Encryption::Off || self.settling && machine.lives > 0 {
            return true;
        }
        if machine.lives == 0 {
            if encryption != Encryption::Mixed || self.key_chance.one_in(2) {
                machine.key_service = Some(KeyService::new(&self.secrets, vec![self.key_chance.next()]));
            }
            return true;
        }
        if !machine.is_well() || machine.may_fail || machine.filled {
            return true;
        }
        if encryption == Encryption::Mixed && self.key_chance.one_in(3) {
            self.convert(machine_index);
        } else if machine.key_service.is_some() && self.key_chance.one_in(5) {
            let checked = self.start_without_the_key(machine_index);
            self.judge(checked);
            let delay = self.key_chance.around(SECOND);
            self.heap.plan(self.now + delay, Event::Start { machine_index });
            return false;
        }
        true
    }

    /// A key that is missing, wrong or late must change nothing, and must not look like damage.
    fn start_without_the_key(&mut self, machine_index: usize) -> Checked {
        let (what, keys) = match self.key_chance.below(3) {
            0 => ("key was missing", None),
            1 => ("key was wrong", Some(vec![self.key_chance.next()])),
            _ => ("key was late", Some(Vec::new())),
        };
        self.count(what);
        let is_late = keys.as_ref().is_some_and(Vec::is_empty);
        let source = keys.map(|keys| KeyService::new(&self.secrets, keys).source());
        let Machine { config, disk, name, .. } = &self.machines[machine_index];
        let before = disk.io_count();
        match node::open_disk(config, Arc::new(disk.clone()), source, 0) {
            Err(BootError::Keys(error)) if error.is_unavailable() == is_late && disk.io_count() == before => {
                Ok(())
            }
            other => violation(format!("the {what}, and {name} gets {:?}", other.err())),
        }
    }

    /// Converts the directory of a stopped member to the other format, with power losses.
    fn convert(&mut self, machine_index: usize) {
        let checked = self.check_markers(machine_index);
        self.judge(checked);
        let old = self.machines[machine_index].key_service.clone();
        let service =
            old.clone().unwrap_or_else(|| KeyService::new(&self.secrets, vec![self.key_chance.next()]));
        let result = loop {
            let Machine { config, disk, .. } = &self.machines[machine_index];
            if self.key_chance.one_in(2) {
                disk.fail_at(disk.io_count() + self.key_chance.below(CONVERSION_IOS_MAX), Fault::Crash);
            }
            let result = match old {
                Some(_) => node::disable_encryption(config, Arc::new(disk.clone()), service.source()),
                None => node::enable_encryption(config, Arc::new(disk.clone()), service.source(), 0),
            };
            if !disk.power_lost() {
                disk.clear_faults();
                break result;
            }
            self.count("conversion interrupted");
            let plan = self.crash_plan();
            self.machines[machine_index].disk = self.machines[machine_index].disk.crash(plan);
        };
        match result {
            Ok(_) => {
                self.machines[machine_index].key_service = old.is_none().then_some(service);
                self.count("directory converted");
            }
            Err(BootError::Mismatch(text)) if text.contains("was installing") => {}
            // There is no database yet. A normal start would create it and apply the whole log.
            Err(BootError::Backend { source: bolt::BoltError::Io { source, .. }, .. })
                if source.kind() == io::ErrorKind::NotFound => {}
            Err(error) => {
                let what = format!("{} cannot be converted: {error}", self.machines[machine_index].name);
                self.judge(violation(what));
            }
        }
    }

    /// Checks what a machine has written since the last call.
    pub(crate) fn check_markers(&mut self, machine_index: usize) -> Checked {
        let machine = &self.machines[machine_index];
        let Some(marker) = machine.disk.take_found().pop() else { return Ok(()) };
        if machine.key_service.is_some() {
            return violation(format!(
                "{} has written {:?} in clear",
                machine.name,
                marker.escape_ascii().to_string()
            ));
        }
        self.counters.insert("marker found on a clear disk", 1);
        Ok(())
    }

    pub(crate) fn check_nonces(&self) -> Checked {
        match self.secrets.drawn().repeated {
            Some(used) => violation(format!("a nonce was used twice: {used:02x?}")),
            None => Ok(()),
        }
    }

    /// Whether all remaining members have finished their rotations.
    pub(crate) fn has_rotated(&self) -> bool {
        !self.machines.iter().any(|machine| !machine.leaving && !machine.broken && machine.is_rotating())
    }

    /// After a power loss, the keys that are left in each ring must be enough for every block and record.
    pub(crate) fn compare_keys(&mut self) -> Checked {
        for machine_index in 0..self.machines.len() {
            self.check_markers(machine_index)?;
            let machine = &self.machines[machine_index];
            if let Some(service) = machine.key_service.as_ref().filter(|_| machine.is_well()) {
                let disk = machine.disk.crash(CrashPlan::LoseUnsynced);
                match has_one_key(machine, disk, service.source()) {
                    Ok(1) => {}
                    Ok(_) => self.count("rotation finished"),
                    Err(what) => return violation(format!("{} after its rotations: {what}", machine.name)),
                }
            }
        }
        self.check_nonces()
    }
}

/// Checks that the files use only the current data key, and returns its number.
fn has_one_key(
    machine: &Machine,
    disk: SimDisk,
    source: KeySource,
) -> Result<u32, Box<dyn std::error::Error>> {
    let disk = node::open_disk(&machine.config, Arc::new(disk), Some(source), 0)?;
    let keys = cipher::keys_of(&*disk).ok_or("no keys")?;
    let current = keys.current();
    let path = machine.config.snap_dir().join("db");
    let mut used = Vec::new();
    wal::scan(&*disk, &machine.config.wal_dir(), None, |located| {
        if let wal::Record::Key(name) = located.record {
            used.push((name.data_key, None));
        }
    })?;
    let file = cipher::EncryptedFile::new(disk.open(&path, OpenMode::Read)?, &path, keys, false)?;
    let options = bolt::Options { read_only: true, ..bolt::Options::default() };
    let size = bolt::Db::open(disk, &path, options)?.size();
    let blocks = file.data_keys(0, size as usize / cipher::BLOCK_BYTES)?;
    used.extend(blocks.into_iter().zip(0_u64..).filter_map(|(key, block)| Some((key?, Some(block)))));
    match used.into_iter().find(|(key, _)| *key != current) {
        Some((old, block)) => {
            let location =
                block.map_or("the log".to_owned(), |block| format!("block {block} of the database"));
            Err(format!("{location} still has data key {old}, not {current}").into())
        }
        None => Ok(current),
    }
}
