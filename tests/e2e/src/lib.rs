//! End-to-end tests. They run the built binary as a process, and see its ports, its log and its exit codes.
//!
//! - [`binary`] finds the program, and [`server`] starts and stops it. [`client`] speaks gRPC over raw
//!   HTTP/2, [`http1`] speaks HTTP/1.1, and [`exposition`] parses the metrics page. All of them block, so
//!   tests are sequential code.
//! - [`table`] reads the tables of `contract/`, and [`suite`] connects their rows to tests.
//! - `tests/contract` contains the tests. Its module `coverage` fails if a row of a table has neither a test
//!   nor a reason in the list of gaps.
//! - `tests/layers.rs` checks the dependencies between crates.
//!
//! `MAINSTAY_BIN=tests/interop/bin/etcd-3.7 cargo test -p e2e --test main contract::` verifies the tests: real etcd
//! passes all except those about intended differences, about features that etcd does not have (such as
//! `mainstay version`), and about startup failures where etcd panics or changes the directory instead.
//!
//! Tests do not sleep, and they use no fixed ports. Servers listen on ports that the system chooses, and
//! tests poll with a time limit until a state is visible.

pub mod binary;
pub mod client;
pub mod cluster;
pub mod exposition;
pub mod http1;
pub mod rpcs;
pub mod server;
pub mod suite;
pub mod table;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

/// Maximum time to wait for something that normally happens immediately. A busy machine can be slow.
pub const TIMEOUT: Duration = Duration::from_secs(30);

/// The root of the repository.
///
/// # Panics
/// Panics if it was removed after the build.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../..")
        .canonicalize()
        .expect("the repository is where it was built")
}
