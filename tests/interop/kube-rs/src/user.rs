//! The user: creates, changes, scales and deletes several sites at the same time. Requests are retried while a server
//! is down.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures::{StreamExt, TryStreamExt, stream};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{
    Api, ResourceExt,
    api::{DeleteParams, Patch, PatchParams, Preconditions},
    runtime::wait::{await_condition, conditions::is_deleted},
};
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::{
    Outcome, TIMEOUT,
    site::{Site, SiteSpec},
};

const SITES: usize = 30;
const AT_ONCE: usize = 5;

/// The expected state of a site.
#[derive(Clone, Debug, PartialEq)]
pub struct Wanted {
    pub uid: String,
    pub page: String,
    pub replicas: i32,
}

pub type Expected = BTreeMap<String, Wanted>;

pub struct User {
    sites: Api<Site>,
    deleted: Mutex<BTreeSet<String>>,
}

/// Retries a request while the server is down.
pub async fn insist<T, F: Future<Output = kube::Result<T>>>(mut ask: impl FnMut() -> F) -> Outcome<T> {
    let asked = timeout(TIMEOUT, async {
        loop {
            match ask().await {
                Err(kube::Error::Api(status)) if status.code < 500 && status.code != 429 => {
                    return Err(kube::Error::Api(status));
                }
                Err(_) => sleep(Duration::from_millis(50)).await,
                done => return done,
            }
        }
    });
    Ok(asked.await.map_err(|_| "the API does not come back")??)
}

impl User {
    pub fn new(sites: Api<Site>) -> User {
        User { sites, deleted: Mutex::default() }
    }

    /// The uids of all sites that were deleted.
    pub fn deleted(&self) -> BTreeSet<String> {
        self.deleted.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Performs one action on each site. Meanwhile, asks the parent process to kill servers.
    pub async fn work(&self, round: usize, before: Expected) -> Outcome<Expected> {
        let before = &before;
        let done = &AtomicUsize::new(0);
        let results = stream::iter(0..SITES).map(|at| async move {
            let name = format!("site-{at}");
            let after = self.act(round, at, &name, before.get(&name)).await;
            let after = after.map_err(|error| format!("{name} in round {round}: {error}"))?;
            match done.fetch_add(1, Ordering::Relaxed) {
                done if done == SITES / 4 => println!("kill api"),
                done if done == SITES * 3 / 4 => println!("kill store"),
                _ => {}
            }
            Outcome::Ok(after.map(|wanted| (name, wanted)))
        });
        let after: Vec<_> = results.buffer_unordered(AT_ONCE).try_collect().await?;
        Ok(after.into_iter().flatten().collect())
    }

    async fn act(
        &self,
        round: usize,
        at: usize,
        name: &str,
        old: Option<&Wanted>,
    ) -> Outcome<Option<Wanted>> {
        let page = format!("page {at} of round {round}");
        match ((round + at) % 5, old) {
            (0, Some(old)) => {
                self.delete(name, &old.uid).await?;
                Ok(None)
            }
            (1, Some(old)) => {
                self.delete(name, &old.uid).await?;
                self.vanishes(name, &old.uid).await?;
                self.apply(name, page).await.map(Some)
            }
            (2, Some(old)) => self.scale(name, old, 1 + (round % 3) as i32).await.map(Some),
            (3, Some(old)) => {
                self.break_page(name).await?;
                Ok(Some(old.clone()))
            }
            _ => self.apply(name, page).await.map(Some),
        }
    }

    async fn apply(&self, name: &str, page: String) -> Outcome<Wanted> {
        let site = Site::new(name, SiteSpec { page: page.clone(), replicas: 1, notice: None });
        let parameters = PatchParams::apply("user").force();
        let patch = Patch::Apply(&site);
        let site = insist(|| self.sites.patch(name, &parameters, &patch)).await?;
        Ok(Wanted { uid: site.uid().ok_or("no uid")?, page, replicas: 1 })
    }

    async fn scale(&self, name: &str, old: &Wanted, replicas: i32) -> Outcome<Wanted> {
        let parameters = PatchParams::default();
        let scale = Patch::Merge(json!({"spec": {"replicas": replicas}}));
        insist(|| self.sites.patch_scale(name, &parameters, &scale)).await?;
        Ok(Wanted { replicas, ..old.clone() })
    }

    /// Changes and deletes a child. The operator must restore it.
    async fn break_page(&self, name: &str) -> Outcome {
        let maps: Api<ConfigMap> = Api::default_namespaced(self.sites.clone().into_client());
        let parameters = PatchParams::default();
        let broken = Patch::Merge(json!({"data": {"page": "broken"}}));
        insist(|| maps.patch(name, &parameters, &broken)).await?;
        let parameters = DeleteParams::default();
        insist(|| maps.delete_opt(name, &parameters)).await?;
        Ok(())
    }

    async fn delete(&self, name: &str, uid: &str) -> Outcome {
        self.deleted.lock().unwrap_or_else(PoisonError::into_inner).insert(uid.to_owned());
        let preconditions = Preconditions { uid: Some(uid.to_owned()), ..Preconditions::default() };
        let parameters = DeleteParams::background().preconditions(preconditions);
        insist(|| self.sites.delete_opt(name, &parameters)).await?;
        Ok(())
    }

    async fn vanishes(&self, name: &str, uid: &str) -> Outcome {
        let gone = timeout(TIMEOUT, async {
            while await_condition(self.sites.clone(), name, is_deleted(uid)).await.is_err() {
                sleep(Duration::from_millis(50)).await;
            }
        });
        Ok(gone.await.map_err(|_| "it is being deleted, but does not disappear")?)
    }
}
