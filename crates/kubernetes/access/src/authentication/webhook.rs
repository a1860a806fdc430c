//! Tokens that a webhook reviews.

use kube_json::json;
use kube_model::{api::authentication_v1::TokenReviewStatus, user::User, view::View};
use telemetry::log;

use super::{Identity, TokenAuthenticator, common};
use crate::{
    ReviewerSettings,
    cluster::{Cluster, Pending},
    files::FileError,
    outbound::Egress,
    reviewer::Reviewer,
    words::owned,
};

pub(super) struct TokenWebhook {
    reviewer: Reviewer,
    /// This server's audiences. They apply if the webhook names none.
    audiences: Vec<String>,
}

impl TokenWebhook {
    pub(super) fn open(
        settings: &ReviewerSettings,
        audiences: Vec<String>,
        egress: &Egress,
    ) -> Result<TokenWebhook, FileError> {
        Ok(TokenWebhook {
            reviewer: Reviewer::open(
                settings,
                ["authentication.k8s.io", "TokenReview", "authenticated"],
                egress,
            )?,
            audiences,
        })
    }
}

impl TokenAuthenticator for TokenWebhook {
    fn identify<'a>(
        &'a self,
        _: &'a dyn Cluster,
        token: &'a str,
        audiences: &'a [String],
    ) -> Pending<'a, Option<Identity>> {
        Box::pin(async move {
            let answer = self.reviewer.ask(&json!({"token": token, "audiences": audiences})).await;
            let answer = answer
                .inspect_err(|why| log!(Warn, "the token webhook failed", "error" => why.as_str()))
                .unwrap_or_default();
            let status = TokenReviewStatus::of(&answer);
            let given = status.user();
            let named = owned(status.audiences());
            let extra = given.extra().iter().map(|(key, values)| (key.to_owned(), owned(values))).collect();
            let user = User {
                name: given.username().to_string(),
                uid: given.uid().to_string(),
                groups: owned(given.groups()),
                extra,
            };
            let audiences = common(if named.is_empty() { &self.audiences } else { &named }, audiences);
            Ok(audiences
                .filter(|_| status.authenticated().get())
                .map(|audiences| Identity { user, audiences }))
        })
    }
}
