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
//! A member runs on dedicated threads. It sets no allocator, catches no signal, changes no limit of the process and
//! reads no `ETCD_*` variable. Each member has separate metrics, and it logs only to [`Config::log`].

mod backups;
mod builder;
mod causes;
mod checks;
mod corruption;
mod directory;
mod discover;
mod donor;
mod encryption;
mod error;
mod founding;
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
mod plan;
mod port;
mod replace;
mod running;
mod scrape;
mod self_signed;
mod setup;
mod site;
mod spelling;
mod starting;
mod stop;
mod storage;
mod temporary;
mod test_cluster;
mod tokens;

pub use builder::{Config, Level};
pub use error::Error;
pub use member::Member;
pub use test_cluster::TestCluster;

/// Additional items that the binary needs. They are not part of the library's interface, and may change.
#[doc(hidden)]
pub mod program {
    pub use crate::{
        causes::text_of,
        life::{Host, Prepared},
        maintenance::Maintenance,
        memory::limit as memory_limit,
        running::Running,
        self_signed::for_proxy as certificate_for_proxy,
        starting::log_notices,
        stop::Stop,
        temporary::new_dir,
    };
}
