//! Authentication and authorization.

mod accounts;
mod aggregation;
mod authentication;
mod authorization;
mod impersonation;
mod keys;
mod rights;

pub(crate) use accounts::Accounts;
pub(crate) use aggregation::aggregate;
pub(crate) use authentication::{MASTERS, Tokens, authenticate};
pub(crate) use authorization::{authorize, is_cleanup, may_grant, rules_of};
pub(crate) use impersonation::impersonate;
pub(crate) use kube_model::user::User;
pub(crate) use rights::Rights;
