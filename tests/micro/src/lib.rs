//! Benchmarks of single steps that a member performs for a request. Each is deterministic.
//!
//! `cargo xtask instructions` counts the instructions of each benchmark ([`WORKS`]) and compares them with
//! the commit that last wrote `instructions.tsv`. `cargo bench -p micro -F criterion` measures their time. The benchmarks
//! use no clock, threads or files; the disk is in memory.

mod changes;
mod files;
mod keys;
mod leases;
mod member;
mod memory;
mod messages;

/// A benchmark.
pub struct Work {
    /// The name for the command line.
    pub name: &'static str,
    /// Describes one repetition.
    pub each: &'static str,
    /// Number of repetitions for counting instructions. It is large enough that rare work is averaged.
    pub count: u64,
    /// The name pattern of the only function whose instructions are counted; `None` if all instructions are counted.
    pub counted: Option<&'static str>,
    /// Prepares the benchmark.
    pub start: fn() -> Run,
}

/// Runs the given number of repetitions, and continues where the last call stopped.
pub type Run = Box<dyn FnMut(u64)>;

/// All benchmarks.
pub const WORKS: [Work; 17] = [
    Work {
        name: "core-put",
        each: "the core thread's whole work for a put",
        count: 10_000,
        counted: Some(member::COUNTED),
        start: member::put,
    },
    Work {
        name: "core-put-beside",
        each: "the same put, beside 10,000 keys that look like limits but are none",
        count: 10_000,
        counted: Some(member::COUNTED),
        start: member::put_beside_keys,
    },
    Work {
        name: "core-put-limited",
        each: "the same put, into one of 10,000 limited prefixes",
        count: 10_000,
        counted: Some(member::COUNTED),
        start: member::limited_put,
    },
    Work {
        name: "core-get",
        each: "the core thread's whole work for a linearizable get",
        count: 10_000,
        counted: Some(member::COUNTED),
        start: member::get,
    },
    Work {
        name: "log-batch",
        each: "10 entries appended to the log and synced",
        count: 2_000,
        counted: None,
        start: files::log_batch,
    },
    Work {
        name: "db-put",
        each: "a row put into the backend; a commit after 1,000",
        count: 20_000,
        counted: None,
        start: files::db_put,
    },
    Work {
        name: "db-get",
        each: "a row of 20,000 read from the backend",
        count: 20_000,
        counted: None,
        start: files::db_get,
    },
    Work {
        name: "key-put",
        each: "a new key put into the store",
        count: 20_000,
        counted: None,
        start: keys::put,
    },
    Work {
        name: "key-list",
        each: "100 of 10,000 keys listed",
        count: 5_000,
        counted: None,
        start: keys::list,
    },
    Work {
        name: "key-count",
        each: "a range of 10,000 keys counted",
        count: 20_000,
        counted: None,
        start: keys::count,
    },
    Work {
        name: "apply-put",
        each: "an entry with a put applied",
        count: 10_000,
        counted: None,
        start: changes::put,
    },
    Work {
        name: "apply-update",
        each: "an update as kube-apiserver makes it encoded and applied",
        count: 5_000,
        counted: None,
        start: changes::update,
    },
    Work {
        name: "event-100",
        each: "an event encoded and handed to 100 watchers",
        count: 1_000,
        counted: None,
        start: changes::event,
    },
    Work {
        name: "lease",
        each: "a lease granted, expired and revoked",
        count: 20_000,
        counted: None,
        start: leases::life,
    },
    Work { name: "read-put", each: "a put decoded", count: 20_000, counted: None, start: messages::read_put },
    Work {
        name: "read-update",
        each: "an update decoded",
        count: 10_000,
        counted: None,
        start: messages::read_update,
    },
    Work {
        name: "write-reply",
        each: "the reply to a put encoded",
        count: 20_000,
        counted: None,
        start: messages::write_reply,
    },
];

/// Distributes consecutive numbers over the whole range, deterministically.
fn scatter(number: u64) -> u64 {
    number.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(23)
}

/// A key in the style of kube-apiserver.
fn key(number: u64) -> bytes::Bytes {
    format!("/registry/pods/namespace/object-{:010}", number % 10_000_000_000).into()
}
