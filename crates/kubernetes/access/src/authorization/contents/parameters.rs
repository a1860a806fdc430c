//! The parameters of admission policies. The server reads them with its own rights, and a policy can copy them into a
//! message or an object. So the author of a policy or a binding must be allowed to read them.

use kube_json::Value;
use kube_model::{
    api::admissionregistration_v1::{ParamKind, ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding},
    catalog::split_api_version,
    request::{Target, Verb},
    status::Cause,
    user::User,
    view::View,
};

use super::Submission;
use crate::{
    authorization::{Authorizers, Decision},
    cluster::{Cluster, WHOLE},
};

pub(super) const GROUP: &str = "admissionregistration.k8s.io";
const VALIDATING: &str = "validatingadmissionpolicies";
const MUTATING: &str = "mutatingadmissionpolicies";
/// Stands for a group, a version or a resource that cannot be determined. Only a right for all of them covers it.
const ANY: &str = "*";

/// Mutating policies and bindings have the same fields for parameters as validating ones.
pub(super) async fn check(authorizers: &Authorizers, write: &Submission<'_>) -> Option<Cause> {
    match write.resource.plural.as_str() {
        VALIDATING | MUTATING => check_policy(authorizers, write),
        "validatingadmissionpolicybindings" => Box::pin(check_binding(authorizers, write, VALIDATING)).await,
        "mutatingadmissionpolicybindings" => Box::pin(check_binding(authorizers, write, MUTATING)).await,
        _ => None,
    }
}

/// An existing binding could name any object of the kind, so the right must cover all of them.
fn check_policy(authorizers: &Authorizers, write: &Submission<'_>) -> Option<Cause> {
    let kind = kind_of(write.object)?;
    if write.old.and_then(kind_of).is_some_and(|old| old.same(kind)) {
        return None;
    }
    let right = Target {
        namespace: ANY.to_owned(),
        name: ANY.to_owned(),
        ..right_for(write.cluster, Verb::Get, Some(kind))
    };
    let why = match authorizers.decide(write.user, &right) {
        Decision::Allow(_) => return None,
        Decision::Aborted(why) | Decision::Failed(why) => why,
        Decision::Deny(_) | Decision::NoOpinion(_) => format!(
            "user {} must have \"get\" permission on all objects of the referenced paramKind (kind={}, apiVersion={})",
            shown(write.user),
            kind.kind(),
            kind.api_version()
        ),
    };
    Some(Cause::forbidden("spec.paramKind", &why))
}

/// Every write is checked, even if it keeps the reference: the other fields decide whose requests see the parameters.
async fn check_binding(authorizers: &Authorizers, write: &Submission<'_>, policies: &str) -> Option<Cause> {
    let spec = ValidatingAdmissionPolicyBinding::of(write.object).spec();
    let reference = spec.param_ref().given()?;
    let policy = current_policy(write.cluster, policies, spec.policy_name().get()).await;
    let kind = policy.as_ref().and_then(kind_of);
    let verb = if reference.name().get().is_empty() { Verb::List } else { Verb::Get };
    // Without a namespace, the binding reads from the namespace of each request, which needs a cluster-wide right.
    let right = Target {
        namespace: reference.namespace().to_string(),
        name: reference.name().to_string(),
        ..right_for(write.cluster, verb, kind)
    };
    let lacks = format!("user {} does not have \"{}\" permission", shown(write.user), right.verb);
    let lacks_all = |cause: String| {
        format!(
            "{cause} to determine minimum required permissions and {lacks} for all groups, versions and resources"
        )
    };
    let why = match (authorizers.decide(write.user, &right), kind) {
        (Decision::Allow(_), _) => return None,
        (Decision::Aborted(why) | Decision::Failed(why), _) => format!("failed to authorize request: {why}"),
        _ if policy.is_none() => lacks_all(format!("unable to get policy {}", spec.policy_name())),
        (_, Some(kind)) if right.resource == ANY => {
            lacks_all(format!("unable to resolve paramKind &{{{} {}}}", kind.api_version(), kind.kind()))
        }
        _ => format!("{lacks} on the object referenced by paramRef"),
    };
    Some(Cause::forbidden("spec.paramRef", &why))
}

/// Reads the store: the cache may still have an earlier policy of this name, with another kind of parameters. `None`
/// if the policy is absent or cannot be read.
async fn current_policy(cluster: &dyn Cluster, plural: &str, name: &str) -> Option<Value> {
    let catalog = cluster.catalog();
    let resource = catalog.resource(GROUP, "v1", plural)?;
    cluster.current(resource, "", name, WHOLE).await.ok().flatten()
}

fn kind_of(policy: &Value) -> Option<ParamKind<'_>> {
    ValidatingAdmissionPolicy::of(policy).spec().param_kind().given()
}

/// The right for the resource of a kind.
fn right_for(cluster: &dyn Cluster, verb: Verb, kind: Option<ParamKind<'_>>) -> Target {
    let Some(kind) = kind else { return Target::of_resource(verb, ANY, ANY, ANY) };
    let (group, version) = split_api_version(kind.api_version().get());
    let catalog = cluster.catalog();
    let resource = catalog.of_kind(group, version, kind.kind().get());
    Target::of_resource(verb, group, version, resource.map_or(ANY, |resource| &resource.plural))
}

/// A user as Kubernetes prints it in these messages.
fn shown(user: &User) -> String {
    let extra: Vec<String> =
        user.extra.iter().map(|(key, values)| format!("{key}:[{}]", values.join(" "))).collect();
    format!("&{{{} {} [{}] map[{}]}}", user.name, user.uid, user.groups.join(" "), extra.join(" "))
}
