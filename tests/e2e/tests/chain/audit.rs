//! Reads all writes directly from the store, and checks that each was made by the controller that was leader
//! at the time.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, Ordering},
    },
    time::Duration,
};

use mainstay_client::{Client, Entry, Error, Key, Keys, Op, Revision, Watch};
use mainstay_controller::{Informer, View};
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};

use crate::chain::{
    Random,
    controllers::Running,
    readers::{apply, check_pairs},
};

const ELECTION: &str = "chain/election/";
const DONE: &[u8] = b"chain/done/";

pub(crate) struct Audit {
    /// All revisions up to this one have been read.
    position: Arc<AtomicI64>,
    over: Arc<AtomicBool>,
    task: JoinHandle<()>,
}

/// Candidates by the revision that created them. The first one is the leader.
type Candidates = BTreeMap<Revision, Entry>;

async fn list(client: &Client) -> (BTreeMap<Key, mainstay_client::Value>, Candidates, Watch) {
    loop {
        let all = match client.range(Keys::prefix("chain/")).await {
            Err(Error::Compacted { .. }) => continue,
            all => all.unwrap(),
        };
        let candidates = all.entries.iter().filter(|entry| entry.key.starts_with(ELECTION.as_bytes()));
        let candidates = candidates.map(|entry| (entry.create_revision, entry.clone())).collect();
        let watch = client.watch(Keys::prefix("chain/")).from(all.revision.next()).await;
        let state = all.entries.into_iter().map(|entry| (entry.key, entry.value)).collect();
        match watch {
            Ok(watch) => return (state, candidates, watch),
            Err(Error::Compacted { .. } | Error::Unavailable { .. }) => {}
            Err(error) => panic!("{error}"),
        }
    }
}

impl Audit {
    pub(crate) async fn begin(client: &Client) -> Audit {
        let position = Arc::new(AtomicI64::new(0));
        let over = Arc::new(AtomicBool::new(false));
        let client = client.clone();
        let progress = Arc::clone(&position);
        let ends = Arc::clone(&over);
        let (mut state, mut candidates, mut watch) = list(&client).await;
        let task = tokio::spawn(async move {
            let mut done = 0;
            let mut terms = 0;
            let mut anew = 0;
            let mut last = Revision(0);
            while !ends.load(Ordering::Relaxed) {
                let next = timeout(Duration::from_millis(100), watch.next()).await;
                let changes = match next {
                    Err(_) => continue,
                    Ok(Ok(changes)) => changes,
                    Ok(Err(Error::Compacted { .. })) => {
                        // Only revisions that this reader has read are compacted, unless the cluster is
                        // restored.
                        anew += 1;
                        assert!(anew <= 1, "history was lost");
                        (state, candidates, watch) = list(&client).await;
                        continue;
                    }
                    Ok(Err(error)) => panic!("{error}"),
                };
                assert!(changes.revision > last, "revision {} comes after {last}", changes.revision);
                last = changes.revision;
                let leader = candidates.values().next().map(|leader| leader.value.to_string());
                for entry in changes.events.iter().filter_map(|event| event.entry()) {
                    if entry.key.starts_with(DONE) {
                        let value = entry.value.to_string();
                        let who = value.rsplit(' ').next().map(str::to_owned);
                        assert_eq!(
                            who, leader,
                            "a controller that is not the leader wrote {} at {last}",
                            entry.key
                        );
                        done += 1;
                    }
                }
                for event in
                    changes.events.iter().filter(|event| event.key().starts_with(ELECTION.as_bytes()))
                {
                    match event.entry() {
                        Some(entry) => drop(candidates.insert(entry.create_revision, entry.clone())),
                        None => candidates.retain(|_, entry| entry.key != *event.key()),
                    }
                    terms += usize::from(event.entry().is_none());
                }
                apply(&mut state, &changes.events);
                check_pairs(&state, last);
                progress.store(last.0, Ordering::Relaxed);
            }
            println!("leaders wrote {done} keys; {terms} candidates ended");
            assert!(done > 0);
        });
        Audit { position, over, task }
    }

    /// Repeatedly compacts up to the last revision that the audit has read, so that the audit itself loses no history.
    pub(crate) fn compact(
        &self,
        client: &Client,
        mut random: Random,
        over: Arc<AtomicBool>,
    ) -> JoinHandle<()> {
        let client = client.clone();
        let position = Arc::clone(&self.position);
        tokio::spawn(async move {
            while !over.load(Ordering::Relaxed) {
                sleep(random.millis(200, 2000)).await;
                // Errors are ignored: the revision may be compacted already, and members may be down.
                let _ = client.compact(Revision(position.load(Ordering::Relaxed))).await;
            }
        })
    }

    /// Reads the remaining writes.
    pub(crate) async fn end(self, client: &Client) {
        // On a busy machine a connection may break even now.
        let put = client.txn().then(Op::put("chain/end", "")).idempotent();
        let last = put.commit().await.unwrap().revision;
        let begun = Instant::now();
        while self.position.load(Ordering::Relaxed) < last.0 {
            assert!(
                begun.elapsed() < e2e::TIMEOUT && !self.task.is_finished(),
                "the last write was not read"
            );
            sleep(Duration::from_millis(10)).await;
        }
        self.over.store(true, Ordering::Relaxed);
        self.task.await.unwrap();
    }
}

/// The state of an informer after it has reconnected.
async fn latest<T: Send + Sync + 'static>(informer: &Informer<T>) -> View<T> {
    let begun = Instant::now();
    loop {
        match informer.latest().await {
            Ok(view) => return view,
            Err(error) => assert!(begun.elapsed() < e2e::TIMEOUT, "{error}"),
        }
        sleep(Duration::from_millis(20)).await;
    }
}

/// Waits until the results exactly match the desired values (specs), and until each controller sees that.
pub(crate) async fn converges(client: &Client, controllers: &[Running]) {
    let begun = Instant::now();
    loop {
        let all = client.range(Keys::prefix("chain/")).await.unwrap();
        let of = |kind: &str| {
            let kind = format!("chain/{kind}/");
            let found = all.entries.iter().filter(|entry| entry.key.starts_with(kind.as_bytes()));
            let value =
                |entry: &Entry| entry.value.to_string().split(' ').next().unwrap_or_default().to_owned();
            found.map(|entry| (entry.key[kind.len()..].to_vec(), value(entry))).collect::<Vec<_>>()
        };
        let specs = of("spec");
        let done = of("done");
        if specs == done {
            println!("{} specs fulfilled after {:?}", specs.len(), begun.elapsed());
            break;
        }
        assert!(begun.elapsed() < 2 * e2e::TIMEOUT, "specs: {specs:?}, results: {done:?}");
        sleep(Duration::from_millis(20)).await;
    }
    for controller in controllers {
        let specs = latest(&controller.specs).await;
        let done = latest(&controller.done).await;
        let specs: Vec<_> = specs.iter().map(|spec| spec.value).collect();
        let done: Vec<_> = done.iter().map(|done| done.value.0).collect();
        assert_eq!(specs, done, "an informer is behind");
    }
}
