//! Functions on lists.

use std::cmp::Ordering;

use super::{
    meter::{Effort, Trouble, all, any, position},
    operators::binary,
    syntax::Operator,
    value::{List, Outcome, Val},
};

/// Maximum length of `lists.range`, and maximum depth of `flatten`.
pub(super) const RANGE_MAX: usize = 1_000_000;
const DEPTH_MAX: i64 = 100;

pub(super) fn call<'v>(effort: &Effort, name: &str, args: &[Val<'v>]) -> Option<Outcome<'v>> {
    if let (Some(relation), [Val::List(a), Val::List(b)]) = (name.strip_prefix("sets."), args) {
        return Some(relate(effort, relation, a, b).map(Val::Bool));
    }
    if let ("includes", [own, wanted]) = (name, args) {
        let is_in = if let Val::List(list) = own { list.contains(wanted, effort) } else { Ok(false) };
        return Some(is_in.and_then(|is_in| Ok(Val::Bool(is_in || own.same(wanted, effort)?))));
    }
    if let ("lists.range", [Val::Int(number)]) = (name, args) {
        let number = usize::try_from(*number).ok().filter(|number| *number <= RANGE_MAX);
        let list = number.map(|number| Val::list((0..number).map(|at| Val::Int(at as i64)).collect()));
        return Some(list.ok_or_else(|| format!("a range may have at most {RANGE_MAX} numbers").into()));
    }
    let [Val::List(list), rest @ ..] = args else { return None };
    let items = || list.iter(effort).collect::<Vec<_>>();
    Some(match (name, rest) {
        ("isSorted", []) => {
            let items = items();
            items
                .windows(2)
                .try_fold(true, |is_sorted, pair| {
                    let order = pair[0].order(&pair[1], effort)?.ok_or_else(no_order)?;
                    Ok::<_, Trouble>(is_sorted && order.is_le())
                })
                .map(Val::Bool)
        }
        ("sum", []) => {
            let mut items = items().into_iter();
            let Some(first) = items.next() else { return Some(Ok(Val::Int(0))) };
            // Only numbers and durations can be added: a text or a list would grow with each step.
            if !matches!(first, Val::Int(_) | Val::Uint(_) | Val::Double(_) | Val::Duration(_)) {
                return None;
            }
            items.try_fold(first, |sum, item| binary(effort, Operator::Add, &sum, &item))
        }
        ("min" | "max", []) => {
            let wanted = if name == "min" { Ordering::Less } else { Ordering::Greater };
            let mut items = items().into_iter();
            let Some(first) = items.next() else {
                return Some(Err(format!("{name} called on empty list").into()));
            };
            items.try_fold(first, |best, item| match item.order(&best, effort)? {
                Some(order) if order == wanted => Ok(item),
                Some(_) => Ok(best),
                None => Err(no_order()),
            })
        }
        ("indexOf", [wanted]) => position(items(), |item| item.same(wanted, effort))
            .map(|found| Val::Int(found.map_or(-1, |index| index as i64))),
        ("lastIndexOf", [wanted]) => position(items().into_iter().rev(), |item| item.same(wanted, effort))
            .map(|found| Val::Int(found.map_or(-1, |from_end| (list.len() - 1 - from_end) as i64))),
        ("reverse", []) => Ok(Val::list(items().into_iter().rev().collect())),
        ("distinct", []) => distinct(effort, items()),
        ("sort", []) => sorted(effort, items().into_iter().map(|item| (item.clone(), item)).collect()),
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
            flatten(effort, items(), depth, &mut flat).map(|()| Val::list(flat))
        }
        _ => return None,
    })
}

/// Implements `sets.contains`, `sets.equivalent` and `sets.intersects`.
fn relate<'v>(effort: &Effort, relation: &str, a: &List<'v>, b: &List<'v>) -> Result<bool, Trouble> {
    let includes =
        |whole: &List<'v>, part: &List<'v>| all(part.iter(effort), |item| whole.contains(&item, effort));
    match relation {
        "contains" => includes(a, b),
        "equivalent" => Ok(includes(a, b)? && includes(b, a)?),
        _ => any(b.iter(effort), |item| effort.check().and_then(|()| a.contains(&item, effort))),
    }
}

fn distinct<'v>(effort: &Effort, items: Vec<Val<'v>>) -> Outcome<'v> {
    let mut kept: Vec<Val<'v>> = Vec::new();
    for item in items {
        if !any(&kept, |known| known.same(&item, effort))? {
            kept.push(item);
        }
    }
    Ok(Val::list(kept))
}

fn flatten<'v>(
    effort: &Effort,
    items: Vec<Val<'v>>,
    depth: i64,
    flat: &mut Vec<Val<'v>>,
) -> Result<(), Trouble> {
    for item in items {
        effort.charge(size_of::<Val<'v>>())?;
        match item {
            Val::List(inner) if depth > 0 => flatten(effort, inner.iter(effort).collect(), depth - 1, flat)?,
            item => flat.push(item),
        }
    }
    Ok(())
}

/// Returns the values, sorted by their keys.
pub(super) fn sorted<'v>(effort: &Effort, mut pairs: Vec<(Val<'v>, Val<'v>)>) -> Outcome<'v> {
    // Numbers of different types cannot be sorted reliably, since large values are rounded.
    let has_order = |a: &Val<'v>, b: &Val<'v>| Ok(a.kind() == b.kind() && a.order(b, effort)?.is_some());
    if !all(pairs.windows(2), |pair| has_order(&pair[0].0, &pair[1].0))? {
        return Err(no_order());
    }
    pairs.sort_by(|a, b| a.0.rank(&b.0).unwrap_or(Ordering::Equal));
    Ok(Val::list(pairs.into_iter().map(|(_, value)| value).collect()))
}

fn no_order() -> Trouble {
    Trouble::NoOverload("the elements cannot be ordered".into())
}
