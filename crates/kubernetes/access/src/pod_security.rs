//! The Pod Security Standards: what each level forbids in each version, with the messages of Kubernetes.

mod baseline;
mod findings;
mod restricted;
mod version;

use std::fmt;

use kube_model::api::core_v1::PodTemplateSpec;

use findings::{Pod, Violation};
pub(crate) use version::Version;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    Privileged,
    Baseline,
    Restricted,
}

impl Level {
    pub(crate) fn parse(text: &str) -> Option<Level> {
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Standard {
    pub(crate) level: Level,
    pub(crate) version: Version,
}

impl Default for Standard {
    fn default() -> Standard {
        Standard { level: Level::Privileged, version: Version::Latest }
    }
}

impl fmt::Display for Standard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.version {
            Version::Minor(minor) => write!(f, "{}:v1.{minor}", self.level.name()),
            Version::Latest => write!(f, "{}:latest", self.level.name()),
        }
    }
}

impl Standard {
    /// Describes all violations by a pod or a pod template; `None` if there are none.
    pub(crate) fn objection(self, pod: PodTemplateSpec<'_>) -> Option<String> {
        let all: Vec<String> =
            self.violations(pod).iter().map(|one| format!("{} ({})", one.title, one.detail)).collect();
        (!all.is_empty()).then(|| format!("PodSecurity \"{self}\": {}", all.join(", ")))
    }

    pub(crate) fn violations(self, pod: PodTemplateSpec<'_>) -> Vec<Violation> {
        if self.level == Level::Privileged {
            return Vec::new();
        }
        let pod = Pod { annotations: pod.metadata().annotations(), spec: pod.spec(), version: self.version };
        let in_user_namespace = pod.since(35) && pod.spec.host_users().opt() == Some(false);
        let on_windows = pod.since(25) && pod.spec.os().name() == "windows";
        let restricted = self.level == Level::Restricted;
        // Where `restricted` has a stricter control for the same fields, it replaces the `baseline` control.
        let [strict_capabilities, strict_proc, strict_seccomp] =
            [22, 35, 19].map(|minor| restricted && pod.since(minor));
        // In the order in which the message lists them.
        let controls: [(bool, Control); 20] = [
            (true, baseline::app_armor),
            (!strict_capabilities, baseline::default_capabilities),
            (true, baseline::host_namespaces),
            (!restricted, baseline::host_paths),
            (true, baseline::host_ports),
            (pod.since(34), baseline::handler_hosts),
            (true, baseline::privileged),
            (!strict_proc && !in_user_namespace, baseline::proc_mounts),
            (true, baseline::se_linux),
            (!pod.since(19), baseline::seccomp_annotations),
            (pod.since(19) && !strict_seccomp, baseline::no_unconfined_seccomp),
            (true, baseline::sysctls),
            (true, baseline::host_processes),
            (restricted && pod.since(8) && !on_windows, restricted::escalation),
            (strict_capabilities && !on_windows, restricted::no_capabilities),
            (strict_proc, baseline::proc_mounts),
            (restricted, restricted::volume_types),
            (restricted && !in_user_namespace, restricted::non_root),
            (restricted && pod.since(23) && !in_user_namespace, restricted::root_user),
            (strict_seccomp && !on_windows, restricted::required_seccomp),
        ];
        controls
            .into_iter()
            .filter(|(applies, _)| *applies)
            .filter_map(|(_, control)| control(&pod))
            .collect()
    }
}

type Control = fn(&Pod<'_>) -> Option<Violation>;

#[cfg(test)]
mod tests;
