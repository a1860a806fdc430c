//! Functions on lists.

use std::cmp::Ordering;

use super::{
    meter::{Outcome, Trouble},
    operators::binary,
    syntax::Operator,
    value::{Val, count, is_spent},
};

/// Maximum length of `lists.range`, and maximum depth of `flatten`.
pub(super) const RANGE_MAX: usize = 1_000_000;
const DEPTH_MAX: i64 = 100;

pub(super) fn call<'v>(name: &str, args: &[Val<'v>]) -> Option<Outcome<'v>> {
    if let (Some(kind), [Val::List(a), Val::List(b)]) = (name.strip_prefix("sets."), args) {
        let has = |list: &super::value::List<'v>, item: &Val<'v>| list.iter().any(|own| own.same(item));
        return Some(Ok(Val::Bool(match kind {
            "contains" => b.iter().all(|item| has(a, &item)),
            "equivalent" => b.iter().all(|item| has(a, &item)) && a.iter().all(|item| has(b, &item)),
            _ => b.iter().any(|item| is_spent() || has(a, &item)),
        })));
    }
    if let ("includes", [own, wanted]) = (name, args) {
        let is_in = matches!(own, Val::List(list) if list.iter().any(|item| item.same(wanted)));
        return Some(Ok(Val::Bool(is_in || own.same(wanted))));
    }
    if let ("lists.range", [Val::Int(number)]) = (name, args) {
        let number = usize::try_from(*number).ok().filter(|number| *number <= RANGE_MAX);
        let list = number.map(|number| Val::list((0..number).map(|at| Val::Int(at as i64)).collect()));
        return Some(list.ok_or_else(|| format!("a range may have at most {RANGE_MAX} numbers").into()));
    }
    let [Val::List(list), rest @ ..] = args else { return None };
    let items = || list.iter().collect::<Vec<_>>();
    Some(match (name, rest) {
        ("isSorted", []) => {
            let items = items();
            let sorted = items.windows(2).map(|pair| pair[0].order(&pair[1]).map(Ordering::is_le));
            let sorted: Option<Vec<bool>> = sorted.collect();
            sorted.map(|all| Val::Bool(all.into_iter().all(|sorted| sorted))).ok_or_else(no_order)
        }
        ("sum", []) => {
            let mut items = items().into_iter();
            let Some(first) = items.next() else { return Some(Ok(Val::Int(0))) };
            // Only numbers and durations can be added: a text or a list would grow with each step.
            if !matches!(first, Val::Int(_) | Val::Uint(_) | Val::Double(_) | Val::Duration(_)) {
                return None;
            }
            items.try_fold(first, |sum, item| binary(Operator::Add, &sum, &item))
        }
        ("min" | "max", []) => {
            let wanted = if name == "min" { Ordering::Less } else { Ordering::Greater };
            let mut items = items().into_iter();
            let Some(first) = items.next() else {
                return Some(Err(format!("{name} called on empty list").into()));
            };
            items.try_fold(first, |best, item| match item.order(&best) {
                Some(order) if order == wanted => Ok(item),
                Some(_) => Ok(best),
                None => Err(no_order()),
            })
        }
        ("indexOf" | "lastIndexOf", [wanted]) => {
            let items = items();
            let is_it = |item: &Val<'v>| item.same(wanted);
            let at =
                if name == "indexOf" { items.iter().position(is_it) } else { items.iter().rposition(is_it) };
            Ok(Val::Int(at.map_or(-1, |at| at as i64)))
        }
        ("reverse", []) => Ok(Val::list(items().into_iter().rev().collect())),
        ("distinct", []) => {
            let mut kept: Vec<Val<'v>> = Vec::new();
            for item in items().into_iter().take_while(|_| !is_spent()) {
                if !kept.iter().any(|known| known.same(&item)) {
                    kept.push(item);
                }
            }
            Ok(Val::list(kept))
        }
        ("sort", []) => sorted(items().into_iter().map(|item| (item.clone(), item)).collect()),
        ("first", []) => Ok(items().into_iter().next().map_or(Val::Optional(None), Val::some)),
        ("last", []) => Ok(items().into_iter().next_back().map_or(Val::Optional(None), Val::some)),
        ("slice", [Val::Int(from), Val::Int(to)]) => {
            let range = usize::try_from(*from).ok().zip(usize::try_from(*to).ok());
            let part = range.and_then(|(from, to)| items().get(from..to).map(<[_]>::to_vec));
            part.map(Val::list)
                .ok_or_else(|| format!("cannot slice({from}, {to}), list is length {}", list.len()).into())
        }
        ("flatten", rest) => {
            let depth = match rest {
                [] => 1,
                [Val::Int(depth)] if *depth >= 0 => (*depth).min(DEPTH_MAX),
                _ => return None,
            };
            let mut flat = Vec::new();
            flatten(items(), depth, &mut flat);
            Ok(Val::list(flat))
        }
        _ => return None,
    })
}

fn flatten<'v>(items: Vec<Val<'v>>, depth: i64, flat: &mut Vec<Val<'v>>) {
    for item in items.into_iter().take_while(|_| count(size_of::<Val<'v>>())) {
        match item {
            Val::List(inner) if depth > 0 => flatten(inner.iter().collect(), depth - 1, flat),
            item => flat.push(item),
        }
    }
}

/// Returns the values, sorted by their keys.
pub(super) fn sorted<'v>(mut pairs: Vec<(Val<'v>, Val<'v>)>) -> Outcome<'v> {
    // Numbers of different types cannot be sorted reliably, since large values are rounded.
    let has_order = |a: &Val<'v>, b: &Val<'v>| a.kind() == b.kind() && a.order(b).is_some();
    if !pairs.windows(2).all(|pair| has_order(&pair[0].0, &pair[1].0)) {
        return Err(no_order());
    }
    // `rank` does not depend on the budget. If the ordering changed when the budget ran out, `sort_by` could panic.
    pairs.sort_by(|a, b| a.0.rank(&b.0).unwrap_or(Ordering::Equal));
    Ok(Val::list(pairs.into_iter().map(|(_, value)| value).collect()))
}

fn no_order() -> Trouble {
    Trouble::NoOverload("the elements cannot be ordered".into())
}
