//! Impersonation: requests on behalf of another user.
//!
//! The verb `impersonate` allows any request that the impersonated user may make. A constrained impersonation needs two
//! rights instead: `impersonate:MODE` for the identity, and `impersonate-on:MODE:VERB` for the request.

use std::{borrow::Cow, collections::BTreeMap};

use http::{HeaderMap, HeaderValue};
use kube_model::{
    names::Format,
    query::decode,
    request::{Target, Verb},
    status::{Result, Status},
    user::User,
};

use super::{Authorizers, Effort};
use crate::subjects::{
    ANONYMOUS, MASTERS, UNAUTHENTICATED, account_of, account_user, authenticated, node_of_account,
};

const USER: &str = "impersonate-user";
const GROUP: &str = "impersonate-group";
const UID: &str = "impersonate-uid";
const EXTRA: &str = "impersonate-extra-";
const AUTHENTICATION: &str = "authentication.k8s.io";

/// An impersonation that is allowed.
#[derive(Clone, Debug)]
pub struct Impersonated {
    /// The user whose rights apply to the request.
    pub user: User,
    /// The verb that has allowed a constrained impersonation, such as `impersonate:user-info`.
    pub constraint: Option<Verb>,
}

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
    ) -> Result<Option<Impersonated>> {
        let Some(wanted) = wanted(headers)? else { return Ok(None) };
        let may = |user: &User, rights: &[Target]| {
            rights.iter().try_for_each(|right| self.decide_within(user, right, effort).enforce(user, right))
        };
        let Err(mut refusal) = may(user, &rights(&wanted, &Verb::Impersonate, "")) else {
            return Ok(Some(Impersonated { user: completed(wanted), constraint: None }));
        };
        if !kube_model::release::is_on("ConstrainedImpersonation") {
            return Err(refusal);
        }
        for mode in Constraint::of(user, &wanted) {
            let asking = mode.asking(user);
            let verb = format!("impersonate-on:{}:{}", mode.name(), request.verb);
            if may(&asking, &[Target { verb: verb.as_str().into(), ..request.clone() }]).is_err() {
                continue;
            }
            match may(&asking, &mode.rights(&wanted)) {
                Ok(()) => {
                    let user = completed(mode.with_groups(wanted));
                    return Ok(Some(Impersonated { user, constraint: Some(mode.verb()) }));
                }
                Err(status) => refusal = status,
            }
        }
        Err(refusal)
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
    /// A service account acts as the node that its token is bound to.
    AssociatedNode,
    ArbitraryNode,
    ServiceAccount,
    UserInfo,
}

impl Constraint {
    /// The modes in which `user` could act as `wanted`. Empty for identities that only the verb `impersonate` allows.
    fn of(user: &User, wanted: &User) -> &'static [Constraint] {
        let is_only_name = wanted.uid.is_empty() && wanted.groups.is_empty() && wanted.extra.is_empty();
        if let Some(node) = node_of(&wanted.name) {
            return match (is_only_name, node_of_account(user) == Some(node)) {
                (false, _) => &[],
                (true, true) => &[Constraint::AssociatedNode, Constraint::ArbitraryNode],
                (true, false) => &[Constraint::ArbitraryNode],
            };
        }
        if account_of(&wanted.name).is_some() {
            return if is_only_name { &[Constraint::ServiceAccount] } else { &[] };
        }
        let is_key = |key: &String| {
            key.contains('/') && Format::QualifiedName.fits(key) && !key.contains(char::is_uppercase)
        };
        let has_blank = wanted.groups.iter().chain(wanted.extra.values().flatten()).any(String::is_empty);
        let is_plain = !wanted.is_in(MASTERS) && !has_blank && wanted.extra.keys().all(is_key);
        if is_plain { &[Constraint::UserInfo] } else { &[] }
    }

    fn name(self) -> &'static str {
        match self {
            Constraint::AssociatedNode => "associated-node",
            Constraint::ArbitraryNode => "arbitrary-node",
            Constraint::ServiceAccount => "serviceaccount",
            Constraint::UserInfo => "user-info",
        }
    }

    fn verb(self) -> Verb {
        Verb::from(format!("impersonate:{}", self.name()).as_str())
    }

    /// The user as the authorizers see it. For its own node, they learn only the keys of its extras, so that one
    /// decision holds for the pods of all nodes.
    fn asking(self, user: &User) -> Cow<'_, User> {
        if self != Constraint::AssociatedNode {
            return Cow::Borrowed(user);
        }
        let keys = user.extra.keys().cloned().collect();
        let extra = BTreeMap::from([("authentication.kubernetes.io/associated-node-keys".to_owned(), keys)]);
        Cow::Owned(User { extra, ..user.clone() })
    }

    fn rights(self, wanted: &User) -> Vec<Target> {
        let verb = self.verb();
        match node_of(&wanted.name) {
            Some(_) if self == Constraint::AssociatedNode => vec![right(&verb, AUTHENTICATION, "nodes", "*")],
            Some(node) => vec![right(&verb, AUTHENTICATION, "nodes", node)],
            None => rights(wanted, &verb, AUTHENTICATION),
        }
    }

    fn with_groups(self, mut wanted: User) -> User {
        if matches!(self, Constraint::AssociatedNode | Constraint::ArbitraryNode) {
            wanted.groups = vec!["system:nodes".to_owned()];
        }
        wanted
    }
}

fn node_of(user: &str) -> Option<&str> {
    user.strip_prefix("system:node:").filter(|name| Format::DnsSubdomain.fits(name))
}

fn right(verb: &Verb, group: &str, resource: &str, name: &str) -> Target {
    Target { name: name.to_owned(), ..Target::of_resource(verb.clone(), group, "v1", resource) }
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
