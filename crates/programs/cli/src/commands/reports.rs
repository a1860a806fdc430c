//! Fetches a page from each member.

use std::time::Duration;

use client::{Settings, get_page};
use doctor::{Seen, states};
use routes::Route;
use serde::de::DeserializeOwned;
use tokio::{task::JoinSet, time::timeout};

/// Timeout for a member's page. It is short because `status` must also work while members are down.
pub(super) const TIMEOUT: Duration = Duration::from_secs(2);

/// The ids and reports of the members that serve the page, in the order of their ids. etcd serves none.
pub(super) async fn ask<T: DeserializeOwned>(
    settings: &Settings,
    seen: &[Seen],
    route: Route,
) -> Vec<(u64, T)> {
    let addresses = states(seen).map(|(one, _)| (one.id, one.endpoint.clone()));
    ask_at(settings, addresses, route).await
}

/// The reports of the endpoints that serve the page, whether or not they answer calls.
pub(super) async fn ask_endpoints<T: DeserializeOwned>(settings: &Settings, route: Route) -> Vec<T> {
    let reports = ask_at(settings, (0..).zip(settings.endpoints.iter().cloned()), route).await;
    reports.into_iter().map(|(_, report)| report).collect()
}

/// Each address has a number, which its report gets, and by which the reports are sorted.
pub(super) async fn ask_at<T: DeserializeOwned>(
    settings: &Settings,
    addresses: impl Iterator<Item = (u64, String)>,
    route: Route,
) -> Vec<(u64, T)> {
    let pages = pages(settings, addresses, route).await;
    pages.into_iter().filter_map(|(id, page)| Some((id, serde_json::from_str(&page).ok()?))).collect()
}

/// Like [`ask_at`], for pages of any format.
pub(super) async fn pages(
    settings: &Settings,
    addresses: impl Iterator<Item = (u64, String)>,
    route: Route,
) -> Vec<(u64, String)> {
    let mut asked = JoinSet::new();
    for (id, address) in addresses {
        let settings = settings.clone();
        asked.spawn(async move { Some((id, page(&settings, &address, route.path()).await?)) });
    }
    let mut pages: Vec<(u64, String)> = asked.join_all().await.into_iter().flatten().collect();
    pages.sort_by_key(|(id, _)| *id);
    pages
}

/// `None` if the member does not serve the page in time.
pub(super) async fn page(settings: &Settings, address: &str, path: &str) -> Option<String> {
    timeout(TIMEOUT, get_page(address, settings, path)).await.ok()?.ok()
}
