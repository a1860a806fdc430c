//! Controllers for etcd 3.5 and later, and for Mainstay: programs that continuously bring an actual state in
//! line with a desired one.
//!
//! An [`Informer`] maintains a typed copy of all keys with a prefix. A [`Controller`] calls a [`Reconcile`]
//! for each key that has changed, until it succeeds. With [`Controller::elected`], only one of several
//! processes does the work.
//!
//! ```no_run
//! use mainstay_client::Client;
//! use mainstay_controller::{Controller, Failure, Informer, Next, Reconcile, Work};
//!
//! /// For each text below `texts/`, stores its length below `lengths/`.
//! struct Lengths {
//!     texts: Informer<String>,
//!     lengths: Informer<Option<usize>>,
//! }
//!
//! impl Reconcile for Lengths {
//!     async fn reconcile(&self, work: &Work) -> Result<Next, Failure> {
//!         let name = work.key().to_str()?.strip_prefix("texts/").ok_or("not a text")?;
//!         let length = format!("lengths/{name}");
//!         match self.texts.view().get(work.key())? {
//!             None => work.delete(length).await.map(drop)?,
//!             Some(text) => {
//!                 // Each write of a length causes another call, so only a wrong one is written.
//!                 if self.lengths.view().get(&length)?.is_none_or(|known| known.value != Some(text.len())) {
//!                     work.put(length, text.len().to_string()).await?;
//!                 }
//!             }
//!         }
//!         Ok(Next::Change)
//!     }
//! }
//!
//! # async fn example() -> Result<(), mainstay_client::Error> {
//! let client = Client::connect("http://127.0.0.1:2379").await?;
//! let texts = Informer::open(&client, "texts/", |entry| entry.value.to_str().map(str::to_owned)).await?;
//! // A length leads to its text, so it is removed even if the text was deleted while no controller was running.
//! let lengths = Informer::open(&client, "lengths/", |entry| Ok::<_, Failure>(entry.value.to_string().parse().ok())).await?;
//! let controller = Controller::new(&texts)
//!     .owns(&lengths, |length| Some(length.key.to_str().ok()?.replacen("lengths/", "texts/", 1)))
//!     .timeout(std::time::Duration::from_secs(60))
//!     .elected("controllers/lengths", "me");
//! controller.run(Lengths { texts, lengths }, async { drop(tokio::signal::ctrl_c().await) }).await
//! # }
//! ```
//!
//! Features:
//! - **No concurrent work on a key.** If a key changes while it is being processed, it is processed once more
//!   afterwards.
//! - **Failed work is retried** with exponential backoff, or immediately if the key changes.
//! - **Changes have priority over existing keys**, so the initial pass after a restart hardly delays new changes.
//! - **No work with stale data**: a key is only processed again after the informers have received the
//!   previous writes.
//! - **A former leader cannot write**: each write of [`Work`] requires that its process is the leader.
//! - **Invalid values** cause errors for their own keys only, and so do panics of a decoder, an index or a reconciler.
//! - **After a restore** of the store to an earlier revision, all keys are processed again.

mod controller;
mod deletions;
mod informer;
mod own;
mod queue;
mod source;
mod store;
mod work;

pub use controller::attempt::TimedOut;
pub use controller::{Controller, Failure, Next, Reconcile};
pub use informer::{Handler, Informer, Options};
pub use queue::{Backoff, Priority, Queue};
pub use store::{Change, Index, Object, Undecodable, View};
pub use work::Work;
