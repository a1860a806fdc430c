//! The protobuf messages of etcd. `UPDATE_PROTO=1 cargo test -p proto --test main generated` creates
//! `src/generated` from `proto/*.proto`.
//!
//! There is one module per protobuf package. `bytes` fields are [`bytes::Bytes`] and may share the buffer of
//! the decoded message, so code that keeps such a field for long must copy it, or own the buffer.
//!
//! [`decode`] accepts the same messages as etcd, and [`weight`] estimates the memory needed to decode them. [`json`] is
//! the JSON form of messages as in Go's protobuf library. An entry of the raft log contains an [`Operation`], which
//! [`EntryContent`] reads. An [`EncodedPut`] is written to the log without being decoded. `raft` converts between the
//! log records of [`types::raft`] and their wire format.
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]
#![allow(missing_docs, reason = "generated code; the fields are described in contract/*.tsv")]

mod decode;
mod entry;
mod header;
pub mod json;
mod operation;
pub mod outline;
pub mod pages;
mod put;
pub mod raft;
mod range;
mod schema;
mod short;
pub mod text;
mod txn;
mod weight;

pub use decode::{DEPTH_MAX, Malformed, STACK_BYTES, decode};
pub use entry::{EntryContent, EntryOperation, Put, likely_key, push_header};
pub use operation::Operation;
pub use put::EncodedPut;
pub use short::ShortBytes;
pub use weight::{txn_weight, weight};

/// Splits the `cancel_reason` of a watch into the name of the gRPC code, if there is one, and the message. The reply
/// has no field for the code, so etcd prints the whole status into `cancel_reason`.
pub fn split_cancel_reason(reason: &str) -> (Option<&str>, &str) {
    let status = reason.strip_prefix("rpc error: code = ").and_then(|rest| rest.split_once(" desc = "));
    status.map_or((None, reason), |(code, message)| (Some(code), message))
}

macro_rules! package {
    ($name:ident $(, $by_hand:path)?) => {
        pub mod $name {
            #![allow(
                clippy::all,
                clippy::semicolon_if_nothing_returned,
                unreachable_pub,
                reason = "generated code"
            )]
            $(pub use $by_hand;)?
            include!(concat!("generated/", stringify!($name), ".rs"));
        }
    };
}

package!(authpb);
package!(etcdserverpb, crate::txn::TxnRequest);
package!(leasepb);
package!(membershippb);
package!(mvccpb);
package!(raftpb);
package!(snappb);
package!(v3electionpb);
package!(v3lockpb);
package!(walpb);

pub mod health {
    //! grpc.health.v1
    #![allow(clippy::all, unreachable_pub, reason = "generated code")]
    include!("generated/grpc.health.v1.rs");
}
