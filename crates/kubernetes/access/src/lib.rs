//! Who may do what in the Kubernetes API.
//!
//! A request passes [`authentication`], [`authorization`] and, if it writes, [`admission`] and [`quota`]. The [`audit`]
//! log records it. This crate does not know how objects are stored: it reads them through the trait [`Cluster`].

pub mod admission;
pub mod audit;
pub mod authentication;
pub mod authorization;
pub mod certificates;
mod cluster;
pub mod files;
pub mod kubeconfig;
pub mod outbound;
mod pod_security;
mod pods;
pub mod quota;
mod references;
mod reviewer;
mod subjects;
#[cfg(test)]
mod testing;
mod words;

use std::sync::Arc;

pub use cluster::{Cluster, Lookup, Pending, Step, StepKind, Unreadable};
pub use reviewer::ReviewerSettings;
pub use subjects::{ANONYMOUS, MASTERS, node_of};

/// Everything that a server needs to decide about requests.
pub struct Access {
    /// Identify the user of a request.
    pub authenticators: authentication::Authenticators,
    /// Decide whether that user may make the request.
    pub authorizers: authorization::Authorizers,
    /// Decides whether the content of a write is acceptable.
    pub admission: admission::Admission,
    /// Calls webhooks, including conversion webhooks for custom resources.
    pub outbound: Arc<outbound::Outbound>,
    /// `None` if the audit log is disabled.
    pub audit: Option<Arc<audit::Audit>>,
}
