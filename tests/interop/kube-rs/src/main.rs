//! An operator written with kube-rs, and a user who creates, changes and deletes its objects.
//!
//! `KUBECONFIG` names the API server. For each line `kill api` or `kill store` on standard output, the parent process kills
//! that server and restarts it. The program does not wait for this. `TestOperator` in `tests/interop/suite/apiserver` is the
//! parent.

mod check;
mod operator;
mod registry;
mod site;
mod user;

use std::{error::Error, sync::Arc, time::Duration};

use futures::StreamExt;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{
    Api, Client, CustomResourceExt, ResourceExt,
    api::{Patch, PatchParams},
    runtime::{
        WatchStreamExt, reflector,
        wait::{await_condition, conditions},
        watcher,
    },
};
use tokio::time::timeout;

use crate::{
    check::Everything,
    registry::Registry,
    site::Site,
    user::{Expected, User},
};

type Outcome<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

/// Maximum time to wait for any condition.
const TIMEOUT: Duration = Duration::from_secs(90);
const ROUNDS: usize = 4;

#[tokio::main]
async fn main() -> Outcome {
    let client = Client::try_default().await?;
    define(&client).await?;

    let registry = Arc::new(Registry::default());
    let operator = operator::run(client.clone(), Arc::clone(&registry));
    let sites: Api<Site> = Api::default_namespaced(client.clone());
    let (copy, writer) = reflector::store();
    let changes = watcher(sites.clone(), watcher::Config::default().streaming_lists());
    let follow = changes.default_backoff().reflect(writer).for_each(|_| std::future::ready(()));

    let user = User::new(sites);
    let everything = Everything { client, registry, copy };
    tokio::select! {
        done = work(&user, &everything) => done,
        () = operator => Err("the operator has ended".into()),
        () = follow => Err("the watch has ended".into()),
    }
}

async fn work(user: &User, everything: &Everything) -> Outcome {
    let mut expected = Expected::new();
    for round in 0..ROUNDS {
        expected = user.work(round, expected).await?;
        everything.settles(&expected, &user.deleted()).await?;
        println!("round {round}: {} sites, {} deleted so far", expected.len(), user.deleted().len());
    }
    Ok(())
}

/// Creates the CRD, and waits until it is served.
async fn define(client: &Client) -> Outcome {
    let definitions: Api<CustomResourceDefinition> = Api::all(client.clone());
    let definition = Site::crd();
    let name = definition.name_any();
    definitions.patch(&name, &PatchParams::apply("install"), &Patch::Apply(&definition)).await?;
    timeout(TIMEOUT, await_condition(definitions, &name, conditions::is_crd_established())).await??;
    Ok(())
}
