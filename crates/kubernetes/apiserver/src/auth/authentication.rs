//! Authenticates requests by client certificate or token, or as the anonymous user.

use std::{collections::BTreeMap, fs, path::Path};

use http::{HeaderMap, header};
use kube_model::user::User;
use serve::{Credential, Peer};
use telemetry::log;
use tls::der::Names;

use crate::{
    shared::Shared,
    status::{Result, Status},
};

/// The group of administrators. Its members have all rights.
pub(crate) const MASTERS: &str = "system:masters";
/// The group of all authenticated users.
const AUTHENTICATED: &str = "system:authenticated";

/// Tells audits which credential a user has shown.
const CREDENTIAL: &str = "authentication.kubernetes.io/credential-id";

/// The tokens of `--token-auth-file`.
#[derive(Debug, Default)]
pub(crate) struct Tokens(BTreeMap<String, User>);

impl Tokens {
    /// Reads lines of `token,user,uid`, optionally followed by `"group1,group2"`.
    ///
    /// # Errors
    /// When the file cannot be read, or a line has no user.
    pub(crate) fn read(path: &Path) -> std::result::Result<Tokens, String> {
        let text = fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))?;
        let mut tokens = BTreeMap::new();
        for (number, line) in text.trim_start_matches('\u{feff}').lines().enumerate() {
            let line = line.trim();
            if line.is_empty() {
                continue;
            }
            // The line is not shown, since it contains a secret.
            let place = format!("{}:{}", path.display(), number + 1);
            let wrong = || format!("{place}: a line is TOKEN,USER,UID,\"GROUPS\"");
            let mut parts = columns(line).ok_or_else(wrong)?.into_iter();
            let mut next = || parts.next().unwrap_or_default();
            let (token, name, uid, groups) = (next(), next(), next(), next());
            if token.is_empty() || name.is_empty() {
                return Err(wrong());
            }
            if parts.any(|part| !part.is_empty()) {
                log!(Warn, "columns after the fourth are ignored: put several groups into one pair of quotes", "line" => place);
            }
            // Users with a token belong to this group, also in a `TokenReview`.
            let groups = groups.split(',').chain([AUTHENTICATED]).map(str::trim);
            let groups = groups.filter(|group| !group.is_empty()).map(str::to_owned).collect();
            tokens.insert(token, User { name, uid, groups, ..User::default() });
        }
        Ok(Tokens(tokens))
    }

    /// The user of a token.
    pub(crate) fn user(&self, token: &str) -> Option<&User> {
        // Compares hashes, so that the response time does not show how much of a token was correct.
        let hash = |text: &str| ring::digest::digest(&ring::digest::SHA256, text.as_bytes());
        let wanted = hash(token);
        self.0.iter().find(|(known, _)| hash(known).as_ref() == wanted.as_ref()).map(|(_, user)| user)
    }
}

/// Splits a line of CSV (RFC 4180), and ignores spaces around its columns. `None` if a quote is out of place.
fn columns(line: &str) -> Option<Vec<String>> {
    let mut is_quoted = false;
    let columns = line.split(|letter| {
        is_quoted ^= letter == '"';
        letter == ',' && !is_quoted
    });
    let unquoted = |column: &str| match column.strip_prefix('"') {
        Some(rest) => {
            let inner = rest.strip_suffix('"')?;
            (!inner.replace("\"\"", "").contains('"')).then(|| inner.replace("\"\"", "\""))
        }
        None => (!column.contains('"')).then(|| column.to_owned()),
    };
    columns.map(str::trim).map(unquoted).collect()
}

/// The user of a request.
///
/// # Errors
/// `Unauthorized` if all credentials are invalid, and without credentials if anonymous requests are disabled.
pub(crate) async fn authenticate(shared: &Shared, peer: &Peer, headers: &HeaderMap) -> Result<User> {
    let certificate = peer.credential.as_ref().map(Credential::verify);
    // A client with an invalid certificate can still have a valid token, but it is not anonymous.
    let anonymous = shared.settings.anonymous && certificate != Some(None);
    match claimed(certificate.flatten(), headers, &shared.tokens, anonymous) {
        Err(refusal) => match bearer(headers) {
            Some(token) => {
                let accounts = &shared.accounts;
                let known = accounts.user(shared, token, accounts.audiences()).await?;
                known.map(|(user, _)| user).ok_or(refusal)
            }
            None => Err(refusal),
        },
        user => user,
    }
}

/// Authenticates by client certificate, or else by a token of `--token-auth-file`.
fn claimed(
    certificate: Option<&Names>,
    headers: &HeaderMap,
    tokens: &Tokens,
    anonymous: bool,
) -> Result<User> {
    let named = certificate.and_then(|names| Some((names.common_name.clone()?, names)));
    let mut user = match (named.filter(|(name, _)| !name.is_empty()), bearer(headers)) {
        (Some((name, names)), _) => {
            let hash: String = names.hash.iter().map(|byte| format!("{byte:02x}")).collect();
            let extra = BTreeMap::from([(CREDENTIAL.to_owned(), vec![format!("X509SHA256={hash}")])]);
            User { name, groups: names.organizations.clone(), extra, ..User::default() }
        }
        (None, Some(token)) => tokens.user(token).cloned().ok_or_else(Status::unauthorized)?,
        (None, None) if anonymous => return Ok(User::anonymous()),
        (None, None) => return Err(Status::unauthorized()),
    };
    if !user.is_in(AUTHENTICATED) {
        user.groups.push(AUTHENTICATED.to_owned());
    }
    Ok(user)
}

fn bearer(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some(token.trim()).filter(|token| !token.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("tokens");
        fs::write(&file, "\u{feff}s3cret,jane,7,\"dev,ops\"\r\n\r\nother,joe\n").unwrap();
        let tokens = Tokens::read(&file).unwrap();
        let with = |token: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(header::AUTHORIZATION, format!("Bearer {token}").parse().unwrap());
            headers
        };
        assert_eq!(tokens.user("other").unwrap().groups, ["system:authenticated"]);
        let jane = claimed(None, &with("s3cret"), &tokens, true).unwrap();
        assert_eq!((jane.name.as_str(), jane.uid.as_str()), ("jane", "7"));
        assert_eq!(jane.groups, ["dev", "ops", "system:authenticated"]);
        assert_eq!(claimed(None, &with("wrong"), &tokens, true).unwrap_err().code, 401);
        assert_eq!(claimed(None, &HeaderMap::new(), &tokens, true).unwrap(), User::anonymous());
        assert_eq!(claimed(None, &HeaderMap::new(), &tokens, false).unwrap_err().code, 401);

        let names = Names {
            common_name: Some("admin".into()),
            organizations: vec![MASTERS.into()],
            ..Default::default()
        };
        let admin = claimed(Some(&names), &with("wrong"), &tokens, true).unwrap();
        assert!(admin.is_in(MASTERS) && admin.is_in(AUTHENTICATED));

        fs::write(&file, "token-alone\n").unwrap();
        let error = Tokens::read(&file).unwrap_err();
        assert!(error.contains("tokens:1") && !error.contains("alone"), "{error}");
    }

    #[test]
    fn groups_are_in_the_fourth_column() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("tokens");
        let groups = |line: &str| {
            fs::write(&file, line).unwrap();
            Tokens::read(&file)
                .ok()
                .map(|tokens| tokens.user("t").unwrap().groups.join(" ").replace(AUTHENTICATED, "+"))
        };
        for (line, expected) in [
            ("t,u,4,dev,system:masters", Some("dev +")),
            ("t,u,4,\"readers,devs\",", Some("readers devs +")),
            ("\"t\", \"Doe, \"\"J\"\"\", 4, \"a, b\" ", Some("a b +")),
            ("t,u,4,\"a,b", None),
            ("t,u,4,a\"b\"", None),
        ] {
            assert_eq!(groups(line).as_deref(), expected, "{line}");
        }
    }
}
