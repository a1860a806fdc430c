//! Reads the pages in which members report space and limits. etcd and earlier releases do not have them.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use client::{Client, Error, Reason, Settings, with_usual_port};
use doctor::{Seen, states};
use proto::etcdserverpb as pb;
use quota::Report;
use routes::Route;
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;

use crate::{
    context::Context,
    fail::{Done, Failed},
    flag,
};

/// The path of the page with the `max` largest children of a prefix.
pub(crate) fn usage_path(prefix: &[u8], max: usize) -> String {
    format!("{}?prefix={}&max={max}", Route::Usage.path(), URL_SAFE_NO_PAD.encode(prefix))
}

/// The settings of a client, with its login.
pub(super) fn logged_in(client: &Client) -> Settings {
    Settings { token: client.token(), ..client.settings().clone() }
}

/// A page of one member; `None` if the member does not have it.
pub(super) async fn at<T: DeserializeOwned>(
    address: &str,
    settings: &Settings,
    path: &str,
) -> Done<Option<T>> {
    let is_missing = |error: &Error| error.reason() == Some(Reason::PageNotFound);
    match client::get_page(address, settings, path).await {
        Ok(text) => serde_json::from_str(&text)
            .map(Some)
            .map_err(|error| Failed::new(format!("the answer of {address} cannot be read: {error}"))),
        Err(error) if is_missing(&error) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// A page of the first endpoint that has it; `None` if those that answer do not. `keys` is what the page is about.
pub(crate) async fn first<T: DeserializeOwned>(
    context: &Context,
    client: &Client,
    path: &str,
    keys: pb::RangeRequest,
) -> Done<Option<T>> {
    let settings = logged_in(client);
    let listed = context.flags.optional(flag::HTTP_ENDPOINTS).unwrap_or_default();
    let addresses = match listed {
        "" => settings.endpoints.clone(),
        _ => {
            listed.split(',').map(str::trim).filter(|entry| !entry.is_empty()).map(with_usual_port).collect()
        }
    };
    let mut is_missing = false;
    let mut failure = None;
    for address in &addresses {
        // A page shows the member's own state, which should contain the user's last write. Without a quorum it is still
        // of use.
        if listed.is_empty()
            && let Ok(member) = Client::open(&settings.only(address)).await
        {
            let _ = member.member_list(pb::MemberListRequest { linearizable: true }).await;
        }
        match at(address, &settings, path).await {
            Ok(Some(page)) => return Ok(Some(page)),
            Ok(None) => is_missing = true,
            Err(failed) => failure = Some(failed),
        }
    }
    let Some(failed) = failure.filter(|_| !is_missing) else { return Ok(None) };
    // The error of a call says more than the status of a page, above all about logins and permissions.
    client.range(pb::RangeRequest { count_only: true, serializable: true, ..keys }).await?;
    Err(failed.next("--http-endpoints, if members use --listen-client-http-urls"))
}

/// The endpoints of the members that answer, and do not have these pages.
pub(crate) async fn without_pages(seen: &[Seen], client: &Client) -> Vec<String> {
    let members = quotas_of(seen, &logged_in(client)).await.into_iter();
    members.filter(|member| matches!(member.report, Ok(None))).map(|member| member.endpoint).collect()
}

/// The limits according to a member.
pub(super) struct MemberQuotas {
    pub(super) label: String,
    pub(super) endpoint: String,
    /// `None` if it knows nothing of limits.
    pub(super) report: Done<Option<Report>>,
}

/// Asks each member that answers for its limits.
pub(super) async fn quotas_of(seen: &[Seen], settings: &Settings) -> Vec<MemberQuotas> {
    let mut asked = JoinSet::new();
    for (one, _) in states(seen) {
        let label = one.label();
        let endpoint = one.endpoint.clone();
        let settings = settings.clone();
        asked.spawn(async move {
            let report = at(&endpoint, &settings, Route::Quotas.path()).await;
            MemberQuotas { label, endpoint, report }
        });
    }
    let mut members = asked.join_all().await;
    members.sort_by(|a, b| a.label.cmp(&b.label));
    members
}
