//! The controls that the level `restricted` adds.

use std::collections::BTreeSet;

use super::{
    baseline::{added_capabilities, no_unconfined_seccomp},
    findings::{Pod, Violation, joined, named, uses},
};

/// The allowed types of volumes.
const VOLUMES: [&str; 9] = [
    "configMap",
    "csi",
    "downwardAPI",
    "emptyDir",
    "ephemeral",
    "persistentVolumeClaim",
    "projected",
    "secret",
    "image",
];

pub(super) fn no_capabilities(pod: &Pod<'_>) -> Option<Violation> {
    let keeping = pod.containers_where(&|own| !own.capabilities().drop().contains("ALL"));
    let keeping = keeping.sentence("must set securityContext.capabilities.drop=[\"ALL\"]");
    let detail = joined([keeping, added_capabilities(pod, &["NET_BIND_SERVICE"])], "; ")?;
    Some(Violation { title: "unrestricted capabilities", detail })
}

pub(super) fn volume_types(pod: &Pod<'_>) -> Option<Violation> {
    let mut names = Vec::new();
    let mut types = BTreeSet::new();
    for volume in pod.spec.volumes() {
        let sources = volume.as_volume_source().members().map(|source| source.field_name());
        let forbidden: Vec<&str> = sources.filter(|source| !VOLUMES.contains(source)).collect();
        if !forbidden.is_empty() {
            names.push(volume.name());
            types.extend(forbidden);
        }
    }
    let detail = format!(
        "{} {} {}",
        named("volume", &names),
        uses(names.len()),
        named("restricted volume type", types)
    );
    (!names.is_empty()).then_some(Violation { title: "restricted volume types", detail })
}

pub(super) fn required_seccomp(pod: &Pod<'_>) -> Option<Violation> {
    no_unconfined_seccomp(pod).or_else(|| {
        let lacking = pod.lacking(|own| own.seccomp_profile().is_set());
        let lacking = lacking.sentence(
            "must set securityContext.seccompProfile.type to \"RuntimeDefault\" or \"Localhost\"",
        )?;
        Some(Violation { title: "seccompProfile", detail: format!("pod or {lacking}") })
    })
}

pub(super) fn escalation(pod: &Pod<'_>) -> Option<Violation> {
    let offenders = pod.containers_where(&|own| own.allow_privilege_escalation().opt() != Some(false));
    offenders.violation(
        "allowPrivilegeEscalation != false",
        "must set securityContext.allowPrivilegeEscalation=false",
    )
}

pub(super) fn non_root(pod: &Pod<'_>) -> Option<Violation> {
    let explicit = pod.contexts_where(&|own| own.run_as_non_root().opt() == Some(false));
    let implicit = || {
        let lacking = pod.lacking(|own| own.run_as_non_root().is_set());
        Some(format!("pod or {}", lacking.sentence("must set securityContext.runAsNonRoot=true")?))
    };
    let detail = explicit.sentence("must not set securityContext.runAsNonRoot=false").or_else(implicit)?;
    Some(Violation { title: "runAsNonRoot != true", detail })
}

pub(super) fn root_user(pod: &Pod<'_>) -> Option<Violation> {
    pod.contexts_where(&|own| own.run_as_user().opt() == Some(0))
        .violation("runAsUser=0", "must not set runAsUser=0")
}
