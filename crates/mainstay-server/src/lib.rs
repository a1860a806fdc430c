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
//   records it on disk; `mainstay_server::replace` asks the other members to carry it out. Then the member starts
//   again as a learner, like any new member.
// - **an empty or old directory beside a cluster with data**: `mainstay_server::founding` queries the members named
//   in the flags, and `node::boot::founding` evaluates their answers. A restored or recovered cluster records the
//   old member ids as removed, and tells an old member so when it connects; `mainstay_server::lookout` then stops
//   the old member.
// - **a member that adds itself** (`--join`): `mainstay_server::join` chooses a name and addresses, and asks a
//   running cluster to add the member as a learner; `mainstay_server::replace` then requests its promotion. Both
//   send their requests through `mainstay_server::others`.
// - **keys for encryption**: `mainstay_server::storage` opens the `Disk` that the whole member shares, with the key
//   from a `keysource::Source`; the commands use `etcdutl::data_dir` and `snapshots::keys` instead. While the
//   member serves, `mainstay_server::encryption` checks the source, starts rotations, and provides
//   `/mainstay/encryption`, which `status` and `doctor` read.
// - **a full database** (`--auto-maintenance`): `mainstay_server::maintenance` calls `Defragment` and `Alarm`
//   through a `node::Port`, as an operator would.

mod backups;
mod builder;
mod causes;
mod corruption;
mod cure;
mod directory;
#[cfg(feature = "discovery")]
mod discover;
mod donor;
mod dry_start;
mod error;
mod features;
mod findings;
mod founding;
mod housekeeping;
mod join;
mod life;
mod lookout;
mod maintenance;
mod member;
mod memory;
mod network;
mod others;
mod pause;
mod peer_port;
mod peers;
mod placement;
mod plan;
mod port;
mod replace;
mod root_login;
mod running;
mod scrape;
mod self_signed;
mod setup;
mod site;
mod spelling;
mod starting;
mod startup_pages;
mod stop;
mod storage;
mod temporary;
mod test_cluster;
mod tokens;
mod trial;
mod trust;

pub use builder::{Config, Level};
pub use error::Error;
pub use member::Member;
pub use test_cluster::TestCluster;

/// Additional items that the binary needs. They are not part of the library's interface, and may change.
#[doc(hidden)]
pub mod program {
    pub use crate::{
        builder::reason,
        causes::text_of,
        dry_start::check_settings,
        life::{Host, Prepared},
        maintenance::maintain_own_store,
        memory::limit as memory_limit,
        running::Running,
        self_signed::for_proxy as certificate_for_proxy,
        starting::log_notices,
        stop::Stop,
        temporary::new_dir,
    };

    /// For `mainstay trial`.
    pub mod trial {
        pub use crate::trial::{RECORD, check_addable, client_tls, own_address, restrain, set_members};
    }
}
