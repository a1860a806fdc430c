//! Watches: initial events, changes, and bookmarks.

mod encoder;

use std::{collections::VecDeque, pin::Pin, sync::Arc, time::Duration};

use bytes::Bytes;
use kube_storage::{At, Error, Event, Object, Objects, Revision, Scope, Selection, Watcher};
use tokio::{
    task::yield_now,
    time::{Instant, Sleep, sleep_until},
};

use self::encoder::{Encoder, SHARED_BYTES_MIN};
use super::{
    Call, Engine,
    list::{narrow, next_batch, only_name, selector},
};
use crate::{
    cluster::converters,
    list_options::{WatchOptions, selector_bytes},
    media::Form,
    memory::{Access, Account, Hold, RequestMemory, Stage},
};
use kube_model::{
    catalog::Resource,
    query::Query,
    random,
    status::{Result, Status},
};

/// The longest duration of a watch. The client then opens a new one.
const TIME_MAX: Duration = Duration::from_secs(400 * 60);
/// The interval between bookmarks, and the retry delay for a bookmark that was postponed because of unread changes.
const BOOKMARKS: Duration = Duration::from_secs(60);
const BOOKMARK_RETRY: Duration = Duration::from_millis(100);
/// The last bookmark is sent this long before the watch ends.
const BEFORE_END: Duration = Duration::from_secs(2);
/// How many bytes of stored objects a watch processes before it yields. An object larger than this is handed to a
/// worker.
const LIGHT_BYTES: usize = 32 << 10;
/// Events up to this size are covered by the memory that each open request is charged.
const UNCHARGED_BYTES_MAX: usize = 4 << 10;
/// How long a watch waits for memory before it ends. Clients that do not read are disconnected sooner.
const MEMORY_TIMEOUT: Duration = Duration::from_secs(90);

/// The room of an uncached watch for new objects and their changes, in addition to a multiple of the existing objects.
const PRIVATE_BYTES: usize = 8 << 20;

/// An open watch.
pub(crate) struct Watching {
    encoder: Arc<Encoder>,
    prefix: String,
    /// The length of the selectors, which is added to the size of each object.
    selector_bytes: usize,
    /// The existing objects, and the first key among them that has not been sent.
    initial: Option<(Objects, Vec<u8>)>,
    marks_initial: bool,
    /// An error here is sent as the last event.
    watcher: Result<Watcher>,
    /// Changes that were taken from the cache, and not sent yet.
    unsent: VecDeque<Arc<Event>>,
    /// The revision of the last change that was sent.
    position: Revision,
    bookmarks: bool,
    /// Fires at the next bookmark or at the end of the watch. It is created on the thread that sends the events.
    timer: Option<Pin<Box<Sleep>>>,
    ends: Instant,
    is_over: bool,
    /// Pays for the watch's own copy of an uncached resource.
    _private: Option<Hold>,
}

/// Opens a watch. As in Kubernetes, errors of the store are reported by its first event.
///
/// # Errors
/// For invalid parameters.
pub(crate) async fn watch(
    call: &Call<'_>,
    engine: Arc<Engine>,
    resource: Arc<Resource>,
    form: Form,
) -> Result<Watching> {
    let selector = selector(call)?;
    let options = WatchOptions::read(call.query)?;
    let prefix = engine.store.prefix_of(&resource.storage, call.namespace());
    let scope = Scope::new(&resource, call.namespace(), &selector);
    let account = engine.memory.accounts.of(&call.user.name);
    let private_bytes = (engine.settings.memory_limit.is_some() && !engine.store.is_cached(&prefix))
        .then(|| PRIVATE_BYTES + 3 * call.store().list_bytes(&prefix, "", usize::MAX));
    let private = private_bytes.map(|bytes| account.hold(bytes, Stage::Begin)).transpose()?;
    let (position, initial, watcher) = match begin(&engine, &prefix, scope, &options, private_bytes).await {
        Ok((position, objects, watcher)) => {
            let initial = match (objects, only_name(call, &selector)) {
                (Some(objects), Some(name)) => Some(objects.only(&format!("{prefix}{name}"))),
                (Some(objects), None) => {
                    Some(narrow(call.store(), &resource, &prefix, &selector, objects).await)
                }
                (None, _) => None,
            };
            (position, initial.map(|objects| (objects, Vec::new())), Ok(watcher))
        }
        Err(status) => (Revision(0), None, Err(status)),
    };
    let selection = Selection::new(&resource, selector);
    // Watches that started together, as after a restart, must not time out together.
    let spread = 1.0 + f64::from(random::jitter()) / f64::from(u32::MAX);
    let usual_time = engine.settings.serving.watch_time_min.mul_f64(spread);

    Ok(Watching {
        encoder: Arc::new(Encoder { engine, resource, selection, form, account, has_begun: false.into() }),
        prefix,
        selector_bytes: selector_bytes(call.query),
        initial,
        marks_initial: options.marks_initial,
        watcher,
        unsent: VecDeque::new(),
        position,
        bookmarks: options.bookmarks,
        timer: None,
        ends: Instant::now() + options.seconds.map_or(usual_time, Duration::from_secs).min(TIME_MAX),
        is_over: false,
        _private: private,
    })
}

/// Waits until the cache has read the changes that a watch has missed, if they predate the cache's start.
pub(crate) async fn await_history(engine: &Engine, resource: &Resource, query: &Query) {
    let prefix = engine.store.prefix_of(&resource.storage, "");
    let resumes = WatchOptions::read(query).ok().and_then(|options| resumes_at(&options));
    if let Some(revision) = resumes.filter(|_| engine.store.is_cached(&prefix)) {
        engine.store.of(&prefix).cache.reach_back(&prefix, Revision(revision)).await;
    }
}

fn resumes_at(options: &WatchOptions) -> Option<i64> {
    match options.at {
        At::NotOlder(revision) if !options.sends_initial => Some(revision),
        _ => None,
    }
}

/// The start revision of a watch, the objects at that revision if they are sent, and the later changes.
async fn begin(
    engine: &Engine,
    prefix: &str,
    scope: Scope,
    options: &WatchOptions,
    private_bytes: Option<usize>,
) -> Result<(Revision, Option<Objects>, Watcher)> {
    let store = engine.store.of(prefix);
    let resumes = resumes_at(options);
    let (state, cache) = if store.is_cached(prefix) {
        (store.state(if resumes.is_some() { At::Any } else { options.at }).await?, store.cache.clone())
    } else {
        store.private_cache(prefix, resumes.map_or(options.at, At::Exactly), private_bytes).await?
    };
    let position = resumes.map_or(state.revision(), Revision);
    cache.reach_back(prefix, position).await;
    let watcher = cache.watch(prefix, scope, position).map_err(|error| lost(error, position))?;
    Ok((position, options.sends_initial.then(|| state.objects(prefix)), watcher))
}

fn lost(error: Error, position: Revision) -> Status {
    match error {
        Error::Compacted { oldest } => {
            Status::expired(format!("too old resource version: {position} ({oldest})"))
        }
        other => other.into(),
    }
}

/// The time of the next bookmark, or the end of the watch if that comes first.
fn next_bookmark(ends: Instant) -> Instant {
    let usual = Instant::now() + BOOKMARKS;
    let last = ends.checked_sub(BEFORE_END).unwrap_or(ends);
    if Instant::now() < last { usual.min(last) } else { ends }
}

impl Watching {
    /// Returns the next events, or `None` when the watch has ended.
    pub(crate) async fn next(&mut self) -> Option<Vec<Bytes>> {
        let mut events = Vec::new();
        while events.is_empty() && !self.is_over {
            if let Err(status) = self.step(&mut events).await {
                self.is_over = true;
                events.push(self.encoder.error(&status));
            }
        }
        Some(events).filter(|events| !events.is_empty())
    }

    /// Joins the result of [`Watching::next`] into one piece, which is charged until it is sent.
    pub(crate) fn join(&self, mut events: Vec<Bytes>) -> Bytes {
        // Usually there is only one event. It is not copied, since all watches share it.
        let is_shared = events.len() == 1;
        let piece = if is_shared { events.remove(0) } else { events.concat().into() };
        let is_charged = piece.len() <= UNCHARGED_BYTES_MAX || (is_shared && piece.len() >= SHARED_BYTES_MIN);
        if is_charged { piece } else { self.encoder.account.attach(piece) }
    }

    /// Waits until the user has room for more events.
    async fn reserve(&self, bytes: usize, stage: Stage) -> Result<Hold> {
        let deadline = self.ends.min(Instant::now() + MEMORY_TIMEOUT);
        // The future is boxed, because it would enlarge the state of every watch.
        Box::pin(self.encoder.account.hold_by(bytes, stage, deadline)).await
    }

    async fn step(&mut self, events: &mut Vec<Bytes>) -> Result<()> {
        if self.initial.is_some() {
            return self.send_initial(events).await;
        }
        if self.unsent.is_empty() {
            self.wait(events).await?;
        } else {
            yield_now().await;
        }
        if !self.unsent.is_empty() && !self.encoder.account.has_room(Stage::Finish) {
            self.reserve(0, Stage::Finish).await?;
        }
        self.send_changes(events).await
    }

    async fn send_initial(&mut self, events: &mut Vec<Bytes>) -> Result<()> {
        let Some((objects, start)) = &mut self.initial else { return Ok(()) };
        let batch: Vec<Arc<Object>> =
            next_batch(&mut objects.range(self.prefix.as_bytes(), start), usize::MAX)
                .into_iter()
                .cloned()
                .collect();
        if let Some(last) = batch.last() {
            *start = [&last.key[..], b"\0"].concat();
        }
        let has_more = objects.count(self.prefix.as_bytes(), start) > 0;
        let encoder = Arc::clone(&self.encoder);
        let bytes: usize = batch.iter().map(|object| object.value.len() + self.selector_bytes).sum();
        // JSON is larger than the stored form.
        let _events = self
            .reserve(2 * batch.iter().map(|object| object.value.len()).sum::<usize>(), Stage::Begin)
            .await?;
        events.extend(if bytes <= LIGHT_BYTES && encoder.resource.converter.is_none() {
            encoder.initial(&batch).await?
        } else {
            let trees = trees_of(&encoder, batch.clone()).await?;
            self.encoder.engine.workers.run(trees, async move || encoder.initial(&batch).await).await?
        });
        if !has_more {
            self.initial = None;
            events
                .extend(self.marks_initial.then(|| self.encoder.bookmark(self.position, true)).transpose()?);
        }
        Ok(())
    }

    /// Waits for changes, or for the time of a bookmark.
    async fn wait(&mut self, events: &mut Vec<Bytes>) -> Result<()> {
        let watcher = self.watcher.as_mut().map_err(|status| status.clone())?;
        let timer = self.timer.get_or_insert_with(|| Box::pin(sleep_until(next_bookmark(self.ends))));
        tokio::select! {
            biased;
            () = timer.as_mut() => {
                self.is_over = timer.deadline() >= self.ends;
                match watcher.progress().filter(|_| self.bookmarks) {
                    Some(revision) => events.push(self.encoder.bookmark(revision, false)?),
                    // Unread changes must be sent before a bookmark.
                    None if self.bookmarks => {
                        timer.as_mut().reset(self.ends.min(Instant::now() + BOOKMARK_RETRY));
                        return Ok(());
                    }
                    None => {}
                }
                timer.as_mut().reset(next_bookmark(self.ends));
            }
            changes = watcher.next() => {
                self.unsent = changes.map_err(|error| lost(error, self.position))?.into();
                if !self.unsent.is_empty() {
                    let Encoder { engine, resource, .. } = &*self.encoder;
                    converters::check_current(&engine.cluster, resource)?;
                    // If the schema has changed, the old one would prune new fields, so the watch ends. The client gets
                    // these changes when it resumes.
                    self.is_over = !converters::has_current_schema(&engine.cluster, resource);
                }
                tokio::task::consume_budget().await;
            }
        }
        Ok(())
    }

    async fn send_changes(&mut self, events: &mut Vec<Bytes>) -> Result<()> {
        let mut bytes = 0;
        while bytes < LIGHT_BYTES
            && !self.is_over
            // A large event is sent on its own, so that it is not copied.
            && (bytes == 0 || self.unsent.front().is_some_and(|event| event.bytes() <= LIGHT_BYTES))
            && let Some(event) = self.unsent.pop_front()
        {
            bytes += event.bytes() + self.selector_bytes;
            events.extend(self.encoded(&event).await?);
            self.position = event.revision;
        }
        Ok(())
    }

    async fn encoded(&self, event: &Arc<Event>) -> Result<Option<Bytes>> {
        let encoder = &self.encoder;
        let is_light = event.bytes() <= LIGHT_BYTES && encoder.resource.converter.is_none();
        if is_light || encoder.is_prepared(event) {
            return encoder.change(event).await;
        }
        // The first watch has a worker encode the event, while the other watches wait without using a thread. This runs
        // as a separate task: a watch is not polled while its client is not reading, and must not hold the event's lock
        // during that time.
        let encoder = Arc::clone(encoder);
        let event = Arc::clone(event);
        let prepare = async move {
            let _guard = event.lock.lock().await;
            let own = Arc::clone(&encoder);
            let change = Arc::clone(&event);
            if encoder.is_prepared(&event) {
                return encoder.change(&event).await;
            }
            // Other watches of this user may have used up its memory in the meantime.
            if !encoder.account.has_room(Stage::Finish) {
                return Err(Account::exhausted());
            }
            let trees =
                trees_of(&encoder, event.object.iter().chain(&event.previous).cloned().collect()).await?;
            encoder.engine.workers.run(trees, async move || own.change(&change).await).await
        };
        tokio::spawn(prepare).await.map_err(Status::internal)?
    }
}

/// The memory for decoding these objects. A worker scans them, unless all are small.
async fn trees_of(encoder: &Encoder, objects: Vec<Arc<Object>>) -> Result<usize> {
    let resource = Arc::clone(&encoder.resource);
    if resource.converter.is_none() && objects.iter().all(|object| object.value.len() <= LIGHT_BYTES) {
        return Ok(0);
    }
    let scan = async move || {
        let tree = RequestMemory::of_batch(&resource, objects.iter().map(|object| &***object));
        Ok(RequestMemory::shared_part(tree.saturating_mul(Access::Read.copies())))
    };
    encoder.engine.workers.run(0, scan).await
}
