//! Macros that evaluate an expression for each element, such as `all`, `exists` and `map`.

use std::{collections::BTreeSet, rc::Rc};

use super::Run;
use crate::{
    lists,
    meter::Trouble,
    operators,
    syntax::{Each, Node},
    value::{Outcome, Val},
};

pub(super) fn each<'v>(
    run: &mut Run<'v>,
    kind: Each,
    of: &'v Node,
    names: &'v [String],
    args: &'v [Node],
) -> Outcome<'v> {
    let of = run.eval(of)?;
    if let Each::Optional { flat } = kind {
        return optional(run, &of, names, args, flat);
    }
    if let (Each::Bind, [name], [body]) = (kind, names, args) {
        run.names.push((name, of));
        let made = run.eval(body);
        run.names.pop();
        return made;
    }
    let is_map = matches!(of, Val::Map(_));
    let mut list = Vec::new();
    let mut map = Vec::new();
    let mut count = 0;
    let mut failed = None;
    let effort = Rc::clone(&run.meter.effort);
    for (key, value) in of.entries(&effort)? {
        run.pay(0)?;
        let depth = run.names.len();
        match names {
            // For a map, the single-variable form binds the key.
            [one] => run.names.push((one, if is_map { key.clone() } else { value.clone() })),
            [first, second, ..] => run.names.extend([(first.as_str(), key.clone()), (second, value.clone())]),
            [] => {}
        }
        let results = args.iter().enumerate().try_fold(Vec::new(), |mut results, (at, arg)| {
            // The first of two expressions is a filter. If it is false, the second one is not evaluated.
            if at == 1 && matches!(results[0], Val::Bool(false)) {
                return Ok(results);
            }
            results.push(run.eval(arg)?);
            Ok::<_, Trouble>(results)
        });
        run.names.truncate(depth);
        let mut results = match (kind, results) {
            // An error does not end the loop, since a later element can still decide the result.
            (Each::All | Each::Exists, Err(trouble)) if trouble != Trouble::Cost => {
                failed.get_or_insert(trouble);
                continue;
            }
            (_, results) => results?,
        };
        let last = results.pop();
        match (kind, last) {
            (Each::All, Some(Val::Bool(false))) => return Ok(Val::Bool(false)),
            (Each::Exists, Some(Val::Bool(true))) => return Ok(Val::Bool(true)),
            (Each::ExistsOne, Some(Val::Bool(true))) => count += 1,
            (Each::Filter, Some(Val::Bool(true))) => list.push(if is_map { key } else { value }),
            (Each::All | Each::Exists | Each::ExistsOne | Each::Filter, Some(Val::Bool(_))) => {}
            (Each::Map | Each::TransformMap | Each::TransformEntry, Some(Val::Bool(false)))
                if args.len() == 2 && results.is_empty() => {}
            (Each::Map, Some(made)) => list.push(made),
            (Each::TransformMap, Some(made)) => map.push((key, made)),
            (Each::TransformEntry, Some(made @ Val::Map(_))) => {
                run.pay(made.size())?;
                map.extend(made.entries(&effort)?);
            }
            (Each::SortBy, Some(made)) => map.push((made, value)),
            _ => return Err(operators::no_overload("a condition is not a bool")),
        }
    }
    match (kind, failed) {
        (_, Some(trouble)) => Err(trouble),
        (Each::All, _) => Ok(Val::Bool(true)),
        (Each::Exists, _) => Ok(Val::Bool(false)),
        (Each::ExistsOne, _) => Ok(Val::Bool(count == 1)),
        (Each::TransformMap, _) => Ok(Val::map(map)),
        (Each::TransformEntry, _) => {
            let mut keys = BTreeSet::new();
            for (key, _) in &map {
                if let Some(key) = keys.replace(crate::shown::shown(key, &effort)?) {
                    return Err(format!("insert failed: key {key} already exists").into());
                }
            }
            Ok(Val::map(map))
        }
        (Each::SortBy, _) => lists::sorted(&effort, map),
        _ => Ok(Val::list(list)),
    }
}

fn optional<'v>(
    run: &mut Run<'v>,
    of: &Val<'v>,
    names: &'v [String],
    args: &'v [Node],
    flat: bool,
) -> Outcome<'v> {
    let (Val::Optional(of), [name], [arg]) = (of, names, args) else {
        return Err(operators::no_overload("optMap"));
    };
    let Some(inner) = of else { return Ok(Val::Optional(None)) };
    run.names.push((name, (**inner).clone()));
    let made = run.eval(arg);
    run.names.pop();
    match made? {
        made @ Val::Optional(_) if flat => Ok(made),
        _ if flat => Err(operators::no_overload("optFlatMap")),
        made => Ok(Val::some(made)),
    }
}
