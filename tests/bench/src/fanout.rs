//! Watchers that run during a load. Events are counted and discarded.

mod count;

use std::{
    cell::{Cell, RefCell},
    rc::Rc,
};

use anyhow::{Result, bail};
use prost::Message;
use proto::etcdserverpb::{
    WatchCreateRequest, WatchProgressRequest, WatchRequest, watch_request::RequestUnion,
};
use tokio::sync::Notify;

use self::count::Count;
use crate::client::{Body, Client, Target};

/// A watched range.
pub(crate) struct Watched {
    pub(crate) key: String,
    /// Empty for a single key.
    pub(crate) range_end: String,
    /// Whether events have the previous value.
    pub(crate) prev_kv: bool,
}

impl Watched {
    pub(crate) fn key(key: String) -> Watched {
        Watched { key, range_end: String::new(), prev_kv: false }
    }
}

/// The number of events that all watchers have received.
#[derive(Default)]
pub(crate) struct Arrived {
    events: Cell<u64>,
    changed: Notify,
}

impl Arrived {
    /// Waits until this many events have arrived.
    pub(crate) async fn wait_for(&self, events: u64) {
        while self.events.get() < events {
            self.changed.notified().await;
        }
    }
}

/// Many watchers, on one stream per connection. They read until this is dropped.
pub(crate) struct Crowd {
    pub(crate) arrived: Rc<Arrived>,
    readers: Vec<tokio::task::JoinHandle<Result<()>>>,
}

impl Drop for Crowd {
    fn drop(&mut self) {
        self.readers.iter().for_each(|reader| reader.abort());
    }
}

impl Crowd {
    pub(crate) async fn open(targets: &[Target], connections: usize, watched: &[Watched]) -> Result<Crowd> {
        let arrived = Rc::new(Arrived::default());
        let mut readers = Vec::new();
        for (number, target) in targets.iter().cycle().take(connections).enumerate() {
            let client = target.connect().await?;
            let own: Vec<_> = watched.iter().skip(number).step_by(connections).collect();
            let Some((first, others)) = own.split_first() else { break };
            let mut body = client.begin("/etcdserverpb.Watch/Watch", &create(first), false).await?;
            let reader = Reader::attach(&body, Rc::clone(&arrived));
            for watched in others {
                body.send(&create(watched)).await?;
            }
            while reader.created.get() < own.len() {
                reader.change(&mut body).await?;
            }
            readers.push(tokio::task::spawn_local(read(client, body, reader)));
        }
        Ok(Crowd { arrived, readers })
    }
}

/// Number of messages between two requests for progress.
const PROGRESS_EVERY: u64 = 100;

/// State shared between a stream's task and the code that counts the replies as they arrive.
#[derive(Default)]
struct Reader {
    created: Cell<usize>,
    /// Requests for progress that are due.
    due: Cell<u64>,
    fault: RefCell<Option<anyhow::Error>>,
    /// Wakes the task when one of the fields above has changed.
    news: Notify,
}

impl Reader {
    fn attach(body: &Body, arrived: Rc<Arrived>) -> Rc<Reader> {
        let reader = Rc::new(Reader::default());
        let of_tap = Rc::clone(&reader);
        let mut count = Count::default();
        body.tap(move |bytes| {
            let before = count.events;
            if let Err(fault) = count.feed(bytes) {
                of_tap.fault.replace(Some(fault));
            }
            if count.events > before {
                arrived.events.set(arrived.events.get() + count.events - before);
                arrived.changed.notify_one();
            }
            of_tap.look(&count);
        });
        reader
    }

    /// Waits until `created` or `due` has changed.
    async fn change(&self, body: &mut Body) -> Result<()> {
        tokio::select! {
            () = self.news.notified() => self.fault.take().map_or(Ok(()), Err),
            end = body.chunk() => {
                end?;
                bail!("a watch stream has ended")
            }
        }
    }

    fn look(&self, count: &Count) {
        let due = count.messages / PROGRESS_EVERY;
        let is_news = self.created.replace(count.created) != count.created || self.due.replace(due) != due;
        if count.canceled {
            self.fault.replace(Some(anyhow::anyhow!("a watcher was canceled")));
        }
        if is_news || self.fault.borrow().is_some() {
            self.news.notify_one();
        }
    }
}

async fn read(_client: Client, mut body: Body, reader: Rc<Reader>) -> Result<()> {
    let progress = RequestUnion::ProgressRequest(WatchProgressRequest {});
    let progress = WatchRequest { request_union: Some(progress) }.encode_to_vec();
    let mut asked = 0;
    loop {
        while asked < reader.due.get() {
            asked += 1;
            body.send(&progress).await?;
        }
        reader.change(&mut body).await?;
    }
}

fn create(watched: &Watched) -> Vec<u8> {
    let create = WatchCreateRequest {
        key: watched.key.clone().into(),
        range_end: watched.range_end.clone().into(),
        prev_kv: watched.prev_kv,
        ..WatchCreateRequest::default()
    };
    WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }.encode_to_vec()
}
