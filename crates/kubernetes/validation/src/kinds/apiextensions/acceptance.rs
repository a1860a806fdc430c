//! The status of a stored definition: which of its names are free in its group, and whether it is established.

use std::collections::HashSet;

use kube_json::Value;
use kube_model::{
    api::apiextensions_v1::{
        CustomResourceDefinition as Definition, CustomResourceDefinitionMut as DefinitionMut,
        CustomResourceDefinitionStatusMut as StatusMut,
    },
    catalog::Resource,
    status::quoted,
};

use crate::prelude::*;

const NAMES_ACCEPTED: &str = "NamesAccepted";
const ESTABLISHED: &str = "Established";

/// The definition with all its names accepted, and the matching conditions. `None` if nothing changes.
pub fn established(stored: &Value, now: Moment) -> Option<Value> {
    with_accepted_names(stored, &[], now)
}

/// Whether another CRD is using one of this CRD's names.
pub fn is_waiting_for_names(stored: &Value) -> bool {
    let mut conditions = Definition::of(stored).status().conditions().iter();
    conditions.any(|own| own.r#type() == NAMES_ACCEPTED && own.status() == "False")
}

/// Returns the CRD with each of its names accepted, unless one of `others` (the other resources in its group) uses that
/// name. Once all names are accepted, the CRD is established permanently. `None` if nothing changes.
pub fn with_accepted_names(stored: &Value, others: &[&Resource], now: Moment) -> Option<Value> {
    let old = Definition::of(stored);
    let mut conflict = None;
    let resources =
        others.iter().flat_map(|other| other.short_names.iter().chain([&other.plural, &other.singular]));
    let resources: HashSet<&str> = resources.map(String::as_str).collect();
    let kinds: HashSet<&str> = others.iter().flat_map(|other| [&*other.kind, &*other.list_kind]).collect();
    // The condition names the last conflict.
    let mut is_free = |names: &[&str], taken: &HashSet<&str>, reason: &'static str| {
        let used = names.iter().filter(|name| taken.contains(*name));
        match &used.map(|name| format!("{} is already in use", quoted(name))).collect::<Vec<_>>()[..] {
            [] => return true,
            [one] => conflict = Some((reason, one.clone())),
            several => conflict = Some((reason, format!("[{}]", several.join(", ")))),
        }
        false
    };
    let wanted = old.spec().names();
    let mut status = old.status().json().clone();
    let mut new = StatusMut::of(&mut status);
    let mut accepted = new.accepted_names();
    if is_free(&[wanted.plural().get()], &resources, "PluralConflict") {
        accepted.plural().copy_from(wanted.plural());
    }
    if is_free(&[wanted.singular().get()], &resources, "SingularConflict") {
        accepted.singular().copy_from(wanted.singular());
    }
    if is_free(&wanted.short_names().texts().collect::<Vec<_>>(), &resources, "ShortNamesConflict") {
        accepted.short_names().copy_from(wanted.short_names());
    }
    if is_free(&[wanted.kind().get()], &kinds, "KindConflict") {
        accepted.kind().copy_from(wanted.kind());
    }
    if is_free(&[wanted.list_kind().get()], &kinds, "ListKindConflict") {
        accepted.list_kind().copy_from(wanted.list_kind());
    }
    accepted.categories().copy_from(wanted.categories());

    let (reason, message) =
        conflict.as_ref().map_or(("NoConflicts", "no conflicts found"), |(a, b)| (*a, b.as_str()));
    set_condition(new.reborrow(), NAMES_ACCEPTED, conflict.is_none(), [reason, message], now);
    if !old.status().conditions().iter().any(|own| own.r#type() == ESTABLISHED && own.status() == "True") {
        let why = match conflict {
            None => ["InitialNamesAccepted", "the initial names have been accepted"],
            Some(_) => ["NotAccepted", "not all names are accepted"],
        };
        set_condition(new, ESTABLISHED, conflict.is_none(), why, now);
    }
    (status != *old.status().json()).then(|| {
        let mut definition = stored.clone();
        DefinitionMut::of(&mut definition).status().set_json(status);
        definition
    })
}

/// A condition that is already true keeps its wording, which a client may have written.
pub(super) fn set_condition(
    mut status: StatusMut<'_>,
    kind: &str,
    holds: bool,
    [reason, message]: [&str; 2],
    now: Moment,
) {
    if status.read().conditions().iter().all(|condition| condition.r#type() != kind) {
        status.conditions().push().r#type().set(kind);
    }
    let word = if holds { "True" } else { "False" };
    for mut condition in status.conditions().into_iter().filter(|own| own.read().r#type() == kind) {
        if condition.read().status() != word {
            condition.status().set(word);
            condition.last_transition_time().set(now);
        } else if holds {
            continue;
        }
        condition.reason().set(reason);
        condition.message().set(message);
    }
}
