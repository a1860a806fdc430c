//! `cert user --role`: adds the user to the cluster, with exactly these roles.

use advice::{advice, mainstay};
use client::{Client, Reason};
use proto::{authpb::UserAddOptions, etcdserverpb as pb};

use crate::{
    context::Context,
    fail::{Done, Failed},
    flag,
    output::{quoted, shown},
};

/// The role that needs no definition.
const ROOT: &str = "root";

/// A user and its roles, after the cluster was checked.
pub(super) struct Grant {
    client: Client,
    user: String,
    roles: Vec<String>,
    user_exists: bool,
}

impl Grant {
    /// Checks that the roles exist, and that the user has no others. Changes nothing.
    ///
    /// # Errors
    /// When one of the two does not hold, the roles would limit nothing, or the cluster does not answer.
    pub(super) async fn check(context: &Context, user: &str, roles: Vec<String>) -> Done<Grant> {
        let unchanged = |failed: Failed| {
            let what = format!("{}; nothing was created", failed.what);
            failed.about(what)
        };
        let client = context.connect().await.map_err(unchanged)?;
        check_roles(&client, &roles).await.map_err(unchanged)?;
        let user_exists = check_user(&client, user, &roles).await.map_err(unchanged)?;
        if !context.flags.get(flag::YES) && !roles.iter().any(|role| role == ROOT) {
            check_enforced(&client).await.map_err(unchanged)?;
        }
        Ok(Grant { client, user: user.to_owned(), roles, user_exists })
    }

    /// Adds the user without a password, unless it exists, and grants the roles.
    ///
    /// # Errors
    /// Says which step has failed.
    pub(super) async fn apply(self) -> Done {
        let failed_step = |step: String, error: client::Error| {
            let failed = Failed::from(error);
            let what = format!("{step} has failed: {}", failed.what);
            failed.about(what)
        };
        if !self.user_exists {
            let options = Some(UserAddOptions { no_password: true });
            let add = pb::AuthUserAddRequest { name: self.user.clone(), options, ..Default::default() };
            self.client.user_add(add).await.map_err(|error| failed_step("adding the user".into(), error))?;
        }
        for role in &self.roles {
            let grant = pb::AuthUserGrantRoleRequest { user: self.user.clone(), role: role.clone() };
            let step = format!("while the user exists, granting the role {role:?}");
            self.client.user_grant_role(grant).await.map_err(|error| failed_step(step, error))?;
        }
        // Another client may have changed the user since the check.
        let asked = self.client.user_get(pb::AuthUserGetRequest { name: self.user.clone() }).await;
        let found = asked.map_err(|error| failed_step("reading the user's roles".into(), error))?.roles;
        if found.iter().all(|role| self.roles.contains(role))
            && self.roles.iter().all(|role| found.contains(role))
        {
            return Ok(());
        }
        Err(Failed::new(format!("the user now has the roles {found:?}")))
    }
}

async fn check_enforced(client: &Client) -> Done {
    if client.auth_status(pb::AuthStatusRequest {}).await?.enabled {
        return Ok(());
    }
    Err(Failed::new("authentication is not enabled, so the certificate could read and write every key").next(
        advice!(
            "`{}` first; or the same command with --yes, if clients get their certificates before that",
            mainstay!("etcdctl auth enable")
        ),
    ))
}

async fn check_roles(client: &Client, roles: &[String]) -> Done {
    let known = client.role_list(pb::AuthRoleListRequest {}).await?.roles;
    match roles.iter().find(|role| *role != ROOT && !known.contains(role)) {
        None => Ok(()),
        Some(missing) => Err(Failed::new(format!("the role {missing:?} does not exist")).next(advice!(
            "`{}` shows the roles; `{}` adds it",
            mainstay!("etcdctl role list"),
            mainstay!("etcdctl role add {}", quoted(missing))
        ))),
    }
}

/// Returns whether the user exists.
async fn check_user(client: &Client, user: &str, roles: &[String]) -> Done<bool> {
    let present = match client.user_get(pb::AuthUserGetRequest { name: user.to_owned() }).await {
        Ok(reply) => reply.roles,
        Err(error) if error.reason() == Some(Reason::UserNotFound) => return Ok(false),
        Err(error) => return Err(error.into()),
    };
    let others: Vec<&String> = present.iter().filter(|role| !roles.contains(role)).collect();
    if others.is_empty() {
        return Ok(true);
    }
    let names: Vec<String> = others.iter().map(|role| shown(role.as_bytes())).collect();
    let all: Vec<&str> = roles.iter().chain(others).map(String::as_str).collect();
    let what = format!(
        "the user {user:?} exists, and its certificate would also have these roles: {}",
        names.join(", ")
    );
    Err(Failed::new(what)
        .next(format!("another name; or, if that is intended, --role {}", quoted(&all.join(",")))))
}
