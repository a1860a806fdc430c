//! The parts that all responses share.

use proto::etcdserverpb::{ResponseHeader, ResponseOp, response_op::Response};

/// A header with only a revision. The caller fills the other fields for clients.
pub(crate) fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, ..ResponseHeader::default() })
}

pub(crate) fn respond(response: Response) -> ResponseOp {
    ResponseOp { response: Some(response) }
}
