//! Reads objects: one, or a list of them at one revision of the store, in pages if requested.

use std::sync::Arc;

use kube_json::{Value, json};
use kube_storage::{At, Entry, NODE, Object, Objects, Selection, Store};

use super::{Call, Engine};
use crate::{
    cluster::{ClusterView, converters},
    list_options::{ListOptions, Token, state_of},
    memory::{RequestMemory, Stage},
};
use kube_model::{
    catalog::Resource,
    selector::Selector,
    status::{Result, Status},
};

/// Limits for a batch of objects: their number, and their stored size in bytes. Other work can run between batches, and
/// a conversion webhook is called once per batch.
const BATCH_OBJECTS: usize = 500;
const BATCH_BYTES: usize = 512 << 10;

/// An object of a list, with its converted form if its resource has a conversion webhook.
pub(super) type Selected<'o> = (&'o Object, Option<Value>);

/// A callback that receives each object of a list, in the form of [`Selected`].
pub(crate) type Take<'t> = dyn FnMut(&Object, Option<Value>) -> Result<()> + 't;

/// The outcome of a list.
#[derive(Debug)]
pub(crate) enum Listed {
    /// A page, with its list metadata.
    Page(Value),
    /// The revision that the earlier pages were read at is no longer available. This `Status` has a token to continue
    /// at the current revision.
    Expired(Value),
}

/// The object that the request names, in a state that `resourceVersion` allows.
pub(crate) async fn get(call: &Call<'_>) -> Result<Value> {
    let entry = get_stored(call).await?;
    // As in Kubernetes, a read that bypasses the cache asks the conversion webhook again.
    if state_of(call.query)? == At::Latest {
        return call.load_converted(&entry).await;
    }
    let mut object = call.load_charged(&entry)?;
    let objects = std::slice::from_mut(&mut object);
    converters::convert_stored(&call.engine.cluster, call.resource, &[&entry], objects).await?;
    Ok(object)
}

/// Like [`get`], in its stored form.
pub(crate) async fn get_stored(call: &Call<'_>) -> Result<Entry> {
    let at = state_of(call.query)?;
    let Some(key) = call.checked_key(&call.target.name) else { return Err(call.not_found()) };
    if at != At::Latest {
        let state = call.store().state(at).await?;
        if call.store().is_cached(&key) {
            return state.get(&key).cloned().ok_or_else(|| call.not_found());
        }
    }
    call.engine.store.get(key).await?.ok_or_else(|| call.not_found())
}

pub(super) fn selector(call: &Call<'_>) -> Result<Selector> {
    let selector =
        Selector::read(call.resource, call.query.get("labelSelector"), call.query.get("fieldSelector"))?;
    // A path below `/watch` can name a single object.
    match (call.target.name.as_str(), call.query.get("fieldSelector")) {
        ("", _) => Ok(selector),
        (name, None) => Ok(selector.and_field("metadata.name", name)),
        (name, Some(_)) if selector.required("metadata.name") == Some(name) => Ok(selector),
        _ => Err(Status::bad_request("fieldSelector metadata.name doesn't match requested name")),
    }
}

/// Calls `take` with the objects of the page that the request asks for.
pub(crate) async fn list(call: &Call<'_>, take: &mut Take<'_>) -> Result<Listed> {
    let selector = selector(call)?;
    let options = ListOptions::read(call.query)?;
    match (page(call, selector, &options, take).await, options.start) {
        (Err(Status { code: 410, .. }), Some(start)) => {
            let why = "The provided continue parameter is too old to display a consistent list result. You can start a new list \
                without the continue parameter, or use the continue token in this response to retrieve the remainder of the \
                results. Continuing with the provided token results in an inconsistent list - objects that were created, \
                modified, or deleted between the time the first chunk was returned and now may show up in the list.";
            let mut status = Status::expired(why).to_json();
            status["metadata"] = json!({"continue": Token { revision: -1, start }.write()});
            Ok(Listed::Expired(status))
        }
        (page, _) => Ok(Listed::Page(page?.metadata())),
    }
}

/// Calls `take` with the first objects that the request selects, in their current state. Returns their names, and the revision.
pub(super) async fn select(call: &Call<'_>, limit: usize, take: &mut Take<'_>) -> Result<(Vec<String>, i64)> {
    let mut names = Vec::new();
    let mut take = |stored: &Object, converted: Option<Value>| {
        let name = stored.key.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
        names.push(String::from_utf8_lossy(name).into_owned());
        take(stored, converted)
    };
    let all = ListOptions { at: At::Latest, limit, start: None };
    let revision = page(call, selector(call)?, &all, &mut take).await?.revision;
    Ok((names, revision))
}

/// The position at which a page ended.
#[derive(Debug, Default)]
struct Page {
    revision: i64,
    /// The start of the next page.
    next: Option<String>,
    /// The number of objects after this page. Unknown with a selector.
    remaining: Option<usize>,
}

impl Page {
    fn metadata(self) -> Value {
        let mut metadata = json!({"resourceVersion": self.revision.to_string()});
        if let Some(start) = self.next {
            metadata["continue"] = Token { revision: self.revision, start }.write().into();
        }
        if let Some(remaining) = self.remaining {
            metadata["remainingItemCount"] = remaining.into();
        }
        metadata
    }
}

async fn page(
    call: &Call<'_>,
    selector: Selector,
    options: &ListOptions,
    take: &mut Take<'_>,
) -> Result<Page> {
    let store = call.store();
    let resource = call.resource;
    if !call.is_stored() {
        return Ok(Page { revision: store.cache.any().revision().0, ..Page::default() });
    }
    let prefix = store.prefix_of(&resource.storage, call.namespace());
    let mut start = format!("{prefix}{}", options.start.as_deref().unwrap_or_default());
    let only = only_name(call, &selector);
    let is_single = only.is_some();
    let has_selector = !selector.is_empty();
    if let Some(name) = only {
        start = start.max(format!("{prefix}{name}"));
    }
    // Reading one extra object shows whether there is another page.
    let needed = if is_single {
        1
    } else if has_selector {
        usize::MAX
    } else {
        options.limit.saturating_add(1)
    };
    let _copies = (call.memory.filter(|_| !store.is_cached(&prefix)))
        .map(|memory| memory.account().hold(store.list_bytes(&prefix, &start, needed), Stage::Finish))
        .transpose()?;
    let (revision, objects) = store.list(&prefix, &start, needed, options.at).await?;
    let objects =
        if is_single { objects } else { narrow(store, resource, &prefix, &selector, objects).await };
    let selection = Selection::new(resource, selector);
    let mut rest = objects.range(prefix.as_bytes(), start.as_bytes()).take(needed).peekable();
    let mut page = Page { revision: revision.0, ..Page::default() };
    let mut left = options.limit;
    while left > 0 && rest.peek().is_some() {
        let batch = next_batch(&mut rest, if has_selector { usize::MAX } else { left });
        if let Some(memory) = call.memory {
            memory.charge(RequestMemory::of_batch(resource, batch.iter().map(|object| &****object)))?;
        }
        for (object, converted) in selected(&call.engine.cluster, resource, &selection, &batch, left).await? {
            take(object, converted)?;
            left -= 1;
            if left == 0 && !is_single {
                let next = [&object.key[..], b"\0"].concat();
                let remaining =
                    Some(objects.count(prefix.as_bytes(), &next)).filter(|remaining| *remaining > 0);
                page.next = remaining.map(|_| String::from_utf8_lossy(&next[prefix.len()..]).into_owned());
                page.remaining = remaining.filter(|_| !has_selector && store.is_cached(&prefix));
            }
        }
        if left > 0 && rest.peek().is_some() {
            tokio::task::yield_now().await;
        }
    }
    Ok(page)
}

/// The name of the only object that a request can select.
pub(super) fn only_name<'s>(call: &Call<'_>, selector: &'s Selector) -> Option<&'s str> {
    selector.required("metadata.name").filter(|_| !call.resource.namespaced || !call.namespace().is_empty())
}

/// Filters out the objects of other nodes, if there are enough objects to justify an index. A request with that many
/// objects always runs on a worker.
pub(super) async fn narrow(
    store: &Store,
    resource: &Resource,
    prefix: &str,
    selector: &Selector,
    objects: Objects,
) -> Objects {
    if objects.count(prefix.as_bytes(), &[]) > BATCH_OBJECTS && store.is_cached(prefix) {
        store.cache.narrow(resource, prefix, selector, objects).await
    } else {
        objects
    }
}

/// Takes the next batch, of at most `max` objects.
pub(super) fn next_batch<'o>(
    rest: &mut dyn Iterator<Item = &'o Arc<Object>>,
    max: usize,
) -> Vec<&'o Arc<Object>> {
    let mut batch = Vec::new();
    let mut bytes = 0;
    while batch.len() < max.min(BATCH_OBJECTS)
        && bytes < BATCH_BYTES
        && let Some(object) = rest.next()
    {
        bytes += object.value.len();
        batch.push(object);
    }
    batch
}

/// The first `max` objects of a batch that are selected.
pub(super) async fn selected<'o>(
    cluster: &ClusterView,
    resource: &Resource,
    selection: &Selection,
    batch: &[&'o Arc<Object>],
    max: usize,
) -> Result<Vec<Selected<'o>>> {
    let mut candidates: Vec<&Object> = batch.iter().map(|object| &***object).collect();
    let mut converted = Vec::new();
    if resource.converter.is_some() {
        // A selector refers to the fields of the requested version, so objects are converted first.
        candidates
            .retain(|object| !selection.knows(object) || selection.matches(resource, object).unwrap_or(true));
        let entries: Vec<&Entry> = candidates.iter().map(|object| &***object).collect();
        converted = converters::load(cluster, resource, &entries).await?;
    }
    let mut converted = converted.into_iter();
    let mut selected = Vec::new();
    for object in candidates {
        let converted = converted.next();
        if let Some(converted) = converted.as_ref().filter(|_| !selection.knows(object)) {
            selection.learn(resource, object, converted);
        }
        if selected.len() < max && selection.matches(resource, object)? {
            selected.push((object, converted));
        }
    }
    Ok(selected)
}

/// Builds the index that serves kubelets' pod lists. Many such lists arrive in the first seconds after a restart.
pub(crate) async fn index_pods(engine: &Engine) {
    if let Some(pods) = engine.registry.catalog().resource("", "v1", "pods") {
        let prefix = engine.store.prefix_of(&pods.storage, "");
        let selector = Selector::default().and_field(NODE, "");
        narrow(engine.store.of(&prefix), pods, &prefix, &selector, engine.cluster.objects(pods)).await;
    }
}
