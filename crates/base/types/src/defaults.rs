//! Default values of settings that several crates need: as numbers, and as texts for the table of flags. That
//! table contains all other defaults (`config`, `table/`).

macro_rules! defaults {
    ($($(#[$doc:meta])* $name:ident: $kind:ty = $value:literal;)*) => {
        $($(#[$doc])* pub const $name: $kind = $value;)*

        pub mod text {
            //! The same values as texts, for the table of flags.
            $($(#[$doc])* pub const $name: &str = stringify!($value);)*
        }
    };
}

defaults! {
    /// `--heartbeat-interval`, in milliseconds, which is also the length of a raft tick.
    HEARTBEAT_MILLIS: u64 = 100;
    /// `--election-timeout`, in milliseconds.
    ELECTION_MILLIS: u64 = 1000;
    /// `--snapshot-count`.
    SNAPSHOT_COUNT: u64 = 10000;
    /// `--snapshot-catchup-entries`.
    SNAPSHOT_CATCHUP_ENTRIES: u64 = 5000;
    /// `--max-learners`.
    LEARNERS_MAX: usize = 1;
    /// `--max-wals`.
    WALS_MAX: usize = 5;
    /// `--max-snapshots`.
    SNAPS_MAX: usize = 5;
    /// `--max-txn-ops`.
    TXN_OPS_MAX: usize = 128;
    /// `--max-request-bytes`.
    REQUEST_BYTES_MAX: usize = 1572864;
}
