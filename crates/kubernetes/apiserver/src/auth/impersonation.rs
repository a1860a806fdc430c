//! Impersonation: requests on behalf of another user.

use std::collections::BTreeMap;

use http::{HeaderMap, HeaderValue};

use super::{User, authorize};
use crate::{names, names::Format, query::decode, request::Target, shared::Shared, status::Result};

const USER: &str = "impersonate-user";
const GROUP: &str = "impersonate-group";
const UID: &str = "impersonate-uid";
const EXTRA: &str = "impersonate-extra-";

/// Returns the user whose rights apply to the request.
///
/// # Errors
/// `Forbidden` without the right to impersonate the user or a group.
pub(crate) fn impersonate(shared: &Shared, user: User, headers: &HeaderMap) -> Result<User> {
    // Header values that are not ASCII are also read. If they were ignored, the request would run with the
    // rights of its sender.
    let read = |value: &HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
    let text = |name: &str| headers.get(name).map(read).unwrap_or_default();
    let groups: Vec<String> = headers.get_all(GROUP).iter().map(read).collect();
    let mut extra: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (name, value) in headers {
        if let Some(key) = name.as_str().strip_prefix(EXTRA) {
            extra.entry(decode(key, false)).or_default().push(read(value));
        }
    }
    let (name, uid) = (text(USER), text(UID));
    if name.is_empty() {
        return match groups.is_empty() && uid.is_empty() && extra.is_empty() {
            true => Ok(user),
            false => Err(crate::status::Status::bad_request("requested impersonation without a user")),
        };
    }
    let may = |group: &str, resource: &str, name: &str, subresource: &str, namespace: &str| {
        let target = Target {
            verb: "impersonate".into(),
            is_resource: true,
            group: group.to_owned(),
            version: "v1".to_owned(),
            resource: resource.to_owned(),
            subresource: subresource.to_owned(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            ..Target::default()
        };
        authorize(shared, &user, &target).map(drop)
    };
    // A name that no service account can have is that of a user, and needs the right to impersonate users.
    let account = name.strip_prefix("system:serviceaccount:").and_then(|rest| rest.split_once(':'));
    let account = account.filter(|(namespace, account)| {
        names::problem(Format::DnsLabel, namespace)
            .or_else(|| names::problem(Format::DnsSubdomain, account))
            .is_none()
    });
    match account {
        Some((namespace, account)) => may("", "serviceaccounts", account, "", namespace)?,
        None => may("", "users", &name, "", "")?,
    }
    groups.iter().try_for_each(|group| may("", "groups", group, "", ""))?;
    if !uid.is_empty() {
        may("authentication.k8s.io", "uids", &uid, "", "")?;
    }
    for (key, values) in &extra {
        values.iter().try_for_each(|value| may("authentication.k8s.io", "userextras", value, key, ""))?;
    }
    let mut groups = groups;
    if let (Some((namespace, _)), true) = (account, groups.is_empty()) {
        groups = vec!["system:serviceaccounts".to_owned(), format!("system:serviceaccounts:{namespace}")];
    }
    let usual = if name == "system:anonymous" { "system:unauthenticated" } else { "system:authenticated" };
    if !groups.iter().any(|group| group == usual || group == "system:unauthenticated") {
        groups.push(usual.to_owned());
    }
    Ok(User { name, uid, groups, extra })
}
