//! The Auth service. Passwords are hashed and checked here, outside of the core, so that the core gets no plaintext and
//! is not blocked by slow hashing (contract/semantics.md 7.2, 7.3).

use std::{sync::Arc, time::SystemTime};

use node::{AuthCall, AuthReply, Authenticated, Caller, Login, LoginClaim, PasswordDigest};
use proto::etcdserverpb::{
    AuthUserAddRequest, AuthUserChangePasswordRequest, AuthenticateRequest, AuthenticateResponse,
};

use crate::{
    call::Call,
    config::{Common, Notice},
    errors::Reason,
    port::Port,
    tokens::Tokens,
};
use serve::exchange::End;

use super::{unary, unchecked, wrong_reply};

/// Maximum number of attempts for a login. It is retried if users or roles have changed meanwhile.
const LOGIN_ATTEMPTS_MAX: usize = 10;
/// Maximum length of a user name in the log, in bytes. A failed login may contain a name as long as a
/// request.
const LOGGED_NAME_MAX: usize = 256;

pub(super) async fn user_add(call: &mut Call) -> Result<(), End> {
    let common = Arc::clone(&call.thread.common);
    let run = async |port: &Port, c, mut r: AuthUserAddRequest| {
        let password = std::mem::take(&mut r.password);
        if !r.options.as_ref().is_some_and(|options| options.no_password) {
            r.hashed_password = common.passwords.hash(password).await?;
        }
        match port.auth(c, AuthCall::UserAdd(r)).await? {
            AuthReply::UserAdd(reply) => Ok(reply),
            other => Err(wrong_reply(&other)),
        }
    };
    unary(call, unchecked, run).await
}

pub(super) async fn user_change_password(call: &mut Call) -> Result<(), End> {
    let common = Arc::clone(&call.thread.common);
    let run = async |port: &Port, c, mut r: AuthUserChangePasswordRequest| {
        let password = std::mem::take(&mut r.password);
        if !password.is_empty() {
            r.hashed_password = common.passwords.hash(password).await?;
        }
        match port.auth(c, AuthCall::UserChangePassword(r)).await? {
            AuthReply::UserChangePassword(reply) => Ok(reply),
            other => Err(wrong_reply(&other)),
        }
    };
    unary(call, unchecked, run).await
}

/// Checks the password against this member's own data, then proposes the login, which issues a token on every
/// member. Starts over when users or roles have changed in between.
pub(super) async fn authenticate(call: &mut Call) -> Result<(), End> {
    let common = Arc::clone(&call.thread.common);
    let run = async |port: &Port, _, r: AuthenticateRequest| {
        let login = log_in(port, &common, &r).await;
        match &login {
            Ok(_) | Err(Reason::AuthNotEnabled) => {}
            Err(reason) => {
                let user = clipped(&r.name);
                let error = reason.to_string();
                (common.notify)(Notice::LoginFailed { user, error });
            }
        }
        login
    };
    unary(call, unchecked, run).await
}

/// Shortens a name for the log.
fn clipped(name: &str) -> String {
    match name.floor_char_boundary(LOGGED_NAME_MAX) {
        end if end < name.len() => format!("{}... ({} bytes)", &name[..end], name.len()),
        _ => name.to_owned(),
    }
}

async fn log_in(
    port: &Port,
    common: &Arc<Common>,
    request: &AuthenticateRequest,
) -> Result<AuthenticateResponse, Reason> {
    for _ in 0..LOGIN_ATTEMPTS_MAX {
        let credentials = port.credentials(Caller::internal(), request.name.clone()).await?;
        let password = PasswordDigest::of(&credentials.hash);
        if !common.passwords.verify(&request.password, credentials.hash).await? {
            return Err(Reason::AuthFailed);
        }
        let login = Login { user: request.name.clone(), token_prefix: common.tokens.prefix()? };
        let Authenticated { header, token, auth_revision, index } =
            port.authenticate(Caller::internal(), login).await?;
        let token = match token {
            Some(token) => token,
            None => sign(common, request.name.clone(), auth_revision, LoginClaim { password, index }).await?,
        };
        if auth_revision == credentials.auth_revision {
            return Ok(AuthenticateResponse { header: Some(header), token });
        }
    }
    Err(Reason::AuthOldRevision)
}

/// Creates a signed token, for which no log entry is needed.
async fn sign(
    common: &Arc<Common>,
    user: String,
    revision: u64,
    login: LoginClaim,
) -> Result<String, Reason> {
    let Tokens::Signed(signer) = &*common.tokens else { return Err(Reason::AuthFailed) };
    if !signer.signs() {
        return Err(Reason::VerifyOnlyKey);
    }
    let now = SystemTime::now();
    let signed = if signer.signs_slowly() {
        let tokens = Arc::clone(&common.tokens);
        let work = move || match &*tokens {
            Tokens::Signed(signer) => signer.sign(&user, revision, login, now),
            Tokens::Simple | Tokens::None => None,
        };
        common.passwords.run(work).await?
    } else {
        signer.sign(&user, revision, login, now)
    };
    signed.ok_or_else(|| Reason::Other("a token cannot be signed".into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_shows_the_beginning_of_long_names() {
        let whole = "a".repeat(LOGGED_NAME_MAX);
        assert_eq!(clipped(&whole), whole);
        // The last character begins before the limit and ends after it.
        let long = format!("{}\u{e9}", "a".repeat(LOGGED_NAME_MAX - 1));
        assert_eq!(clipped(&long), format!("{}... (257 bytes)", "a".repeat(LOGGED_NAME_MAX - 1)));
    }
}
