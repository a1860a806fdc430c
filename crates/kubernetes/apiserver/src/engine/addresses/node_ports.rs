//! Gives a service its node ports, and the port for the health checks of its load balancer.

use std::collections::{BTreeMap, BTreeSet};

use kube_model::{
    api::core_v1::{ServicePort, ServiceSpec, ServiceSpecMut},
    status::{Cause, Status},
};
use kube_validation::kinds::service::{allocates_node_ports, has_health_check, has_node_ports, node_ports};

use super::{Choice, Held, Refusal};
use crate::ranges::PortRange;

/// The ports that are reserved for a stored service.
pub(super) fn held(spec: ServiceSpec<'_>) -> BTreeSet<i64> {
    let mut ports = if has_node_ports(spec) { node_ports(spec) } else { BTreeSet::new() };
    ports.extend(spec.health_check_node_port().opt().filter(|_| has_health_check(spec)));
    ports
}

/// Whether a write needs a port that the service does not hold yet.
pub(super) fn are_missing(spec: ServiceSpec<'_>, old: Option<ServiceSpec<'_>>) -> bool {
    let is_open = |port: ServicePort<'_>| !port.node_port().is_set();
    (allocates_node_ports(spec) && spec.ports().iter().any(is_open))
        || (has_node_ports(spec) && !node_ports(spec).is_subset(&kept(old)))
        || gains_health_check(spec, old)
}

/// The node ports that an update can use again.
fn kept(old: Option<ServiceSpec<'_>>) -> BTreeSet<i64> {
    old.filter(|old| has_node_ports(*old)).map(node_ports).unwrap_or_default()
}

fn gains_health_check(spec: ServiceSpec<'_>, old: Option<ServiceSpec<'_>>) -> bool {
    let had_one = |old: ServiceSpec<'_>| has_health_check(old) && old.health_check_node_port().is_set();
    has_health_check(spec) && !old.is_some_and(had_one)
}

/// The allocations of one write.
pub(super) struct NodePorts<'a> {
    range: PortRange,
    choice: &'a Choice<'a>,
    dry_run: bool,
    pub(super) new: BTreeSet<i64>,
}

impl<'a> NodePorts<'a> {
    pub(super) fn new(range: PortRange, choice: &'a Choice<'a>, dry_run: bool) -> NodePorts<'a> {
        NodePorts { range, choice, dry_run, new: BTreeSet::new() }
    }

    pub(super) fn allocate(
        &mut self,
        mut spec: ServiceSpecMut<'_>,
        old: Option<ServiceSpec<'_>>,
    ) -> Result<(), Refusal> {
        if has_node_ports(spec.read()) {
            self.reserve_named(spec.read(), old)?;
        }
        if gains_health_check(spec.read(), old) {
            let port = match spec.read().health_check_node_port().opt() {
                None => self.next()?,
                Some(wanted) => self.reserve(wanted).map_err(|why| {
                    Refusal::Other(Status::internal(format!(
                        "failed to allocate requested HealthCheck NodePort {wanted}: {why}"
                    )))
                })?,
            };
            spec.health_check_node_port().set(port);
        }
        if !allocates_node_ports(spec.read()) {
            return Ok(());
        }
        // In a new service, entries for the same port share their node port, like the TCP and UDP entries of a DNS
        // service.
        let mut shared = if old.is_none() { first_named(spec.read()) } else { BTreeMap::new() };
        for mut entry in spec.ports().into_iter().filter(|entry| !entry.read().node_port().is_set()) {
            let port = entry.read().port().get();
            let node_port = shared.get(&port).copied().map_or_else(|| self.next(), Ok)?;
            shared.extend(old.is_none().then_some((port, node_port)));
            entry.node_port().set(node_port);
        }
        Ok(())
    }

    /// Reserves the node ports that the client has chosen.
    fn reserve_named(&mut self, spec: ServiceSpec<'_>, old: Option<ServiceSpec<'_>>) -> Result<(), Refusal> {
        let kept = kept(old);
        let mut seen = BTreeSet::new();
        for (index, entry) in spec.ports().iter().enumerate() {
            let Some(wanted) = entry.node_port().opt() else { continue };
            // A create may repeat a node port only for the same port; an update may repeat it for any port.
            let group = if old.is_none() { entry.port().get() } else { 0 };
            if !kept.contains(&wanted) && seen.insert((group, wanted)) {
                let field = format!("spec.ports[{index}].nodePort");
                let invalid = |why: String| Refusal::Invalid(Cause::invalid(field, &wanted.into(), &why));
                self.reserve(wanted).map_err(invalid)?;
            }
        }
        Ok(())
    }

    fn is_taken(&self, port: i64) -> bool {
        self.choice.is_taken(Held::Port(port)) || self.new.contains(&port)
    }

    fn reserve(&mut self, port: i64) -> Result<i64, String> {
        if self.is_taken(port) {
            return Err("provided port is already allocated".to_owned());
        }
        // In a dry run, kube-apiserver does not check the range.
        if !self.range.contains(port) && !self.dry_run {
            return Err(format!(
                "provided port is not in the valid range. The range of valid ports is {}",
                self.range
            ));
        }
        self.new.insert(port);
        Ok(port)
    }

    fn next(&mut self) -> Result<i64, Refusal> {
        let port = self.range.free(self.choice.random.unwrap_or_default(), |port| self.is_taken(port));
        let port = port.ok_or_else(|| {
            Refusal::Other(Status::internal("failed to allocate a nodePort: range is full"))
        })?;
        self.new.insert(port);
        Ok(port)
    }
}

/// Maps each service port to the first node port that is specified for it.
fn first_named(spec: ServiceSpec<'_>) -> BTreeMap<i64, i64> {
    spec.ports()
        .iter()
        .rev()
        .filter_map(|entry| Some((entry.port().get(), entry.node_port().opt()?)))
        .collect()
}
