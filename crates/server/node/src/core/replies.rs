//! Converts the results of applied operations into replies for clients.

use proto::etcdserverpb as pb;
use state::{PutReply, State};

use super::{local::Local, versions};
use crate::api::{Authenticated, call::Reply};

/// Converts an applied result. `token` was issued for a login.
pub(super) fn for_client(reply: state::Reply, token: Option<String>, state: &State, local: &Local) -> Reply {
    macro_rules! completed {
        ($variant:ident, $reply:ident) => {{
            let mut reply = $reply;
            local.complete(&mut reply.header, state);
            Reply::$variant(reply)
        }};
    }
    match reply {
        state::Reply::Put(PutReply { revision, prev_kv }) => {
            let header = Some(pb::ResponseHeader { revision, ..local.header(state) });
            Reply::Put(pb::PutResponse { header, prev_kv: prev_kv.map(|kv| *kv) })
        }
        state::Reply::DeleteRange(reply) => completed!(DeleteRange, reply),
        state::Reply::Txn(reply) => completed!(Txn, reply),
        state::Reply::Compaction(reply) => completed!(Compact, reply),
        state::Reply::LeaseGrant(reply) => completed!(LeaseGrant, reply),
        state::Reply::LeaseRevoke(reply) => completed!(LeaseRevoke, reply),
        state::Reply::Alarm(reply) => completed!(Alarm, reply),
        state::Reply::Auth(mut reply) => {
            // Headers of the Auth service are completed when the entry is applied, and have the term of the
            // entry before (contract/semantics.md 11.2).
            *reply.header_mut() = pb::ResponseHeader { ..local.header(state) };
            Reply::Auth(reply)
        }
        state::Reply::Authenticated { .. } => {
            let auth_revision = state.auth().revision();
            Reply::Authenticate(Authenticated {
                header: local.header(state),
                token,
                auth_revision,
                index: state.applied(),
            })
        }
        // The only operation without a result that clients can propose.
        state::Reply::Nothing => versions::downgrade_reply(state, local),
        state::Reply::Range(_) | state::Reply::LeaseCheckpoint(_) | state::Reply::Membership => {
            unreachable!("no client waits for {reply:?}: clients cannot propose it")
        }
    }
}
