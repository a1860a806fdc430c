//! The variable `authorizer`, with which expressions can check permissions.

use std::rc::Rc;

use super::{meter::Outcome, value::Val};
use kube_model::request::Target;

/// Cost of `check`, in the unit of `looks`. The budget of an expression is enough for two checks.
const CHECK: usize = 3_500_000;

/// The cost of a call in addition to its arguments, in bytes or elements that are read.
pub(super) fn looks(name: &str) -> usize {
    if name == "check" { CHECK } else { 0 }
}

pub(super) fn call<'v>(name: &str, args: &[Val<'v>]) -> Option<Outcome<'v>> {
    if let [Val::Decision(why)] = args {
        return Some(Ok(match name {
            "allowed" => Val::Bool(why.is_none()),
            "reason" => Val::text(why.as_deref().unwrap_or_default().to_owned()),
            "errored" => Val::Bool(false),
            "error" => Val::text(""),
            _ => return None,
        }));
    }
    let [Val::Authority(authority), rest @ ..] = args else { return None };
    let mut next = (**authority).clone();
    match (name, rest) {
        ("check", [Val::Text(verb)]) => {
            let target = Target { verb: (&**verb).into(), ..next.target };
            let account = next.account.as_ref().map(|(namespace, name)| (namespace.as_str(), name.as_str()));
            return Some(Ok(Val::Decision((next.judge)(&target, account).err().map(Rc::from))));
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
        // Selectors have no effect on RBAC.
        ("fieldSelector" | "labelSelector", [Val::Text(_)]) => {}
        ("name", [Val::Text(text)]) => next.target.name = text.to_string(),
        _ => return None,
    }
    Some(Ok(Val::Authority(Rc::new(next))))
}
