//! A client for etcd 3.5 and later, and for Mainstay.
//!
//! ```no_run
//! use mainstay_client::{Client, Keys};
//!
//! # async fn example() -> Result<(), mainstay_client::Error> {
//! let client = Client::connect("http://127.0.0.1:2379").await?;
//! client.put("app/name", "mainstay").await?;
//! if let Some(entry) = client.get("app/name").await? {
//!     println!("{} is {} at revision {}", entry.key, entry.value, entry.mod_revision);
//! }
//!
//! let list = client.range(Keys::prefix("app/")).await?;
//! let mut watch = client.watch(Keys::prefix("app/")).after(list.revision, None).await?;
//! loop {
//!     for event in watch.next().await?.events {
//!         println!("{event:?}");
//!     }
//! }
//! # }
//! ```
//!
//! Features:
//! - **Endpoints**: a call goes to the endpoint that responded last. If it fails, the next one is tried. Members that are
//!   frozen, partitioned or without a leader are skipped as long as another member can serve.
//! - **Writes** are only sent again if they were certainly not executed. Otherwise the caller gets
//!   [`Error::OutcomeUnknown`] and decides.
//! - **Watches** deliver complete revisions, and resume automatically after a broken connection.
//! - **Lists** of any size are read in pages of limited size, all at the same revision.
//! - **Locks and elections** ([`Session::lock`], [`Session::campaign`]) work together with Go programs. An
//!   owner learns of a loss before the next one takes over.
//! - **Cleanup**: a dropped future leaves no lease, lock or watch behind.
//!
//! It needs a `tokio` runtime with I/O and time enabled.

mod call;
mod client;
mod compact;
mod data;
mod decide;
mod engine;
mod error;
mod get;
mod identity;
mod keys;
mod lease;
mod maintenance;
mod net;
mod put;
mod range;
#[doc(hidden)]
pub mod raw;
mod recipes;
mod session;
mod settings;
#[doc(hidden)]
pub mod simulated;
mod snapshot;
mod stream;
mod txn;
mod watch;
mod wire;

pub use client::Client;
pub use data::{Changes, Entry, Event, Key, LeaseId, Revision, Value};
pub use error::Error;
pub use get::Get;
pub use keys::Keys;
pub use lease::Lease;
pub use maintenance::{AuthStatus, LeaseTimes, StoreHash};
pub use put::Put;
pub use range::{Listing, Range};
pub use recipes::{Barrier, Leader, Lock, Observer, Queue};
pub use session::Session;
pub use settings::{Settings, Tls};
pub use snapshot::Snapshot;
pub use txn::{Compare, Op, OpResult, Txn, TxnResult};
pub use watch::{Connectivity, Watch, WatchOptions};

/// The future of a request that is sent when awaited.
pub type Answer<T> = std::pin::Pin<Box<dyn Future<Output = Result<T, Error>> + Send>>;
