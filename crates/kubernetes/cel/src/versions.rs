//! Semantic versions.

use golang::quote;

use super::value::{Outcome, Val, Version};

pub(super) fn call<'v>(name: &str, args: &[Val<'v>]) -> Option<Outcome<'v>> {
    let read = |text: &str, rest: &[Val<'v>]| Version::read(text, matches!(rest, [Val::Bool(true)]));
    Some(match (name, args) {
        ("semver", [Val::Text(text), rest @ ..]) => read(text, rest)
            .map(|version| Val::Version(version.into()))
            .ok_or_else(|| format!("invalid semantic version {}", quote(text)).into()),
        ("isSemver", [Val::Text(text), rest @ ..]) => Ok(Val::Bool(read(text, rest).is_some())),
        ("major", [Val::Version(own)]) => Ok(Val::Int(own.numbers[0] as i64)),
        ("minor", [Val::Version(own)]) => Ok(Val::Int(own.numbers[1] as i64)),
        ("patch", [Val::Version(own)]) => Ok(Val::Int(own.numbers[2] as i64)),
        ("isGreaterThan", [Val::Version(a), Val::Version(b)]) => Ok(Val::Bool(a.order(b).is_gt())),
        ("isLessThan", [Val::Version(a), Val::Version(b)]) => Ok(Val::Bool(a.order(b).is_lt())),
        ("compareTo", [Val::Version(a), Val::Version(b)]) => Ok(Val::Int(a.order(b) as i64)),
        _ => return None,
    })
}
