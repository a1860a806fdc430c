//! The operator: creates the children of a site with server-side apply, and releases its name in a finalizer.

use std::{sync::Arc, time::Duration};

use futures::StreamExt;
use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{ConfigMap, Service},
};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{Patch, PatchParams},
    runtime::{
        Controller,
        controller::{Action, Config},
        events::{Event as Notice, EventType, Recorder},
        finalizer::{self, Event, finalizer},
        utils::Backoff,
        watcher,
    },
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use crate::{
    registry::{Registry, Taken},
    site::Site,
};

const NAME: &str = "site-operator";
const FINALIZER: &str = "hosting.example/name";
/// The label of all children. Its value is the name of the site.
pub const LABEL: &str = "hosting.example/site";
const AGAIN: Duration = Duration::from_millis(200);
/// Delay of each reconciliation. When kube-rs lists all sites again, it forgets any new site whose reconciliation
/// starts before the list is complete.
const DEBOUNCE: Duration = Duration::from_secs(1);

#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    Kubernetes(#[from] kube::Error),
    #[error(transparent)]
    Registry(#[from] Taken),
    #[error(transparent)]
    Finalizer(Box<finalizer::Error<Failure>>),
}

struct Operator {
    client: Client,
    registry: Arc<Registry>,
    recorder: Recorder,
}

/// The backoff after a watch error. With the kube-rs default, the delays of several watches add up to a minute.
struct Steady;

impl Iterator for Steady {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        Some(Duration::from_millis(50))
    }
}

impl Backoff for Steady {
    fn reset(&mut self) {}
}

/// Runs until it is aborted.
pub async fn run(client: Client, registry: Arc<Registry>) {
    let all = watcher::Config::default;
    let recorder = Recorder::new(client.clone(), NAME.into());
    let sites: Api<Site> = Api::default_namespaced(client.clone());
    Controller::new(sites, all())
        .owns(Api::<ConfigMap>::default_namespaced(client.clone()), all())
        .owns(Api::<Service>::default_namespaced(client.clone()), all())
        .owns(Api::<Deployment>::default_namespaced(client.clone()), all().any_semantic())
        .with_config(Config::default().debounce(DEBOUNCE))
        .trigger_backoff(Steady)
        .run(reconcile, |_, _, _| Action::requeue(AGAIN), Arc::new(Operator { client, registry, recorder }))
        .for_each(|done| {
            // Errors are expected while a server is down. The test shows them only if it fails.
            if let Err(error) = done {
                eprintln!("{error}");
            }
            std::future::ready(())
        })
        .await;
}

async fn reconcile(site: Arc<Site>, operator: Arc<Operator>) -> Result<Action, Failure> {
    let sites: Api<Site> = Api::default_namespaced(operator.client.clone());
    let handled = finalizer(&sites, FINALIZER, site, |event| async {
        match event {
            Event::Apply(site) => operator.serve(&sites, &site).await?,
            // The garbage collector deletes the children.
            Event::Cleanup(site) => operator.registry.release(&site.uid().unwrap_or_default()),
        }
        Ok::<_, Failure>(Action::await_change())
    });
    handled.await.map_err(|error| Failure::Finalizer(Box::new(error)))
}

impl Operator {
    async fn serve(&self, sites: &Api<Site>, site: &Site) -> Result<(), Failure> {
        let name = site.name_any();
        self.registry.take(&name, &site.uid().unwrap_or_default())?;
        self.apply::<ConfigMap>(site, json!({"data": {"page": site.spec.page}})).await?;
        let service = self.apply::<Service>(site, service(&name)).await?;
        self.apply::<Deployment>(site, deployment(site)).await?;

        let address = service.spec.and_then(|spec| spec.cluster_ip).unwrap_or_default();
        let status = json!({
            "apiVersion": Site::api_version(&()), "kind": Site::kind(&()),
            "status": {
                "observedGeneration": site.meta().generation, "page": site.spec.page,
                "replicas": site.spec.replicas, "address": address,
            },
        });
        sites.patch_status(&name, &PatchParams::apply(NAME).force(), &Patch::Apply(status)).await?;
        let notice = Notice {
            type_: EventType::Normal,
            reason: "Served".to_owned(),
            note: Some(format!("at {address}")),
            action: "Serve".to_owned(),
            secondary: None,
        };
        self.recorder.publish(&notice, &site.object_ref(&())).await?;
        Ok(())
    }

    /// Applies a child object, which has the name of the site.
    async fn apply<K>(&self, site: &Site, mut child: Value) -> Result<K, Failure>
    where
        K: Clone
            + std::fmt::Debug
            + DeserializeOwned
            + Serialize
            + Resource<DynamicType = (), Scope = kube::core::NamespaceResourceScope>,
    {
        let name = site.name_any();
        child["apiVersion"] = K::api_version(&()).into();
        child["kind"] = K::kind(&()).into();
        child["metadata"] = json!({
            "name": name, "labels": {LABEL: name}, "ownerReferences": [site.controller_owner_ref(&())],
        });
        let children: Api<K> = Api::default_namespaced(self.client.clone());
        Ok(children.patch(&name, &PatchParams::apply(NAME).force(), &Patch::Apply(child)).await?)
    }
}

fn service(name: &str) -> Value {
    json!({"spec": {"selector": {LABEL: name}, "ports": [{"name": "http", "port": 80, "targetPort": "http"}]}})
}

fn deployment(site: &Site) -> Value {
    let name = site.name_any();
    let server = json!({
        "name": "server", "image": "hosting.example/server:1", "env": [{"name": "PAGE", "value": site.spec.page}],
        "ports": [{"name": "http", "containerPort": 8080}], "resources": {"requests": {"cpu": "0.10", "memory": "64Mi"}},
    });
    json!({"spec": {
        "replicas": site.spec.replicas, "selector": {"matchLabels": {LABEL: name}},
        "template": {"metadata": {"labels": {LABEL: name}}, "spec": {"containers": [server]}},
    }})
}
