//! The rules for parts that many kinds have: lists with keys, labels, conditions and paths.

use std::collections::HashSet;

use kube_json::Value;
use kube_model::{
    api::meta_v1::{Condition, ObjectMeta},
    names::Format,
    view::{List, Map, Node, Shown, Text, View},
};

use super::Errors;

/// The annotation that counts the changes to a daemon set's template. It holds a field from the versions before
/// `apps/v1`, so it does not count towards the size limit for annotations.
pub(crate) const TEMPLATE_GENERATION: &str = "deprecated.daemonset.template.generation";
const ANNOTATIONS_MAX: usize = 256 << 10;
const REASON_MAX: usize = 1 << 10;
const MESSAGE_MAX: usize = 32 << 10;

const REASON: &str = "a condition reason must start with alphabetic character, optionally followed by a string of alphanumeric characters or '_,:', and must end with an alphanumeric character or '_' (e.g. 'my_name',  or 'MY_NAME',  or 'MyName',  or 'ReasonA,ReasonB',  or 'ReasonA:ReasonB', regex used for validation is '[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?')";
const URL_PATH: &str = "Invalid path (regex used for validation is '[A-Za-z0-9/\\-._~%!$&'()*+,;=:]+')";

impl Errors {
    /// Refuses each value that has occurred before.
    pub(crate) fn unique<'a>(&mut self, views: impl IntoIterator<Item = impl View<'a>>) {
        self.unique_by(views, |view| view);
    }

    /// Refuses each item whose key has occurred before.
    pub(crate) fn unique_by<'a, T: View<'a>, K: Shown>(
        &mut self,
        items: impl IntoIterator<Item = T>,
        key: impl Fn(T) -> K,
    ) {
        self.no_repeats(items.into_iter().map(|item| (item.node(), key(item).shown())).collect());
    }

    fn no_repeats(&mut self, items: Vec<(Node<'_>, Value)>) {
        let mut seen = HashSet::new();
        for (item, key) in items {
            if !seen.insert(key.to_string()) {
                self.duplicate_value(item, key);
            }
        }
    }

    pub(crate) fn labels<'a>(&mut self, labels: Map<'a, Text<'a>>) {
        for (key, value) in labels {
            for (format, text) in [(Format::QualifiedName, key), (Format::LabelValue, value.get())] {
                format.problems(text).iter().for_each(|problem| self.invalid_value(labels, text, problem));
            }
        }
    }

    pub(crate) fn annotations<'a>(&mut self, annotations: Map<'a, Text<'a>>) {
        for key in annotations.keys() {
            let problems = Format::QualifiedName.problems(&key.to_lowercase());
            problems.iter().for_each(|problem| self.invalid_value(annotations, key, problem));
        }
        let is_field = |key: &str, value: &str| key == TEMPLATE_GENERATION && value.parse::<i64>().is_ok();
        let counted = annotations.iter().filter(|(key, value)| !is_field(key, value.get()));
        if counted.map(|(key, value)| key.len() + value.get().len()).sum::<usize>() > ANNOTATIONS_MAX {
            self.too_long(annotations, ANNOTATIONS_MAX);
        }
    }

    pub(crate) fn template_metadata(&mut self, metadata: ObjectMeta<'_>) {
        self.labels(metadata.labels());
        self.annotations(metadata.annotations());
    }

    pub(crate) fn conditions<'a>(&mut self, conditions: List<'a, Condition<'a>>) {
        let mut types = HashSet::new();
        for condition in conditions {
            if !types.insert(condition.r#type().get()) {
                self.duplicate_value(condition, condition.r#type());
            }
            self.check(condition.r#type()).required_because("is required").format(Format::QualifiedName);
            self.check(condition.status()).required().one_of(&["False", "True", "Unknown"]);
            let generation = condition.observed_generation();
            self.check(generation).that(generation.get() >= 0, "must be greater than or equal to zero");
            self.check(condition.last_transition_time()).required();
            let reason = condition.reason();
            self.check(reason).required().that(is_reason(reason.get()), REASON).max_bytes(REASON_MAX);
            self.check(condition.message()).max_bytes(MESSAGE_MAX);
        }
    }

    /// A name such as `example.com/a`.
    pub(crate) fn domain_prefixed_path(&mut self, text: Text<'_>) {
        if !self.check(text).not_empty().ok() {
            return;
        }
        let parts =
            text.get().split_once('/').filter(|(domain, path)| !domain.is_empty() && !path.is_empty());
        let Some((domain, path)) = parts else {
            return self.invalid(text, "must be a domain-prefixed path (such as \"acme.io/foo\")");
        };
        Format::DnsSubdomain
            .problems(domain)
            .iter()
            .for_each(|problem| self.invalid_value(text, domain, problem));
        if !path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/-._~%!$&'()*+,;=:".contains(&byte)) {
            self.invalid_value(text, path, URL_PATH);
        }
    }

    /// A domain of two or more parts, which can end with a dot.
    pub(crate) fn fully_qualified_domain(&mut self, text: Text<'_>) {
        if !self.check(text).not_empty().ok() {
            return;
        }
        let domain = text.get().strip_suffix('.').unwrap_or(text.get());
        let problems = Format::DnsSubdomain.problems(domain);
        if !problems.is_empty() {
            self.invalid_value(text, domain, problems.join(","));
        } else if !domain.contains('.') {
            self.invalid_value(
                text,
                domain,
                "should be a domain with at least two segments separated by dots",
            );
        } else if let Some(part) = domain.split('.').find(|part| !Format::DnsLabel.fits(part)) {
            self.invalid_value(text, part, Format::DnsLabel.problems(part).join(","));
        }
    }

    /// The path of a file that stays within its directory.
    pub(crate) fn descending_path(&mut self, path: Text<'_>) {
        self.check(path).that(!path.get().starts_with('/'), "must be a relative path");
        self.no_backsteps(path);
    }

    pub(crate) fn no_backsteps(&mut self, path: Text<'_>) {
        self.check(path).that(path.get().split('/').all(|step| step != ".."), "must not contain '..'");
    }
}

fn is_reason(text: &str) -> bool {
    text.starts_with(|letter: char| letter.is_ascii_alphabetic())
        && !text.ends_with([',', ':'])
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_,:".contains(&byte))
}

/// Why a string is not a valid kind name.
pub(crate) fn kind_problem(kind: &str) -> Option<String> {
    let problems = Format::Dns1035Label.problems(&kind.to_lowercase());
    (!problems.is_empty())
        .then(|| format!("may have mixed case, but should otherwise match: {}", problems.join(",")))
}
