//! Tells the listeners which members were removed with `mainstay member remove`, so that their certificates are no longer
//! root's.
//!
//! The cluster keeps only the ids of removed members, and a member that replaces itself is removed too. So the command
//! also writes a key with the name.

use std::{collections::BTreeSet, time::Duration};

use keyspace::Own;
use node::{Caller, Port};
use prost::Message;
use proto::etcdserverpb as pb;
use serve::RemovedMembers;

/// How often the list of members is compared with the last one.
const INTERVAL: Duration = Duration::from_millis(250);
/// The keys are also read after this many intervals, because an operator may have deleted one.
const READ_EVERY: u64 = 20;
const PIECE_BYTES: usize = 64 << 10;

/// Runs until the member stops.
pub(crate) async fn follow(removed: RemovedMembers, questions: peer::Questions, port: Port) {
    let mut known = Vec::new();
    for round in 0_u64.. {
        let others = questions.others();
        if (others != known || round.is_multiple_of(READ_EVERY))
            && let Ok(names) = read(&port).await
        {
            removed.set(names);
            known = others;
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// The names that have a key. Those of present members are left out, so no key can cut a member off.
async fn read(port: &Port) -> anyhow::Result<BTreeSet<String>> {
    let request = pb::RangeRequest {
        key: Own::Removal.prefix().into(),
        range_end: Own::Removal.end().into(),
        keys_only: true,
        serializable: true,
        ..pb::RangeRequest::default()
    };
    let mut reply = port.range(Caller::internal(), request).await?;
    let mut encoded = Vec::new();
    while let Some(piece) = reply.next_piece(PIECE_BYTES).await? {
        encoded.extend_from_slice(&piece);
    }
    let rows = pb::RangeResponse::decode(&encoded[..])?.kvs;
    let mut names: BTreeSet<String> = rows
        .iter()
        .map(|row| String::from_utf8_lossy(&row.key[Own::Removal.prefix().len()..]).into_owned())
        .collect();
    let list = port.member_list(Caller::internal(), pb::MemberListRequest { linearizable: false }).await?;
    for member in list.members {
        names.remove(&member.name);
    }
    Ok(names)
}
