//! The key that says that a tool is about to stop a member.
//!
//! No process stays behind to remove it. The next check finds that the member has restarted, and its lease ends it if
//! that never happens.

use std::time::Duration;

use client::Client;
use doctor::{Cause, Seen};
use proto::etcdserverpb::{
    self as pb,
    compare::{CompareResult, CompareTarget, TargetUnion},
    request_op::Request,
};
use serde_json::{Value, json};

use crate::error::Error;

/// Where the hold is stored.
pub const KEY: &str = "mainstay/restart/hold";

/// The state of a member when its stop was approved.
#[derive(Debug, PartialEq, Eq)]
enum Before {
    /// It was running. The text differs for each start.
    Started(String),
    /// It refused connections.
    Stopped,
    /// It may have been running, so a later answer does not prove a restart.
    Unknown,
}

/// An approved stop.
#[derive(Debug, PartialEq, Eq)]
pub struct Hold {
    /// The id of the member.
    pub member: u64,
    before: Before,
}

impl Hold {
    /// For a member in this state.
    pub fn new(member: &Seen) -> Hold {
        let before = match member.report().and_then(|report| report.start.clone()) {
            Some(start) => Before::Started(start),
            None if member.cause() == Some(Cause::Stopped) => Before::Stopped,
            None => Before::Unknown,
        };
        Hold { member: member.id, before }
    }

    /// Whether a restart can end it. Otherwise only its time or a release does.
    pub fn notices_restart(&self) -> bool {
        self.before != Before::Unknown
    }

    /// Whether the member has started since the approval, and has a leader.
    pub fn is_over(&self, now: &Seen) -> bool {
        now.report().filter(|now| now.has_leader()).is_some_and(|now| match &self.before {
            Before::Started(start) => now.start.as_ref().is_some_and(|other| other != start),
            Before::Stopped => true,
            Before::Unknown => false,
        })
    }

    fn encode(&self) -> String {
        let member = format!("{:x}", self.member);
        match &self.before {
            Before::Started(start) => json!({ "member": member, "start": start }),
            Before::Stopped => json!({ "member": member, "stopped": true }),
            Before::Unknown => json!({ "member": member }),
        }
        .to_string()
    }

    fn decode(value: &[u8]) -> Option<Hold> {
        let value: Value = serde_json::from_slice(value).ok()?;
        let before = match value["start"].as_str() {
            Some(start) => Before::Started(start.to_owned()),
            None if value["stopped"] == true => Before::Stopped,
            None => Before::Unknown,
        };
        Some(Hold { member: u64::from_str_radix(value["member"].as_str()?, 16).ok()?, before })
    }
}

/// The key as it was read.
#[derive(Default)]
pub struct Slot {
    /// `None` if no stop is held.
    pub hold: Option<Hold>,
    /// 0 if there is no key.
    mod_revision: i64,
    lease: i64,
}

impl Slot {
    /// Reads the key. This needs a quorum.
    pub async fn read(client: &Client) -> Result<Slot, Error> {
        let reply = client.range(pb::RangeRequest { key: KEY.into(), ..Default::default() }).await?;
        let Some(pair) = reply.kvs.first() else { return Ok(Slot::default()) };
        // A hold has a lease. This is its copy from another cluster or an earlier time, and would never expire.
        if pair.lease == 0 && Hold::decode(&pair.value).is_some() {
            return Ok(Slot { hold: None, mod_revision: pair.mod_revision, lease: 0 });
        }
        let hold = Hold::decode(&pair.value).ok_or(Error::UnknownHold(KEY))?;
        Ok(Slot { hold: Some(hold), mod_revision: pair.mod_revision, lease: pair.lease })
    }

    /// Stores `hold` for at most `time`. Returns `false` if the key has changed since it was read.
    pub async fn replace(&self, client: &Client, hold: &Hold, time: Duration) -> Result<bool, Error> {
        let ttl = i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
        let lease = client.lease_grant(pb::LeaseGrantRequest { ttl, id: 0 }).await?.id;
        let put =
            pb::PutRequest { key: KEY.into(), value: hold.encode().into(), lease, ..Default::default() };
        let replaced = self.if_unchanged(client, Request::RequestPut(put)).await;
        // After an error the put may have happened, and must not block the next check. If the revocation fails too, the
        // lease expires.
        let unused = if matches!(replaced, Ok(true)) { self.lease } else { lease };
        if unused != 0 {
            let _ = client.lease_revoke(pb::LeaseRevokeRequest { id: unused }).await;
        }
        replaced
    }

    /// Deletes the key. Returns `false` if it has changed since it was read.
    pub async fn clear(&self, client: &Client) -> Result<bool, Error> {
        let delete = pb::DeleteRangeRequest { key: KEY.into(), ..Default::default() };
        self.if_unchanged(client, Request::RequestDeleteRange(delete)).await
    }

    async fn if_unchanged(&self, client: &Client, request: Request) -> Result<bool, Error> {
        let unchanged = pb::Compare {
            key: KEY.into(),
            result: CompareResult::Equal.into(),
            target: CompareTarget::Mod.into(),
            target_union: Some(TargetUnion::ModRevision(self.mod_revision)),
            ..Default::default()
        };
        let success = vec![pb::RequestOp { request: Some(request) }];
        Ok(client
            .txn(pb::TxnRequest { compare: vec![unchanged], success, failure: Vec::new() })
            .await?
            .succeeded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_proven_restart_ends_a_hold() {
        let member =
            |status| Seen { id: 0xab, name: String::new(), learner: false, endpoint: String::new(), status };
        let up = |start: Option<&str>| {
            member(Ok(doctor::Report {
                start: start.map(str::to_owned),
                leader: doctor::Id(1),
                ..Default::default()
            }))
        };
        let absent =
            |is_stopped| member(Err(if is_stopped { Cause::Stopped } else { Cause::Silent }.because("")));
        for (before, expected) in [
            (up(Some("1")), [false, true, false]),
            (up(None), [false; 3]),
            (absent(true), [true; 3]),
            (absent(false), [false; 3]),
        ] {
            let hold = Hold::decode(Hold::new(&before).encode().as_bytes()).unwrap();
            assert_eq!(
                [Some("1"), Some("2"), None].map(|start| hold.is_over(&up(start))),
                expected,
                "{hold:?}"
            );
            assert!(hold.member == 0xab && !hold.is_over(&absent(true)));
        }
        assert_eq!(Hold::decode(b"mine"), None);
    }
}
