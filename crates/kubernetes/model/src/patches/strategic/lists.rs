//! Merges and orders the lists of a strategic merge patch.

use std::collections::{BTreeMap, BTreeSet, btree_map::Entry};

use kube_json::Value;

use super::{Field, Merge, NAME_BYTES, PATCH, unknown_directive};
use crate::{
    status::{Result, Status},
    types::Kind,
};

/// Names of elements, each with the index of its first occurrence.
type Indexes = BTreeMap<String, usize>;

/// The merge of one list.
pub(super) struct List<'a> {
    element: &'a Kind,
    /// Empty if elements are identified by their value.
    key: &'a str,
    merge: &'a mut Merge,
}

/// # Errors
/// If the value is not a list.
pub(super) fn elements(value: &Value) -> Result<&[Value]> {
    let wrong = || format!("expected a []interface {{}}, but received a {}", kube_json::go::type_name(value));
    value.as_array().map(Vec::as_slice).ok_or_else(|| Status::unclassified(wrong()))
}

impl<'a> List<'a> {
    pub(super) fn of(field: Field<'a>, merge: &'a mut Merge) -> List<'a> {
        let element = if let Kind::List(element) = field.kind { element } else { field.kind };
        List { element, key: field.key, merge }
    }

    /// Merges the changes into a list, and orders it. Without an `order`, the order of the changes applies.
    pub(super) fn merge(
        &mut self,
        list: &mut Vec<Value>,
        changes: &[Value],
        order: Option<&[Value]>,
    ) -> Result<()> {
        self.merge.spend(list.len() + changes.len())?;
        let mut types = list.iter().chain(changes).map(kube_json::go::type_name);
        if types.next().is_some_and(|first| types.any(|other| other != first)) {
            let lists = Value::from(vec![Value::from(std::mem::take(list)), Value::from(changes)]);
            return Err(Status::unclassified(format!(
                "list element types are not identical: {}",
                kube_json::go::plain(&lists)
            )));
        }
        let (directives, changes): (Vec<&Value>, Vec<&Value>) =
            changes.iter().partition(|change| change.get(PATCH).is_some());
        if self.apply_directives(list, &directives)? {
            *list = changes.into_iter().cloned().collect();
            return Ok(());
        }
        if self.key.is_empty() {
            let mut seen = BTreeSet::new();
            list.retain(|value| seen.insert(value.to_string()));
        }
        let mut indexes = self.indexes(list.iter())?;
        let stored = list.len();
        self.merge.spend(indexes.keys().map(String::len).sum::<usize>() / NAME_BYTES)?;
        for change in &changes {
            match indexes.entry(self.name_of(change)?) {
                Entry::Vacant(new) => {
                    new.insert(list.len());
                    list.push((*change).clone());
                }
                Entry::Occupied(known) => {
                    if let (Value::Object(old), Value::Object(change)) = (&mut list[*known.get()], change) {
                        self.merge.object(self.element, old, change)?;
                    }
                }
            }
        }
        let ranks = match order {
            Some(order) => self.indexes(order.iter())?,
            None => self.indexes(changes.into_iter())?,
        };
        self.sort(list, &ranks, &indexes, stored)
    }

    /// Orders a list that is not merged.
    pub(super) fn reorder(&mut self, list: &mut Vec<Value>, order: &[Value]) -> Result<()> {
        self.merge.spend(list.len())?;
        let indexes = self.indexes(list.iter())?;
        let stored = list.len();
        self.merge.spend(indexes.keys().map(String::len).sum::<usize>() / NAME_BYTES)?;
        self.sort(list, &self.indexes(order.iter())?, &indexes, stored)
    }

    /// Deletes the elements that have `$patch: delete`. Returns whether there is a `$patch: replace`.
    fn apply_directives(&self, list: &mut Vec<Value>, directives: &[&Value]) -> Result<bool> {
        let mut deleted = BTreeSet::new();
        let mut replaces = false;
        for directive in directives {
            match directive[PATCH].as_str() {
                Some("delete") => drop(deleted.insert(self.name_of(directive)?)),
                Some("replace") => replaces = true,
                Some("merge") => {
                    return Err(Status::unclassified("merging lists cannot yet be specified in the patch"));
                }
                _ => return directive.as_object().map_or(Ok(false), |fields| Err(unknown_directive(fields))),
            }
        }
        if !deleted.is_empty() {
            list.retain(|element| self.name_of(element).is_ok_and(|name| !deleted.contains(&name)));
        }
        Ok(replaces)
    }

    /// Sorts the ranked elements by rank. Each unranked element goes before the first ranked element that followed it
    /// in the stored list. The first `stored` elements come from the stored list.
    fn sort(&self, list: &mut Vec<Value>, ranks: &Indexes, indexes: &Indexes, stored: usize) -> Result<()> {
        let mut ranked = Vec::new();
        let mut others = Vec::new();
        for (at, element) in std::mem::take(list).into_iter().enumerate() {
            let name = self.name_of(&element)?;
            let index = indexes.get(&name).copied().unwrap_or(at);
            match ranks.get(&name) {
                Some(rank) => ranked.push((*rank, index, element)),
                None => others.push((index, element)),
            }
        }
        ranked.sort_by_key(|(rank, ..)| *rank);
        others.sort_by_key(|(index, _)| *index);
        let mut others = others.into_iter().peekable();
        for (_, index, element) in ranked {
            let earlier =
                std::iter::from_fn(|| others.next_if(|(other, _)| index < stored && *other < index));
            list.extend(earlier.map(|(_, other)| other));
            list.push(element);
        }
        list.extend(others.map(|(_, other)| other));
        Ok(())
    }

    /// Checks that every changed element is listed in `$setElementOrder`, and that the changes are in that order.
    pub(super) fn check_order(&self, changes: &[Value], order: &[Value]) -> Result<()> {
        if order.is_empty() || changes.is_empty() {
            return Ok(());
        }
        let names = order.iter().map(|element| self.name_of(element)).collect::<Result<Vec<_>>>()?;
        let mut rest = names.iter();
        for change in changes.iter().filter(|change| change.get(PATCH).is_none()) {
            let name = self.name_of(change)?;
            if !rest.any(|next| *next == name) {
                let [changes, order] = [changes, order].map(|list| kube_json::go::plain(&list.into()));
                return Err(Status::unclassified(format!(
                    "The order in patch list:\n{changes}\n doesn't match $setElementOrder list:\n{order}\n"
                )));
            }
        }
        Ok(())
    }

    fn indexes<'v>(&self, elements: impl Iterator<Item = &'v Value>) -> Result<Indexes> {
        let mut indexes = Indexes::new();
        for (at, element) in elements.enumerate() {
            indexes.entry(self.name_of(element)?).or_insert(at);
        }
        Ok(indexes)
    }

    fn name_of(&self, element: &Value) -> Result<String> {
        let problem = match element.get(self.key) {
            _ if self.key.is_empty() => return Ok(element.to_string()),
            Some(name) => return Ok(name.to_string()),
            None if element.is_object() => {
                format!(
                    "map: {} does not contain declared merge key: {}",
                    kube_json::go::plain(element),
                    self.key
                )
            }
            None => "value for key 0 is not a map".to_owned(),
        };
        Err(Status::unclassified(problem))
    }
}
