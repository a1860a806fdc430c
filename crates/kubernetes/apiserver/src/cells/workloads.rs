//! Cells of pods, jobs and other workloads.

use kube_json::{Value, json};
use kube_model::{
    api::autoscaling_v2::{HorizontalPodAutoscaler, MetricSpec, MetricStatus},
    view::{Int, Quantity, View},
};

use super::{Function, NONE, age, condition, duration, has_condition};
use kube_model::{
    clock::Moment,
    object::{at, is_deleting, list, number, text},
};

pub(super) fn function(name: &str) -> Option<Function> {
    Some(match name {
        "podReady" => |pod, _| Pod::read(pod).ready(),
        "podStatus" => |pod, _| Pod::read(pod).reason.into(),
        "podRestarts" => |pod, now| Pod::read(pod).restarts(now),
        "podGates" => |pod, _| {
            let gates = list(pod, "spec.readinessGates");
            let open = gates.iter().filter(|gate| has_condition(pod, text(gate, "conditionType"))).count();
            if gates.is_empty() { NONE.into() } else { format!("{open}/{}", gates.len()).into() }
        },
        "jobStatus" => |job, _| {
            let states = ["Complete", "Failed", "Suspended", "FailureTarget", "SuccessCriteriaMet"];
            let state = states.into_iter().find(|state| has_condition(job, state));
            let ended = matches!(state, Some("Complete" | "Failed"));
            if is_deleting(job) && !ended { "Terminating".into() } else { state.unwrap_or("Running").into() }
        },
        "jobCompletions" => |job, _| {
            let done = number(job, "status.succeeded").unwrap_or_default();
            let parallel = number(job, "spec.parallelism").unwrap_or_default();
            match number(job, "spec.completions") {
                Some(wanted) => format!("{done}/{wanted}"),
                None if parallel > 1 => format!("{done}/1 of {parallel}"),
                None => format!("{done}/1"),
            }
            .into()
        },
        "jobDuration" => |job, now| {
            let moment = |path| Moment::parse(text(job, path));
            let Some(begun) = moment("status.startTime") else { return "".into() };
            duration(moment("status.completionTime").unwrap_or(now).seconds - begun.seconds).into()
        },
        "cronSuspend" => |job, _| match at(job, "spec.suspend").and_then(Value::as_bool) {
            Some(true) => "True".into(),
            Some(false) => "False".into(),
            None => "<unset>".into(),
        },
        "controller" => |object, _| {
            let owners = list(object, "metadata.ownerReferences");
            let controller = owners.iter().find(|owner| owner["controller"] == json!(true));
            controller.map_or_else(
                || NONE.into(),
                |owner| {
                    let group =
                        text(owner, "apiVersion").split_once('/').map(|(group, _)| format!(".{group}"));
                    let kind = text(owner, "kind").to_ascii_lowercase();
                    format!("{kind}{}/{}", group.unwrap_or_default(), text(owner, "name")).into()
                },
            )
        },
        "scalerTargets" => |scaler, _| scaler_targets(scaler),
        _ => return None,
    })
}

/// The paths that a function reads. They are known only for pods, whose tables are the longest.
pub(super) fn paths(function: &str) -> Option<&'static [&'static str]> {
    matches!(function, "podReady" | "podStatus" | "podRestarts" | "podGates").then_some(&[
        "metadata.deletionTimestamp",
        "spec.containers.name",
        "spec.initContainers.name",
        "spec.initContainers.restartPolicy",
        "spec.readinessGates",
        "status",
    ])
}

/// A summary of a pod's containers.
#[derive(Default)]
struct Pod {
    reason: String,
    ready: usize,
    all: usize,
    restarts: i64,
    last_restart: Option<String>,
}

impl Pod {
    fn read(pod: &Value) -> Pod {
        let phase = text(pod, "status.phase");
        let own = text(pod, "status.reason");
        let mut state = Pod { reason: if own.is_empty() { phase } else { own }.to_owned(), ..Pod::default() };
        if condition(pod, "PodScheduled").is_some_and(|condition| condition["reason"] == "SchedulingGated") {
            state.reason = "SchedulingGated".to_owned();
        }
        let sidecars: Vec<&str> = list(pod, "spec.initContainers")
            .iter()
            .filter(|container| container["restartPolicy"] == "Always")
            .map(|container| text(container, "name"))
            .collect();
        state.all = list(pod, "spec.containers").len() + sidecars.len();
        let initializing = state.initialize(pod, &sidecars);
        if !initializing || has_condition(pod, "Initialized") {
            state.run(pod, &sidecars);
        }
        let ended = matches!(phase, "Succeeded" | "Failed");
        match is_deleting(pod) {
            true if own == "NodeLost" => state.reason = "Unknown".to_owned(),
            true if !ended => state.reason = "Terminating".to_owned(),
            _ => {}
        }
        state
    }

    fn count(&mut self, container: &Value) {
        self.restarts += number(container, "restartCount").unwrap_or_default();
        let ended = text(container, "lastState.terminated.finishedAt");
        if self.last_restart.as_deref().unwrap_or_default() < ended {
            self.last_restart = Some(ended.to_owned());
        }
    }

    /// Derives the pod's status from its init containers. Returns whether any of them has not finished successfully.
    fn initialize(&mut self, pod: &Value, sidecars: &[&str]) -> bool {
        let total = list(pod, "spec.initContainers").len();
        for (index, container) in list(pod, "status.initContainerStatuses").iter().enumerate() {
            self.count(container);
            let ended = at(container, "state.terminated");
            let is_started =
                sidecars.contains(&text(container, "name")) && container["started"] == json!(true);
            if ended.is_some_and(|ended| ended["exitCode"].as_i64().unwrap_or_default() == 0) {
                continue;
            }
            if is_started {
                self.ready += usize::from(container["ready"] == json!(true));
                continue;
            }
            let waits = text(container, "state.waiting.reason");
            self.reason = match ended {
                Some(ended) => format!("Init:{}", exit_reason(ended)),
                None if !waits.is_empty() && waits != "PodInitializing" => format!("Init:{waits}"),
                None => format!("Init:{index}/{total}"),
            };
            return true;
        }
        false
    }

    fn run(&mut self, pod: &Value, sidecars: &[&str]) {
        // Init containers that have finished no longer count. Sidecars still do.
        (self.restarts, self.last_restart) = (0, None);
        let statuses = list(pod, "status.initContainerStatuses").iter();
        statuses
            .filter(|status| sidecars.contains(&text(status, "name")))
            .for_each(|status| self.count(status));
        let mut running = false;
        let mut failure = None;
        for container in list(pod, "status.containerStatuses").iter().rev() {
            self.count(container);
            let waits = text(container, "state.waiting.reason");
            if !waits.is_empty() {
                self.reason = waits.to_owned();
            } else if let Some(ended) = at(container, "state.terminated") {
                self.reason = exit_reason(ended);
                if ended["exitCode"].as_i64().unwrap_or_default() != 0 {
                    failure = Some(self.reason.clone());
                }
            } else if container["ready"] == json!(true) && at(container, "state.running").is_some() {
                running = true;
                self.ready += 1;
            }
        }
        if self.reason == "Completed" {
            self.reason = match (running, failure) {
                (true, _) if has_condition(pod, "Ready") => "Running".to_owned(),
                (_, Some(failure)) => failure,
                (true, None) => "NotReady".to_owned(),
                (false, None) => "Completed".to_owned(),
            };
        }
    }

    fn ready(&self) -> Value {
        format!("{}/{}", self.ready, self.all).into()
    }

    fn restarts(&self, now: Moment) -> Value {
        match &self.last_restart {
            Some(last) if self.restarts > 0 => {
                format!("{} ({} ago)", self.restarts, age(Some(&last.as_str().into()), now)).into()
            }
            _ => self.restarts.to_string().into(),
        }
    }
}

fn exit_reason(ended: &Value) -> String {
    let signal = number(ended, "signal").unwrap_or_default();
    match text(ended, "reason") {
        "" if signal != 0 => format!("Signal:{signal}"),
        "" => format!("ExitCode:{}", number(ended, "exitCode").unwrap_or_default()),
        reason => reason.to_owned(),
    }
}

/// The first targets of an autoscaler with their current values, such as `cpu: 10%/80%`.
fn scaler_targets(scaler: &Value) -> Value {
    const SHOWN_MAX: usize = 2;
    let scaler = HorizontalPodAutoscaler::of(scaler);
    let metrics = scaler.spec().metrics();
    let shown = metrics.iter().enumerate().take(SHOWN_MAX);
    let texts: Vec<String> = shown
        .map(|(index, metric)| scaler_target(metric, scaler.status().current_metrics().get(index)))
        .collect();
    match metrics.len() {
        0 => NONE.into(),
        1..=SHOWN_MAX => texts.join(", ").into(),
        all => format!("{} + {} more...", texts.join(", "), all - SHOWN_MAX).into(),
    }
}

fn scaler_target(spec: MetricSpec<'_>, status: MetricStatus<'_>) -> String {
    let (name, target, current) = match spec.r#type().get() {
        "Resource" => (spec.resource().name().opt(), spec.resource().target(), status.resource().current()),
        "ContainerResource" => {
            let source = spec.container_resource();
            (source.name().opt(), source.target(), status.container_resource().current())
        }
        "Pods" => (None, spec.pods().target(), status.pods().current()),
        "Object" => (None, spec.object().target(), status.object().current()),
        _ => (None, spec.external().target(), status.external().current()),
    };
    let amount = |amount: Quantity<'_>| amount.given().map(|amount| amount.text().to_owned());
    let percent = |percent: Int<'_>| percent.opt().map(|percent| format!("{percent}%"));
    let pair = if target.average_value().is_set() {
        [current.average_value(), target.average_value()].map(amount)
    } else if name.is_some() {
        [current.average_utilization(), target.average_utilization()].map(percent)
    } else {
        [current.value(), target.value()].map(amount)
    };
    let values = pair.map(|value| value.unwrap_or_else(|| "<unknown>".to_owned())).join("/");
    match name {
        Some(name) => format!("{name}: {values}"),
        None if target.average_value().is_set() && spec.r#type() != "Pods" => format!("{values} (avg)"),
        None => values,
    }
}
