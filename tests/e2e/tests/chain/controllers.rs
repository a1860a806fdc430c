//! The controllers. For each spec (a desired value) they write one key with the result. One controller is the elected
//! leader.

use std::{sync::Arc, time::Duration};

use mainstay_client::{Client, Error, Key};
use mainstay_controller::{Controller, Failure, Informer, Next, Reconcile, Work};
use tokio::{sync::watch, task::JoinHandle};

use crate::chain::{delays::Delays, network::Network};

/// The value of a result, and the name of the controller that wrote it.
pub(crate) type Done = (u64, String);

pub(crate) struct Running {
    pub(crate) specs: Informer<u64>,
    pub(crate) done: Informer<Done>,
    pub(crate) task: JoinHandle<()>,
}

struct Fulfil {
    me: String,
    who: usize,
    network: Arc<Network>,
    specs: Informer<u64>,
    done: Informer<Done>,
    delays: Arc<Delays>,
}

impl Reconcile for Fulfil {
    async fn reconcile(&self, work: &Work) -> Result<Next, Failure> {
        let number = work.key().to_str()?.trim_start_matches("chain/spec/");
        let key = Key::from(format!("chain/done/{number}"));
        let specs = self.specs.view();
        let done = self.done.view();
        let spec = specs.get(work.key())?;
        let done = done.get(&key)?;
        if let Some(spec) = spec {
            self.delays.sees(number.parse()?, spec.value);
        }
        match (spec, done) {
            (Some(spec), Some(done)) if done.value.0 == spec.value => {}
            (Some(spec), done) => {
                let known = done.map(|done| done.mod_revision).unwrap_or_default();
                work.update_if(key, known, format!("{} {}", spec.value, self.me)).await?;
            }
            (None, Some(done)) => {
                work.delete_if(key, done.mod_revision).await?;
            }
            (None, None) => {}
        }
        Ok(Next::Change)
    }

    fn failed(&self, key: &Key, error: &Failure, _: Duration) {
        // A conflict is unexpected, so print it: the leader sees its own writes before it works on a key
        // again, and no other controller writes meanwhile.
        if let Some(Error::Conflict { .. }) = error.downcast_ref::<Error>() {
            println!("{}: {key}: {error}", self.me);
        }
    }

    fn leads(&self, leads: bool) {
        println!("{} {}", self.me, if leads { "leads" } else { "leads no longer" });
        if leads {
            self.network.state().leader = self.who;
        }
    }
}

pub(crate) async fn begin(
    network: &Arc<Network>,
    client: &Client,
    who: usize,
    delays: &Arc<Delays>,
    mut stop: watch::Receiver<bool>,
) -> Running {
    let me = format!("c{who}");
    let specs =
        Informer::open(client, "chain/spec/", |entry| entry.value.to_string().parse::<u64>()).await.unwrap();
    let done = Informer::open(client, "chain/done/", |entry| {
        let text = entry.value.to_string();
        let (value, who) = text.split_once(' ').ok_or("no controller in the value")?;
        Ok::<Done, Failure>((value.parse()?, who.to_owned()))
    });
    let done = done.await.unwrap();
    let controller = Controller::new(&specs)
        .owns(&done, |done| done.key.to_str().ok().map(|key| key.replace("done", "spec")))
        .elected("chain/election", me.as_str())
        .takeover(Duration::from_secs(2));
    let network = Arc::clone(network);
    let work =
        Fulfil { me, who, network, specs: specs.clone(), done: done.clone(), delays: Arc::clone(delays) };
    let task = tokio::spawn(async move {
        let stop = async { drop(stop.wait_for(|stop| *stop).await) };
        controller.run(work, stop).await.unwrap();
    });
    Running { specs, done, task }
}
