//! Bootstrap tokens, which new nodes use to request their certificates. Each token is a secret in `kube-system`.

use std::collections::BTreeSet;

use kube_json::Value;
use kube_model::{api::core_v1::Secret, clock::Moment, user::User, view::View};

use super::{Identity, TokenAuthenticator, common, hash};
use crate::cluster::{BuiltIn, Cluster, Pending};

const GROUP: &str = "system:bootstrappers";

/// The tokens are valid for these audiences.
pub(super) struct BootstrapTokens(pub(super) Vec<String>);

impl TokenAuthenticator for BootstrapTokens {
    fn identify<'a>(
        &'a self,
        cluster: &'a dyn Cluster,
        token: &'a str,
        audiences: &'a [String],
    ) -> Pending<'a, Option<Identity>> {
        let is_word = |text: &str, length| {
            text.len() == length && text.bytes().all(|own| own.is_ascii_lowercase() || own.is_ascii_digit())
        };
        Box::pin(async move {
            let parts =
                token.split_once('.').filter(|(id, password)| is_word(id, 6) && is_word(password, 16));
            let Some((id, password)) = parts else { return Ok(None) };
            // Only the cache is read, so that guessed tokens put no load on the store.
            let secret = BuiltIn::SECRETS.one(cluster, "kube-system", &format!("bootstrap-token-{id}"))?;
            let user = secret.and_then(|secret| user_of(&secret, id, password, Moment::now()));
            Ok(user.zip(common(&self.0, audiences)).map(|(user, audiences)| Identity { user, audiences }))
        })
    }
}

fn user_of(secret: &Value, id: &str, password: &str, now: Moment) -> Option<User> {
    let secret = Secret::of(secret);
    let entry = |key| String::from_utf8_lossy(&secret.data().get(key).get()).into_owned();
    let expiration = entry("expiration");
    let extra = entry("auth-extra-groups");
    let is_valid = secret.r#type() == "bootstrap.kubernetes.io/token"
        && !secret.metadata().deletion_timestamp().is_set()
        && hash(entry("token-secret").as_bytes()) == hash(password.as_bytes())
        && entry("token-id") == id
        && entry("usage-bootstrap-authentication") == "true"
        && (expiration.is_empty() || Moment::parse(&expiration).is_some_and(|end| end >= now));
    let mut groups: BTreeSet<&str> = extra.split(',').filter(|_| !extra.is_empty()).collect();
    if !is_valid || !groups.iter().all(|group| is_extra_group(group)) {
        return None;
    }
    groups.insert(GROUP);
    Some(User {
        name: format!("system:bootstrap:{id}"),
        groups: groups.into_iter().map(str::to_owned).collect(),
        ..User::default()
    })
}

/// Write access to these secrets must not be enough to give a token the groups of other users.
fn is_extra_group(group: &str) -> bool {
    let rest = group.strip_prefix(GROUP).and_then(|rest| rest.strip_prefix(':')).unwrap_or_default();
    let is_plain = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
    rest.len() <= 256
        && rest.ends_with(is_plain)
        && rest.chars().all(|letter| is_plain(letter) || ":-".contains(letter))
}
