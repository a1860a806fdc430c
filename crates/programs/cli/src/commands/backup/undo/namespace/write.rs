//! Writes a plan, one transaction for each group. No key is overwritten that has changed since it was shown.

use std::collections::BTreeSet;

use backup::undo::Action;
use base64::{Engine, engine::general_purpose::STANDARD};
use client::{Client, Reason};
use proto::etcdserverpb::{self as pb, compare, request_op::Request};

use super::{
    gather::Reader,
    objects::{NAMESPACES, SERVICES},
    plan::{Outcome, Plan, Put},
};
use crate::{
    fail::{Done, Failed},
    kubernetes,
};

/// The API server's bitmap of the node ports in use.
const PORTS: &str = "ranges/servicenodeports";
/// How often the bitmap is read again because the API server has changed it.
const RESERVE_ATTEMPTS: usize = 20;

/// Calls `report` with the number of objects in each finished group.
pub(super) async fn write(
    client: &Client,
    live: &Reader<'_>,
    plan: &mut Plan<'_>,
    report: &mut dyn FnMut(usize),
) -> Done {
    let writer = Writer { client, live };
    writer.reserve_ports(plan).await?;
    let mut has_namespace = true;
    for group in plan.groups.clone() {
        // A group that the store refuses for its size is written in parts, owners first. The last part is the next.
        let mut parts = vec![&group[..]];
        let mut has_failed = !has_namespace;
        while let Some(part) = parts.pop() {
            let puts: Vec<&Put> = part.iter().flat_map(|index| &plan.steps[*index].puts).collect();
            let is_namespace = plan.steps[part[0]].object.path() == NAMESPACES;
            let outcome =
                if has_failed { Outcome::Conflict } else { writer.commit(&puts, !is_namespace).await? };
            if outcome == Outcome::TooLarge && part.len() > 1 {
                let (first, second) = part.split_at(part.len() / 2);
                parts.extend([second, first]);
                continue;
            }
            if outcome != Outcome::Written {
                has_failed = true;
                has_namespace &= !is_namespace;
            }
            part.iter().for_each(|index| plan.steps[*index].outcome = outcome.clone());
        }
        report(group.len());
    }
    Ok(())
}

struct Writer<'a> {
    client: &'a Client,
    live: &'a Reader<'a>,
}

impl Writer<'_> {
    /// Writes all keys or none. Returns `Written`, `Conflict` or `TooLarge`.
    async fn commit(&self, puts: &[&Put], needs_namespace: bool) -> Done<Outcome> {
        let layout = self.live.layout;
        let condition = |id: &str, result: compare::CompareResult, revision| pb::Compare {
            result: result.into(),
            target: compare::CompareTarget::Mod.into(),
            key: layout.key(id),
            target_union: Some(compare::TargetUnion::ModRevision(revision)),
            ..Default::default()
        };
        let mut request = pb::TxnRequest::default();
        for put in puts {
            request.compare.push(condition(&put.id, compare::CompareResult::Equal, put.shown));
            let put =
                pb::PutRequest { key: layout.key(&put.id), value: put.value.clone(), ..Default::default() };
            request.success.push(pb::RequestOp { request: Some(Request::RequestPut(put)) });
        }
        if needs_namespace {
            request.compare.push(condition(&layout.namespace_id(), compare::CompareResult::Greater, 0));
        }
        match backup::undo::commit(self.client, request).await {
            Ok(reply) if reply.succeeded => return Ok(Outcome::Written),
            Ok(_) => {}
            Err(error) if matches!(error.reason(), Some(Reason::TooLarge | Reason::TooManyOperations)) => {
                return Ok(Outcome::TooLarge);
            }
            Err(error) => return Err(error.into()),
        }
        // An earlier attempt may have succeeded, with only its reply lost.
        for put in puts {
            if self.live.get(&put.id).await?.is_none_or(|object| object.pair.value != put.value) {
                return Ok(Outcome::Conflict);
            }
        }
        Ok(Outcome::Written)
    }

    /// Marks the node ports of the returning Services as used, so that the API server does not give them away. It would
    /// notice them by itself only minutes later. It frees them again if their Services are not written.
    async fn reserve_ports(&self, plan: &Plan<'_>) -> Done {
        let returning = plan
            .steps
            .iter()
            .filter(|step| step.outcome == Outcome::Pending && step.action == Action::BringBack);
        let mut ports = BTreeSet::new();
        let mut addresses = BTreeSet::new();
        for step in returning {
            ports.extend(step.object.node_ports());
            addresses.extend(step.object.addresses());
        }
        if !ports.is_empty() {
            self.mark(&ports).await?;
        } else if addresses.is_empty() {
            return Ok(());
        }
        let services = self.live.list(&format!("{SERVICES}/"), false).await?;
        let holder = services
            .values()
            .find(|own| !own.node_ports().is_disjoint(&ports) || !own.addresses().is_disjoint(&addresses));
        holder.map_or(Ok(()), |holder| {
            Err(Failed::new(format!(
                "the Service {}/{} has got one of the addresses or node ports after they were shown; no object was written",
                holder.namespace(),
                holder.name()
            )))
        })
    }

    async fn mark(&self, ports: &BTreeSet<i64>) -> Done {
        let unusable =
            |why: String| Failed::new(format!("the node ports cannot be reserved in {PORTS}: {why}"));
        for _ in 0..RESERVE_ATTEMPTS {
            // An API server that finds no bitmap makes one from the Services.
            let Some(stored) = self.live.get(PORTS).await?.filter(|own| !own.text("range").is_empty()) else {
                return Ok(());
            };
            let bits = STANDARD.decode(stored.text("data")).map_err(|error| unusable(error.to_string()))?;
            let bits = with_ports(bits, stored.text("range"), ports)
                .ok_or_else(|| unusable("its range is invalid".to_owned()))?;
            let mut tree = stored.tree.clone();
            tree["data"] = STANDARD.encode(bits).into();
            let value = kubernetes::encode(&tree, &stored.pair.value).map_err(unusable)?.into();
            let put = Put { id: PORTS.to_owned(), value, shown: stored.pair.mod_revision };
            if self.commit(&[&put], false).await? == Outcome::Written {
                return Ok(());
            }
        }
        Err(unusable("it changes all the time".to_owned()))
    }
}

/// Sets the bits of the ports that are in a range such as `30000-32767`. The bitmap is a big-endian number whose lowest
/// bit is the first port.
fn with_ports(mut bits: Vec<u8>, range: &str, ports: &BTreeSet<i64>) -> Option<Vec<u8>> {
    let (first, last) = range.split_once('-')?;
    let range = i64::from(first.parse::<u16>().ok()?)..=i64::from(last.parse::<u16>().ok()?);
    bits.reverse();
    for port in ports.iter().filter(|port| range.contains(port)) {
        let offset = usize::try_from(port - range.start()).ok()?;
        bits.resize(bits.len().max(offset / 8 + 1), 0);
        bits[offset / 8] |= 1 << (offset % 8);
    }
    bits.reverse();
    Some(bits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_added_to_the_bitmap() {
        let ports = BTreeSet::from([80, 30_000, 30_017]);
        assert_eq!(with_ports(vec![0b100], "30000-32767", &ports), Some(vec![0b10, 0, 0b101]));
        assert_eq!(with_ports(Vec::new(), "30000", &ports), None);
    }
}
