//! The node authorizer: a kubelet may read what its pods use, and write what describes its node and its pods.
//!
//! It cannot see the content of a write. The admission plugin `NodeRestriction` checks that.

mod relations;

use std::sync::{LazyLock, RwLock};

use golang::quote;
use kube_json::Value;
use kube_model::{
    api::rbac_v1::ClusterRole,
    release::Release,
    request::{Target, Verb},
    selector,
    user::User,
    view::View,
};
use os::IgnorePoison;

use self::relations::{Object, Relations, SOURCES, made_by};
use super::{
    Authorizer, Decision, Effort, Held,
    rbac::{Right, Rule},
};
use crate::{cluster::BuiltIn, references, subjects::node_of};

/// The rights of all nodes: those of the default role `system:node`. A change of the stored role has no effect here.
static RULES: LazyLock<Vec<Rule>> = LazyLock::new(|| {
    let line = Release::current()
        .default_rbac()
        .into_iter()
        .find(|line| line.starts_with(r#"{"kind":"ClusterRole","name":"system:node","#));
    let role: Value = line.and_then(|line| serde_json::from_str(line).ok()).unwrap_or_default();
    ClusterRole::of(&role).rules().iter().map(Rule::read).collect()
});

/// Why a request is not allowed. The reason can be empty.
type Verdict = Result<(), String>;

/// Knows which objects each node needs.
#[derive(Debug, Default)]
pub struct Nodes(RwLock<Relations>);

impl Nodes {
    /// The fields that [`Nodes::update`] reads from the objects of a resource.
    pub fn parts(plural: &str) -> &'static [&'static str] {
        if plural == BuiltIn::PODS.1 { &references::POD_PARTS } else { &["spec"] }
    }

    /// Group and name of the resources whose changes must be reported.
    pub fn sources() -> [(&'static str, &'static str); SOURCES.len()] {
        SOURCES.map(|BuiltIn(group, plural)| (group, plural))
    }

    /// Records the change of an object of one of the [`Nodes::sources`]. `old` must be the previously reported state.
    pub fn update(
        &self,
        group: &'static str,
        plural: &'static str,
        old: Option<&Value>,
        new: Option<&Value>,
    ) {
        let [old, new] = [old, new]
            .map(|object| object.map(|object| made_by(BuiltIn(group, plural), object)).unwrap_or_default());
        if old != new {
            let mut relations = self.0.write().ignore_poison();
            old.into_iter().for_each(|relation| relations.remove(relation));
            new.into_iter().for_each(|relation| relations.add(relation));
        }
    }
}

impl Authorizer for Nodes {
    fn decide(&self, user: &User, target: &Target, effort: &Effort) -> Decision {
        let verdict = match node_of(user) {
            None => Err(String::new()),
            Some("") => Err(format!("unknown node for user {}", quote(&user.name))),
            Some(node) => Question { nodes: self, node, target, effort }.answer(),
        };
        verdict.map_or_else(Decision::NoOpinion, |()| Decision::Allow(String::new()))
    }

    fn add_rules(&self, user: &User, _: &str, held: &mut Held) {
        if node_of(user).is_some() {
            held.unlisted.push("node authorizer does not support user rule resolution");
        }
    }
}

struct Question<'a> {
    nodes: &'a Nodes,
    node: &'a str,
    target: &'a Target,
    effort: &'a Effort,
}

fn demand(is_met: bool, reason: &str) -> Verdict {
    if is_met { Ok(()) } else { Err(reason.to_owned()) }
}

impl Question<'_> {
    fn answer(&self) -> Verdict {
        let Target { verb, subresource, namespace, .. } = self.target;
        let is_target =
            |resource: &BuiltIn| self.target.group == resource.0 && self.target.resource == resource.1;
        let special = [
            BuiltIn::SECRETS,
            BuiltIn::CONFIG_MAPS,
            BuiltIn::VOLUME_CLAIMS,
            BuiltIn::SERVICE_ACCOUNTS,
            BuiltIn::RESOURCE_CLAIMS,
            BuiltIn::LEASES,
            BuiltIn::CSI_NODES,
            BuiltIn::NODES,
        ];
        let Some(resource) = special.into_iter().chain(SOURCES).find(is_target) else {
            let resource = self.target.full_resource();
            return demand(RULES.iter().any(|rule| rule.allows(Right::of(self.target, &resource))), "");
        };
        let is_read = matches!(verb, Verb::Get | Verb::List | Verb::Watch);
        match (resource, subresource.as_str(), verb) {
            (BuiltIn::SECRETS | BuiltIn::CONFIG_MAPS, ..) => {
                demand(is_read, "can only read resources of this type")?;
                demand(subresource.is_empty(), "cannot read subresource")?;
                demand(!namespace.is_empty(), "can only read namespaced object of this type")?;
                self.is_needed(resource)
            }
            (BuiltIn::VOLUME_CLAIMS, "status", Verb::Update | Verb::Patch) => self.is_needed(resource),
            (BuiltIn::VOLUME_CLAIMS, "status", _) => Err("can only get/update/patch this type".to_owned()),
            (BuiltIn::SERVICE_ACCOUNTS, "", Verb::Get) => self.is_needed(resource),
            (BuiltIn::SERVICE_ACCOUNTS, ..) => {
                let is_single = *verb == Verb::Create && !self.target.name.is_empty();
                demand(is_single, "can only create tokens for individual service accounts")?;
                demand(subresource == "token", "can only create token subresource of serviceaccount")?;
                self.is_needed(resource)
            }
            (BuiltIn::LEASES, ..) => {
                demand(self.is_single(), "can only get, create, update, patch, or delete a node lease")?;
                demand(namespace == "kube-node-lease", r#"can only access leases in the "kube-node-lease" system namespace"#)?;
                demand(self.is_own(), "can only access node lease with the same name as the requesting node")
            }
            (BuiltIn::CSI_NODES, ..) => {
                demand(subresource.is_empty(), "cannot authorize CSINode subresources")?;
                demand(self.is_single(), "can only get, create, update, patch, or delete a CSINode")?;
                demand(self.is_own(), "can only access CSINode with the same name as the requesting node")
            }
            (BuiltIn::NODES, "", _) if is_read => self.read_node(),
            (BuiltIn::NODES | BuiltIn::PODS, "status", Verb::Update | Verb::Patch)
            | (BuiltIn::NODES, "", Verb::Create | Verb::Update | Verb::Patch)
            | (BuiltIn::PODS, "", Verb::Create | Verb::Delete)
            | (BuiltIn::PODS, "eviction", Verb::Create)
            | (BuiltIn::SLICES | BuiltIn::POD_CERTIFICATES, "", Verb::Create) => Ok(()),
            (BuiltIn::PODS | BuiltIn::POD_CERTIFICATES, "", Verb::List | Verb::Watch)
            | (BuiltIn::SLICES, "", Verb::List | Verb::Watch | Verb::DeleteCollection) => self.select(resource),
            (BuiltIn::PODS | BuiltIn::POD_CERTIFICATES, "", Verb::Get) => self.is_needed(resource),
            (BuiltIn::NODES | BuiltIn::PODS, ..) => Err(String::new()),
            (BuiltIn::SLICES, "", _) if self.is_single() => self.is_needed(resource),
            (BuiltIn::SLICES, "", _) => Err("only the following verbs are allowed for a ResourceSlice: get, watch, list, create, update, patch, delete, deletecollection".to_owned()),
            (BuiltIn::SLICES, ..) => Err("cannot authorize ResourceSlice subresources".to_owned()),
            (BuiltIn::POD_CERTIFICATES, "", _) => Err(format!("nodes may not {verb} podcertificaterequests")),
            (BuiltIn::POD_CERTIFICATES, ..) => Err("nodes may not access the status subresource of PodCertificateRequests".to_owned()),
            _ => {
                demand(*verb == Verb::Get, "can only get individual resources of this type")?;
                demand(subresource.is_empty(), "cannot get subresource")?;
                self.is_needed(resource)
            }
        }
    }

    fn is_single(&self) -> bool {
        matches!(self.target.verb, Verb::Get | Verb::Create | Verb::Update | Verb::Patch | Verb::Delete)
    }

    /// The name of a new object is only known to admission.
    fn is_own(&self) -> bool {
        self.target.verb == Verb::Create || self.target.name == self.node
    }

    fn read_node(&self) -> Verdict {
        match self.target.name.as_str() {
            name if name == self.node => Ok(()),
            "" => Err(format!("node '{}' cannot read all nodes, only its own Node object", self.node)),
            name => Err(format!("node '{}' cannot read '{name}', only its own Node object", self.node)),
        }
    }

    /// A request for a collection must select the objects of the node.
    fn select(&self, resource: BuiltIn) -> Verdict {
        if selector::only_value(&self.target.field_selector, "spec.nodeName").as_deref() == Some(self.node) {
            return Ok(());
        }
        Err(match resource {
            BuiltIn::PODS if !self.target.name.is_empty() => return self.is_needed(resource),
            BuiltIn::PODS => "can only list/watch pods with spec.nodeName field selector",
            BuiltIn::SLICES => {
                "can only list/watch/deletecollection resourceslices with nodeName field selector"
            }
            _ => "can only list/watch podcertificaterequests with nodeName field selector",
        }
        .to_owned())
    }

    fn is_needed(&self, resource: BuiltIn) -> Verdict {
        let Target { namespace, name, .. } = self.target;
        demand(!name.is_empty(), "No Object name found")?;
        let relations = self.nodes.0.read().ignore_poison();
        if relations.is_needed(&Object::new(resource, namespace, name), self.node, || self.effort.spend(1)) {
            Ok(())
        } else {
            Err(format!("no relationship found between node '{}' and this object", self.node))
        }
    }
}

#[cfg(test)]
mod tests {
    use http::Method;
    use kube_json::json;
    use kube_model::query::Query;

    use super::*;

    fn may_get(nodes: &Nodes, node: &str, path: &str) -> bool {
        let user = User {
            name: format!("system:node:{node}"),
            groups: vec!["system:nodes".to_owned()],
            ..User::default()
        };
        let target = Target::read(&Method::GET, path, &Query::default());
        matches!(nodes.decide(&user, &target, &Effort::unlimited()), Decision::Allow(_))
    }

    fn pod(name: &str, volume: &Value) -> Value {
        json!({"metadata": {"name": name, "namespace": "n"}, "spec": {"nodeName": "a", "volumes": [volume]}})
    }

    #[test]
    fn a_secret_can_be_read_until_the_last_pod_that_uses_it_is_gone() {
        let nodes = Nodes::default();
        let path = "/api/v1/namespaces/n/secrets/s";
        let pods = ["p", "q"].map(|name| pod(name, &json!({"secret": {"secretName": "s"}})));
        assert!(!may_get(&nodes, "a", path));
        pods.iter().for_each(|pod| nodes.update("", "pods", None, Some(pod)));
        assert!(!may_get(&nodes, "b", path) && !may_get(&nodes, "a", "/api/v1/namespaces/m/secrets/s"));
        for pod in &pods {
            assert!(may_get(&nodes, "a", path));
            nodes.update("", "pods", Some(pod), None);
        }
        assert!(!may_get(&nodes, "a", path) && nodes.0.read().unwrap().is_empty());
    }

    #[test]
    fn a_mirror_pod_gives_no_rights() {
        let nodes = Nodes::default();
        let mut mirror = pod("p", &json!({"secret": {"secretName": "s"}}));
        mirror["metadata"]["annotations"] = json!({"kubernetes.io/config.mirror": ""});
        nodes.update("", "pods", None, Some(&mirror));
        assert!(may_get(&nodes, "a", "/api/v1/namespaces/n/pods/p"));
        assert!(!may_get(&nodes, "a", "/api/v1/namespaces/n/secrets/s"));
    }

    #[test]
    fn a_claim_leads_to_its_volume_and_to_the_secrets_for_nodes() {
        let nodes = Nodes::default();
        let secret = |name: &str| json!({"namespace": "m", "name": name});
        let volume = json!({"metadata": {"name": "v"}, "spec": {"claimRef": {"namespace": "n", "name": "c"},
            "csi": {"nodeStageSecretRef": secret("stage"), "controllerPublishSecretRef": secret("publish")}}});
        nodes.update("", "persistentvolumes", None, Some(&volume));
        let paths = ["persistentvolumes/v", "namespaces/m/secrets/stage", "namespaces/m/secrets/publish"];
        let allowed = || paths.map(|path| may_get(&nodes, "a", &format!("/api/v1/{path}")));
        assert_eq!(allowed(), [false; 3]);
        nodes.update(
            "",
            "pods",
            None,
            Some(&pod("p", &json!({"persistentVolumeClaim": {"claimName": "c"}}))),
        );
        assert_eq!(allowed(), [true, true, false]);
    }
}
