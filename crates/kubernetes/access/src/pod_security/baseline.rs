//! The controls of the `baseline` level, which prevent known privilege escalations.

use std::collections::BTreeSet;

use kube_model::{
    api::core_v1::{Probe, SELinuxOptions},
    view::{Text, View},
};

use super::findings::{Pod, Violation, joined, named, noun, quoted, uses};
use crate::pods::containers;

/// Capabilities that containers may add at the level `baseline`.
const CAPABILITIES: [&str; 13] = [
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "MKNOD",
    "NET_BIND_SERVICE",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];
/// Allowed sysctls and SELinux types, each with the minor version that first allows it.
const SYSCTLS: [(&str, u32); 14] = [
    ("kernel.shm_rmid_forced", 0),
    ("net.ipv4.ip_local_port_range", 0),
    ("net.ipv4.ip_unprivileged_port_start", 0),
    ("net.ipv4.tcp_syncookies", 0),
    ("net.ipv4.ping_group_range", 0),
    ("net.ipv4.ip_local_reserved_ports", 27),
    ("net.ipv4.tcp_keepalive_time", 29),
    ("net.ipv4.tcp_fin_timeout", 29),
    ("net.ipv4.tcp_keepalive_intvl", 29),
    ("net.ipv4.tcp_keepalive_probes", 29),
    ("net.ipv4.tcp_rmem", 32),
    ("net.ipv4.tcp_wmem", 32),
    ("net.ipv4.tcp_slow_start_after_idle", 37),
    ("net.ipv4.tcp_notsent_lowat", 37),
];
const SE_LINUX: [(&str, u32); 5] = [
    ("", 0),
    ("container_t", 0),
    ("container_init_t", 0),
    ("container_kvm_t", 0),
    ("container_engine_t", 31),
];

/// The type of an AppArmor or seccomp profile, if it does not confine a container.
fn unconfined(profile_type: Text<'_>, is_set: bool) -> Option<&str> {
    (is_set && !profile_type.is_any(&["RuntimeDefault", "Localhost"])).then(|| profile_type.get())
}

pub(super) fn app_armor(pod: &Pod<'_>) -> Option<Violation> {
    let fields =
        pod.contexts(&|own| unconfined(own.app_armor_profile().r#type(), own.app_armor_profile().is_set()));
    let annotations = pod.annotations(&|key, value| {
        key.starts_with("container.apparmor.security.beta.kubernetes.io/")
            && !matches!(value, "" | "runtime/default")
            && !value.starts_with("localhost/")
    });
    let subject = joined(
        [fields.subject(), (!annotations.is_empty()).then(|| noun("annotation", annotations.len()))],
        " and ",
    )?;
    let values: Vec<String> = fields.values.into_iter().chain(annotations).collect();
    let title = if values.len() == 1 { "forbidden AppArmor profile" } else { "forbidden AppArmor profiles" };
    Some(Violation {
        title,
        detail: format!("{subject} must not set AppArmor profile type to {}", quoted(values)),
    })
}

/// Describes the containers that add capabilities other than `allowed`.
pub(super) fn added_capabilities(pod: &Pod<'_>, allowed: &[&str]) -> Option<String> {
    let offenders = pod.containers(&|container| {
        let added = container.security_context().capabilities().add().texts();
        added.filter(|name| !allowed.contains(name)).map(str::to_owned).collect()
    });
    offenders.sentence(&format!(
        "must not include {} in securityContext.capabilities.add",
        quoted(&offenders.values)
    ))
}

pub(super) fn default_capabilities(pod: &Pod<'_>) -> Option<Violation> {
    Some(Violation { title: "non-default capabilities", detail: added_capabilities(pod, &CAPABILITIES)? })
}

pub(super) fn host_namespaces(pod: &Pod<'_>) -> Option<Violation> {
    let shared = [pod.spec.host_network(), pod.spec.host_pid(), pod.spec.host_ipc()]
        .map(|own| own.get().then(|| format!("{}=true", own.field_name())));
    Some(Violation { title: "host namespaces", detail: joined(shared, ", ")? })
}

pub(super) fn host_paths(pod: &Pod<'_>) -> Option<Violation> {
    let names: Vec<_> = pod
        .spec
        .volumes()
        .iter()
        .filter(|volume| volume.host_path().is_set())
        .map(|volume| volume.name())
        .collect();
    (!names.is_empty()).then(|| Violation { title: "hostPath volumes", detail: named("volume", names) })
}

pub(super) fn host_ports(pod: &Pod<'_>) -> Option<Violation> {
    let offenders = pod.containers(&|own| {
        own.ports().iter().filter_map(|port| port.host_port().opt()).map(|port| port.to_string()).collect()
    });
    let verb = uses(offenders.containers.len());
    let ports = Vec::from_iter(offenders.values.iter().cloned());
    offenders.violation("hostPort", &format!("{verb} {} {}", noun("hostPort", ports.len()), ports.join(", ")))
}

/// The hosts that probes and hooks make the kubelet call.
pub(super) fn handler_hosts(pod: &Pod<'_>) -> Option<Violation> {
    const TITLE: &str = "probe or lifecycle host";
    let mut offenders = pod.containers(&|own| {
        let hooks = [own.lifecycle().post_start(), own.lifecycle().pre_stop()].map(View::cast::<Probe<'_>>);
        let handlers =
            [own.liveness_probe(), own.readiness_probe(), own.startup_probe()].into_iter().chain(hooks);
        let hosts =
            handlers.flat_map(|handler| [handler.http_get().host().opt(), handler.tcp_socket().host().opt()]);
        hosts.flatten().map(str::to_owned).collect()
    });
    offenders.containers.sort_unstable();
    offenders.violation(
        TITLE,
        &format!("{} {}", uses(offenders.containers.len()), named(TITLE, &offenders.values)),
    )
}

pub(super) fn privileged(pod: &Pod<'_>) -> Option<Violation> {
    pod.containers_where(&|own| own.privileged().get())
        .violation("privileged", "must not set securityContext.privileged=true")
}

pub(super) fn proc_mounts(pod: &Pod<'_>) -> Option<Violation> {
    let offenders = pod.containers(&|own| {
        Vec::from_iter(
            own.security_context().proc_mount().opt().filter(|own| *own != "Default").map(str::to_owned),
        )
    });
    offenders.violation(
        "procMount",
        &format!("must not set securityContext.procMount to {}", quoted(&offenders.values)),
    )
}

pub(super) fn se_linux<'p>(pod: &Pod<'p>) -> Option<Violation> {
    let kind = |own: SELinuxOptions<'p>| own.r#type().opt().filter(|kind| !pod.allows(&SE_LINUX, kind));
    let kinds = pod.contexts(&|own| kind(own.se_linux_options())).values;
    let user = pod
        .contexts(&|own| own.se_linux_options().user().opt())
        .subject()
        .map(|_| "user may not be set".to_owned());
    let role = pod
        .contexts(&|own| own.se_linux_options().role().opt())
        .subject()
        .map(|_| "role may not be set".to_owned());
    let reasons = joined([(!kinds.is_empty()).then(|| named("type", kinds)), user, role], "; ")?;
    let offenders = pod.contexts(&|own| {
        let options = own.se_linux_options();
        kind(options).or(options.user().opt()).or(options.role().opt())
    });
    offenders.violation("seLinuxOptions", &format!("set forbidden securityContext.seLinuxOptions: {reasons}"))
}

pub(super) fn seccomp_annotations(pod: &Pod<'_>) -> Option<Violation> {
    let names: BTreeSet<&str> = containers(pod.spec).map(|container| container.name().get()).collect();
    let forbidden = pod.annotations(&|key, value| {
        let container = key.strip_prefix("container.seccomp.security.alpha.kubernetes.io/");
        let applies = key == "seccomp.security.alpha.kubernetes.io/pod"
            || container.is_some_and(|name| names.contains(name));
        applies && !matches!(value, "runtime/default" | "docker/default") && !value.starts_with("localhost/")
    });
    let detail = format!("forbidden {} {}", noun("annotation", forbidden.len()), forbidden.join(", "));
    (!forbidden.is_empty()).then_some(Violation { title: "seccompProfile", detail })
}

pub(super) fn no_unconfined_seccomp(pod: &Pod<'_>) -> Option<Violation> {
    let offenders =
        pod.contexts(&|own| unconfined(own.seccomp_profile().r#type(), own.seccomp_profile().is_set()));
    offenders.violation(
        "seccompProfile",
        &format!("must not set securityContext.seccompProfile.type to {}", quoted(&offenders.values)),
    )
}

pub(super) fn sysctls(pod: &Pod<'_>) -> Option<Violation> {
    let names = pod.spec.security_context().sysctls().iter().map(|sysctl| sysctl.name().get());
    let forbidden: Vec<&str> = names.filter(|name| !pod.allows(&SYSCTLS, name)).collect();
    (!forbidden.is_empty()).then(|| Violation { title: "forbidden sysctls", detail: forbidden.join(", ") })
}

pub(super) fn host_processes(pod: &Pod<'_>) -> Option<Violation> {
    let offenders = pod.contexts_where(&|own| own.windows_options().host_process().get());
    offenders.violation("hostProcess", "must not set securityContext.windowsOptions.hostProcess=true")
}
