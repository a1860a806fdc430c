//! Decides whether a backup belongs to a cluster.
//!
//! Cluster ids cannot tell: equal flags give equal ids, and a restore gives a new one. The identity is the owner's key, a
//! key with a random name that the first cluster puts and the location names. A restored cluster inherits it.
//!
//! - [`owner`] gives out the key, and admits the writers that have it.
//! - [`rival`] decides between a cluster and its clone, which has the same id.
//! - [`reader`] answers commands that read a backup for a running cluster.
//! - [`survivor`] answers a recovery, which has only the data of a stopped member.

pub(crate) mod owner;
mod reader;
pub(crate) mod rival;
mod survivor;

pub use self::{
    owner::is_owned,
    reader::{Belonging, Live, belonging},
    survivor::{Beyond, Survived},
};
