//! Handles HTTP requests: authenticates, authorizes, and calls the engine.

mod browsers;
mod pages;
mod passed_on;
mod reply;
mod resources;
mod websocket;
mod weight;

use std::{
    rc::Rc,
    sync::{Arc, LazyLock},
    time::{Duration, Instant},
};

use http::{HeaderMap, HeaderValue, Method, Request, header, request::Parts};
use hyper::body::Body;
use kube_access::{
    audit::Record,
    authentication::ClientCertificate,
    authorization::{Decision, Effort},
    node_of,
};
use kube_model::user::User;
use serve::{Answer, Credential, Peer, RequestBody};
use tokio::time::timeout;

use self::{
    browsers::Browsers, passed_on::Original, reply::Reply, resources::Incoming, websocket::Socket,
    weight::Weighed,
};
use crate::{
    catalog::{Catalog, Encoding, Resource, Schema},
    chance,
    engine::{Engine, is_long_running, is_passed_on},
    flow_control::{Class, Seat},
    health,
    in_flight::InFlight,
    media::{self, Offer, View},
    metrics::{Labels, Measured, Metrics},
    query::Query,
    request::{Target, Verb},
    status::{Result, Status},
    workers::Lane,
};

/// Largest request body in bytes, as in Kubernetes.
const BODY_MAX: usize = 3 << 20;
static NO_HEADERS: LazyLock<HeaderMap> = LazyLock::new(HeaderMap::new);
const AUDIT_ID: header::HeaderName = header::HeaderName::from_static("audit-id");

/// What serves the requests of clients.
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

    /// Waits for the seats of a request, for a quarter of its time as in Kubernetes. `None` without flow control.
    async fn seat<'a>(
        &'a self,
        class: Option<&'a Class>,
        measured: Option<&mut Measured>,
        query: &Query,
        work: (usize, bool),
    ) -> Result<Option<Seat<'a>>> {
        let (Some(control), Some(class)) = (&self.engine.flow_control, class) else { return Ok(None) };
        let most = self.engine.settings.request_timeout;
        let patience = time_of(query, most).unwrap_or(most) / 4;
        let seat = control.enter(class, work, patience).await;
        if let Some(measured) = measured {
            measured.is_terminated = seat.is_err();
        }
        seat.map(Some)
    }
}

/// What is learnt about a request while it is served, and is needed for any answer.
#[derive(Default)]
struct Notes {
    /// Set once the user is known, unless the request lasts as long as its client wants.
    class: Option<Class>,
    /// Set once the request is authorized and its labels are known.
    measured: Option<Measured>,
}

/// Answers any request.
pub(crate) async fn answer(api: Arc<Api>, peer: Rc<Peer>, request: Request<RequestBody>) -> Answer {
    let goaway_chance = api.engine.settings.serving.goaway_chance;
    if goaway_chance > 0 && chance::number() < goaway_chance {
        peer.ask_to_reconnect();
    }
    let origin = api.browsers.allowed(request.headers());
    // A browser asks for permission without credentials.
    let mut answer = match origin.is_some() && request.method() == Method::OPTIONS {
        true => Reply::new(204, "text/plain", "").into(),
        false => recorded(&api, &peer, request).await,
    };
    api.browsers.add_to(answer.response.headers_mut(), origin);
    answer
}

/// Serves a request, and tells the metrics and the audit log.
async fn recorded(api: &Api, peer: &Peer, request: Request<RequestBody>) -> Answer {
    let (parts, body) = request.into_parts();
    let query = Query::parse(parts.uri.query().unwrap_or_default());
    let target = Target::read(&parts.method, parts.uri.path(), &query);
    let begin = |audit| Record::begin(audit, &parts, &peer.remote, &target.narrowed(&query));
    let record = match api.engine.access.audit.as_ref().map(begin).transpose() {
        Ok(record) => record,
        Err(status) => return Reply::refusal(&status).into(),
    };
    let mut notes = Notes::default();
    let served = serve(api, peer, (parts, query, target), body, record.as_ref(), &mut notes).await;
    let mut answer = served.unwrap_or_else(|status| Reply::recorded_refusal(&status, record.as_ref()).into());
    let code = answer.response.status().as_u16();
    notes.class.inspect(|class| class.name_in(answer.response.headers_mut()));
    if let Some(measured) = &mut notes.measured {
        (measured.code, measured.bytes) =
            (code, usize::try_from(answer.response.size_hint().lower()).unwrap_or_default());
    }
    if let Some(record) = record {
        record.responds(code);
        answer.response.headers_mut().extend(HeaderValue::from_str(record.id()).map(|id| (AUDIT_ID, id)));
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
    peer: &Peer,
    (mut parts, query, target): (Parts, Query, Target),
    body: RequestBody,
    record: Option<&Record>,
    Notes { class, measured }: &mut Notes,
) -> Result<Answer> {
    let (engine, begun, narrowed) = (&api.engine, Instant::now(), target.narrowed(&query));
    websocket::move_token(&mut parts)?;
    let (user, decision) = decided_user(engine, peer, &parts.headers, &narrowed, record).await?;
    let control = engine.flow_control.as_ref().filter(|_| !is_long_running(&target));
    *class = control.and_then(|control| control.classify(&user, &narrowed));
    decision.enforce(&user, &narrowed)?;
    let (class, is_watch) = (class.as_ref(), target.verb == Verb::Watch);
    if let Some(remote) = engine.aggregated.serving(&target.path) {
        let _seat = api.seat(class, None, &query, (0, is_watch)).await?;
        let original = Original { parts, body, remote: &peer.remote, kept: Box::new(record.cloned()) };
        let passed = passed_on::to_remote(engine, &remote, &user, original);
        return timeout(time_of(&query, engine.settings.request_timeout)?, passed)
            .await
            .unwrap_or_else(|_| Err(Status::timeout()));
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
        let seat = api.seat(class, measured.as_mut(), &query, (0, false)).await?;
        return page(engine, lanes(seat.as_ref()), parts, query, target.path).await;
    }
    let resource = route(&engine.registry.served(), &target)?;
    check_method(&resource, &target, &parts.method)?;
    let measure = measured.insert(api.metrics.begin(labels(&resource, &narrowed, &parts, &query), begun));
    let mut offer = Offer::objects(matches!(resource.schema, Schema::BuiltIn(_)));
    if resource.storage.encoding == Encoding::Nowhere && target.verb == Verb::Create {
        offer.views = &[View::Whole, View::Metadata];
    }
    // What the client accepts is then for the other server to judge.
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
    };
    if let Some(parts) = passed {
        return passed_on::to_node(
            request,
            Original { parts, body, remote: &peer.remote, kept: Box::new(record.cloned()) },
        )
        .await;
    }
    let objects = weigh(&request, &engine.registry.catalog()).objects(&narrowed);
    let seat = api.seat(class, Some(measure), &request.query, (objects, is_watch)).await?;
    let lanes = lanes(seat.as_ref());
    if !is_watch {
        return limited(api, lanes, request, body, measure).await.map(Answer::from);
    }
    let (head, watching) = match weigh(&request, &engine.registry.catalog()).is_light(&[]) {
        true => request.watch().await?,
        false => engine.workers.run_in(lanes, 0, async move || request.watch().await).await?,
    };
    let measured = measured.take().expect("it was set above");
    Ok(websocket::carry(socket, head.stream(watching, measured.into_watch(), record.cloned())))
}

fn lanes(seat: Option<&Seat<'_>>) -> Vec<Lane> {
    seat.map(Seat::lanes).unwrap_or_default()
}

/// The user whose rights apply to a request, and whether they allow it.
async fn decided_user(
    engine: &Arc<Engine>,
    peer: &Peer,
    headers: &HeaderMap,
    target: &Target,
    record: Option<&Record>,
) -> Result<(User, Decision)> {
    let certificate = match peer.credential.as_ref().map(Credential::verify) {
        None => ClientCertificate::Absent,
        Some(None) => ClientCertificate::Invalid,
        Some(Some(names)) => ClientCertificate::Valid(names),
    };
    let authenticators = &engine.access.authenticators;
    let proxy = peer.credential.as_ref().and_then(Credential::verify_proxy);
    let mut user = match proxy.and_then(|proxy| authenticators.named_by(proxy, headers)) {
        Some(user) => user,
        None => authenticators.authenticate(&engine.cluster, certificate, headers, &target.path).await?,
    };
    record.map(|record| record.authenticated(&user)).transpose()?;
    let effort = Effort::small();
    let mut decided = decide(engine, &user, headers, target, &effort);
    // A kubelet asks for the secrets of a pod as soon as it sees it, which can be before the index has it.
    let is_refused_node = |(other, decision): &(Option<User>, Decision)| {
        node_of(other.as_ref().unwrap_or(&user)).is_some() && !matches!(decision, Decision::Allow(_))
    };
    let needs_index = decided.as_ref().is_ok_and(is_refused_node);
    if effort.is_spent() || needs_index {
        let (own, user, headers, target) =
            (Arc::clone(engine), user.clone(), headers.clone(), target.clone());
        let again = async move || {
            if needs_index {
                own.index_nodes();
            }
            decide(&own, &user, &headers, &target, &Effort::unlimited())
        };
        // A slow webhook must not hold one of the few turns of the workers.
        decided = match engine.access.authorizers.may_block {
            true => engine.workers.run_beside(again).await,
            false => engine.workers.run(0, again).await,
        };
    }
    let (other, decision) = decided?;
    if let Some(other) = other {
        record.inspect(|record| record.impersonates(&other));
        user = other;
    }
    record.inspect(|record| record.decided(&decision));
    Ok((user, decision))
}

/// The user that is impersonated, if any, and the decision about the request.
fn decide(
    engine: &Engine,
    user: &User,
    headers: &HeaderMap,
    target: &Target,
    effort: &Effort,
) -> Result<(Option<User>, Decision)> {
    let authorizers = &engine.access.authorizers;
    let other = authorizers.impersonate(user, target, headers, effort)?;
    let decision = authorizers.decide_within(other.as_ref().unwrap_or(user), target, effort);
    Ok((other, decision))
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
    // The other pages grow with the number of definitions.
    let own = Arc::clone(engine);
    engine
        .workers
        .run_in(lanes, 0, async move || pages::answer(&own, &parts, &query, &path))
        .await
        .map(Answer::from)
}

/// Serves a request other than a watch, within the limits of time and of requests in flight.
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
    let slot = api.in_flight.enter(&request.user, is_read, time).await;
    let _slot = (slot.inspect_err(|_| measured.is_terminated = true)?, api.metrics.in_flight(is_read));
    let served = timeout(time, async {
        let body = if is_read { Vec::new() } else { read_all(body).await? };
        let catalog = engine.registry.catalog();
        // An update that creates its object asks for another right.
        let may_block =
            engine.access.authorizers.may_block && matches!(request.target.verb, Verb::Update | Verb::Patch);
        if !may_block && weigh(&request, &catalog).is_light(&body) {
            return request.run(&body).await;
        }
        let bytes = weigh(&request, &catalog).held_bytes(&body);
        engine.workers.run_in(lanes, bytes, async move || request.run(&body).await).await
    });
    served.await.unwrap_or_else(|_| {
        measured.is_terminated = true;
        Err(Status::timeout())
    })
}

fn weigh<'a>(request: &'a Incoming, catalog: &'a Catalog) -> Weighed<'a> {
    let Incoming { engine, resource, target, query, .. } = request;
    Weighed { store: &engine.store, catalog, resource, target, query }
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

/// The resource of a request, if it serves this path and verb.
fn route(catalog: &Catalog, target: &Target) -> Result<Arc<Resource>> {
    let resource = catalog.resource(&target.group, &target.version, &target.resource);
    let resource = resource.ok_or_else(|| unknown_resource(catalog, target))?;
    if !is_place(resource, target) {
        // A request without a namespace can only list and watch.
        let is_list = resource.namespaced && target.namespace.is_empty() && target.name.is_empty();
        return Err(if is_list { Status::method_not_allowed() } else { Status::unknown_path() });
    }
    check_verb(resource, target)?;
    Ok(Arc::clone(resource))
}

/// The error for an unknown resource. As in Kubernetes, it differs between built-in groups and groups of definitions.
fn unknown_resource(catalog: &Catalog, target: &Target) -> Status {
    let is_built_in = catalog.version(&target.group, &target.version).is_some_and(pages::is_built_in);
    if is_built_in { Status::unknown_path() } else { Status::nowhere() }
}

/// Whether the path fits the scope of the resource. Without this check, rights in a namespace would apply to
/// cluster-scoped objects.
fn is_place(resource: &Resource, target: &Target) -> bool {
    let is_namespace = resource.group.is_empty() && resource.plural == "namespaces";
    match resource.namespaced {
        true => {
            let is_list = matches!(target.verb, Verb::List | Verb::Watch);
            !target.namespace.is_empty() || (target.name.is_empty() && is_list)
        }
        false => target.namespace.is_empty() || (is_namespace && target.namespace == target.name),
    }
}

/// Whether the resource, or its subresource, has the verb.
fn check_verb(resource: &Resource, target: &Target) -> Result<()> {
    // The name of a new object comes from the body, but the rights were checked for the name in the path.
    if target.verb == Verb::Create && target.subresource.is_empty() && !target.name.is_empty() {
        return Err(Status::method_not_allowed());
    }
    let verbs: &[&str] = match target.subresource.as_str() {
        // While a definition is being deleted, discovery shows fewer verbs. Updates still work: the deletion
        // waits until controllers have removed their finalizers.
        "" if resource.definition.is_some() => &crate::definitions::VERBS,
        "" => &resource.verbs,
        name => &resource.subresource(name).ok_or_else(Status::unknown_path)?.verbs,
    };
    // A proxy also passes on `OPTIONS`, which has no verb.
    if verbs.contains(&target.verb.as_str()) || target.subresource == "proxy" {
        Ok(())
    } else {
        Err(Status::method_not_allowed())
    }
}

/// Built-in resources have no `HEAD`, except where a request is passed on, and no updates of a whole collection.
fn check_method(resource: &Resource, target: &Target, method: &Method) -> Result<()> {
    let is_missing = match *method {
        Method::HEAD => target.subresource != "proxy",
        Method::PUT | Method::PATCH => target.name.is_empty(),
        Method::GET | Method::POST | Method::DELETE | Method::OPTIONS => false,
        _ => true,
    };
    if is_missing && resource.definition.is_none() { Err(Status::method_not_allowed()) } else { Ok(()) }
}

/// The time that a request may take. Clients can specify less than `most`, which is zero for no limit.
fn time_of(query: &Query, most: Duration) -> Result<Duration> {
    let most = if most.is_zero() { Duration::MAX } else { most };
    let Some(text) = query.get("timeout") else { return Ok(most) };
    let nanos = golang::duration::parse(text).map_err(|why| {
        Status::bad_request(format!("invalid timeout specified in the request URL - {why}"))
    })?;
    let wanted = u64::try_from(nanos).ok().filter(|nanos| *nanos > 0);
    Ok(wanted.map_or(most, |nanos| Duration::from_nanos(nanos).min(most)))
}

async fn read_all(mut body: RequestBody) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    while let Some(piece) =
        body.next().await.map_err(|_| Status::bad_request("the body of the request has broken off"))?
    {
        if bytes.len() + piece.len() > BODY_MAX {
            return Err(Status::too_large(BODY_MAX));
        }
        bytes.extend_from_slice(&piece);
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_holds_its_own_objects_only() {
        let catalog = Catalog::built_in();
        for (method, path, expected) in [
            (Method::GET, "/api/v1/namespaces/a/pods", true),
            (Method::GET, "/api/v1/pods", true),
            (Method::GET, "/api/v1/pods/x", false),
            (Method::POST, "/api/v1/pods", false),
            (Method::DELETE, "/api/v1/pods", false),
            (Method::GET, "/api/v1/namespaces/a/nodes", false),
            (Method::GET, "/api/v1/nodes/a", true),
            (Method::GET, "/api/v1/namespaces/a", true),
            (Method::PUT, "/api/v1/namespaces/a/finalize", true),
            (Method::GET, "/api/v1/namespaces/a/namespaces", false),
            (Method::GET, "/api/v1/namespaces/a/namespaces/b", false),
        ] {
            let target = Target::read(&method, path, &Query::default());
            let resource = catalog.resource("", "v1", &target.resource).unwrap();
            assert_eq!(is_place(resource, &target), expected, "{path}");
        }
    }

    #[test]
    fn finalizers_can_be_removed_while_a_definition_is_deleted() {
        let definition = serde_json::json!({
            "metadata": {"name": "tabs.example.com", "deletionTimestamp": "2026-12-21T08:30:00Z"},
            "spec": {"group": "example.com", "scope": "Cluster", "names": {"plural": "tabs", "kind": "Tab"},
                "versions": [{"name": "v1", "served": true, "storage": true}]},
            "status": {"conditions": [{"type": "Established", "status": "True"}]},
        });
        let tabs = &crate::definitions::resources(&definition).unwrap()[0];
        assert!(!tabs.verbs.contains(&"patch"));
        for method in [Method::PATCH, Method::PUT, Method::DELETE] {
            let target = Target::read(&method, "/apis/example.com/v1/tabs/a", &Query::default());
            assert!(check_verb(tabs, &target).is_ok(), "{method}");
        }
    }

    #[test]
    fn objects_are_created_in_their_collection() {
        let catalog = Catalog::built_in();
        for (path, expected) in [
            ("/api/v1/namespaces", true),
            ("/api/v1/namespaces/a", false),
            ("/api/v1/namespaces/a/pods", true),
            ("/api/v1/namespaces/a/pods/x", false),
            ("/api/v1/namespaces/a/pods/x/binding", true),
        ] {
            let target = Target::read(&Method::POST, path, &Query::default());
            let resource = catalog.resource("", "v1", &target.resource).unwrap();
            assert_eq!(check_verb(resource, &target).is_ok(), expected, "{path}");
        }
    }

    #[test]
    fn only_a_proxy_takes_options() {
        let catalog = Catalog::built_in();
        for (method, path, expected) in [
            (Method::OPTIONS, "/api/v1/nodes/a/proxy/b", true),
            (Method::TRACE, "/api/v1/nodes/a/proxy/b", false),
            (Method::OPTIONS, "/api/v1/nodes/a", false),
            (Method::OPTIONS, "/api/v1/namespaces/a/secrets/b/proxy", false),
        ] {
            let target = Target::read(&method, path, &Query::default());
            let routed =
                route(&catalog, &target).and_then(|resource| check_method(&resource, &target, &method));
            assert_eq!(routed.is_ok(), expected, "{method} {path}");
        }
    }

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
