//! `lease`: manages leases.

use advice::mainstay;
use proto::etcdserverpb as pb;
use serde_json::json;

use crate::{
    change::Plan,
    context::Context,
    fail::{Done, Failed},
    flag,
    kv::{lease_id, lease_text},
    output::{self, Format, shown},
    table::Row,
};

/// Parses a time such as `90s`, `2m` or `90`, and rounds up to seconds.
pub(super) fn seconds(text: &str) -> Done<i64> {
    let wrong = || {
        Failed::misused(format!("{text:?} is not a time to live"))
            .next("a number of seconds, or a duration such as 90s or 2m")
    };
    match (text.parse::<i64>(), units::parse_duration(&text.replace("min", "m"))) {
        (Ok(seconds), _) => Ok(seconds),
        (_, Ok(nanos)) => Ok(nanos.saturating_add(999_999_999) / 1_000_000_000),
        _ => Err(wrong()),
    }
}

pub(crate) async fn grant(context: Context) -> Done {
    let ttl = seconds(context.arg(0))?;
    let reply = context.connect().await?.lease_grant(pb::LeaseGrantRequest { ttl, id: 0 }).await?;
    let id = lease_text(reply.id);
    let row =
        Row::new([("lease", json!(id)), ("ttl", json!(reply.ttl))], vec![id.clone(), reply.ttl.to_string()]);
    output::one(context.format, row, format!("{id}\n"))
}

pub(crate) async fn list(context: Context) -> Done {
    let client = context.connect().await?;
    let mut list = output::LongList::new(context.format, HEADS);
    for leases in client.lease_leases(pb::LeaseLeasesRequest {}).await?.leases.chunks(LISTED_AT_ONCE) {
        let ids = Vec::from_iter(leases.iter().map(|lease| lease.id));
        // A lease may have expired after the list was made.
        for asked in client.leases_time_to_live(&ids, true).await?.iter().filter(|asked| asked.ttl >= 0) {
            list.add(row(asked))?;
        }
    }
    list.finish()
}

/// Number of leases whose keys are in memory together.
const LISTED_AT_ONCE: usize = 1024;
const HEADS: &[&str] = &["LEASE", "LEFT", "TTL", "KEYS"];

fn row(reply: &pb::LeaseTimeToLiveResponse) -> Row {
    let id = lease_text(reply.id);
    let keys: Vec<String> = reply.keys.iter().map(|key| shown(key)).collect();
    Row::new(
        [
            ("lease", json!(id)),
            ("left", json!(reply.ttl)),
            ("ttl", json!(reply.granted_ttl)),
            ("keys", json!(keys)),
        ],
        vec![id.clone(), format!("{} s", reply.ttl), format!("{} s", reply.granted_ttl), keys.join(" ")],
    )
}

pub(crate) async fn get(context: Context) -> Done {
    let id = lease_id(context.arg(0))?;
    output::rows(context.format, HEADS, vec![row(&existing(&context.connect().await?, id).await?)])
}

async fn existing(client: &client::Client, id: i64) -> Done<pb::LeaseTimeToLiveResponse> {
    let reply = client.lease_time_to_live(pb::LeaseTimeToLiveRequest { id, keys: true }).await?;
    if reply.ttl < 0 {
        return Err(
            Failed::new(format!("there is no lease {}", lease_text(id))).next(mainstay!("lease list"))
        );
    }
    Ok(reply)
}

pub(crate) async fn revoke(context: Context) -> Done {
    let id = lease_id(context.arg(0))?;
    let client = context.connect().await?;
    let count = existing(&client, id).await?.keys.len();
    let keys = output::count(count as i64, "key");
    let plan = Plan::new(format!("this revokes lease {} and deletes {keys}", lease_text(id)));
    let Some(goal) = plan.ask(&context, Some(&client)).await? else { return Ok(()) };
    client.lease_revoke(pb::LeaseRevokeRequest { id }).await?;
    let row = Row::new([("lease", json!(lease_text(id))), ("deleted", json!(count))], vec![lease_text(id)]);
    output::one(context.format, row, format!("revoked lease {}, deleted {keys}\n", lease_text(id)))?;
    goal.reached()
}

pub(crate) async fn keep_alive(context: Context) -> Done {
    let id = lease_id(context.arg(0))?;
    let client = context.connect_patiently().await?;
    let once = context.flags.get(flag::ONCE);
    let mut alive = client.keep_alive(id);
    loop {
        let reply = if once { Some(client.keep_alive_once(id).await?) } else { alive.next().await };
        let Some(reply) = reply else {
            return Err(Failed::new(format!("lease {} has expired or was revoked", lease_text(id)))
                .next(mainstay!("lease grant TTL")));
        };
        let row =
            Row::new([("lease", json!(lease_text(id))), ("ttl", json!(reply.ttl))], vec![lease_text(id)]);
        let plain = format!("renewed lease {} for {} s\n", lease_text(id), reply.ttl);
        if once || context.format != Format::Name {
            output::one(context.format, row, plain)?;
        }
        if once {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times() {
        assert_eq!(seconds("90").unwrap(), 90);
        assert_eq!(seconds("1500ms").unwrap(), 2);
        assert_eq!(seconds("2m").unwrap(), 120);
        assert!(seconds("soon").is_err());
    }
}
