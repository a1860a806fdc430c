//! Handles HTTP requests: authenticates, authorizes, and calls the engine.

mod access;
mod app;
mod browsers;
mod charges;
mod long_queries;
mod pages;
mod passed_on;
mod reply;
mod resources;
mod route;
mod websocket;
mod weight;

use std::{
    pin::pin,
    rc::Rc,
    sync::{Arc, LazyLock},
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, header, request::Parts};
use hyper::body::Body;
use kube_access::{
    audit::{AUDIT_ID, Record, given_id},
    authorization::Effort,
};
use os::IgnorePoison;
use serve::{Answer, Peer, RequestBody, Thread};
use tokio::time::timeout;

pub(crate) use self::app::ApiApp;
use self::{
    access::decided_user,
    browsers::Browsers,
    charges::OpenRequest,
    passed_on::Original,
    reply::Reply,
    resources::Incoming,
    route::{check_for_remote, check_method, route},
    websocket::Socket,
    weight::Weighed,
};
use crate::{
    engine::{Engine, await_history, is_long_running, is_passed_on},
    flow_control::{Class, Seat},
    health,
    in_flight::InFlight,
    media::{self, Offer, View},
    memory::{RequestMemory, Stage},
    metrics::{Labels, Measured, Metrics, flows::RequestKind},
    workers::Lane,
};
use kube_model::{
    catalog::{Catalog, Encoding, Resource, Schema},
    query::Query,
    random,
    request::{Target, Verb},
    status::{Result, Status},
};

/// The longest wait of a request for memory.
const MEMORY_TIMEOUT: Duration = Duration::from_secs(30);
static NO_HEADERS: LazyLock<HeaderMap> = LazyLock::new(HeaderMap::new);

/// The state that is needed to serve client requests.
pub(crate) struct Api {
    engine: Arc<Engine>,
    metrics: Arc<Metrics>,
    in_flight: InFlight,
    browsers: Browsers,
}

impl Api {
    pub(crate) fn new(engine: Arc<Engine>) -> Api {
        Api {
            metrics: Arc::clone(&engine.cluster.metrics),
            in_flight: InFlight::new(&engine.settings),
            browsers: Browsers::new(&engine.settings),
            engine,
        }
    }

    /// Waits for a request's seats, for at most a quarter of its timeout, as in Kubernetes. `None` without flow
    /// control.
    async fn seat<'a>(
        &'a self,
        class: Option<&'a Class>,
        measured: Option<&mut Measured>,
        query: &Query,
        objects: usize,
        kind: RequestKind,
    ) -> Result<Option<Seat<'a>>> {
        let (Some(control), Some(class)) = (&self.engine.flow_control, class) else { return Ok(None) };
        let max = self.engine.settings.request_timeout;
        let timeout = time_of(query, max).unwrap_or(max) / 4;
        let begun = Instant::now();
        let seat = control.enter(class, objects, kind, timeout).await;
        if let Some(measured) = measured {
            measured.is_terminated = seat.is_err();
            measured.excused += begun.elapsed();
        }
        seat.map(Some)
    }
}

/// Information that is collected while a request is served, and is needed for every response.
#[derive(Default)]
struct Notes {
    /// Set once the user is known, unless the request is long-running.
    class: Option<Class>,
    /// Set once the request is authorized and its labels are known.
    measured: Option<Measured>,
    /// Set once the request is authorized, unless it is a health check.
    open: Option<OpenRequest>,
}

/// A request whose URL has been parsed.
struct Received {
    parts: Parts,
    query: Query,
    target: Target,
    /// The target with its selectors, as authorization and audit see it.
    narrowed: Target,
    body: RequestBody,
}

/// Answers any request.
async fn answer(api: &Api, thread: &Rc<Thread>, peer: &Peer, request: Request<RequestBody>) -> Answer {
    let goaway_chance = api.engine.settings.serving.goaway_chance;
    if goaway_chance > 0 && random::jitter() < goaway_chance {
        peer.ask_to_reconnect();
    }
    let origin = api.browsers.allowed(request.headers());
    // A browser sends its preflight request without credentials.
    let mut answer = if origin.is_some() && request.method() == Method::OPTIONS {
        Reply::new(204, "text/plain", "").into()
    } else {
        thread.relayed(pin!(recorded(api, thread, peer, request))).await
    };
    api.browsers.add_to(answer.response.headers_mut(), origin);
    answer
}

/// Serves a request, and records it in the metrics and the audit log.
async fn recorded(api: &Api, thread: &Rc<Thread>, peer: &Peer, request: Request<RequestBody>) -> Answer {
    let (mut parts, body) = request.into_parts();
    if let Err(status) = long_queries::wait(&api.engine, thread, &parts).await {
        return Reply::refusal(&status).into();
    }
    let query = Query::parse(parts.uri.query().unwrap_or_default());
    let target = Target::read(&parts.method, parts.uri.path(), &query);
    let narrowed = target.narrowed(&query);
    let begin = |audit| Record::begin(audit, &parts, &peer.remote, &narrowed);
    let record = match api.engine.access.audit.as_ref().map(begin).transpose() {
        Ok(record) => record,
        Err(status) => return Reply::refusal(&status).into(),
    };
    let id = record.as_ref().map(Record::id).or(given_id(&parts.headers));
    let id = id.and_then(|id| HeaderValue::from_str(id).ok());
    // A server that the request is passed on to logs it under the same ID.
    parts.headers.extend(id.clone().map(|id| (AUDIT_ID, id)));
    let mut notes = Notes::default();
    let may_have_effect = target.is_resource && !matches!(target.verb, Verb::Get | Verb::List);
    let received = Received { parts, query, target, narrowed, body };
    let served = serve(api, thread, peer, received, record.as_ref(), &mut notes).await;
    let size = served.as_ref().ok().map(|answer| answer.response.size_hint().lower());
    let served = match notes.open.take() {
        Some(open) => served.and_then(|answer| open.keep_for(answer, may_have_effect)),
        None => served,
    };
    let size = size.filter(|_| served.is_ok());
    let mut answer = served.unwrap_or_else(|status| Reply::recorded_refusal(&status, record.as_ref()).into());
    let code = answer.response.status().as_u16();
    notes.class.inspect(|class| class.name_in(answer.response.headers_mut()));
    if let Some(measured) = &mut notes.measured {
        (measured.code, measured.bytes) =
            (code, usize::try_from(size.unwrap_or(answer.response.size_hint().lower())).unwrap_or_default());
    }
    answer.response.headers_mut().extend(id.map(|id| (AUDIT_ID, id)));
    if let Some(record) = record {
        record.responds(code);
        if record.is_large() {
            let write = async move || {
                drop(record);
                Ok(())
            };
            // A panic was already reported by its thread.
            let _ = api.engine.workers.run_beside(write).await;
        }
    }
    answer
}

async fn serve(
    api: &Api,
    thread: &Rc<Thread>,
    peer: &Peer,
    received: Received,
    record: Option<&Record>,
    Notes { class, measured, open }: &mut Notes,
) -> Result<Answer> {
    let Received { mut parts, query, target, narrowed, body } = received;
    let engine = &api.engine;
    let begun = Instant::now();
    // Authentication can wait for a webhook. Until it ends, all long heads share the account without a name.
    let head_bytes = charges::head_bytes(&parts);
    let is_long = head_bytes > charges::SMALL_BYTES;
    let unknown =
        is_long.then(|| engine.memory.accounts.of("").hold(head_bytes, Stage::Begin)).transpose()?;
    websocket::move_token(&mut parts)?;
    let (user, decision) = decided_user(engine, peer, &parts.headers, &narrowed, record).await?;
    let control = engine.flow_control.as_ref().filter(|_| !is_long_running(&target));
    *class = control.and_then(|control| control.classify(&user, &narrowed));
    decision.enforce(&user, &narrowed)?;
    drop(unknown);
    let account = engine.memory.accounts.of(&user.name);
    // Health checks must pass while anonymous requests use up their share.
    if is_long || !health::is_about(&target.path) {
        *open = Some(OpenRequest::new(&account, &parts)?);
    }
    let class = class.as_ref();
    let is_watch = target.verb == Verb::Watch;
    let kind = if is_watch { RequestKind::Watch } else { RequestKind::Regular };
    engine.registry.check_known(&target)?;
    if let Some(remote) = engine.aggregated.serving(&target.path) {
        check_for_remote(&target, &parts.method)?;
        let _seat = api.seat(class, None, &query, 0, kind).await?;
        open.iter_mut().try_for_each(OpenRequest::relay)?;
        let original = Original { parts, body, remote: &peer.remote, kept: Box::new(record.cloned()) };
        let passed = passed_on::to_remote(engine, &remote, &user, &query, original);
        return timeout(time_of(&query, engine.settings.request_timeout)?, passed)
            .await
            .unwrap_or_else(|_| Err(Status::timeout()));
    }
    if target.form.has_gap {
        return Err(Status::nowhere());
    }
    if !target.is_resource {
        let labels = |name: &str| Labels {
            resource: None,
            subresource: name.to_owned(),
            scope: "",
            verb: "GET",
            is_dry_run: false,
        };
        *measured = pages::label(&target.path).map(|name| api.metrics.begin(labels(name), begun));
        let seat = api.seat(class, measured.as_mut(), &query, 0, RequestKind::Regular).await?;
        return page(engine, lanes(seat.as_ref()), parts, query, target.path).await;
    }
    let resource = route(&engine.registry.served(), &target)?;
    check_method(&resource, &target, &parts.method)?;
    if let Some(keys) = &engine.settings.past {
        crate::past::check(keys, &target, is_passed_on(&target))?;
    }
    let measure = measured.insert(api.metrics.begin(labels(&resource, &narrowed, &parts, &query), begun));
    let mut offer = Offer::objects(matches!(resource.schema, Schema::BuiltIn(_)));
    if resource.storage.encoding == Encoding::Nowhere && target.verb == Verb::Create {
        offer.views = &[View::Whole, View::Metadata];
    }
    // For a forwarded request, content negotiation is up to the other server.
    let passed = is_passed_on(&target).then(|| parts.clone());
    let form = media::negotiate(passed.as_ref().map_or(&parts.headers, |_| &NO_HEADERS), &query, offer)?;
    let socket = if is_watch { Socket::for_watch(&parts, form.media)? } else { None };
    let request = Incoming {
        engine: Arc::clone(engine),
        resource,
        target,
        query,
        user,
        headers: parts.headers,
        form,
        record: record.cloned(),
        memory: RequestMemory::new(&engine.memory, account),
        webhook_time: Default::default(),
    };
    if let Some(parts) = passed {
        open.iter_mut().try_for_each(OpenRequest::relay)?;
        let slot = engine.memory.streams.take(&request.user, Duration::ZERO).await;
        let kept = Box::new((record.cloned(), slot.inspect_err(|_| measure.is_terminated = true)?));
        return Box::pin(passed_on::to_node(request, Original { parts, body, remote: &peer.remote, kept }))
            .await;
    }
    if is_watch {
        // No seat is held during either wait, because nodes' watches share a priority level with their lease
        // renewals and would delay them.
        await_history(engine, &request.resource, &request.query).await;
        thread.stream_permit().await;
    }
    let objects = weigh(&request, &engine.registry.catalog()).objects(&narrowed);
    let seat = api.seat(class, Some(measure), &request.query, objects, kind).await?;
    let lanes = lanes(seat.as_ref());
    if !is_watch {
        return limited(api, lanes, request, body, measure).await.map(Answer::from);
    }
    let (head, watching) = if weigh(&request, &engine.registry.catalog()).is_light(&[]) {
        request.watch().await?
    } else {
        engine.workers.run_in(lanes, 0, async move || request.watch().await).await?
    };
    let measured = measured.take().expect("it was set above");
    Ok(websocket::carry(
        socket,
        head.stream(Rc::clone(thread), watching, measured.into_watch(), record.cloned()),
    ))
}

fn lanes(seat: Option<&Seat<'_>>) -> Vec<Lane> {
    seat.map(Seat::lanes).unwrap_or_default()
}

async fn page(
    engine: &Arc<Engine>,
    lanes: Vec<Lane>,
    parts: Parts,
    query: Query,
    path: String,
) -> Result<Answer> {
    time_of(&query, Duration::ZERO)?;
    if health::is_about(&path) {
        return Ok(health::answer(engine, &path, &query).await);
    }
    if path == "/version" {
        return pages::answer(engine, &parts, &query, &path).map(Answer::from);
    }
    // The cost of the other pages grows with the number of CRDs, so a worker builds them.
    let own = Arc::clone(engine);
    engine
        .workers
        .run_in(lanes, 0, async move || {
            Ok(pages::answer(&own, &parts, &query, &path)?.compressed_for(&parts.headers))
        })
        .await
        .map(Answer::from)
}

/// Serves a request other than a watch, within the timeout and the in-flight limits.
async fn limited(
    api: &Api,
    lanes: Vec<Lane>,
    request: Incoming,
    body: RequestBody,
    measured: &mut Measured,
) -> Result<Reply> {
    let engine = &api.engine;
    let time = time_of(&request.query, engine.settings.request_timeout)?;
    let is_read = matches!(request.target.verb, Verb::Get | Verb::List);
    let slot = api.in_flight.enter(&request.user, is_read);
    let _slot = (slot.inspect_err(|_| measured.is_terminated = true)?, api.metrics.in_flight(is_read));
    let request = Arc::new(request);
    let served = pin!(async {
        let announced = charges::announced(&request.headers);
        let body = if is_read {
            Bytes::new()
        } else {
            charges::read_body(body, announced, request.memory.account()).await?
        };
        // The wait for memory ends well before the timeout, so that the client learns that nothing was done.
        let deadline = tokio::time::Instant::now() + (time / 2).min(MEMORY_TIMEOUT);
        loop {
            match attempt(&request, &lanes, &body).await {
                Err(_) if request.memory.is_short() => request.memory.wait(deadline).await?,
                served => return served,
            }
        }
    });
    let served = timeout(time, served).await;
    measured.excused += *request.webhook_time.lock().ignore_poison();
    served.unwrap_or_else(|_| {
        measured.is_terminated = true;
        Err(Status::timeout())
    })
}

/// Serves a request once, on this thread or on a worker.
async fn attempt(request: &Arc<Incoming>, lanes: &[Lane], body: &Bytes) -> Result<Reply> {
    let engine = &request.engine;
    let catalog = engine.registry.catalog();
    // An update that creates its object needs another permission check, as does an unsafe deletion.
    let may_block = engine.access.authorizers.may_block()
        && matches!(request.target.verb, Verb::Update | Verb::Patch | Verb::Delete);
    request.memory.set_access(weigh(request, &catalog).access());
    if !may_block && weigh(request, &catalog).is_light(body) {
        let effort = Effort::small();
        match request.run(body, Some(&effort)).await {
            Err(_) if effort.is_spent() => {}
            served => return served,
        }
    }
    // The texts are copied on their way to and from the store. Waiting for their memory here takes no thread.
    request.memory.charge(2 * weigh(request, &catalog).stored_bytes().max(body.len()))?;
    let own = Arc::clone(request);
    let body = body.clone();
    engine
        .workers
        .run_in(lanes.to_vec(), 0, async move || Ok(own.run(&body, None).await?.compressed_for(&own.headers)))
        .await
}

fn weigh<'a>(request: &'a Incoming, catalog: &'a Catalog) -> Weighed<'a> {
    let Incoming { engine, resource, target, query, headers, .. } = request;
    Weighed { store: &engine.store, catalog, resource, target, query, headers }
}

fn labels(resource: &Arc<Resource>, target: &Target, parts: &Parts, query: &Query) -> Labels {
    let is_apply = || {
        parts
            .headers
            .get(header::CONTENT_TYPE)
            .is_some_and(|kind| kind.as_bytes().starts_with(b"application/apply-patch"))
    };
    let verb = match target.verb {
        Verb::Get => "GET",
        Verb::List => "LIST",
        Verb::Watch => "WATCH",
        Verb::Create => "POST",
        Verb::Update => "PUT",
        Verb::Patch if is_apply() => "APPLY",
        Verb::Patch => "PATCH",
        Verb::Delete | Verb::DeleteCollection => "DELETE",
        _ => "other",
    };
    let scope = match (target.name.is_empty() && verb != "POST", target.namespace.is_empty()) {
        (false, _) => "resource",
        (true, false) => "namespace",
        (true, true) => "cluster",
    };
    let is_dry_run = query.get("dryRun") == Some("All");
    Labels {
        resource: Some(Arc::clone(resource)),
        subresource: target.subresource.clone(),
        scope,
        verb,
        is_dry_run,
    }
}

/// The timeout of a request. Clients can ask for less than `max`. A `max` of zero means no limit.
fn time_of(query: &Query, max: Duration) -> Result<Duration> {
    let max = if max.is_zero() { Duration::MAX } else { max };
    let Some(text) = query.get("timeout") else { return Ok(max) };
    let nanos = golang::duration::parse(text).map_err(|why| {
        Status::bad_request(format!("invalid timeout specified in the request URL - {why}"))
    })?;
    let wanted = u64::try_from(nanos).ok().filter(|nanos| *nanos > 0);
    Ok(wanted.map_or(max, |nanos| Duration::from_nanos(nanos).min(max)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_may_give_a_request_less_time() {
        let time = |query: &str| time_of(&Query::parse(query), Duration::from_secs(60));
        for (query, expected) in [
            ("", 60_000),
            ("timeout=0s", 60_000),
            ("timeout=2h", 60_000),
            ("timeout=-1s", 60_000),
            ("timeout=1.5s", 1500),
        ] {
            assert_eq!(time(query).unwrap(), Duration::from_millis(expected), "{query}");
        }
        assert_eq!(time("timeout=soon").unwrap_err().code, 400);
    }

    #[test]
    fn one_object_may_be_listed() {
        let name = |query: &str| {
            let query = Query::parse(query);
            Target::read(&Method::GET, "/api/v1/namespaces/a/pods", &query).narrowed(&query).name
        };
        assert_eq!(name("fieldSelector=metadata.name%3Dx&watch=1"), "x");
        assert_eq!(name("fieldSelector=status.phase=Running,metadata.name==x"), "x");
        assert_eq!(name("fieldSelector=metadata.name!%3Dx"), "");
        assert_eq!(name("labelSelector=metadata.name%3Dx"), "");
    }
}
