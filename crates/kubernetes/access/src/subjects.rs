//! The users and groups that Kubernetes defines.

use kube_model::{names::Format, user::User};

/// The group of administrators. Its members have all rights.
pub const MASTERS: &str = "system:masters";
pub(crate) const AUTHENTICATED: &str = "system:authenticated";
pub(crate) const UNAUTHENTICATED: &str = "system:unauthenticated";
/// The user of requests without credentials.
pub const ANONYMOUS: &str = "system:anonymous";

/// The user name of a service account.
pub(crate) fn account_name(namespace: &str, name: &str) -> String {
    format!("system:serviceaccount:{namespace}:{name}")
}

/// A service account as a user, with its groups.
pub(crate) fn account_user(namespace: &str, name: &str) -> User {
    authenticated(bare_account_user(namespace, name))
}

/// A service account that has not authenticated itself, and therefore has only the groups of service accounts.
pub(crate) fn bare_account_user(namespace: &str, name: &str) -> User {
    let groups = vec!["system:serviceaccounts".to_owned(), format!("system:serviceaccounts:{namespace}")];
    User { name: account_name(namespace, name), groups, ..User::default() }
}

/// The namespace and name of the service account behind a user name. A name that is not valid for a service account
/// belongs to an ordinary user.
pub(crate) fn account_of(user: &str) -> Option<(&str, &str)> {
    let account = user.strip_prefix("system:serviceaccount:")?.split_once(':');
    account.filter(|(namespace, name)| Format::DnsLabel.fits(namespace) && Format::DnsSubdomain.fits(name))
}

/// Adds the group of all authenticated users, unless the user is marked as unauthenticated.
pub(crate) fn authenticated(mut user: User) -> User {
    if user.name != ANONYMOUS && !user.is_in(AUTHENTICATED) && !user.is_in(UNAUTHENTICATED) {
        user.groups.push(AUTHENTICATED.to_owned());
    }
    user
}

/// The node that the token of a service account is bound to, directly or through a pod.
pub(crate) fn node_of_account(user: &User) -> Option<&str> {
    account_of(&user.name)?;
    match user.extra.get("authentication.kubernetes.io/node-name")?.as_slice() {
        [node] if Format::DnsSubdomain.fits(node) => Some(node),
        _ => None,
    }
}

/// The name of the node that a user represents. The name can be empty.
pub fn node_of(user: &User) -> Option<&str> {
    user.name.strip_prefix("system:node:").filter(|_| user.is_in("system:nodes"))
}
