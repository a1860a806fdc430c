//! Impersonation: requests on behalf of another user.
//!
//! The verb `impersonate` allows any request that the impersonated user may make. A constrained impersonation needs two
//! rights instead: `impersonate:MODE` for the identity, and `impersonate-on:MODE:VERB` for the request.

use std::collections::BTreeMap;

use http::{HeaderMap, HeaderValue};
use kube_model::{
    names::Format,
    query::decode,
    request::{Target, Verb},
    status::{Result, Status},
    user::User,
};

use super::{Authorizers, Decision, Effort};
use crate::subjects::{ANONYMOUS, MASTERS, UNAUTHENTICATED, account_of, account_user, authenticated};

const USER: &str = "impersonate-user";
const GROUP: &str = "impersonate-group";
const UID: &str = "impersonate-uid";
const EXTRA: &str = "impersonate-extra-";
const AUTHENTICATION: &str = "authentication.k8s.io";

impl Authorizers {
    /// The user that `user` impersonates, or `None` without impersonation headers. The result is valid only if the
    /// `effort` budget has not run out.
    ///
    /// # Errors
    /// `Forbidden` without the right to impersonate the user or a group.
    pub fn impersonate(
        &self,
        user: &User,
        request: &Target,
        headers: &HeaderMap,
        effort: &Effort,
    ) -> Result<Option<User>> {
        let Some(wanted) = wanted(headers)? else { return Ok(None) };
        let decide = |right: &Target| self.decide_within(user, right, effort);
        let may =
            |rights: Vec<Target>| rights.iter().try_for_each(|right| decide(right).enforce(user, right));
        let Err(refusal) = may(rights(&wanted, &Verb::Impersonate, "")) else {
            return Ok(Some(completed(wanted)));
        };
        let covers_request = |mode: &Constraint| {
            let verb = format!("impersonate-on:{}:{}", mode.name(), request.verb);
            matches!(decide(&Target { verb: verb.as_str().into(), ..request.clone() }), Decision::Allow(_))
        };
        let mode = Constraint::of(&wanted).filter(covers_request).ok_or(refusal)?;
        may(mode.rights(&wanted))?;
        Ok(Some(completed(mode.with_groups(wanted))))
    }
}

/// The user that the headers describe.
fn wanted(headers: &HeaderMap) -> Result<Option<User>> {
    // Header values that are not ASCII are also read. If they were ignored, the request would run with the
    // rights of its sender.
    let read = |value: &HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
    let text = |name: &str| headers.get(name).map(read).unwrap_or_default();
    let mut extra: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (name, value) in headers {
        if let Some(key) = name.as_str().strip_prefix(EXTRA) {
            extra.entry(decode(key, false)).or_default().push(read(value));
        }
    }
    let user = User {
        name: text(USER),
        uid: text(UID),
        groups: headers.get_all(GROUP).iter().map(read).collect(),
        extra,
    };
    match user.name.is_empty() {
        false => Ok(Some(user)),
        true if user == User::default() => Ok(None),
        true => {
            Err(Status::bad_request("requested groups, a UID or extras without impersonating a user name"))
        }
    }
}

/// The modes of constrained impersonation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Constraint {
    Node,
    ServiceAccount,
    UserInfo,
}

impl Constraint {
    /// `None` for identities that only the verb `impersonate` allows.
    fn of(wanted: &User) -> Option<Constraint> {
        let is_only_name = wanted.uid.is_empty() && wanted.groups.is_empty() && wanted.extra.is_empty();
        let is_key = |key: &String| key.contains('/') && Format::QualifiedName.fits(key);
        if node_of(&wanted.name).is_some() {
            is_only_name.then_some(Constraint::Node)
        } else if account_of(&wanted.name).is_some() {
            is_only_name.then_some(Constraint::ServiceAccount)
        } else {
            let has_blank = wanted.groups.iter().chain(wanted.extra.values().flatten()).any(String::is_empty);
            (!wanted.is_in(MASTERS) && !has_blank && wanted.extra.keys().all(is_key))
                .then_some(Constraint::UserInfo)
        }
    }

    fn name(self) -> &'static str {
        match self {
            Constraint::Node => "arbitrary-node",
            Constraint::ServiceAccount => "serviceaccount",
            Constraint::UserInfo => "user-info",
        }
    }

    fn rights(self, wanted: &User) -> Vec<Target> {
        let verb = Verb::from(format!("impersonate:{}", self.name()).as_str());
        match node_of(&wanted.name) {
            Some(node) => vec![right(&verb, AUTHENTICATION, "nodes", node)],
            None => rights(wanted, &verb, AUTHENTICATION),
        }
    }

    fn with_groups(self, mut wanted: User) -> User {
        if self == Constraint::Node {
            wanted.groups = vec!["system:nodes".to_owned()];
        }
        wanted
    }
}

fn node_of(user: &str) -> Option<&str> {
    user.strip_prefix("system:node:").filter(|name| Format::DnsSubdomain.fits(name))
}

fn right(verb: &Verb, group: &str, resource: &str, name: &str) -> Target {
    let [group, version, resource, name] = [group, "v1", resource, name].map(str::to_owned);
    Target { verb: verb.clone(), is_resource: true, group, version, resource, name, ..Target::default() }
}

/// The rights for each part of an identity. `group` is the API group of users, groups and service accounts.
fn rights(wanted: &User, verb: &Verb, group: &str) -> Vec<Target> {
    let mut rights = vec![match account_of(&wanted.name) {
        Some((namespace, name)) => {
            Target { namespace: namespace.to_owned(), ..right(verb, group, "serviceaccounts", name) }
        }
        None => right(verb, group, "users", &wanted.name),
    }];
    if !wanted.uid.is_empty() {
        rights.push(right(verb, AUTHENTICATION, "uids", &wanted.uid));
    }
    rights.extend(wanted.groups.iter().map(|name| right(verb, group, "groups", name)));
    for (key, values) in &wanted.extra {
        rights.extend(values.iter().map(|value| Target {
            subresource: key.clone(),
            ..right(verb, AUTHENTICATION, "userextras", value)
        }));
    }
    rights
}

/// Adds the groups that authentication would have given the user.
fn completed(mut user: User) -> User {
    if let Some((namespace, name)) = account_of(&user.name).filter(|_| user.groups.is_empty()) {
        user.groups = account_user(namespace, name).groups;
    }
    if user.name == ANONYMOUS && !user.is_in(UNAUTHENTICATED) {
        user.groups.push(UNAUTHENTICATED.to_owned());
    }
    authenticated(user)
}
