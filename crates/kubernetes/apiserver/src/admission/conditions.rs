//! CEL expressions about a write: `matchConditions` of webhooks and policies.

use std::borrow::Cow;

pub(crate) use kube_validation::expressions::compile;
use serde_json::Value;

use super::{Asked, review::request};
use crate::{
    auth::{User, authorize},
    catalog::Resource,
    cel::{ANY, Authority, COST_MAX, Form, Judge, Program, Val},
    object::{list, text},
    request::Target,
    status::Result,
};

/// `matchConditions`: the write matches only if all of them are true.
#[derive(Clone, Debug, Default)]
pub(crate) struct Conditions(Vec<(String, std::result::Result<Program, String>)>);

impl Conditions {
    pub(crate) fn read(holder: &Value, others: &[(&str, Form<'_>)]) -> Conditions {
        let one = |condition: &Value| {
            (
                text(condition, "name").to_owned(),
                compile(text(condition, "expression").trim(), others, "bool"),
            )
        };
        Conditions(list(holder, "matchConditions").iter().map(one).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether all conditions are true. If one is false, errors in the others do not matter.
    pub(super) fn hold(&self, facts: &Facts<'_>, params: &Value) -> std::result::Result<bool, String> {
        facts.with(params, |names| {
            let (mut failed, mut budget) = (None, COST_MAX / 4);
            for (name, program) in &self.0 {
                let result = match program {
                    Ok(program) => program.run(&names, &mut budget).map_err(|trouble| trouble.to_string()),
                    Err(why) => Err(why.clone()),
                };
                match result {
                    Ok(Val::Bool(true)) => {}
                    Ok(_) => return Ok(false),
                    Err(why) => {
                        failed.get_or_insert(format!("expression '{name}' resulted in error: {why}"));
                    }
                }
            }
            failed.map_or(Ok(true), Err)
        })
    }
}

/// The data of a write that expressions can use.
pub(super) struct Facts<'a> {
    asked: &'a Asked<'a>,
    /// Mutations replace it by the changed object.
    pub(super) object: Cow<'a, Value>,
    old: &'a Value,
    request: Value,
    namespace: &'a Value,
}

impl<'a> Facts<'a> {
    pub(super) async fn gather(
        asked: &'a Asked<'a>,
        version: &Resource,
        object: Option<&'a Value>,
        old: Option<&'a Value>,
    ) -> Result<Facts<'a>> {
        let is_in_one = !asked.namespace.is_empty() && !asked.call.is_of_namespaces();
        let namespace = match is_in_one {
            true => asked.namespace_object().await?,
            false => &ANY,
        };
        Ok(Facts {
            asked,
            object: Cow::Borrowed(object.unwrap_or(&ANY)),
            old: old.unwrap_or(&ANY),
            request: request(asked, version),
            namespace,
        })
    }

    /// Calls `work` with the values of the variables.
    pub(super) fn with<T>(&self, params: &Value, work: impl FnOnce(Vec<(&str, Val<'_>)>) -> T) -> T {
        let call = self.asked.call;
        let judge: &Judge<'_> = &|target: &Target, account: Option<(&str, &str)>| {
            let account = account.map(|(namespace, name)| User {
                name: format!("system:serviceaccount:{namespace}:{name}"),
                groups: vec![
                    "system:serviceaccounts".to_owned(),
                    format!("system:serviceaccounts:{namespace}"),
                    "system:authenticated".to_owned(),
                ],
                ..User::default()
            });
            let user = account.as_ref().unwrap_or(call.user);
            authorize(call.shared, user, target).map(drop).map_err(|status| status.message)
        };
        work(vec![
            ("object", Val::of(&self.object, &ANY)),
            ("oldObject", Val::of(self.old, &ANY)),
            ("request", Val::of(&self.request, &ANY)),
            ("namespaceObject", Val::of(self.namespace, &ANY)),
            ("params", Val::of(params, &ANY)),
            ("authorizer", Val::Authority(Authority::new(judge, call.target).into())),
        ])
    }
}
