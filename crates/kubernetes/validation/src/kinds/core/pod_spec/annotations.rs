//! Annotations of pods that Kubernetes reads. Most are older than the fields that replace them.

use std::collections::BTreeSet;

use golang::quote;
use kube_json::Value;
use kube_model::api::core_v1::{AppArmorProfile, PodSpec};

use super::{all_containers, is_windows};
use crate::{kinds::core::tolerations, prelude::*};

/// The prefix of the annotations that set the AppArmor profiles of containers.
pub(crate) const APP_ARMOR: &str = "container.apparmor.security.beta.kubernetes.io/";
/// The annotation of a mirror pod, which represents a static pod that a kubelet runs on its own.
pub(crate) const MIRROR: &str = "kubernetes.io/config.mirror";
pub(super) const POD_SECCOMP: &str = "seccomp.security.alpha.kubernetes.io/pod";
pub(super) const CONTAINER_SECCOMP: &str = "container.seccomp.security.alpha.kubernetes.io/";
const DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";
const TOLERATIONS: &str = "scheduler.alpha.kubernetes.io/tolerations";

pub(crate) type Annotations<'a> = Map<'a, Text<'a>>;

/// The type of the profile that an annotation names, and for `Localhost` the profile's name on the node.
pub(crate) fn profile(annotation: &str) -> Option<(&'static str, Option<&str>)> {
    match annotation {
        "unconfined" => Some(("Unconfined", None)),
        "runtime/default" => Some(("RuntimeDefault", None)),
        _ => annotation.strip_prefix("localhost/").map(|name| ("Localhost", Some(name))),
    }
}

/// Whether a field has the profile that an annotation names.
pub(crate) fn is_same_profile(annotation: &str, field: AppArmorProfile<'_>) -> bool {
    profile(annotation) == Some((field.r#type().get(), field.localhost_profile().opt()))
}

pub(crate) fn validate(annotations: Annotations<'_>, spec: PodSpec<'_>, e: &mut Errors) {
    if annotations.is_empty() {
        return;
    }
    if let Some(mirror) = annotations.get(MIRROR).given() {
        e.check(mirror)
            .that(spec.node_name().is_set(), "must set spec.nodeName if mirror pod annotation is set");
    }
    tolerations_as_json(annotations, e);
    if let Some(cost) = annotations.get(DELETION_COST).given() {
        let is_plain = cost == "0" || !cost.get().starts_with(['+', '0']);
        e.check(cost).that(is_plain && cost.get().parse::<i32>().is_ok(), "must be a 32bit integer");
    }
    let of_pod = annotations.iter().filter(|(key, _)| *key == POD_SECCOMP);
    for (key, value) in of_pod.chain(annotations.iter().filter(|(key, _)| key.starts_with(CONTAINER_SECCOMP)))
    {
        let at = annotations.field_path().child(key);
        match profile(value.get()) {
            Some((_, Some(file))) => e.descending_path(Text::of(&file.into()).at(&at)),
            None if value != "docker/default" => {
                e.invalid_value(at, value, "must be a valid seccomp profile");
            }
            _ => {}
        }
    }
    let names: BTreeSet<&str> = all_containers(spec).map(|container| container.name().get()).collect();
    for (key, value) in annotations {
        let Some(container) = key.strip_prefix(APP_ARMOR) else { continue };
        if !names.contains(container) {
            e.invalid_value(value, container, "container not found");
        }
        if !value.is_empty() && profile(value.get()).is_none() {
            e.invalid(value, format!("invalid AppArmor profile name: {}", quote(value.get())));
        }
    }
}

fn tolerations_as_json(annotations: Annotations<'_>, e: &mut Errors) {
    let text = annotations.get(TOLERATIONS).get();
    if text.is_empty() {
        return;
    }
    match serde_json::from_str::<Option<Vec<kube_json::Map>>>(text) {
        Ok(list) => {
            let list = list.unwrap_or_default().into_iter().map(Value::Object).collect();
            tolerations::validate(List::of(&list).at(&annotations.field_path().child(TOLERATIONS)), e);
        }
        Err(error) => {
            let why = match text.trim_start().chars().next() {
                Some(first) if !r#"[{"-0123456789tfn"#.contains(first) => {
                    format!(
                        "invalid character {} looking for beginning of value",
                        kube_json::go::quoted_char(first)
                    )
                }
                _ => error.to_string(),
            };
            e.invalid_value(annotations, TOLERATIONS, why);
        }
    }
}

/// Where an annotation and a field both name a profile, they must agree.
pub(crate) fn agree_with_fields(annotations: Annotations<'_>, spec: PodSpec<'_>, e: &mut Errors) {
    if annotations.is_empty() {
        return;
    }
    let seccomp = |key: &str| {
        annotations.get(key).opt().map(|value| value.replace("docker/default", "runtime/default"))
    };
    let pod = spec.security_context();
    agree("seccomp", seccomp(POD_SECCOMP).as_deref(), pod.seccomp_profile().cast(), e);
    for container in all_containers(spec) {
        let annotation = seccomp(&format!("{CONTAINER_SECCOMP}{}", container.name()));
        agree("seccomp", annotation.as_deref(), container.security_context().seccomp_profile().cast(), e);
    }
    for container in all_containers(spec).filter(|_| !is_windows(spec)) {
        let own = container.security_context().app_armor_profile();
        let path = own.field_path();
        let field = own.given().unwrap_or_else(|| pod.app_armor_profile().at(&path));
        agree("apparmor", annotations.get(&format!("{APP_ARMOR}{}", container.name())).opt(), field, e);
    }
}

fn agree(what: &str, annotation: Option<&str>, field: AppArmorProfile<'_>, e: &mut Errors) {
    let Some(annotation) = annotation else { return };
    if !field.r#type().is_any(&["Localhost", "RuntimeDefault", "Unconfined"]) {
        return;
    }
    match profile(annotation).filter(|(kind, _)| field.r#type() == *kind) {
        None => e.forbidden(field.r#type(), format!("{what} type in annotation and field must match")),
        Some((_, Some(name))) if field.localhost_profile().opt() != Some(name) => {
            e.forbidden(
                field.localhost_profile(),
                format!("{what} profile in annotation and field must match"),
            );
        }
        Some(_) => {}
    }
}

/// Admission looks at some annotations only when a pod is created, so no update may change them.
pub(crate) fn unchanged(annotations: Annotations<'_>, old: Annotations<'_>, e: &mut Errors) {
    let keys: BTreeSet<&str> = annotations.keys().chain(old.keys()).collect();
    for key in keys.into_iter().filter(|key| annotations.get(key).opt() != old.get(key).opt()) {
        let what = match key {
            MIRROR => "mirror pod annotation",
            _ if key.starts_with(APP_ARMOR) => "AppArmor annotations",
            _ => continue,
        };
        let verb = if old.contains(key) { "remove or update" } else { "add" };
        e.forbidden(annotations.field_path().key(key), format!("may not {verb} {what}"));
    }
}
