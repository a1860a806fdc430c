//! The variable `authorizer`, with which expressions can check permissions.

use std::rc::Rc;

use super::value::{Outcome, Val, Verdict};
use kube_model::{names::Format, request::Target};

/// Cost of `check`, in the unit of `looks`. The budget of an expression is enough for two checks.
const CHECK: usize = 3_500_000;

/// The cost of a call in addition to its arguments, in bytes or elements that are read.
pub(super) fn looks(name: &str) -> usize {
    if name == "check" { CHECK } else { 0 }
}

pub(super) fn call<'v>(name: &str, args: &[Val<'v>]) -> Option<Outcome<'v>> {
    if let [Val::Decision(verdict)] = args {
        return Some(Ok(match (name, &**verdict) {
            ("allowed", verdict) => Val::Bool(matches!(verdict, Verdict::Allowed(_))),
            ("errored", verdict) => Val::Bool(matches!(verdict, Verdict::Failed(_))),
            ("reason", Verdict::Allowed(text) | Verdict::Refused(text))
            | ("error", Verdict::Failed(text)) => Val::text(text.clone()),
            ("reason" | "error", _) => Val::text(""),
            _ => return None,
        }));
    }
    let [Val::Authorizer(authorizer), rest @ ..] = args else { return None };
    let mut next = (**authorizer).clone();
    match (name, rest) {
        ("check", [Val::Text(verb)]) => {
            let target = Target { verb: (&**verb).into(), ..next.target };
            let account = next.account.as_ref().map(|(namespace, name)| (namespace.as_str(), name.as_str()));
            return Some(Ok(Val::Decision(Rc::new((next.judge)(&target, account)))));
        }
        ("serviceAccount", [_, Val::Text(name)]) if !Format::DnsSubdomain.fits(name) => {
            return refuse("Invalid service account name");
        }
        ("serviceAccount", [Val::Text(namespace), _]) if !Format::DnsLabel.fits(namespace) => {
            return refuse("Invalid service account namespace");
        }
        ("path" | "resource", [Val::Text(text)]) if text.trim().is_empty() => {
            return refuse(&format!("{name} must not be empty"));
        }
        ("serviceAccount", [Val::Text(namespace), Val::Text(name)]) => {
            next.account = Some((namespace.to_string(), name.to_string()));
        }
        ("path", [Val::Text(path)]) => next.target.path = path.to_string(),
        ("group", [Val::Text(group)]) => {
            (next.target.group, next.target.version, next.target.is_resource) =
                (group.to_string(), "*".to_owned(), true);
        }
        ("resource", [Val::Text(text)]) => next.target.resource = text.to_string(),
        ("subresource", [Val::Text(text)]) => next.target.subresource = text.to_string(),
        ("namespace", [Val::Text(text)]) => next.target.namespace = text.to_string(),
        ("fieldSelector", [Val::Text(text)]) => next.target.field_selector = text.to_string(),
        ("labelSelector", [Val::Text(text)]) => next.target.label_selector = text.to_string(),
        ("name", [Val::Text(text)]) => next.target.name = text.to_string(),
        _ => return None,
    }
    Some(Ok(Val::Authorizer(Rc::new(next))))
}

fn refuse<'v>(why: &str) -> Option<Outcome<'v>> {
    Some(Err(why.to_owned().into()))
}
