//! The tokens of `--token-auth-file`.

use std::{collections::HashMap, path::Path};

use kube_model::user::User;
use telemetry::log;

use super::{Identity, TokenAuthenticator, common, hash};
use crate::{
    cluster::{Cluster, Pending},
    files::{self, FileError},
};

/// Fixed tokens with their users.
#[derive(Debug, Default)]
pub struct TokenFile {
    /// By the hash of the token.
    users: HashMap<Vec<u8>, User>,
    /// The audiences of this server. The tokens are valid for them.
    pub(super) audiences: Vec<String>,
}

impl TokenFile {
    /// Reads lines of `token,user,uid`, optionally followed by `"group1,group2"`.
    ///
    /// # Errors
    /// When the file cannot be read, or a line has no user.
    pub fn read(path: &Path) -> Result<TokenFile, FileError> {
        TokenFile::parse(&files::text(path)?).map_err(|why| FileError::new(path, why))
    }

    pub(super) fn parse(text: &str) -> Result<TokenFile, String> {
        let mut users = HashMap::new();
        for (number, line) in text.lines().map(str::trim).enumerate() {
            // Spreadsheets save an empty row as a line of commas.
            if line.chars().all(|letter| letter == ',') {
                continue;
            }
            // The line is not shown, since it contains a secret.
            let wrong = || {
                format!(
                    "line {} is not TOKEN,USER,UID,\"GROUPS\", with commas between the columns",
                    number + 1
                )
            };
            let mut parts = columns(line).ok_or_else(wrong)?.into_iter();
            let mut next = || parts.next().unwrap_or_default();
            let token = next();
            let name = next();
            let uid = next();
            let groups = next();
            // No request could send a token with a space, so a space means that the line is not comma-separated.
            if token.is_empty() || name.is_empty() || token.contains(char::is_whitespace) {
                return Err(wrong());
            }
            if parts.any(|part| !part.is_empty()) {
                log!(Warn, "columns of the token file after the fourth are ignored: put several groups into one pair of quotes", "line" => (number + 1).to_string());
            }
            let groups = groups
                .split(',')
                .map(str::trim)
                .filter(|group| !group.is_empty())
                .map(str::to_owned)
                .collect();
            users.insert(hash(token.as_bytes()), User { name, uid, groups, ..User::default() });
        }
        Ok(TokenFile { users, audiences: Vec::new() })
    }
}

impl TokenAuthenticator for TokenFile {
    fn identify<'a>(
        &'a self,
        _: &'a dyn Cluster,
        token: &'a str,
        wanted: &'a [String],
    ) -> Pending<'a, Option<Identity>> {
        let identity = self.users.get(&hash(token.as_bytes())).and_then(|user| {
            Some(Identity { user: user.clone(), audiences: common(&self.audiences, wanted)? })
        });
        Box::pin(std::future::ready(Ok(identity)))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_in_the_fourth_column() {
        for (line, expected) in [
            ("t,u", Some("")),
            ("\r\n,,,\r\nt,u,4,dev,system:masters\r\n", Some("dev")),
            ("t,u,4,\"readers,devs\",", Some("readers devs")),
            ("\"t\", \"Doe, \"\"J\"\"\", 4, \"a, b\" ", Some("a b")),
            ("t,u,4,\"a,b", None),
            ("t,u,4,a\"b\"", None),
            ("t\tu\t4\ta,b", None),
        ] {
            let groups = TokenFile::parse(line).ok().map(|file| file.users[&hash(b"t")].groups.join(" "));
            assert_eq!(groups.as_deref(), expected, "{line}");
        }
        let error = TokenFile::parse("\ntoken-alone\n").unwrap_err();
        assert!(error.contains("line 2") && !error.contains("alone"), "{error}");
    }
}
