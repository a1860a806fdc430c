//! Dispatches function calls, and implements the functions that work on all types.

use std::rc::Rc;

use super::{
    authorizer, formats, lists,
    meter::{ELEMENT_LOOKS, Effort, Meter, Trouble},
    network, operators, quantities,
    shown::shown,
    strings, times, urls,
    value::{Outcome, Val},
    versions,
};
use golang::quote;

/// `space` is the namespace of the function. The receiver of a method is its first argument.
pub(super) fn call<'v>(meter: &mut Meter, space: Option<&str>, name: &str, args: &[Val<'v>]) -> Outcome<'v> {
    meter.pay(looks(name, args) + authorizer::looks(name))?;
    let full = space.map_or_else(|| name.to_owned(), |space| format!("{space}.{name}"));
    if let Some(of_format) = space.filter(|space| *space == "format").and_then(|_| formats::named(name)) {
        return Ok(Val::Format(of_format));
    }
    let made = basic(&meter.effort, &full, args)
        .or_else(|| strings::call(meter, &full, args))
        .or_else(|| lists::call(&meter.effort, &full, args))
        .or_else(|| times::call(&full, args))
        .or_else(|| network::call(&full, args))
        .or_else(|| urls::call(&meter.effort, &full, args))
        .or_else(|| formats::call(&full, args))
        .or_else(|| quantities::call(&full, args))
        .or_else(|| versions::call(&full, args))
        .or_else(|| authorizer::call(&full, args));
    let made = made.unwrap_or_else(|| Err(operators::no_overload(name)))?;
    match &made {
        _ if passes_value(name) => {}
        Val::List(list) => meter.pay(list.len() * ELEMENT_LOOKS)?,
        made => meter.pay(made.size())?,
    }
    Ok(made)
}

/// How many bytes or elements of its arguments a function reads.
fn looks(name: &str, args: &[Val<'_>]) -> usize {
    match (name, args) {
        _ if passes_value(name) => 0,
        ("size", [Val::List(_) | Val::Map(_) | Val::Bytes(_)]) => 0,
        // This is paid before the list is made.
        ("range", [Val::Int(count)]) => usize::try_from(*count).unwrap_or(0).min(lists::RANGE_MAX),
        ("startsWith" | "endsWith", [text, part]) => text.size().min(part.size()),
        _ => args.iter().map(Val::size).sum(),
    }
}

/// Whether a function only wraps or unwraps a value, and neither reads nor copies it.
fn passes_value(name: &str) -> bool {
    matches!(name, "dyn" | "type" | "of" | "ofNonZeroValue" | "value" | "orValue")
}

/// Conversions, sizes and optional values.
fn basic<'v>(effort: &Effort, name: &str, args: &[Val<'v>]) -> Option<Outcome<'v>> {
    Some(match (name, args) {
        ("size", [Val::Text(text)]) => Ok(Val::Int(text.chars().count() as i64)),
        ("size", [value @ (Val::Bytes(_) | Val::List(_) | Val::Map(_))]) => Ok(Val::Int(value.size() as i64)),
        ("dyn", [value]) => Ok(value.clone()),
        ("type", [value]) => Ok(Val::Type(value.kind())),
        ("int" | "uint" | "double", [value]) => number(name, value),
        ("string", [Val::Bytes(bytes)]) => match String::from_utf8(bytes.to_vec()) {
            Ok(text) => Ok(Val::text(text)),
            Err(_) => Err("invalid UTF-8 in bytes, cannot convert to string".into()),
        },
        ("string", [Val::Double(number)]) => Ok(Val::text(strings::general(*number))),
        ("string", [value @ (Val::Text(_) | Val::Bool(_) | Val::Int(_) | Val::Uint(_))])
        | ("string", [value @ (Val::Time(_) | Val::Duration(_) | Val::Address(_) | Val::Network(..))]) => {
            shown(value, effort).map(Val::text)
        }
        ("bool", [Val::Bool(flag)]) => Ok(Val::Bool(*flag)),
        ("bool", [Val::Text(text)]) => match text.as_ref() {
            "1" | "t" | "T" | "true" | "TRUE" | "True" => Ok(Val::Bool(true)),
            "0" | "f" | "F" | "false" | "FALSE" | "False" => Ok(Val::Bool(false)),
            _ => Err(format!("type conversion error from string to bool: {}", quote(text)).into()),
        },
        ("bytes", [Val::Text(text)]) => Ok(Val::Bytes(Rc::new(text.as_bytes().to_vec()))),
        ("bytes", [Val::Bytes(bytes)]) => Ok(Val::Bytes(Rc::clone(bytes))),
        ("optional.of", [value]) => Ok(Val::some(value.clone())),
        ("optional.ofNonZeroValue", [value]) if value.is_zero() => Ok(Val::Optional(None)),
        ("optional.ofNonZeroValue", [value]) => Ok(Val::some(value.clone())),
        ("optional.none", []) => Ok(Val::Optional(None)),
        ("jsonpatch.escapeKey", [Val::Text(key)]) => Ok(Val::text(key.replace('~', "~0").replace('/', "~1"))),
        ("optional.unwrap" | "unwrapOpt", [Val::List(list)]) => {
            let present = list.iter(effort).filter_map(|item| match item {
                Val::Optional(value) => value.map(|value| Ok((*value).clone())),
                _ => Some(Err(operators::no_overload(name))),
            });
            present.collect::<Result<_, _>>().map(Val::list)
        }
        ("hasValue", [Val::Optional(value)]) => Ok(Val::Bool(value.is_some())),
        ("value", [Val::Optional(Some(value))]) => Ok((**value).clone()),
        ("value", [Val::Optional(None)]) => Err("optional.none() dereference".into()),
        ("or", [value @ Val::Optional(Some(_)), _]) => Ok(value.clone()),
        ("or", [Val::Optional(None), other @ Val::Optional(_)]) => Ok(other.clone()),
        ("orValue", [Val::Optional(Some(value)), _]) => Ok((**value).clone()),
        ("orValue", [Val::Optional(None), other]) => Ok(other.clone()),
        _ => return None,
    })
}

fn number<'v>(name: &str, value: &Val<'v>) -> Outcome<'v> {
    let wrong = || Trouble::from(format!("type conversion error from '{}' to '{name}'", value.kind()));
    let whole = match value {
        Val::Int(number) => Some(i128::from(*number)),
        Val::Uint(number) => Some(i128::from(*number)),
        Val::Double(number) if name == "uint" && *number < 0.0 => Some(-1),
        Val::Double(number) if number.abs() < 1e20 => Some(*number as i128),
        Val::Time(time) if name == "int" => Some(i128::from(time.seconds)),
        Val::Duration(nanos) if name == "int" => Some(i128::from(*nanos)),
        Val::Text(text) if name != "double" => text.parse().ok(),
        _ => None,
    };
    match (name, value) {
        ("double", Val::Double(number)) => Ok(Val::Double(*number)),
        ("double", Val::Text(text)) => text.parse().map(Val::Double).map_err(|_| wrong()),
        ("double", Val::Int(number)) => Ok(Val::Double(*number as f64)),
        ("double", Val::Uint(number)) => Ok(Val::Double(*number as f64)),
        ("int", _) => {
            let number = i64::try_from(whole.ok_or_else(wrong)?);
            number.map(Val::Int).map_err(|_| "integer overflow".into())
        }
        ("uint", _) => {
            let number = u64::try_from(whole.ok_or_else(wrong)?);
            number.map(Val::Uint).map_err(|_| "unsigned integer overflow".into())
        }
        _ => Err(wrong()),
    }
}
