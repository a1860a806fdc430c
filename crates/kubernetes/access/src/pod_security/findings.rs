//! Finds the parts of a pod that have a forbidden setting, and names them in violation messages.

use std::{collections::BTreeSet, fmt};

use golang::quote;
use kube_model::{
    api::core_v1::{Container, PodSpec, SecurityContext},
    view::{Map, Text, View},
};

use super::version::Version;
use crate::pods::containers;

pub(crate) struct Violation {
    pub(crate) title: &'static str,
    pub(super) detail: String,
}

/// A pod, and the version of the standard that it is checked against.
pub(super) struct Pod<'p> {
    pub(super) annotations: Map<'p, Text<'p>>,
    pub(super) spec: PodSpec<'p>,
    pub(super) version: Version,
}

/// The parts of a pod that have a forbidden setting, and the forbidden values.
#[derive(Default)]
pub(super) struct Offenders<'p> {
    pod: bool,
    pub(super) containers: Vec<&'p str>,
    pub(super) values: BTreeSet<String>,
}

impl<'p> Pod<'p> {
    pub(super) fn since(&self, minor: u32) -> bool {
        self.version >= Version::Minor(minor)
    }

    pub(super) fn allows(&self, allowed: &[(&str, u32)], value: &str) -> bool {
        allowed.iter().any(|(known, minor)| *known == value && self.since(*minor))
    }

    /// The containers for which `forbidden` returns values.
    pub(super) fn containers(&self, forbidden: &dyn Fn(Container<'p>) -> Vec<String>) -> Offenders<'p> {
        let mut offenders = Offenders::default();
        for container in containers(self.spec) {
            let values = forbidden(container);
            if !values.is_empty() {
                offenders.containers.push(container.name().get());
                offenders.values.extend(values);
            }
        }
        offenders
    }

    /// The containers whose security context is forbidden.
    pub(super) fn containers_where(
        &self,
        is_forbidden: &dyn Fn(SecurityContext<'p>) -> bool,
    ) -> Offenders<'p> {
        self.containers(&|own| Vec::from_iter(is_forbidden(own.security_context()).then(String::new)))
    }

    /// Applies `forbidden` to the security contexts of the pod and its containers. Each returned value marks an
    /// offender. `forbidden` must check a field that both kinds of context have.
    pub(super) fn contexts(
        &self,
        forbidden: &dyn Fn(SecurityContext<'p>) -> Option<&'p str>,
    ) -> Offenders<'p> {
        let mut offenders =
            self.containers(&|own| Vec::from_iter(forbidden(own.security_context()).map(str::to_owned)));
        let own = forbidden(self.spec.security_context().cast());
        offenders.pod = own.is_some();
        offenders.values.extend(own.map(str::to_owned));
        offenders
    }

    pub(super) fn contexts_where(&self, is_forbidden: &dyn Fn(SecurityContext<'p>) -> bool) -> Offenders<'p> {
        self.contexts(&|context| is_forbidden(context).then_some(""))
    }

    /// The containers for which a security context field is set neither on the container nor on the pod.
    pub(super) fn lacking(&self, has_it: fn(SecurityContext<'p>) -> bool) -> Offenders<'p> {
        let is_inherited = has_it(self.spec.security_context().cast());
        self.containers_where(&|context| !is_inherited && !has_it(context))
    }

    /// The annotations that `is_forbidden` finds by their key and value, as `key="value"`.
    pub(super) fn annotations(&self, is_forbidden: &dyn Fn(&str, &str) -> bool) -> Vec<String> {
        let forbidden = self.annotations.iter().filter(|(key, value)| is_forbidden(key, value.get()));
        forbidden.map(|(key, value)| format!("{key}={}", quote(value.get()))).collect()
    }
}

impl Offenders<'_> {
    /// Such as `pod and containers "a", "b"`; `None` if there are no offenders.
    pub(super) fn subject(&self) -> Option<String> {
        let containers = (!self.containers.is_empty()).then(|| named("container", &self.containers));
        joined([self.pod.then(|| "pod".to_owned()), containers], " and ")
    }

    pub(super) fn sentence(&self, predicate: &str) -> Option<String> {
        Some(format!("{} {predicate}", self.subject()?))
    }

    pub(super) fn violation(&self, title: &'static str, predicate: &str) -> Option<Violation> {
        Some(Violation { title, detail: self.sentence(predicate)? })
    }
}

/// Joins the parts that are present; `None` if there are none.
pub(super) fn joined<const N: usize>(parts: [Option<String>; N], separator: &str) -> Option<String> {
    Some(parts.into_iter().flatten().collect::<Vec<_>>().join(separator)).filter(|text| !text.is_empty())
}

pub(super) fn quoted<T: fmt::Display>(texts: impl IntoIterator<Item = T>) -> String {
    texts.into_iter().map(|text| format!("\"{text}\"")).collect::<Vec<_>>().join(", ")
}

pub(super) fn noun(singular: &str, count: usize) -> String {
    format!("{singular}{}", if count == 1 { "" } else { "s" })
}

/// Such as `volumes "a", "b"`.
pub(super) fn named<T: fmt::Display>(singular: &str, names: impl IntoIterator<Item = T>) -> String {
    let names = Vec::from_iter(names);
    format!("{} {}", noun(singular, names.len()), quoted(&names))
}

pub(super) fn uses(subjects: usize) -> &'static str {
    if subjects == 1 { "uses" } else { "use" }
}
