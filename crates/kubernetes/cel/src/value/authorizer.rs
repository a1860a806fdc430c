//! The variable `authorizer` as a value.

use std::fmt;

use kube_model::request::Target;

/// Checks a permission of the user, or of a service account (namespace and name).
pub type Judge<'v> = dyn Fn(&Target, Option<(&str, &str)>) -> Verdict + 'v;

/// The result of a check, with the authorizer's reason or its error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Allowed(String),
    Refused(String),
    Failed(String),
}

/// A check that is being built, such as `authorizer.group("apps").resource("deployments")`.
#[derive(Clone)]
pub struct Authorizer<'v> {
    pub(crate) judge: &'v Judge<'v>,
    pub(crate) account: Option<(String, String)>,
    pub(crate) target: Target,
    /// The target of the current request.
    own: &'v Target,
}

impl fmt::Debug for Authorizer<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authorizer").field("target", &self.target).finish_non_exhaustive()
    }
}

impl<'v> Authorizer<'v> {
    pub fn new(judge: &'v Judge<'v>, own: &'v Target) -> Authorizer<'v> {
        Authorizer { judge, account: None, target: Target::default(), own }
    }

    /// `authorizer.requestResource`.
    pub(crate) fn of_request(&self) -> Authorizer<'v> {
        let own = self.own;
        let target = Target {
            subresource: own.subresource.clone(),
            namespace: own.namespace.clone(),
            name: own.name.clone(),
            ..Target::of_resource(own.verb.clone(), &own.group, "*", &own.resource)
        };
        Authorizer { target, ..self.clone() }
    }
}
