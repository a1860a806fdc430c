//! Finds the members of a new cluster if no flag lists them.
//!
//! [`join`] uses a discovery service, which can be any cluster with the v3 API. Each member registers under a token,
//! until the cluster size stored for that token is reached. [`from_dns`] looks up SRV records. Both return the text for
//! `--initial-cluster` (contract/semantics.md 8.11, 8.12). [`client_endpoints`] looks up the addresses for clients.

mod clients;
mod error;
#[doc(hidden)]
pub mod fuzzing;
mod registry;
mod service;
mod srv;
#[cfg_attr(not(feature = "dns"), path = "system/absent.rs")]
mod system;

pub use clients::{ClientEndpoint, client_endpoints};
pub use error::DiscoveryError;
pub use service::join;
pub use srv::{Found, Names, Service, from_dns};
pub use system::SystemNames;
