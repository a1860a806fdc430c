//! Key-value hashes of other members (upstream: server/etcdserver/corrupt.go).

use std::time::Duration;

use http::{Request, StatusCode, header::CONTENT_TYPE};
use tokio::time::timeout;

use super::{Questions, text};
use crate::{compat::CLUSTER_ID, pipeline::body_of, urls::Url};

const ANSWER_BYTES_MAX: usize = 64 << 10;

/// The hash that another member has computed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HashAnswer {
    /// CRC32C of the member's key-value data.
    pub hash: u32,
    /// The member's current revision.
    pub revision: i64,
    /// The revision up to which the member has compacted; -1 if it never has.
    pub compacted: i64,
}

/// Why another member returned no hash.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HashRefusal {
    /// The member has not reached the requested revision.
    #[error("etcdserver: mvcc: required revision is a future revision")]
    FutureRevision,
    /// The member has compacted the requested revision.
    #[error("etcdserver: mvcc: required revision has been compacted")]
    Compacted,
    /// The member belongs to another cluster.
    #[error("etcdserver: cluster ID mismatch")]
    ClusterMismatch,
    /// The member did not respond, or its response was not a valid hash.
    #[error("{0}")]
    Other(String),
}

impl Questions {
    /// Asks the member at `url` for its hash up to `revision`.
    ///
    /// # Errors
    /// Fails if the member has no such hash, or does not respond within `timeout`.
    pub async fn hash_kv(
        &self,
        url: &str,
        revision: i64,
        time_limit: Duration,
    ) -> Result<HashAnswer, HashRefusal> {
        let other = |why: String| HashRefusal::Other(why);
        let url = Url::parse(url).ok_or_else(|| other(format!("{url} is not a peer URL")))?;
        let request = Request::get("/members/hashkv")
            .header(CONTENT_TYPE, "application/json")
            .header(CLUSTER_ID, self.shared.config.cluster.to_string())
            .body(body_of(format!("{{\"revision\":{revision}}}")))
            .map_err(|error| other(error.to_string()))?;
        match timeout(time_limit, self.ask(&self.rare, &url, request, ANSWER_BYTES_MAX)).await {
            Ok(Ok((status, body))) => judge(status, &body),
            Ok(Err(error)) => Err(other(error.to_string())),
            Err(_) => Err(other("context deadline exceeded".into())),
        }
    }
}

pub(super) fn judge(status: StatusCode, body: &[u8]) -> Result<HashAnswer, HashRefusal> {
    let text = text(body);
    match status {
        StatusCode::OK => answer(body).ok_or_else(|| HashRefusal::Other(format!("invalid answer {text:?}"))),
        StatusCode::BAD_REQUEST if text.contains("mvcc: required revision has been compacted") => {
            Err(HashRefusal::Compacted)
        }
        StatusCode::BAD_REQUEST if text.contains("mvcc: required revision is a future revision") => {
            Err(HashRefusal::FutureRevision)
        }
        StatusCode::PRECONDITION_FAILED if text.contains("cluster ID mismatch") => {
            Err(HashRefusal::ClusterMismatch)
        }
        _ => Err(HashRefusal::Other(format!("unknown error: {text}"))),
    }
}

/// Parses a hash. Go omits numbers that are zero.
fn answer(json: &[u8]) -> Option<HashAnswer> {
    let value: serde_json::Value = serde_json::from_slice(json).ok()?;
    let number = |value: &serde_json::Value| if value.is_null() { Some(0) } else { value.as_i64() };
    Some(HashAnswer {
        hash: number(value.as_object()?.get("hash")?)?.try_into().ok()?,
        revision: number(&value["header"]["revision"])?,
        compacted: number(&value["compact_revision"])?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_are_classified() {
        let json = r#"{"header":{"revision":7},"hash":4294967295,"compact_revision":-1,"hash_revision":5}"#;
        let whole = HashAnswer { hash: u32::MAX, revision: 7, compacted: -1 };
        let other = |text: &str| Err(HashRefusal::Other(text.into()));
        let cases = [
            (200, json, Ok(whole)),
            (200, r#"{"hash":1}"#, Ok(HashAnswer { hash: 1, ..HashAnswer::default() })),
            (200, "{}", other("invalid answer \"{}\"")),
            (200, r#"{"hash":-1}"#, other("invalid answer \"{\\\"hash\\\":-1}\"")),
            (400, "mvcc: required revision has been compacted\n", Err(HashRefusal::Compacted)),
            (400, "mvcc: required revision is a future revision\n", Err(HashRefusal::FutureRevision)),
            (412, "cluster ID mismatch\n", Err(HashRefusal::ClusterMismatch)),
            (404, "404 page not found\n", other("unknown error: 404 page not found")),
        ];
        for (status, body, expected) in cases {
            let status = StatusCode::from_u16(status).unwrap();
            assert_eq!(judge(status, body.as_bytes()), expected, "{status} {body}");
        }
    }
}
