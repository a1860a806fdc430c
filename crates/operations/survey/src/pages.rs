//! Fetches the pages of members.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use client::{Client, Reason, Settings, get_page, with_usual_port};
use doctor::{Cause, Seen, states};
use proto::etcdserverpb as pb;
use routes::Route;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::{
    error::Error,
    roll::{all_at_once, logged_in},
};

/// Timeout for a page that is only displayed. It is short because `status` must also work while members are down.
pub(crate) const DISPLAY_TIMEOUT: Duration = Duration::from_secs(2);

/// What one member says.
#[derive(Clone, Debug)]
pub enum Answer<T> {
    /// It comes from an address at which this member has given its id.
    Given(T),
    /// The member does not run, or does not serve, for this reason.
    Down(String),
    /// It may be well, but could not be asked, for this reason.
    Unknown(String),
}

/// A page of a member that [`members`](crate::members) has listed; `None` if its program does not have the page.
pub async fn of_member<T: DeserializeOwned>(
    one: &Seen,
    settings: &Settings,
    path: &str,
) -> Answer<Option<T>> {
    match &one.status {
        Err(absence) if absence.cause == Cause::Unreachable => Answer::Unknown(absence.to_string()),
        // Most pages need fewer rights than the status.
        Err(absence) if absence.cause != Cause::Denied => Answer::Down(absence.to_string()),
        _ => match at(&one.endpoint, settings, path).await {
            Ok(page) => Answer::Given(page),
            Err(error) => Answer::Unknown(error.to_string()),
        },
    }
}

/// Like [`of_member`] for all at once. The answers are in the order of `seen`.
pub async fn of_each<T: DeserializeOwned + Send + 'static>(
    seen: &[Seen],
    settings: &Settings,
    route: Route,
) -> Vec<Answer<Option<T>>> {
    all_at_once(
        seen.iter()
            .map(|one| {
                let (one, settings) = (one.clone(), settings.clone());
                async move { of_member(&one, &settings, route.path()).await }
            })
            .collect(),
    )
    .await
}

/// A page of whoever answers at an address; `None` if its program does not have the page.
///
/// # Errors
/// If the page does not arrive, or cannot be read.
pub async fn at<T: DeserializeOwned>(
    address: &str,
    settings: &Settings,
    path: &str,
) -> Result<Option<T>, Error> {
    match get_page(address, settings, path).await {
        Ok(text) => serde_json::from_str(&text)
            .map(Some)
            .map_err(|error| Error::Unreadable { address: address.to_owned(), error }),
        Err(error) if error.reason() == Some(Reason::PageNotFound) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// A page about the cluster, from the first endpoint that has it; `None` if those that answer do not. `http_endpoints` replaces the
/// client's endpoints unless it is empty. `keys` is what the page is about.
///
/// # Errors
/// If no endpoint answers, or the user may not read `keys`.
pub async fn first<T: DeserializeOwned>(
    client: &Client,
    http_endpoints: &str,
    path: &str,
    keys: pb::RangeRequest,
) -> Result<Option<T>, Error> {
    let settings = logged_in(client);
    let addresses = match http_endpoints {
        "" => settings.endpoints.clone(),
        listed => {
            listed.split(',').map(str::trim).filter(|entry| !entry.is_empty()).map(with_usual_port).collect()
        }
    };
    let mut is_missing = false;
    let mut failure = None;
    for address in &addresses {
        // A page shows the member's own state, which should contain the user's last write. Without a quorum it is still
        // of use.
        if http_endpoints.is_empty()
            && let Ok(member) = Client::open(&settings.only(address)).await
        {
            let _ = member.member_list(pb::MemberListRequest { linearizable: true }).await;
        }
        match at(address, &settings, path).await {
            Ok(Some(page)) => return Ok(Some(page)),
            Ok(None) => is_missing = true,
            Err(error) => failure = Some(error),
        }
    }
    let Some(error) = failure.filter(|_| !is_missing) else { return Ok(None) };
    // The error of a call says more than the status of a page, above all about logins and permissions.
    client.range(pb::RangeRequest { count_only: true, serializable: true, ..keys }).await?;
    Err(Error::NoPages(Box::new(error)))
}

/// The path of the page with the `max` largest children of a prefix.
pub fn usage_path(prefix: &[u8], max: usize) -> String {
    format!("{}?prefix={}&max={max}", Route::Usage.path(), URL_SAFE_NO_PAD.encode(prefix))
}

/// The pages of the members that serve one quickly, by id. The others are left out, so this is for display, and proves nothing.
pub async fn available<T: DeserializeOwned>(
    settings: &Settings,
    seen: &[Seen],
    route: Route,
) -> Vec<(u64, T)> {
    parsed(texts(settings, states(seen).map(|(one, _)| (one.id, one.endpoint.clone())), route).await)
        .collect()
}

/// Like [`available`] for the endpoints, whether or not they answer calls.
pub async fn of_endpoints<T: DeserializeOwned>(settings: &Settings, route: Route) -> Vec<T> {
    let pages = texts(settings, (0..).zip(settings.endpoints.iter().cloned()), route).await;
    parsed(pages).map(|(_, page)| page).collect()
}

fn parsed<T: DeserializeOwned>(pages: Vec<(u64, String)>) -> impl Iterator<Item = (u64, T)> {
    pages.into_iter().filter_map(|(id, page)| Some((id, serde_json::from_str(&page).ok()?)))
}

/// Like [`available`], for pages of any format. Each address has a number, by which the pages are sorted.
pub async fn texts(
    settings: &Settings,
    addresses: impl Iterator<Item = (u64, String)>,
    route: Route,
) -> Vec<(u64, String)> {
    let asked = all_at_once(
        addresses
            .map(|(id, address)| {
                let settings = settings.clone();
                async move {
                    let page = timeout(DISPLAY_TIMEOUT, get_page(&address, &settings, route.path())).await;
                    Some((id, page.ok()?.ok()?))
                }
            })
            .collect(),
    );
    let mut pages: Vec<(u64, String)> = asked.await.into_iter().flatten().collect();
    pages.sort_by_key(|(id, _)| *id);
    pages
}
