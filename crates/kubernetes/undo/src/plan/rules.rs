//! Whether one object can return, and with which value. The writes bypass the API server, so whatever it would have
//! checked or allocated is checked here.

use std::collections::BTreeMap;

use backup::undo::Action;
use batch::Write;
use kube_json::{Value, json};
use kube_model::object::{at, copy, number, remove, set};

use super::{Obstacle, Outcome, Request};
use crate::{
    gather::States,
    objects::{ADDRESSES, CLAIMS, ENDPOINTS, Object, PODS, SERVICES, SLICES, encode},
};

const DEVICE_CLAIMS: &str = "resourceclaims";
/// These resources cannot return unread: they hold addresses, volumes or devices, or claim to run.
const CHECKED: [&str; 6] = [SERVICES, CLAIMS, PODS, ENDPOINTS, SLICES, DEVICE_CLAIMS];
/// The API server allows only some changes to these.
const FIXED: [&str; 4] = [PODS, CLAIMS, "jobs", DEVICE_CLAIMS];
/// These have no status and no generation, so they can be changed back unread.
const PLAIN: [&str; 2] = ["secrets", "configmaps"];
/// The controller counts rollouts in this annotation.
const ROLLOUT: &str = "deployment.kubernetes.io/revision";
/// Controllers create these in every namespace.
pub(super) const AUTOMATIC: [(&str, &str); 2] =
    [("serviceaccounts", "default"), ("configmaps", "kube-root-ca.crt")];

/// The writes for an object, or why there are none.
pub(super) type Verdict = Result<Vec<Write>, Outcome>;

pub(super) fn put(object: &Object, tree: &Value, shown: i64) -> Result<Write, Obstacle> {
    let value = if *tree == object.tree {
        // Fields that this release does not know are kept.
        object.pair.value.clone()
    } else {
        encode(tree, &object.pair.value).map_err(Obstacle::Unwritable)?.into()
    };
    Ok(Write { key: object.pair.key.clone(), value: Some(value), lease: object.pair.lease, shown })
}

/// For an object that was deleted.
pub(super) fn bring_back(
    object: &Object,
    request: &Request<'_>,
    states: &States,
    taken: &mut Taken,
) -> Verdict {
    if is_derived(object, states) {
        return Err(Outcome::Recreated);
    }
    if object.is_deleting() {
        return Err(Outcome::WasDeleting);
    }
    if !object.is_readable() && CHECKED.contains(&object.path()) && !request.is_by_key {
        return Err(Obstacle::Unreadable.into());
    }
    let mut tree = object.tree.clone();
    match object.path() {
        _ if !object.is_readable() => {}
        // The kubelet has stopped it, and its address may belong to another pod.
        PODS if !["Succeeded", "Failed"].contains(&object.text("status.phase")) => {
            tree["status"] = json!({"phase": "Pending"});
            copy(&object.tree, &mut tree, "status.qosClass");
        }
        DEVICE_CLAIMS => tree["status"] = json!({}),
        _ => {}
    }
    let mut puts = vec![put(object, &tree, 0)?];
    if object.path() == SERVICES && object.is_readable() {
        puts.extend(addresses(object, request, states)?);
        taken.claim(object)?;
    }
    Ok(puts)
}

/// Whether a controller derives the object from others and from what runs.
fn is_derived(object: &Object, states: &States) -> bool {
    if object.path() != ENDPOINTS {
        return [PODS, SLICES].contains(&object.path()) && object.is_controlled();
    }
    let key = object.key_of(&[SERVICES, object.namespace(), object.name()]);
    let service = states.wanted.get(&key).map(|wanted| &wanted.object).or(states.live.get(&key));
    service.is_some_and(|service| at(&service.tree, "spec.selector").is_some_and(|own| *own != json!({})))
}

/// The cluster IPs and the node ports in use, by the API server's prefix, each with its Service.
#[derive(Default)]
pub(super) struct Taken {
    addresses: BTreeMap<(String, String), String>,
    ports: BTreeMap<(String, i64), String>,
    has_unreadable: bool,
}

impl Taken {
    pub(super) fn new(states: &States) -> Taken {
        let mut taken = Taken::default();
        states.live.values().filter(|live| live.path() == SERVICES).for_each(|service| taken.add(service));
        taken
    }

    fn add(&mut self, service: &Object) {
        let holder = || format!("the Service {}/{}", service.namespace(), service.name());
        let root = || service.root.clone();
        self.has_unreadable |= !service.is_readable();
        self.addresses.extend(service.addresses().into_iter().map(|address| ((root(), address), holder())));
        self.ports.extend(service.node_ports().into_iter().map(|port| ((root(), port), holder())));
    }

    fn claim(&mut self, service: &Object) -> Result<(), Obstacle> {
        if self.has_unreadable {
            return Err(Obstacle::Unreadable);
        }
        for address in service.addresses() {
            if let Some(holder) = self.addresses.get(&(service.root.clone(), address.clone())).cloned() {
                return Err(Obstacle::AddressTaken { address, holder });
            }
        }
        for port in service.node_ports() {
            if let Some(holder) = self.ports.get(&(service.root.clone(), port)).cloned() {
                return Err(Obstacle::PortTaken { port, holder });
            }
        }
        self.add(service);
        Ok(())
    }
}

/// The writes that record the addresses of a Service.
fn addresses(service: &Object, request: &Request<'_>, states: &States) -> Result<Vec<Write>, Obstacle> {
    let mut puts = Vec::new();
    for address in service.addresses() {
        let key = service.key_of(&[ADDRESSES, &address]);
        let live = states.live.get(&key);
        let parent = |record: &Object| {
            ["resource", "namespace", "name"]
                .map(|part| record.text(&format!("spec.parentRef.{part}")).to_owned())
        };
        if let Some(parent) =
            live.map(parent).filter(|parent| *parent != ["services", service.namespace(), service.name()])
        {
            let holder = match &parent {
                [resource, namespace, name] if resource == "services" => {
                    format!("the Service {namespace}/{name}")
                }
                other => other.join("/"),
            };
            return Err(Obstacle::AddressTaken { address, holder });
        }
        // Kubernetes before 1.33 has no such records. The API server makes one that is outside the selection.
        let Some(record) = states.wanted.get(&key).map(|wanted| &wanted.object) else { continue };
        if record.is_deleting() {
            continue;
        }
        let mut tree = record.tree.clone();
        if record.is_readable() {
            // kube-apiserver deletes an old record at once if it sees the record before the Service.
            set(&mut tree, "metadata.creationTimestamp", request.now.text());
        }
        puts.push(put(record, &tree, live.map_or(0, |live| live.pair.mod_revision))?);
    }
    Ok(puts)
}

/// For an object that exists now, too. `None` if it needs nothing.
pub(super) fn compare(earlier: &Object, live: &Object, request: &Request<'_>) -> Option<(Action, Verdict)> {
    let is_readable = earlier.is_readable() && live.is_readable();
    let is_same = if is_readable {
        earlier.uid() == live.uid()
    } else {
        earlier.pair.create_revision == live.pair.create_revision
    };
    let is_kept_by_others = earlier.is_deleting()
        || [ENDPOINTS, "leases", "ranges"].contains(&earlier.path())
        || [PODS, SLICES].contains(&earlier.path()) && earlier.is_controlled()
        || !is_same && AUTOMATIC.contains(&(earlier.path(), earlier.name()));
    if is_kept_by_others || earlier.pair.value == live.pair.value {
        return None;
    }
    if live.is_deleting() {
        return Some((Action::BringBack, Err(Obstacle::IsDeleting.into())));
    }
    if !is_readable {
        let is_plain = PLAIN.contains(&earlier.path());
        let unread = put(earlier, &earlier.tree, live.pair.mod_revision).map(|put| vec![put]);
        return Some(if request.is_by_key || is_plain && is_same {
            (Action::ChangeBack, unread.map_err(Outcome::from))
        } else if is_plain {
            // An object that was brought back has a new first revision, too.
            (Action::BringBack, Err(Obstacle::Incomparable.into()))
        } else {
            (Action::ChangeBack, Err(Obstacle::Unreadable.into()))
        });
    }
    if !is_same {
        let is_recreated = earlier.is_controlled() && live.is_controlled();
        return Some((
            Action::BringBack,
            Err(if is_recreated { Outcome::Recreated } else { Obstacle::Replaced.into() }),
        ));
    }
    let mut tree = with_content_of(&earlier.tree, &live.tree);
    if tree == live.tree || earlier.is_controlled() {
        return None;
    }
    let is_fixed = FIXED.contains(&live.path())
        || live.tree["immutable"] == true
        || live.tree["apiVersion"] != earlier.tree["apiVersion"]
        || (live.addresses(), live.node_ports()) != (earlier.addresses(), earlier.node_ports());
    if is_fixed {
        return Some((Action::ChangeBack, Err(Obstacle::Fixed.into())));
    }
    copy(&earlier.tree, &mut tree, "metadata.managedFields");
    // Controllers skip a generation that they have seen.
    if let Some(generation) = number(&tree, "metadata.generation").filter(|generation| *generation > 0) {
        set(&mut tree, "metadata.generation", generation.saturating_add(1));
    }
    let written = put(earlier, &tree, live.pair.mod_revision);
    Some((Action::ChangeBack, written.map(|put| vec![put]).map_err(Outcome::from)))
}

/// The live object with what users had written into the earlier one. The status and the other metadata stay.
fn with_content_of(earlier: &Value, live: &Value) -> Value {
    let mut tree = earlier.clone();
    copy(live, &mut tree, "status");
    copy(live, &mut tree, "metadata");
    copy(earlier, &mut tree, "metadata.labels");
    copy(earlier, &mut tree, "metadata.annotations");
    if let Some(rollout) = at(live, "metadata.annotations").and_then(|annotations| annotations.get(ROLLOUT)) {
        let mut annotations =
            remove(&mut tree, "metadata.annotations").filter(Value::is_object).unwrap_or_else(|| json!({}));
        annotations[ROLLOUT] = rollout.clone();
        set(&mut tree, "metadata.annotations", annotations);
    }
    tree
}
