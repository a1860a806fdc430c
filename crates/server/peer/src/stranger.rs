//! Servers of another cluster that answer at the address of a member.

use http::HeaderMap;
use types::{ClusterId, MemberId};

use crate::compat::{self, CLUSTER_ID, SUCCESSOR};

/// A server that has refused the last dial because it belongs to another cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stranger {
    /// The member that was expected at the address.
    pub expected: MemberId,
    /// The address.
    pub url: String,
    /// The cluster of the server.
    pub cluster: ClusterId,
    /// Whether that cluster lists this member as removed, because it was restored or recovered from the data
    /// of this cluster. etcd never reports that.
    pub is_successor: bool,
}

impl Stranger {
    /// Reads the headers of the refusal.
    pub(crate) fn of(expected: MemberId, url: String, headers: &HeaderMap) -> Stranger {
        let cluster = ClusterId(compat::parse_id(compat::text(headers, CLUSTER_ID)).unwrap_or_default());
        Stranger { expected, url, cluster, is_successor: headers.contains_key(SUCCESSOR) }
    }
}
