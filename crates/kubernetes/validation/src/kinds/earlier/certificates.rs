//! Certificate signing requests and trust bundles.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{Kind, fixed};
use kube_model::{
    names,
    names::Format,
    object::{at, list, name, remove, set, text},
    status::Cause,
    user::User,
};

pub(super) const SIGNING_REQUESTS: Kind = Kind { sign, guard, ..Kind::PLAIN };
pub(super) const TRUST_BUNDLES: Kind = Kind { check: check_bundle, ..Kind::PLAIN };

/// Signers rely on the name of the requester, so a client cannot set it.
fn sign(request: &mut Value, user: &User) {
    set(request, "spec.username", user.name.as_str());
    set(request, "spec.groups", json!(user.groups));
    for (path, value, is_there) in [
        ("spec.uid", json!(user.uid), !user.uid.is_empty()),
        ("spec.extra", json!(user.extra), !user.extra.is_empty()),
    ] {
        match is_there {
            true => set(request, path, value),
            false => drop(remove(request, path)),
        }
    }
}

/// A decision about a request is final, and so is its certificate.
fn guard(request: &Value, old: &Value, _: &str, causes: &mut Vec<Cause>) {
    const PATH: &str = "status.conditions";
    if !text(old, "status.certificate").is_empty()
        && at(old, "status.certificate") != at(request, "status.certificate")
    {
        causes.push(Cause::forbidden(
            "status.certificate",
            "updates may not modify existing certificate content",
        ));
    }
    if list(request, PATH) == list(old, PATH) {
        return;
    }
    let [now, before] = [request, old]
        .map(|own| list(own, PATH).iter().map(|one| text(one, "type")).collect::<BTreeSet<_>>());
    let decisions = ["Approved", "Denied", "Failed"];
    for kind in decisions.into_iter().filter(|kind| before.contains(kind) && !now.contains(kind)) {
        causes.push(Cause::forbidden(PATH, &format!("updates may not remove a condition of type {kind:?}")));
    }
    if now.contains("Approved") && now.contains("Denied") {
        causes.push(Cause::invalid(
            PATH,
            &"Denied".into(),
            "Approved and Denied conditions are mutually exclusive",
        ));
    }
    for (index, condition) in list(request, PATH).iter().enumerate() {
        if decisions.contains(&text(condition, "type")) && condition["status"] != "True" {
            causes.push(Cause::unsupported(
                format!("{PATH}[{index}].status"),
                &condition["status"],
                &["True"],
            ));
        }
    }
}

/// The name of a bundle begins with that of its signer, so that no other signer can take it.
fn check_bundle(bundle: &Value, old: Option<&Value>, causes: &mut Vec<Cause>) {
    fixed(bundle, old, "spec.signerName", causes);
    let signer = text(bundle, "spec.signerName");
    let prefix = if signer.is_empty() { String::new() } else { format!("{}:", signer.replace('/', ":")) };
    let problem = match name(bundle).strip_prefix(&prefix) {
        Some(rest) => names::problem(Format::DnsSubdomain, rest),
        None => {
            Some(format!("ClusterTrustBundle for signerName {signer} must be named with prefix {prefix}"))
        }
    };
    causes.extend(problem.map(|why| Cause::invalid("metadata.name", &name(bundle).into(), &why)));
}
