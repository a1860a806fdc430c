//! Requests of the v2 API that members of etcd 3.5 and older propose internally.

use bytes::Bytes;
use cluster::{V2Metadata, V2Request};
use types::MemberId;

use super::{Applied, Done, Execution, Reply, done};
use crate::{State, Unread};

/// The result of a v2 request without a path: QGET, with which etcd 3.5 answers `/health` under `--enable-v2`, or SYNC,
/// with which it expires v2 keys. Their empty fields would also decode as a put of the empty key.
#[inline]
pub(super) fn without_effect(data: &[u8]) -> Option<Applied> {
    // The id is field 1, the method field 2, and the path field 3.
    let id = data.strip_prefix(b"\x08")?;
    let rest = &id[id.iter().position(|byte| *byte < 0x80)? + 1..];
    if !rest.starts_with(b"\x12\x04QGET\x1a\x00") && !rest.starts_with(b"\x12\x04SYNC\x1a\x00") {
        return None;
    }
    Some(Applied {
        request_id: 0,
        outcome: Ok(Reply::Nothing),
        changes: Default::default(),
        effect: None,
        operation: "",
        unread: Unread::default(),
    })
}

impl State {
    /// Applies an entry that is not a request of the current API; `error` says why it could not be decoded as one. As
    /// in etcd 3.6, member names and the cluster version take effect, so that the database stays identical to a 3.5
    /// member's database.
    pub(super) fn apply_v2(&mut self, data: &Bytes, error: &impl ToString) -> Result<Applied, String> {
        let error = error.to_string();
        let Some(request) = V2Request::parse(data) else {
            return Err(format!("it is not an InternalRaftRequest: {error}"));
        };
        let Some(metadata) = request.metadata() else {
            return Err(format!(
                "it was written by a client of the v2 API ({request}), which is no longer supported: run the previous etcd 3.5 without --enable-v2 until it has made a snapshot, and then upgrade again"
            ));
        };
        match self.set_v2(metadata) {
            Ok(Execution::Complete(reply, changes, effect)) => {
                let unread = Unread::default();
                let request_id = request.id;
                let outcome = Ok(reply);
                Ok(Applied { request_id, outcome, changes, effect, operation: "", unread })
            }
            Ok(Execution::InParts(_)) => unreachable!("only requests for keys and leases have parts"),
            Err(failure) => Err(failure.to_string()),
        }
    }

    fn set_v2(&mut self, metadata: V2Metadata) -> Done {
        match metadata {
            V2Metadata::Version(version) => self.set_cluster_version(&version),
            // An etcd 3.5 member may know of members that are missing from its database.
            V2Metadata::Attributes(set) if self.is_member(MemberId(set.member_id)) => {
                let writes = self.cluster.set_attributes(&set)?;
                self.writes.extend(writes);
                done(Reply::Nothing)
            }
            V2Metadata::Attributes(_) | V2Metadata::Unusable => done(Reply::Nothing),
        }
    }
}
