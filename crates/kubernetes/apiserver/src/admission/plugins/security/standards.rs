//! The Pod Security Standards: what each level forbids in each version, with the messages of Kubernetes.

use std::{collections::BTreeSet, fmt};

use serde_json::Value;

use crate::{
    kinds::{APP_ARMOR, all_containers, volume_sources},
    object::{at, list, text},
};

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
/// Allowed sysctls and types of SELinux, each with the minor version that first allows it.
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
/// Types of volumes at the level `restricted`.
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
/// The types of AppArmor and seccomp profiles that confine a container.
const PROFILES: [&str; 2] = ["RuntimeDefault", "Localhost"];
/// The parts of a container that can name a host for the kubelet to call.
const HANDLERS: [&str; 5] =
    ["livenessProbe", "readinessProbe", "startupProbe", "lifecycle.postStart", "lifecycle.preStop"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Level {
    Privileged,
    Baseline,
    Restricted,
}

impl Level {
    pub(super) fn parse(text: &str) -> Option<Level> {
        [Level::Privileged, Level::Baseline, Level::Restricted].into_iter().find(|level| level.name() == text)
    }

    fn name(self) -> &'static str {
        match self {
            Level::Privileged => "privileged",
            Level::Baseline => "baseline",
            Level::Restricted => "restricted",
        }
    }
}

/// A version of Kubernetes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Version {
    Minor(u32),
    Latest,
}

impl Version {
    /// Parses `latest` or a version such as `v1.30`.
    pub(super) fn parse(text: &str) -> Option<Version> {
        let Some(digits) = text.strip_prefix("v1.") else {
            return (text == "latest").then_some(Version::Latest);
        };
        digits.parse::<u32>().ok().filter(|minor| minor.to_string() == digits).map(Version::Minor)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Standard {
    pub(super) level: Level,
    pub(super) version: Version,
}

impl fmt::Display for Standard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.version {
            Version::Minor(minor) => write!(f, "{}:v1.{minor}", self.level.name()),
            Version::Latest => write!(f, "{}:latest", self.level.name()),
        }
    }
}

pub(super) struct Violation {
    pub(super) title: &'static str,
    detail: String,
}

impl Standard {
    /// Describes all violations by a pod or a pod template; `None` without any.
    pub(super) fn objection(self, pod: &Value) -> Option<String> {
        let all: Vec<String> =
            self.violations(pod).iter().map(|one| format!("{} ({})", one.title, one.detail)).collect();
        (!all.is_empty()).then(|| format!("PodSecurity \"{self}\": {}", all.join(", ")))
    }

    pub(super) fn violations(self, pod: &Value) -> Vec<Violation> {
        let pod =
            Pod { annotations: &pod["metadata"]["annotations"], spec: &pod["spec"], version: self.version };
        let in_user_namespace = pod.since(35) && pod.spec["hostUsers"] == false;
        let on_windows = pod.since(25) && text(pod.spec, "os.name") == "windows";
        let (baseline, restricted) = (self.level >= Level::Baseline, self.level == Level::Restricted);
        // Where `restricted` has a stricter control of the same fields, it replaces that of `baseline`.
        let [strict_capabilities, strict_proc, strict_seccomp] =
            [22, 35, 19].map(|minor| restricted && pod.since(minor));
        // The order is that of the message.
        let controls: [(bool, Control); 20] = [
            (baseline, app_armor),
            (baseline && !strict_capabilities, default_capabilities),
            (baseline, host_namespaces),
            (baseline && !restricted, host_paths),
            (baseline, host_ports),
            (baseline && pod.since(34), handler_hosts),
            (baseline, privileged),
            (baseline && !strict_proc && !in_user_namespace, proc_mounts),
            (baseline, se_linux),
            (baseline && !pod.since(19), seccomp_annotations),
            (baseline && pod.since(19) && !strict_seccomp, no_unconfined_seccomp),
            (baseline, sysctls),
            (baseline, host_processes),
            (restricted && pod.since(8) && !on_windows, escalation),
            (strict_capabilities && !on_windows, no_capabilities),
            (strict_proc, proc_mounts),
            (restricted, volume_types),
            (restricted && !in_user_namespace, non_root),
            (restricted && pod.since(23) && !in_user_namespace, root_user),
            (strict_seccomp && !on_windows, required_seccomp),
        ];
        controls
            .into_iter()
            .filter(|(applies, _)| *applies)
            .filter_map(|(_, control)| control(&pod))
            .collect()
    }
}

type Control = fn(&Pod<'_>) -> Option<Violation>;

struct Pod<'p> {
    annotations: &'p Value,
    spec: &'p Value,
    version: Version,
}

/// The parts of a pod that have a forbidden setting, and the forbidden values.
#[derive(Default)]
struct Offenders<'p> {
    pod: bool,
    containers: Vec<&'p str>,
    values: BTreeSet<String>,
}

impl<'p> Pod<'p> {
    fn since(&self, minor: u32) -> bool {
        self.version >= Version::Minor(minor)
    }

    fn allows(&self, allowed: &[(&str, u32)], value: &str) -> bool {
        allowed.iter().any(|(known, minor)| *known == value && self.since(*minor))
    }

    /// The containers for which `forbidden` returns values.
    fn containers(&self, forbidden: impl Fn(&Value) -> Vec<String>) -> Offenders<'p> {
        let mut offenders = Offenders::default();
        for container in all_containers(self.spec) {
            let values = forbidden(container);
            if !values.is_empty() {
                offenders.containers.push(text(container, "name"));
                offenders.values.extend(values);
            }
        }
        offenders
    }

    fn containers_where(&self, is_forbidden: impl Fn(&Value) -> bool) -> Offenders<'p> {
        self.containers(|container| if is_forbidden(container) { vec![String::new()] } else { Vec::new() })
    }

    /// The pod and the containers that have a forbidden value in a field of their security context.
    fn contexts(&self, field: &str, is_forbidden: impl Fn(&Value) -> bool) -> Offenders<'p> {
        let path = format!("securityContext.{field}");
        let forbidden = |holder: &Value| {
            let value = at(holder, &path).filter(|value| is_forbidden(value));
            Vec::from_iter(value.map(|value| value.as_str().unwrap_or_default().to_owned()))
        };
        let (mut offenders, own) = (self.containers(forbidden), forbidden(self.spec));
        offenders.pod = !own.is_empty();
        offenders.values.extend(own);
        offenders
    }

    /// The containers that get no value for a field of the security context, neither their own nor that of the pod.
    fn lacking(&self, field: &str) -> Offenders<'p> {
        let path = format!("securityContext.{field}");
        self.containers_where(|container| at(container, &path).or_else(|| at(self.spec, &path)).is_none())
    }

    /// The annotations that `is_forbidden` finds by their key and value, as `key="value"`.
    fn annotations(&self, is_forbidden: impl Fn(&str, &str) -> bool) -> Vec<String> {
        let all = self.annotations.as_object().into_iter().flatten();
        let all = all.map(|(key, value)| (key, value.as_str().unwrap_or_default()));
        all.filter(|(key, value)| is_forbidden(key, value))
            .map(|(key, value)| format!("{key}={value:?}"))
            .collect()
    }
}

impl Offenders<'_> {
    /// Such as `pod and containers "a", "b"`; `None` without any.
    fn subject(&self) -> Option<String> {
        let containers = (!self.containers.is_empty()).then(|| named("container", &self.containers));
        joined([self.pod.then(|| "pod".to_owned()), containers], " and ")
    }

    fn sentence(&self, predicate: &str) -> Option<String> {
        Some(format!("{} {predicate}", self.subject()?))
    }

    fn violation(&self, title: &'static str, predicate: &str) -> Option<Violation> {
        Some(Violation { title, detail: self.sentence(predicate)? })
    }
}

/// The parts that exist; `None` without any.
fn joined<const N: usize>(parts: [Option<String>; N], separator: &str) -> Option<String> {
    Some(parts.into_iter().flatten().collect::<Vec<_>>().join(separator)).filter(|text| !text.is_empty())
}

fn quoted<T: fmt::Display>(texts: impl IntoIterator<Item = T>) -> String {
    texts.into_iter().map(|text| format!("\"{text}\"")).collect::<Vec<_>>().join(", ")
}

fn noun(singular: &str, count: usize) -> String {
    format!("{singular}{}", if count == 1 { "" } else { "s" })
}

/// Such as `volumes "a", "b"`.
fn named<T: fmt::Display>(singular: &str, names: impl IntoIterator<Item = T>) -> String {
    let names = Vec::from_iter(names);
    format!("{} {}", noun(singular, names.len()), quoted(&names))
}

fn uses(subjects: usize) -> &'static str {
    if subjects == 1 { "uses" } else { "use" }
}

fn is_unconfined(profile_type: &Value) -> bool {
    !PROFILES.iter().any(|known| profile_type == known)
}

fn app_armor(pod: &Pod<'_>) -> Option<Violation> {
    let fields = pod.contexts("appArmorProfile.type", is_unconfined);
    let annotations = pod.annotations(|key, value| {
        key.starts_with(APP_ARMOR)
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
fn added_capabilities(pod: &Pod<'_>, allowed: &[&str]) -> Option<String> {
    let offenders = pod.containers(|container| {
        let added = list(container, "securityContext.capabilities.add").iter().filter_map(Value::as_str);
        added.filter(|name| !allowed.contains(name)).map(str::to_owned).collect()
    });
    offenders.sentence(&format!(
        "must not include {} in securityContext.capabilities.add",
        quoted(&offenders.values)
    ))
}

fn default_capabilities(pod: &Pod<'_>) -> Option<Violation> {
    Some(Violation { title: "non-default capabilities", detail: added_capabilities(pod, &CAPABILITIES)? })
}

fn no_capabilities(pod: &Pod<'_>) -> Option<Violation> {
    let keeping = pod.containers_where(|own| {
        !list(own, "securityContext.capabilities.drop").iter().any(|name| name == "ALL")
    });
    let keeping = keeping.sentence("must set securityContext.capabilities.drop=[\"ALL\"]");
    let detail = joined([keeping, added_capabilities(pod, &["NET_BIND_SERVICE"])], "; ")?;
    Some(Violation { title: "unrestricted capabilities", detail })
}

fn host_namespaces(pod: &Pod<'_>) -> Option<Violation> {
    let shared = ["hostNetwork", "hostPID", "hostIPC"]
        .map(|name| (pod.spec[name] == true).then(|| format!("{name}=true")));
    Some(Violation { title: "host namespaces", detail: joined(shared, ", ")? })
}

fn host_paths(pod: &Pod<'_>) -> Option<Violation> {
    let volumes = list(pod.spec, "volumes").iter().filter(|volume| at(volume, "hostPath").is_some());
    let names: Vec<&str> = volumes.map(|volume| text(volume, "name")).collect();
    (!names.is_empty()).then(|| Violation { title: "hostPath volumes", detail: named("volume", names) })
}

fn volume_types(pod: &Pod<'_>) -> Option<Violation> {
    let (mut names, mut types) = (Vec::new(), BTreeSet::new());
    for volume in list(pod.spec, "volumes") {
        let forbidden: Vec<&str> =
            volume_sources(volume).filter(|source| !VOLUMES.contains(source)).collect();
        if !forbidden.is_empty() {
            names.push(text(volume, "name"));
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

fn host_ports(pod: &Pod<'_>) -> Option<Violation> {
    let offenders = pod.containers(|container| {
        let ports = list(container, "ports").iter().filter_map(|port| port["hostPort"].as_i64());
        ports.filter(|port| *port != 0).map(|port| port.to_string()).collect()
    });
    let (verb, ports) = (uses(offenders.containers.len()), Vec::from_iter(offenders.values.iter().cloned()));
    offenders.violation("hostPort", &format!("{verb} {} {}", noun("hostPort", ports.len()), ports.join(", ")))
}

fn handler_hosts(pod: &Pod<'_>) -> Option<Violation> {
    const TITLE: &str = "probe or lifecycle host";
    let mut offenders = pod.containers(|container| {
        let handlers = HANDLERS.iter().filter_map(|path| at(container, path));
        let hosts =
            handlers.flat_map(|handler| [text(handler, "httpGet.host"), text(handler, "tcpSocket.host")]);
        hosts.filter(|host| !host.is_empty()).map(str::to_owned).collect()
    });
    offenders.containers.sort_unstable();
    offenders.violation(
        TITLE,
        &format!("{} {}", uses(offenders.containers.len()), named(TITLE, &offenders.values)),
    )
}

fn privileged(pod: &Pod<'_>) -> Option<Violation> {
    pod.contexts("privileged", |value| *value == true)
        .violation("privileged", "must not set securityContext.privileged=true")
}

fn proc_mounts(pod: &Pod<'_>) -> Option<Violation> {
    let offenders = pod.contexts("procMount", |value| *value != "Default");
    offenders.violation(
        "procMount",
        &format!("must not set securityContext.procMount to {}", quoted(&offenders.values)),
    )
}

fn se_linux(pod: &Pod<'_>) -> Option<Violation> {
    let is_forbidden = |field: &str, value: &str| {
        if field == "type" { !pod.allows(&SE_LINUX, value) } else { !value.is_empty() }
    };
    let fields = ["type", "user", "role"];
    let reasons = fields.map(|field| {
        let path = format!("seLinuxOptions.{field}");
        let values =
            pod.contexts(&path, |value| is_forbidden(field, value.as_str().unwrap_or_default())).values;
        (!values.is_empty())
            .then(|| if field == "type" { named(field, values) } else { format!("{field} may not be set") })
    });
    let predicate = format!("set forbidden securityContext.seLinuxOptions: {}", joined(reasons, "; ")?);
    let offenders = pod.contexts("seLinuxOptions", |options| {
        fields.iter().any(|field| is_forbidden(field, text(options, field)))
    });
    offenders.violation("seLinuxOptions", &predicate)
}

fn seccomp_annotations(pod: &Pod<'_>) -> Option<Violation> {
    let containers: BTreeSet<&str> =
        all_containers(pod.spec).map(|container| text(container, "name")).collect();
    let forbidden = pod.annotations(|key, value| {
        let container = key.strip_prefix("container.seccomp.security.alpha.kubernetes.io/");
        let applies = key == "seccomp.security.alpha.kubernetes.io/pod"
            || container.is_some_and(|name| containers.contains(name));
        applies && !matches!(value, "runtime/default" | "docker/default") && !value.starts_with("localhost/")
    });
    let detail = format!("forbidden {} {}", noun("annotation", forbidden.len()), forbidden.join(", "));
    (!forbidden.is_empty()).then_some(Violation { title: "seccompProfile", detail })
}

fn no_unconfined_seccomp(pod: &Pod<'_>) -> Option<Violation> {
    let offenders = pod.contexts("seccompProfile.type", is_unconfined);
    offenders.violation(
        "seccompProfile",
        &format!("must not set securityContext.seccompProfile.type to {}", quoted(&offenders.values)),
    )
}

fn required_seccomp(pod: &Pod<'_>) -> Option<Violation> {
    no_unconfined_seccomp(pod).or_else(|| {
        let lacking = pod.lacking("seccompProfile").sentence(
            "must set securityContext.seccompProfile.type to \"RuntimeDefault\" or \"Localhost\"",
        )?;
        Some(Violation { title: "seccompProfile", detail: format!("pod or {lacking}") })
    })
}

fn sysctls(pod: &Pod<'_>) -> Option<Violation> {
    let names = list(pod.spec, "securityContext.sysctls").iter().map(|sysctl| text(sysctl, "name"));
    let forbidden: Vec<&str> = names.filter(|name| !pod.allows(&SYSCTLS, name)).collect();
    (!forbidden.is_empty()).then(|| Violation { title: "forbidden sysctls", detail: forbidden.join(", ") })
}

fn host_processes(pod: &Pod<'_>) -> Option<Violation> {
    let offenders = pod.contexts("windowsOptions.hostProcess", |value| *value == true);
    offenders.violation("hostProcess", "must not set securityContext.windowsOptions.hostProcess=true")
}

fn escalation(pod: &Pod<'_>) -> Option<Violation> {
    let offenders =
        pod.containers_where(|container| container["securityContext"]["allowPrivilegeEscalation"] != false);
    offenders.violation(
        "allowPrivilegeEscalation != false",
        "must set securityContext.allowPrivilegeEscalation=false",
    )
}

fn non_root(pod: &Pod<'_>) -> Option<Violation> {
    let explicit = pod
        .contexts("runAsNonRoot", |value| *value != true)
        .sentence("must not set securityContext.runAsNonRoot=false");
    let implicit = || {
        Some(format!(
            "pod or {}",
            pod.lacking("runAsNonRoot").sentence("must set securityContext.runAsNonRoot=true")?
        ))
    };
    Some(Violation { title: "runAsNonRoot != true", detail: explicit.or_else(implicit)? })
}

fn root_user(pod: &Pod<'_>) -> Option<Violation> {
    pod.contexts("runAsUser", |user| *user == 0).violation("runAsUser=0", "must not set runAsUser=0")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::patches::merge_patch;

    fn standard(text: &str) -> Standard {
        let (level, version) = text.split_once(':').unwrap();
        Standard { level: Level::parse(level).unwrap(), version: Version::parse(version).unwrap() }
    }

    #[test]
    fn each_level_is_stricter_than_the_one_before() {
        let plain = json!({"spec": {"containers": [{"name": "c"}]}});
        assert_eq!(standard("baseline:latest").objection(&plain), None);
        assert_eq!(
            standard("restricted:latest").objection(&plain).unwrap(),
            "PodSecurity \"restricted:latest\": \
             allowPrivilegeEscalation != false (container \"c\" must set securityContext.allowPrivilegeEscalation=false), \
             unrestricted capabilities (container \"c\" must set securityContext.capabilities.drop=[\"ALL\"]), \
             runAsNonRoot != true (pod or container \"c\" must set securityContext.runAsNonRoot=true), \
             seccompProfile (pod or container \"c\" must set securityContext.seccompProfile.type to \"RuntimeDefault\" or \"Localhost\")"
        );
        let bad = json!({"spec": {"hostNetwork": true, "containers": [{"name": "c", "ports": [{"hostPort": 1}, {"hostPort": 2}]}]}});
        assert_eq!(standard("privileged:latest").objection(&bad), None);
        assert_eq!(
            standard("baseline:v1.5").objection(&bad).unwrap(),
            "PodSecurity \"baseline:v1.5\": host namespaces (hostNetwork=true), hostPort (container \"c\" uses hostPorts 1, 2)"
        );
        assert!(
            ["1.30", "v1.030", "v1.+3", "v2.0", ""].into_iter().all(|text| Version::parse(text).is_none())
        );
    }

    #[test]
    fn each_control_has_its_levels_and_versions() {
        let spec = |spec: Value| json!({ "spec": spec });
        let context = |context: Value| spec(json!({ "securityContext": context }));
        let container = |change: Value| json!({ "container": change });
        let own = |context: Value| container(json!({ "securityContext": context }));
        let annotation = |key: &str| json!({"metadata": {"annotations": {key: "unconfined"}}});
        let with = |mut change: Value, more: Value| {
            merge_patch(&mut change, &more);
            change
        };
        let (users, windows) = (spec(json!({"hostUsers": false})), spec(json!({"os": {"name": "windows"}})));
        // A change of a restricted pod; a standard that refuses it, with the title; a standard that allows it.
        for (change, refusing, title, allowing) in [
            (
                annotation(&format!("{APP_ARMOR}c")),
                "baseline:v1.0",
                "forbidden AppArmor profile",
                "privileged:latest",
            ),
            (
                own(json!({"appArmorProfile": {"type": "Other"}})),
                "baseline:latest",
                "forbidden AppArmor profile",
                "privileged:latest",
            ),
            (
                annotation("seccomp.security.alpha.kubernetes.io/pod"),
                "baseline:v1.18",
                "seccompProfile",
                "baseline:v1.19",
            ),
            (
                own(json!({"seccompProfile": {"type": "Unconfined"}})),
                "baseline:v1.19",
                "seccompProfile",
                "baseline:v1.18",
            ),
            (
                context(json!({"seccompProfile": null})),
                "restricted:v1.19",
                "seccompProfile",
                "restricted:v1.18",
            ),
            (
                container(json!({"livenessProbe": {"httpGet": {"host": "h"}}})),
                "baseline:v1.34",
                "probe or lifecycle host",
                "baseline:v1.33",
            ),
            (
                container(json!({"lifecycle": {"preStop": {"tcpSocket": {"host": "h"}}}})),
                "baseline:latest",
                "probe or lifecycle host",
                "baseline:v1.33",
            ),
            (
                context(json!({"sysctls": [{"name": "net.ipv4.tcp_rmem"}]})),
                "baseline:v1.31",
                "forbidden sysctls",
                "baseline:v1.32",
            ),
            (
                context(json!({"seLinuxOptions": {"type": "container_engine_t"}})),
                "baseline:v1.30",
                "seLinuxOptions",
                "baseline:v1.31",
            ),
            (
                own(json!({"seLinuxOptions": {"role": "r"}})),
                "baseline:latest",
                "seLinuxOptions",
                "privileged:latest",
            ),
            (own(json!({"privileged": true})), "baseline:latest", "privileged", "privileged:latest"),
            (
                context(json!({"windowsOptions": {"hostProcess": true}})),
                "baseline:latest",
                "hostProcess",
                "privileged:latest",
            ),
            (
                own(json!({"capabilities": {"add": ["NET_ADMIN"]}})),
                "restricted:v1.21",
                "non-default capabilities",
                "privileged:latest",
            ),
            (
                own(json!({"capabilities": {"add": ["CHOWN"]}})),
                "restricted:v1.22",
                "unrestricted capabilities",
                "restricted:v1.21",
            ),
            (
                own(json!({"allowPrivilegeEscalation": null})),
                "restricted:v1.8",
                "allowPrivilegeEscalation != false",
                "restricted:v1.7",
            ),
            (
                with(own(json!({"capabilities": null})), windows),
                "restricted:v1.24",
                "unrestricted capabilities",
                "restricted:v1.25",
            ),
            (
                with(own(json!({"runAsNonRoot": true})), context(json!({"runAsNonRoot": false}))),
                "restricted:latest",
                "runAsNonRoot != true",
                "baseline:latest",
            ),
            (own(json!({"runAsUser": 0})), "restricted:v1.23", "runAsUser=0", "restricted:v1.22"),
            (
                with(own(json!({"runAsUser": 0})), users.clone()),
                "restricted:v1.34",
                "runAsUser=0",
                "restricted:v1.35",
            ),
            (
                with(own(json!({"procMount": "Unmasked"})), users.clone()),
                "baseline:v1.34",
                "procMount",
                "baseline:v1.35",
            ),
            (
                with(own(json!({"procMount": "Unmasked"})), users),
                "restricted:v1.35",
                "procMount",
                "baseline:v1.99",
            ),
            (
                spec(json!({"volumes": [{"name": "v", "hostPath": {}}]})),
                "baseline:latest",
                "hostPath volumes",
                "privileged:latest",
            ),
            (
                spec(json!({"volumes": [{"name": "v", "emptyDir": {}, "nfs": {}}]})),
                "restricted:latest",
                "restricted volume types",
                "baseline:latest",
            ),
        ] {
            let mut pod = json!({"spec": {"securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}}},
                "container": {"name": "c", "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}}}});
            merge_patch(&mut pod, &change);
            for kind in ["containers", "initContainers", "ephemeralContainers"] {
                let mut pod = pod.clone();
                pod["spec"][kind] = json!([pod["container"]]);
                let titles = |text: &str| {
                    standard(text).violations(&pod).iter().map(|one| one.title).collect::<Vec<_>>()
                };
                assert_eq!((titles(refusing), titles(allowing)), (vec![title], vec![]), "{change}");
            }
        }
    }
}
