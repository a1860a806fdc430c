//! The variable `authorizer` as a value.

use std::fmt;

use kube_model::request::Target;

/// Checks a permission of the user, or of a service account (namespace and name). An error contains the reason for the
/// denial.
pub type Judge<'v> = dyn Fn(&Target, Option<(&str, &str)>) -> Result<(), String> + 'v;

/// A check that is being built, such as `authorizer.group("apps").resource("deployments")`.
#[derive(Clone)]
pub struct Authority<'v> {
    pub(crate) judge: &'v Judge<'v>,
    pub(crate) account: Option<(String, String)>,
    pub(crate) target: Target,
    /// The target of the current request.
    own: &'v Target,
}

impl fmt::Debug for Authority<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authority").field("target", &self.target).finish_non_exhaustive()
    }
}

impl<'v> Authority<'v> {
    pub fn new(judge: &'v Judge<'v>, own: &'v Target) -> Authority<'v> {
        Authority { judge, account: None, target: Target::default(), own }
    }

    /// `authorizer.requestResource`.
    pub(crate) fn of_request(&self) -> Authority<'v> {
        Authority { target: self.own.clone(), ..self.clone() }
    }
}
