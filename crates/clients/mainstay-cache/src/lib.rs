//! A local copy of all keys with a common prefix, from etcd or Mainstay. A single watch keeps it up to date,
//! for any number of readers.
//!
//! ```no_run
//! use mainstay_cache::Cache;
//! use mainstay_client::Client;
//!
//! # async fn example() -> Result<(), mainstay_client::Error> {
//! let client = Client::connect("http://127.0.0.1:2379").await?;
//! let cache = Cache::open(&client, "app/").await?;
//! let now = cache.any(); // the current content, at no cost
//! println!("{} keys at revision {}", now.len(), now.revision());
//! let sure = cache.latest().await?; // includes everything written before this call
//! println!("{:?}", sure.get("app/name"));
//!
//! let mut changes = cache.follow_from(&sure);
//! loop {
//!     println!("{:?}", changes.next().await?);
//! }
//! # }
//! ```
//!
//! | method | cost | result |
//! |---|---|---|
//! | [`Cache::any`] | none | the current content of the cache |
//! | [`Cache::at_least`] | may have to wait | at least as new as a revision, such as that of your own write |
//! | [`Cache::exactly`] | may have to wait | the state at a revision, if it is still in the history |
//! | [`Cache::latest`] | one small read from the store | a state with everything written before the call |
//!
//! If the store is restored to an earlier revision, the cache lists its keys again, and its revision goes back.
//! Followers then get `Compacted`, and [`Snapshot::restores`] grows.

mod cache;
mod configuration;
mod history;
#[doc(hidden)]
pub mod panics;
#[doc(hidden)]
pub mod simulated;
mod snapshot;

pub use cache::follower::{Follower, Progress};
pub use cache::{Cache, Options};
pub use configuration::{Configuration, Refused};
pub use snapshot::Snapshot;
