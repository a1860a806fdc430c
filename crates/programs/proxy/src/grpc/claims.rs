//! Confines the calls of locks and elections to their own keys, if the proxy has a namespace.
//!
//! As in etcd, their names get no prefix: otherwise two proxies of different releases would grant one lock twice. So these
//! calls reach beyond the namespace. They may touch only a key of the form `NAME/LEASE` that has that lease.

use bytes::Bytes;
use prost::Message;
use proto::{
    etcdserverpb::{RangeRequest, RangeResponse},
    mvccpb::KeyValue,
    v3electionpb::{CampaignRequest, LeaderResponse, ProclaimRequest, ResignRequest},
    v3lockpb::{LockRequest, UnlockRequest},
};
use serve::{Code, Status};

use super::{
    store::{RANGE, Store, decode, decode_reply},
    upstream::Caller,
};

impl Store {
    /// Refuses a request that would write or delete another key.
    pub(crate) async fn admit_claim(
        &self,
        caller: &Caller,
        path: &str,
        message: &Bytes,
    ) -> Result<(), Status> {
        if self.namespace.is_empty() {
            return Ok(());
        }
        let Some(key) = written_key(path, message.clone())? else { return Ok(()) };
        lease_in(&key).ok_or_else(outside)?;
        let request = RangeRequest { key, ..Default::default() };
        let reply = self.upstream.unary(caller, RANGE, true, request.encode_to_vec().into()).await?;
        decode_reply::<RangeResponse>(reply)?.kvs.iter().try_for_each(check)
    }

    /// Refuses a reply that would show another key.
    pub(crate) fn admit_leader(&self, path: &str, reply: &Bytes) -> Result<(), Status> {
        let shows_leader = matches!(path, "/v3electionpb.Election/Leader" | "/v3electionpb.Election/Observe");
        if self.namespace.is_empty() || !shows_leader {
            return Ok(());
        }
        decode_reply::<LeaderResponse>(reply.clone())?.kv.iter().try_for_each(check)
    }
}

/// `None` for other calls, and if the member chooses a new lease or refuses the request itself.
fn written_key(path: &str, message: Bytes) -> Result<Option<Bytes>, Status> {
    let key_of = |name: Bytes, lease: i64| {
        (lease != 0).then(|| [&name, &b"/"[..], lease_text(lease).as_bytes()].concat().into())
    };
    Ok(match path {
        "/v3lockpb.Lock/Lock" => decode(message).map(|LockRequest { name, lease }| key_of(name, lease))?,
        "/v3lockpb.Lock/Unlock" => Some(decode::<UnlockRequest>(message)?.key),
        "/v3electionpb.Election/Campaign" => {
            decode(message).map(|CampaignRequest { name, lease, .. }| key_of(name, lease))?
        }
        "/v3electionpb.Election/Resign" => decode::<ResignRequest>(message)?.leader.map(|leader| leader.key),
        "/v3electionpb.Election/Proclaim" => match decode::<ProclaimRequest>(message)?.leader {
            // The put would move the key to that lease.
            Some(leader) if lease_in(&leader.key) != Some(leader.lease) => return Err(outside()),
            leader => leader.map(|leader| leader.key),
        },
        _ => None,
    })
}

fn check(pair: &KeyValue) -> Result<(), Status> {
    if lease_in(&pair.key) == Some(pair.lease) { Ok(()) } else { Err(outside()) }
}

fn outside() -> Status {
    let text =
        "this proxy has a namespace, and passes on only keys of the form NAME/LEASE that have that lease";
    Status::new(Code::PermissionDenied, text)
}

/// The lease that a key of the form `NAME/LEASE` names.
pub(super) fn lease_in(key: &[u8]) -> Option<i64> {
    let slash = key.iter().rposition(|byte| *byte == b'/')?;
    let text = str::from_utf8(&key[slash + 1..]).ok()?;
    i64::from_str_radix(text, 16).ok().filter(|lease| *lease != 0 && lease_text(*lease) == text)
}

/// Go's `%x`.
fn lease_text(lease: i64) -> String {
    format!("{}{:x}", if lease < 0 { "-" } else { "" }, lease.unsigned_abs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_gos_spelling_of_a_lease_counts() {
        for (key, lease) in [("a/b/1f", 0x1f), ("/-5", -5), ("a/-8000000000000000", i64::MIN)] {
            assert_eq!(lease_in(key.as_bytes()), Some(lease), "{key}");
        }
        for key in ["1f", "a/", "a/0", "a/01", "a/1F", "a/+1", "a/password", "a/8000000000000000"] {
            assert_eq!(lease_in(key.as_bytes()), None, "{key}");
        }
    }
}
