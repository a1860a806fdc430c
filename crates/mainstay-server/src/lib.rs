//! Mainstay inside a program's own process: the counterpart of etcd's package `embed`.
//!
//! ```
//! use mainstay_server::{Config, Member};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let folder = tempfile::tempdir()?;
//! # let data_dir = folder.path().join("data");
//! let member = Member::start(Config::new(data_dir))?;
//! let client = member.client().await?;
//! client.put("greeting", "hello").await?;
//! member.stop()?;
//! # Ok(())
//! # }
//! ```
//!
//! [`TestCluster`] starts several members, and kills, pauses and restarts them.
//!
//! The features `backups`, `discovery` and `traces` are on by default. Without one of them, its flags are refused.
//!
//! A member runs on dedicated threads. It sets no allocator, catches no signal, changes no limit of the process and
//! reads no `ETCD_*` variable. Each member has separate metrics, and it logs only to [`Config::log`].

// Paths through this crate:
//
// - **a member whose log is lost for good** (`--replace-lost-member`): `node::replace` decides the next step and
//   records it on disk; `membership::replace` asks the other members to carry it out. Then the member starts
//   again as a learner, like any new member.
// - **an empty or old directory beside a cluster with data**: `lifecycle::founding` queries the members named
//   in the flags, and `node::boot::founding` evaluates their answers. A restored or recovered cluster records the
//   old member ids as removed, and tells an old member so when it connects; `membership::lookout` then stops
//   the old member.
// - **a member that adds itself** (`--join`): `membership::join` chooses a name and addresses, and asks a
//   running cluster to add the member as a learner; `membership::replace` then requests its promotion. Both
//   send their requests through `membership::others`.
// - **keys for encryption**: `storage` opens the `Disk` that the whole member shares, with the key
//   from a `keysource::Source`; the commands use `etcdutl::data_dir` and `snapshots::keys` instead. While the
//   member serves, `storage::encryption` checks the source, starts rotations, and provides
//   `/mainstay/encryption`, which `status` and `doctor` read.
// - **a full database** (`--auto-maintenance`): `chores::maintenance` calls `Defragment` and `Alarm`
//   through a `node::Port`, as an operator would.

mod backups;
mod chores;
mod configure;
mod directory;
mod embed;
mod findings;
mod lifecycle;
mod membership;
mod pages;
mod plan;
mod serving;
mod setup;
mod storage;
mod support;
mod trust;

pub use embed::{
    builder::{Config, Level},
    error::Error,
    member::Member,
    test_cluster::TestCluster,
};

/// Additional items that the binary needs. They are not part of the library's interface, and may change.
#[doc(hidden)]
pub mod program {
    pub use crate::{
        configure::{memory::limit as memory_limit, self_signed::for_proxy as certificate_for_proxy},
        embed::temporary::new_dir,
        lifecycle::{
            life::{Host, Prepared},
            running::{Running, maintain_own_store},
            starting::log_notices,
            stop::Stop,
        },
        plan::dry_start::check_settings,
        support::causes::{reason, text_of},
    };

    /// For `mainstay trial`.
    pub mod trial {
        pub use crate::plan::trial::{RECORD, check_addable, client_tls, own_address, restrain, set_members};
    }
}
