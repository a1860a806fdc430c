//! Whether one object can return, and with which value. The writes bypass the API server, so whatever it would have
//! checked or allocated is checked here.

use std::fmt;

use backup::undo::Action;
use bytes::Bytes;
use kube_json::{Value, json};
use kube_model::{
    catalog::split_api_version,
    clock::Moment,
    object::{at, copy, list, number, remove, set, text},
};

use super::Outcome;
use crate::{
    commands::backup::undo::namespace::objects::{CLAIMS, Object, SERVICES, States, address_id},
    kubernetes,
};

const PODS: &str = "pods";
const ENDPOINTS: &str = "services/endpoints";
const SLICES: &str = "endpointslices";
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

/// A write of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::commands) struct Put {
    pub(in crate::commands) id: String,
    pub(in crate::commands) value: Bytes,
    /// The `mod_revision` that the key must have; 0 if it must not exist.
    pub(in crate::commands) shown: i64,
}

/// Why an object cannot return.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::commands) enum Obstacle {
    AddressTaken {
        address: String,
        holder: String,
    },
    PortTaken {
        port: i64,
        holder: String,
    },
    VolumeGone(String),
    VolumeTaken {
        volume: String,
        holder: String,
    },
    DefinitionGone(String),
    VersionGone(String),
    OwnerGone(String),
    Replaced,
    IsDeleting,
    Fixed,
    Unreadable,
    /// An object has its name and another value, and one of the two cannot be read.
    Incomparable,
    /// Why the API server may be unable to read it.
    KeyMissing(String),
    Unwritable(String),
}

impl Obstacle {
    /// The name in JSON.
    pub(in crate::commands) fn name(&self) -> &'static str {
        match self {
            Obstacle::AddressTaken { .. } => "address_taken",
            Obstacle::PortTaken { .. } => "port_taken",
            Obstacle::VolumeGone(_) => "volume_gone",
            Obstacle::VolumeTaken { .. } => "volume_taken",
            Obstacle::DefinitionGone(_) => "definition_gone",
            Obstacle::VersionGone(_) => "version_gone",
            Obstacle::OwnerGone(_) => "owner_gone",
            Obstacle::Replaced => "replaced",
            Obstacle::IsDeleting => "is_deleting",
            Obstacle::Fixed => "fixed",
            Obstacle::Unreadable
            | Obstacle::Incomparable
            | Obstacle::KeyMissing(_)
            | Obstacle::Unwritable(_) => "unreadable",
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const EMPTY: &str = "a StatefulSet will get a new, empty one";
        match self {
            Obstacle::AddressTaken { address, holder } => {
                write!(f, "its cluster IP {address} was given to {holder}")
            }
            Obstacle::PortTaken { port, holder } => write!(f, "its node port {port} was given to {holder}"),
            Obstacle::VolumeGone(volume) => write!(f, "its volume {volume} was deleted; {EMPTY}"),
            Obstacle::VolumeTaken { volume, holder } => {
                write!(f, "its volume {volume} was given to {holder}; {EMPTY}")
            }
            Obstacle::DefinitionGone(name) => write!(f, "its CRD {name} is gone"),
            Obstacle::VersionGone(version) => write!(f, "its CRD no longer has the version {version}"),
            Obstacle::OwnerGone(owner) => {
                write!(f, "its owner {owner} is gone, so it would be deleted again")
            }
            Obstacle::Replaced => f.write_str("another object has its name now"),
            Obstacle::IsDeleting => f.write_str("it is still being deleted"),
            Obstacle::Fixed => f.write_str("only the API server can tell whether this change is allowed"),
            Obstacle::Unreadable => {
                f.write_str("it is encrypted or of an unknown version, so it cannot be checked")
            }
            Obstacle::Incomparable => f.write_str(
                "one with its name exists, and is encrypted: it may be the same object, brought back before, or another",
            ),
            Obstacle::KeyMissing(why) => f.write_str(why),
            Obstacle::Unwritable(why) => write!(f, "it cannot be encoded: {why}"),
        }
    }
}

impl From<Obstacle> for Outcome {
    fn from(obstacle: Obstacle) -> Outcome {
        Outcome::Blocked(obstacle)
    }
}

/// The writes for an object, or why there are none.
pub(super) type Verdict = Result<Vec<Put>, Outcome>;

fn put(object: &Object, tree: &Value, shown: i64) -> Result<Put, Obstacle> {
    let value = if *tree == object.tree {
        // Fields that this release does not know are kept.
        object.pair.value.clone()
    } else {
        kubernetes::encode(tree, &object.pair.value).map_err(Obstacle::Unwritable)?.into()
    };
    Ok(Put { id: object.id.clone(), value, shown })
}

/// For an object that was deleted.
pub(super) fn bring_back(object: &Object, states: &States, now: Moment) -> Verdict {
    if object.is_deleting() {
        return Err(Outcome::WasDeleting);
    }
    if is_derived(object, states) {
        return Err(Outcome::Recreated);
    }
    if !object.is_readable() && CHECKED.contains(&object.path()) {
        return Err(Obstacle::Unreadable.into());
    }
    check_definition(object, states)?;
    check_volume(object, states)?;
    let mut tree = object.tree.clone();
    match object.path() {
        // The kubelet has stopped it, and its address may belong to another pod.
        PODS if !["Succeeded", "Failed"].contains(&object.text("status.phase")) => {
            tree["status"] = json!({"phase": "Pending"});
            copy(&object.tree, &mut tree, "status.qosClass");
        }
        DEVICE_CLAIMS => tree["status"] = json!({}),
        _ => {}
    }
    let mut puts = vec![put(object, &tree, 0)?];
    if object.path() == SERVICES {
        puts.extend(addresses(object, states, now)?);
    }
    Ok(puts)
}

/// Whether a controller derives the object from others and from what runs.
fn is_derived(object: &Object, states: &States) -> bool {
    match object.path() {
        PODS | SLICES => object.is_controlled(),
        ENDPOINTS => {
            let service = states.earlier.get(&format!("{SERVICES}/{}/{}", object.namespace(), object.name()));
            service.is_some_and(|service| {
                at(&service.tree, "spec.selector").is_some_and(|own| *own != json!({}))
            })
        }
        _ => false,
    }
}

fn check_definition(object: &Object, states: &States) -> Result<(), Obstacle> {
    let Some(id) = object.definition() else { return Ok(()) };
    let Some(definition) = states.live.get(&id).filter(|own| !own.is_deleting()) else {
        return Err(Obstacle::DefinitionGone(id.rsplit('/').next().unwrap_or_default().to_owned()));
    };
    // One object in a version that the CRD lacks makes every list of the resource fail.
    let (_, version) = split_api_version(object.text("apiVersion"));
    let has_version = list(&definition.tree, "spec.versions").iter().any(|own| text(own, "name") == version);
    if object.is_readable() && definition.is_readable() && !has_version {
        return Err(Obstacle::VersionGone(version.to_owned()));
    }
    Ok(())
}

/// A released volume still names the UID of its claim, so the controller binds the two again.
fn check_volume(claim: &Object, states: &States) -> Result<(), Obstacle> {
    let Some(id) = claim.volume() else { return Ok(()) };
    let name = claim.text("spec.volumeName").to_owned();
    let is_doomed = |volume: &Object| {
        let is_released = volume.text("status.phase") == "Released";
        volume.is_deleting() || is_released && volume.text("spec.persistentVolumeReclaimPolicy") != "Retain"
    };
    let Some(volume) = states.live.get(&id).filter(|volume| !is_doomed(volume)) else {
        return Err(Obstacle::VolumeGone(name));
    };
    let holder = format!("{}/{}", volume.text("spec.claimRef.namespace"), volume.text("spec.claimRef.name"));
    let is_free = match volume.text("spec.claimRef.uid") {
        _ if !volume.is_readable() => return Err(Obstacle::Unreadable),
        "" => holder == "/" || holder == format!("{}/{}", claim.namespace(), claim.name()),
        uid => uid == claim.uid(),
    };
    if is_free { Ok(()) } else { Err(Obstacle::VolumeTaken { volume: name, holder }) }
}

/// Checks that the addresses and ports of a Service are free, and returns the writes that record the addresses.
fn addresses(service: &Object, states: &States, now: Moment) -> Result<Vec<Put>, Obstacle> {
    let addresses = service.addresses();
    let ports = service.node_ports();
    for other in states.live.values().filter(|other| other.path() == SERVICES) {
        let holder = format!("the Service {}/{}", other.namespace(), other.name());
        if !other.is_readable() {
            return Err(Obstacle::Unreadable);
        } else if let Some(address) = other.addresses().intersection(&addresses).next().cloned() {
            return Err(Obstacle::AddressTaken { address, holder });
        } else if let Some(port) = other.node_ports().intersection(&ports).next().copied() {
            return Err(Obstacle::PortTaken { port, holder });
        }
    }
    let mut puts = Vec::new();
    for address in addresses {
        let id = address_id(&address);
        let live = states.live.get(&id);
        let parent = |record: &Object| {
            ["resource", "namespace", "name"]
                .map(|part| record.text(&format!("spec.parentRef.{part}")).to_owned())
        };
        if let Some(parent) =
            live.map(parent).filter(|parent| *parent != ["services", service.namespace(), service.name()])
        {
            return Err(Obstacle::AddressTaken { address, holder: parent.join("/") });
        }
        // Kubernetes before 1.33 has no such records.
        let Some(record) = states.earlier.get(&id) else { continue };
        let mut tree = record.tree.clone();
        if record.is_readable() {
            // kube-apiserver deletes an old record at once if it sees the record before the Service.
            set(&mut tree, "metadata.creationTimestamp", now.text());
        }
        puts.push(put(record, &tree, live.map_or(0, |live| live.pair.mod_revision))?);
    }
    Ok(puts)
}

/// For an object that exists now, too. `None` if it needs nothing.
pub(super) fn compare(earlier: &Object, live: &Object) -> Option<(Action, Verdict)> {
    let is_same = if earlier.is_readable() && live.is_readable() {
        earlier.uid() == live.uid()
    } else {
        earlier.pair.create_revision == live.pair.create_revision
    };
    let is_kept_by_others = earlier.is_controlled()
        || earlier.is_deleting()
        || [ENDPOINTS, "leases"].contains(&earlier.path())
        || !is_same && AUTOMATIC.contains(&(earlier.path(), earlier.name()));
    if is_kept_by_others || earlier.pair.value == live.pair.value {
        return None;
    }
    if live.is_deleting() {
        return Some((Action::BringBack, Err(Obstacle::IsDeleting.into())));
    }
    if !earlier.is_readable() || !live.is_readable() {
        let verdict = match PLAIN.contains(&earlier.path()) {
            true if is_same => Ok(vec![Put {
                id: earlier.id.clone(),
                value: earlier.pair.value.clone(),
                shown: live.pair.mod_revision,
            }]),
            // An object that was brought back has a new first revision, too.
            true => return Some((Action::BringBack, Err(Obstacle::Incomparable.into()))),
            false => Err(Obstacle::Unreadable.into()),
        };
        return Some((Action::ChangeBack, verdict));
    }
    if !is_same {
        return Some((Action::BringBack, Err(Obstacle::Replaced.into())));
    }
    let mut tree = with_content_of(&earlier.tree, &live.tree);
    if tree == live.tree {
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
