//! Whether one object can return, and with which value. The writes bypass the API server, so whatever it would have
//! checked or allocated is checked here.

use std::collections::{BTreeMap, BTreeSet};

use backup::undo::Action;
use batch::Write;
use kube_json::{Value, json};
use kube_model::object::{at, copy, number, set, text};

use super::{Obstacle, Outcome, Request};
use crate::{
    difference::{self, Field},
    gather::States,
    objects::{
        ADDRESSES, CLAIMS, ENDPOINTS, JOBS, Object, PODS, RECORDS, SERVICES, SLICES, VOLUMES, encode,
        reversible,
    },
};

const DEVICE_CLAIMS: &str = "resourceclaims";
/// These resources cannot return unread: they hold addresses, volumes or devices, or claim to run.
const CHECKED: [&str; 8] = [SERVICES, CLAIMS, VOLUMES, PODS, JOBS, ENDPOINTS, SLICES, DEVICE_CLAIMS];
/// The controller of a Deployment counts rollouts in this annotation.
const ROLLOUT: &str = "deployment.kubernetes.io/revision";
/// The API server counts the templates of a DaemonSet in this one. Pods with the same number are not replaced.
const TEMPLATE: &str = "deprecated.daemonset.template.generation";
/// Controllers create these in every namespace.
pub(super) const AUTOMATIC: [(&str, &str); 2] =
    [("serviceaccounts", "default"), ("configmaps", "kube-root-ca.crt")];

/// The writes for an object, or why there are none.
pub(super) type Verdict = Result<Vec<Write>, Outcome>;

impl Request<'_> {
    /// The write that gives an object this content. It keeps its format and its key for encryption.
    pub(super) fn put(&self, object: &Object, tree: &Value, shown: i64) -> Result<Write, Obstacle> {
        let pair = &object.pair;
        let value = match &object.decrypted {
            // Fields that this release does not know are kept.
            _ if *tree == object.tree => Ok(pair.value.clone()),
            None => encode(tree, &pair.value).map(Into::into),
            Some((key, plain)) => {
                encode(tree, plain).and_then(|plain| Ok((self.seal)(key, &pair.key, &plain)?.into()))
            }
        };
        let value = Some(value.map_err(Obstacle::Unwritable)?);
        Ok(Write { key: pair.key.clone(), value, lease: pair.lease, shown })
    }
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
    if object.is_deleting() || object.is_uninstalling() {
        return Err(Outcome::WasDeleting);
    }
    if !object.is_readable() && CHECKED.contains(&object.path()) {
        return Err(Obstacle::Unreadable.into());
    }
    let returns_alone = || object.namespace_key().is_some_and(|key| !states.wanted.contains_key(&key));
    if !object.is_readable() && object.release().is_some() && request.is_of_deletions && returns_alone() {
        return Err(Obstacle::MayBeUninstalled.into());
    }
    if object.path() == JOBS && object.has_finished() {
        return Err(Outcome::Finished);
    }
    if let Some(outcome) = states.ended.get(&object.pair.key) {
        return Err(outcome.clone());
    }
    let mut puts = vec![request.put(object, &restarted(object), 0)?];
    if object.path() == SERVICES && object.is_readable() {
        puts.extend(addresses(object, request, states)?);
        taken.claim(object)?;
    }
    Ok(puts)
}

/// An object that returns, without the status that is no longer true.
pub(super) fn restarted(object: &Object) -> Value {
    let mut tree = object.tree.clone();
    match object.path() {
        // The kubelet has stopped it, and its address may belong to another pod.
        PODS if !object.has_finished() => {
            tree["status"] = json!({"phase": "Pending"});
            copy(&object.tree, &mut tree, "status.qosClass");
        }
        DEVICE_CLAIMS => tree["status"] = json!({}),
        _ => {}
    }
    tree
}

/// Before Kubernetes 1.33, only the selector of its Service shows that a controller keeps an Endpoints object.
fn is_derived(object: &Object, states: &States) -> bool {
    let find = |key| states.wanted.get(&key).map(|wanted| &wanted.object).or(states.live.get(&key));
    let has_selector =
        |service: &Object| at(&service.tree, "spec.selector").is_some_and(|own| *own != json!({}));
    object.is_derived() || object.service().and_then(find).is_some_and(has_selector)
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
        puts.push(request.put(record, &tree, live.map_or(0, |live| live.pair.mod_revision))?);
    }
    Ok(puts)
}

/// For an object that exists now, too. `None` if it needs nothing.
pub(super) fn compare(
    earlier: &Object,
    live: &Object,
    request: &Request<'_>,
    states: &States,
) -> Option<(Action, Verdict)> {
    let is_readable = earlier.is_readable() && live.is_readable();
    let is_same = if is_readable {
        earlier.uid() == live.uid()
    } else {
        earlier.pair.create_revision == live.pair.create_revision
    };
    let is_kept_by_others = earlier.is_deleting()
        || RECORDS.contains(&earlier.path())
        || is_derived(earlier, states)
        || !is_same && AUTOMATIC.contains(&(earlier.path(), earlier.name()));
    if is_kept_by_others || earlier.pair.value == live.pair.value {
        return None;
    }
    if live.is_deleting() {
        return Some((Action::BringBack, Err(Obstacle::IsDeleting.into())));
    }
    if !is_readable {
        return Some(if is_same {
            (Action::ChangeBack, Err(Obstacle::Unreadable.into()))
        } else {
            // An object that was brought back has a new first revision, too.
            (Action::BringBack, Err(Obstacle::Incomparable.into()))
        });
    }
    if !is_same {
        let is_recreated = earlier.is_controlled() && live.is_controlled();
        return Some((
            Action::BringBack,
            Err(if is_recreated { Outcome::Recreated } else { Obstacle::Replaced.into() }),
        ));
    }
    let (mut tree, fields) = changes(earlier, live);
    if fields.is_empty() || earlier.is_controlled() {
        return None;
    }
    let fixed = fields.iter().filter(|field| !reversible::allows(earlier, live, field));
    let fixed = Vec::from_iter(fixed.map(|field| field.path.clone()));
    if !fixed.is_empty() {
        return Some((Action::ChangeBack, Err(Obstacle::Fixed(fixed).into())));
    }
    let count =
        tree["metadata"]["annotations"][TEMPLATE].as_str().and_then(|count| count.parse::<i64>().ok());
    if let Some(count) = count.filter(|_| fields.iter().any(|field| field.is_in("spec.template"))) {
        tree["metadata"]["annotations"][TEMPLATE] = count.saturating_add(1).to_string().into();
    }
    copy(&earlier.tree, &mut tree, "metadata.managedFields");
    // Controllers skip a generation that they have seen.
    if let Some(generation) = number(&tree, "metadata.generation").filter(|generation| *generation > 0) {
        set(&mut tree, "metadata.generation", generation.saturating_add(1));
    }
    let written = request.put(earlier, &tree, live.pair.mod_revision);
    Some((Action::ChangeBack, written.map(|put| vec![put]).map_err(Outcome::from)))
}

/// The live object with what users had written into the earlier one, and the changes since. The status, the finalizers and
/// the counters stay, since they are the controllers' own.
pub(super) fn changes(earlier: &Object, live: &Object) -> (Value, Vec<Field>) {
    let mut tree = earlier.tree.clone();
    copy(&live.tree, &mut tree, "status");
    copy(&live.tree, &mut tree, "metadata");
    copy(&earlier.tree, &mut tree, "metadata.labels");
    copy(&earlier.tree, &mut tree, "metadata.annotations");
    for name in [ROLLOUT, TEMPLATE] {
        if let Some(count) = live.tree["metadata"]["annotations"].get(name) {
            tree["metadata"]["annotations"][name] = count.clone();
        }
    }
    let owners =
        |object: &Object| BTreeSet::from_iter(object.owners().iter().map(|own| text(own, "uid").to_owned()));
    if owners(earlier) != owners(live) {
        copy(&earlier.tree, &mut tree, "metadata.ownerReferences");
    }
    let fields = difference::between(&tree, &live.tree, false);
    (tree, fields)
}
