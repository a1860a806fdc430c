//! The defaults that a stored object can lack: those that Kubernetes has added since 1.20, and those that it does not
//! store. All other defaults were set when the object was written.

use std::sync::{LazyLock, OnceLock};

use kube_json::{Value, json};

use crate::{
    gated, net,
    object::{at, list, number, remove, set, text},
    protobuf::{self, Fields, Mask, Wire},
    release,
    types::{TYPES, TypeId},
};

/// The families of `--service-cluster-ip-range`, the primary one first. Commands that only read a store do not know them.
static FAMILIES: OnceLock<[&str; 2]> = OnceLock::new();

/// Tells the process the primary IP family of its cluster.
pub fn select_family(is_ipv6: bool) {
    FAMILIES.get_or_init(|| if is_ipv6 { ["IPv6", "IPv4"] } else { ["IPv4", "IPv6"] });
}

/// A type, all the paths that its defaults read or set, and the function that sets them.
type Row = (&'static str, &'static [&'static str], fn(TypeId, &mut Value));

const KINDS: [Row; 11] = [
    ("apps.v1.DaemonSet", &["spec.updateStrategy"], daemon_set),
    ("apps.v1.StatefulSet", &["spec.updateStrategy", RETENTION], stateful_set),
    (
        "batch.v1.Job",
        &[
            "metadata.labels",
            "spec.template.metadata.labels",
            "spec.completionMode",
            "spec.manualSelector",
            "spec.podFailurePolicy",
            "spec.podReplacementPolicy",
            "spec.suspend",
        ],
        job,
    ),
    ("core.v1.Namespace", &["metadata.labels", "status.phase"], super::fill_in),
    ("core.v1.PersistentVolume", &["status.phase"], volume),
    ("core.v1.PersistentVolumeClaim", &["spec.dataSource", "spec.dataSourceRef", "status.phase"], claim),
    ("core.v1.Service", &["spec", "status.loadBalancer"], service),
    ("flowcontrol.v1.PriorityLevelConfiguration", &["spec"], super::fill_in),
    ("networking.v1.IngressClass", &["spec"], super::fill_in),
    ("scheduling.v1.PriorityClass", &["preemptionPolicy"], super::fill_in),
    ("storage.v1.CSIDriver", &["spec"], driver),
];
const POD: &str = "core.v1.Pod";
const GRACE: &str = "spec.terminationGracePeriodSeconds";
const RETENTION: &str = "spec.persistentVolumeClaimRetentionPolicy";

static MASKS: LazyLock<[Mask; KINDS.len()]> = LazyLock::new(|| {
    KINDS.map(|(name, paths, _)| {
        Mask::new(TYPES.named(name).expect("the type is built in"), &[paths, &["metadata.name"]].concat())
    })
});

/// Sets the defaults that a whole stored object lacks.
pub(crate) fn fill_in(id: TypeId, object: &mut Value) {
    let name = TYPES.get(id).name;
    if let Some((.., fill_in)) = KINDS.iter().find(|(own, ..)| *own == name) {
        fill_in(id, object);
    } else if name == POD && number(object, GRACE).is_some_and(i64::is_negative) {
        set(object, GRACE, 1);
    }
}

/// Whether [`fill_in`] would change the object in a message. It decodes only what it has to.
pub(crate) fn are_missing(id: TypeId, message: &[u8]) -> Result<bool, String> {
    let name = TYPES.get(id).name;
    let Some(index) = KINDS.iter().position(|(own, ..)| *own == name) else {
        return Ok(name == POD && has_negative_grace(message));
    };
    let stored = protobuf::decode(id, &MASKS[index].apply(message)?)?;
    let mut filled = stored.clone();
    fill_in(id, &mut filled);
    Ok(filled != stored)
}

/// Lists of pods are too long to decode anything for this.
fn has_negative_grace(pod: &[u8]) -> bool {
    const SPEC: u32 = 2;
    const SECONDS: u32 = 4;
    let field = |message, wanted| Fields(message).map_while(Result::ok).find(|(number, _)| *number == wanted);
    let Some((_, Wire::Bytes(spec))) = field(pod, SPEC) else { return false };
    matches!(field(spec, SECONDS), Some((_, Wire::Number(seconds))) if seconds.cast_signed() < 0)
}

fn set_default(object: &mut Value, path: &str, value: impl Into<Value>) {
    if at(object, path).is_none() {
        set(object, path, value);
    }
}

fn is_rolling(workload: &Value) -> bool {
    text(workload, "spec.updateStrategy.type") == "RollingUpdate"
        && at(workload, "spec.updateStrategy.rollingUpdate").is_some()
}

fn daemon_set(_: TypeId, object: &mut Value) {
    if is_rolling(object) {
        set_default(object, "spec.updateStrategy.rollingUpdate.maxSurge", 0);
    }
}

fn stateful_set(_: TypeId, object: &mut Value) {
    set_default(object, RETENTION, json!({"whenDeleted": "Retain", "whenScaled": "Retain"}));
    if is_rolling(object) && release::is_on("MaxUnavailableStatefulSet") {
        set_default(object, "spec.updateStrategy.rollingUpdate.maxUnavailable", 1);
    }
}

fn job(_: TypeId, job: &mut Value) {
    let replaced = if at(job, "spec.podFailurePolicy").is_some() { "Failed" } else { "TerminatingOrFailed" };
    set_default(job, "spec.podReplacementPolicy", replaced);
    set_default(job, "spec.completionMode", "NonIndexed");
    set_default(job, "spec.manualSelector", false);
    set_default(job, "spec.suspend", false);
    if let Some(labels) = at(job, "spec.template.metadata.labels").cloned() {
        set_default(job, "metadata.labels", labels);
    }
}

fn volume(_: TypeId, volume: &mut Value) {
    set_default(volume, "status.phase", "Pending");
}

fn claim(_: TypeId, claim: &mut Value) {
    set_default(claim, "status.phase", "Pending");
    if let Some(source) = at(claim, "spec.dataSource").cloned() {
        set_default(claim, "spec.dataSourceRef", source);
    }
}

fn driver(id: TypeId, driver: &mut Value) {
    let stored = driver.clone();
    super::fill_in(id, driver);
    gated::drop_fields(id, driver, Some(&stored));
}

fn service(_: TypeId, service: &mut Value) {
    let kind = text(service, "spec.type").to_owned();
    if kind == "ExternalName" {
        remove(service, "spec.internalTrafficPolicy");
        return;
    }
    set_default(service, "spec.internalTrafficPolicy", "Cluster");
    if !list(service, "spec.externalIPs").is_empty() {
        set_default(service, "spec.externalTrafficPolicy", "Cluster");
    }
    if kind == "LoadBalancer" {
        set_default(service, "spec.allocateLoadBalancerNodePorts", true);
        let points = service.pointer_mut("/status/loadBalancer/ingress").and_then(Value::as_array_mut);
        for point in points.into_iter().flatten().filter(|point| at(point, "ip").is_some()) {
            set_default(point, "ipMode", "VIP");
        }
    }
    if let Some(address) = at(service, "spec.clusterIP").cloned() {
        set_default(service, "spec.clusterIPs", vec![address]);
    }
    if list(service, "spec.ipFamilies").is_empty() {
        set_families(service);
    }
}

fn set_families(service: &mut Value) {
    let families: Vec<&str> = if text(service, "spec.clusterIP") == "None" {
        // Without a selector, its endpoints can be of any family.
        let count = if at(service, "spec.selector").is_some() { 1 } else { 2 };
        FAMILIES.get().map(|all| all[..count].to_vec()).unwrap_or_default()
    } else {
        let addresses = list(service, "spec.clusterIPs").iter().filter_map(Value::as_str);
        let is_ipv6 = |address| net::parse_ip(address).is_some_and(|address| address.is_ipv6());
        addresses.map(|address| if is_ipv6(address) { "IPv6" } else { "IPv4" }).collect()
    };
    if !families.is_empty() {
        set(
            service,
            "spec.ipFamilyPolicy",
            if families.len() == 1 { "SingleStack" } else { "RequireDualStack" },
        );
        set(service, "spec.ipFamilies", Value::from_iter(families));
    }
}
