//! Writes a plan. No key is overwritten that has changed since it was shown.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use backup::undo::Outcome::{Conflict, TooLarge, Written};
use base64::{Engine, engine::general_purpose::STANDARD};
use batch::{Group, Read, Write};
use client::Client;
use proto::mvccpb::KeyValue;
use tokio::time::sleep;

use crate::{
    error::Error,
    gather::Reader,
    objects::{Object, SERVICES, encode},
    outcome::Outcome,
    plan::{Plan, Step},
    server::ApiServer,
};

/// The API server's bitmap of the node ports in use.
const PORTS: &str = "ranges/servicenodeports";
/// How often the bitmap is read again because the API server has changed it.
const RESERVE_ATTEMPTS: usize = 20;
/// The time that the garbage collector gets to disagree, before objects that may have owners are read again.
const SETTLING: Duration = Duration::from_secs(1);

impl Plan {
    /// Writes the pending steps, and calls `report` after each. `may_write` says whether a key of the API server's own
    /// records is within the selection.
    ///
    /// # Errors
    /// `Store`; `Refused` if an address or a port of a Service was taken after the plan was made.
    pub async fn write(
        &mut self,
        client: &Client,
        server: &ApiServer,
        may_write: &dyn Fn(&[u8]) -> bool,
        report: &mut dyn FnMut(),
    ) -> Result<(), Error> {
        let mut services = BTreeMap::<&str, Vec<&Object>>::new();
        for service in self.pending().filter_map(|step| step.service.as_ref()) {
            services.entry(&service.root).or_default().push(service);
        }
        for (root, services) in services {
            reserve(&Reader::live(client, server, root), client, &services, may_write).await?;
        }
        let mut waited = Duration::ZERO;
        for (delay, groups) in self.waves.clone() {
            sleep(delay - std::mem::replace(&mut waited, delay)).await;
            self.send(client, &groups).await?;
            // A group that the store refuses for its size is written step by step, and then what has waited for it.
            let has = |index: &usize, outcome| self.steps[*index].outcome == Outcome::Write(outcome);
            if groups.iter().any(|group| group.len() > 1 && has(&group[0], TooLarge)) {
                let again = groups.iter().flatten().filter(|index| !has(index, Written));
                let again: Vec<Vec<usize>> = again.map(|index| vec![*index]).collect();
                self.send(client, &again).await?;
            }
            for index in groups.into_iter().flatten() {
                let step = &mut self.steps[index];
                // The owner's controller has used the delay.
                if step.outcome == Outcome::Write(Conflict) && step.is_controlled && !delay.is_zero() {
                    let live = Reader::live(client, server, &step.root).get(step.key.clone()).await?;
                    if live.is_some_and(|live| live.is_controlled()) {
                        step.outcome = Outcome::Recreated;
                    }
                }
                report();
            }
        }
        Ok(())
    }

    async fn send(&mut self, client: &Client, groups: &[Vec<usize>]) -> Result<(), Error> {
        let mut outcomes = Vec::new();
        let group_of = |indexes: &[usize]| {
            let steps = || indexes.iter().map(|index| &self.steps[*index]);
            let requires: BTreeSet<_> = steps().flat_map(|step| step.requires.clone()).collect();
            Group {
                writes: steps().flat_map(|step| step.puts.clone()).collect(),
                requires: Vec::from_iter(requires),
            }
        };
        let settle = |indexes, outcome: batch::Outcome| {
            outcomes.push((indexes, outcome));
            Ok::<(), Error>(())
        };
        batch::write(client, groups.iter().map(|indexes| Ok((indexes, group_of(indexes)))), settle).await?;
        for (indexes, outcome) in outcomes {
            indexes.iter().for_each(|index| self.steps[*index].outcome = Outcome::Write(outcome.into()));
        }
        Ok(())
    }

    /// Calls `lost` for each written object that is gone again, or about to be.
    ///
    /// # Errors
    /// `Store`.
    pub async fn verify(
        &self,
        client: &Client,
        server: &ApiServer,
        lost: &mut dyn FnMut(&Step),
    ) -> Result<(), Error> {
        let is_checked = |step: &&Step| step.outcome == Outcome::Write(Written) && step.puts[0].lease == 0;
        let written = self.steps.iter().filter(is_checked);
        if written.clone().any(|step| step.owners > 0 || step.is_unread) {
            sleep(SETTLING).await;
        }
        let read = |step: &Step| Read {
            key: step.key.clone(),
            value_bytes: step.puts[0].value.as_ref().map(|value| value.len()),
        };
        let check = |step: &Step, live: Option<KeyValue>| {
            if live.is_none_or(|pair| server.object(&step.root, pair).is_deleting()) {
                lost(step);
            }
            Ok::<(), Error>(())
        };
        batch::read(client, written.map(|step| Ok((step, read(step)))), check).await
    }
}

/// Marks the node ports of the returning Services as used, so that the API server does not give them away. It would notice
/// them by itself only minutes later. It frees them again if their Services are not written.
async fn reserve(
    live: &Reader<'_>,
    client: &Client,
    returning: &[&Object],
    may_write: &dyn Fn(&[u8]) -> bool,
) -> Result<(), Error> {
    let ports: BTreeSet<i64> = returning.iter().flat_map(|service| service.node_ports()).collect();
    let addresses: BTreeSet<String> = returning.iter().flat_map(|service| service.addresses()).collect();
    if !ports.is_empty() && may_write(&live.key(PORTS)) {
        mark(live, client, &ports).await?;
    }
    let services = live.list(&format!("{SERVICES}/")).await?;
    let is_holder =
        |own: &&Object| !own.node_ports().is_disjoint(&ports) || !own.addresses().is_disjoint(&addresses);
    services.iter().find(is_holder).map_or(Ok(()), |holder| {
        let what = format!(
            "the Service {}/{} has got one of the addresses or node ports after they were shown; no object was written",
            holder.namespace(),
            holder.name()
        );
        Err(Error::refused(what, ""))
    })
}

async fn mark(live: &Reader<'_>, client: &Client, ports: &BTreeSet<i64>) -> Result<(), Error> {
    let unusable =
        |why: String| Error::refused(format!("the node ports cannot be reserved in {PORTS}: {why}"), "");
    for _ in 0..RESERVE_ATTEMPTS {
        // An API server that finds no bitmap makes one from the Services.
        let Some(stored) = live.get(live.key(PORTS)).await?.filter(|own| !own.text("range").is_empty())
        else {
            return Ok(());
        };
        let bits = STANDARD.decode(stored.text("data")).map_err(|error| unusable(error.to_string()))?;
        let bits = with_ports(bits, stored.text("range"), ports)
            .ok_or_else(|| unusable("its range is invalid".to_owned()))?;
        let mut tree = stored.tree.clone();
        tree["data"] = STANDARD.encode(bits).into();
        let value = Some(encode(&tree, &stored.pair.value).map_err(unusable)?.into());
        let put = Write { key: stored.pair.key, value, lease: 0, shown: stored.pair.mod_revision };
        let mut is_written = false;
        let settle = |(), outcome| {
            is_written = outcome == batch::Outcome::Written;
            Ok::<(), Error>(())
        };
        batch::write(client, [Ok(((), put.into()))], settle).await?;
        if is_written {
            return Ok(());
        }
    }
    Err(unusable("it changes all the time".to_owned()))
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
