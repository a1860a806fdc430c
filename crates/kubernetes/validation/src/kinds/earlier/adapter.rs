//! Presents the rules in this folder as strategies.

use kube_model::object::{copy, list, number, set, text};
use serde_json::Value;

use super::{check_unprivileged, of, request_limits};
use crate::{prelude::*, strategy::Steps};

pub(crate) fn object(group: &'static str, plural: &'static str, rules: Rules) -> Entry {
    Entry { type_name: "", rules, is_part: false, steps: Box::new(Earlier { group, plural, part: "" }) }
}

pub(crate) fn part(
    part: &'static str,
    group: &'static str,
    plural: &'static str,
    resets: &'static [&'static str],
) -> Entry {
    let rules = Rules::unnamed().resets(resets);
    let rules = if matches!(part, "resize" | "ephemeralcontainers") { rules.generation(&[]) } else { rules };
    Entry { type_name: "", rules, is_part: true, steps: Box::new(Earlier { group, plural, part }) }
}

pub(crate) fn request() -> Entry {
    object("", "", Rules::unnamed())
}

struct Earlier {
    group: &'static str,
    plural: &'static str,
    part: &'static str,
}

impl Steps for Earlier {
    fn validate(&self, new: &Value, old: Option<&Value>, cx: &Context<'_>, e: &mut Errors) {
        let (kind, mut causes) = (of(self.group, self.plural), Vec::new());
        if self.part.is_empty() {
            (kind.check)(new, old, &mut causes);
        }
        if !cx.options.allow_privileged {
            check_unprivileged((self.group, self.plural), new, old, &mut causes);
        }
        if let Some(old) = old {
            (kind.guard)(new, old, self.part, &mut causes);
        }
        causes.into_iter().for_each(|cause| e.push(cause));
    }

    fn prepare(&self, new: &mut Value, old: Option<&Value>, cx: &Context<'_>) {
        let kind = of(self.group, self.plural);
        match (self.part, old) {
            ("", Some(_)) => (kind.prepare)(new, old),
            ("", None) => {
                (kind.prepare)(new, None);
                (kind.sign)(new, cx.user);
            }
            ("ephemeralcontainers" | "resize", Some(old)) => part_of_pod(self.part, old, new),
            _ => {}
        }
    }

    fn prepare_delete(&self, object: &mut Value, _: &Context<'_>) {
        if self.plural == "namespaces" {
            set(object, "status.phase", "Terminating");
        }
    }

    fn holds_deletion(&self, object: &Value) -> bool {
        self.plural == "namespaces" && !list(object, "spec.finalizers").is_empty()
    }

    fn grace_period(&self, pod: &Value, asked: Option<i64>) -> Option<i64> {
        let runs = !text(pod, "spec.nodeName").is_empty()
            && !matches!(text(pod, "status.phase"), "Succeeded" | "Failed");
        let own = number(pod, "spec.terminationGracePeriodSeconds").map(|own| if own < 0 { 1 } else { own });
        (self.plural == "pods").then(|| asked.or(own).filter(|_| runs).unwrap_or_default())
    }
}

/// Applies only the part of a pod that the subresource covers. The right to write a subresource does not
/// include other fields.
fn part_of_pod(subresource: &str, old: &Value, pod: &mut Value) {
    let given = std::mem::replace(pod, old.clone());
    ["metadata.managedFields", "metadata.resourceVersion"].iter().for_each(|path| copy(&given, pod, path));
    if subresource == "ephemeralcontainers" {
        return copy(&given, pod, "spec.ephemeralContainers");
    }
    for kind in ["containers", "initContainers"] {
        let own = pod.pointer_mut(&format!("/spec/{kind}")).and_then(Value::as_array_mut);
        let wanted = list(&given, &format!("spec.{kind}"));
        let pairs = own.into_iter().flatten().zip(wanted);
        pairs.for_each(|(container, wanted)| copy(wanted, container, "resources"));
    }
    request_limits(&mut pod["spec"]);
}
