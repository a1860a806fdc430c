//! Handles HTTP requests: authenticates, authorizes, and calls the engine.

use std::{
    future::Future,
    io,
    pin::Pin,
    rc::Rc,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header, request::Parts};
use hyper::body::{Body as HttpBody, Frame};
use serde_json::Value;
use serve::{Answer, Peer, RequestBody};
use tokio::time::timeout;

use crate::{
    audit::{Audit, Trail},
    auth::{authenticate, authorize, impersonate},
    catalog::{Catalog, Encoding, Resource, Schema},
    cel::span,
    codec::{self, read_body},
    discovery,
    engine::{self, Call, Deletion, PatchKind, Watching, Written},
    health,
    media::{self, Form, Media, Offer, View},
    openapi, openapi_v2,
    query::Query,
    request::Target,
    shared::Shared,
    status::{Result, Status},
    version, view,
};

/// Largest request body in bytes, as in Kubernetes.
const BODY_MAX: usize = 3 << 20;
/// Limits of `Warning` headers: the characters of all of them, those of one if all are too long, and their number.
const WARNINGS_LENGTH_MAX: usize = 4 << 10;
const WARNING_MAX: usize = 256;
const WARNINGS_MAX: usize = 16;

/// Answers any request.
pub(crate) async fn answer(shared: Arc<Shared>, peer: Rc<Peer>, request: Request<RequestBody>) -> Answer {
    let (parts, body) = request.into_parts();
    let query = Query::parse(parts.uri.query().unwrap_or_default());
    let Some(audit) = &shared.audit else {
        return serve(&shared, &peer, &parts, &query, body, None)
            .await
            .unwrap_or_else(|status| refusal(&status));
    };
    let mut record = match audit.begin(&parts, &peer, &query) {
        Ok(record) => record,
        Err(status) => return refusal(&status),
    };
    let served = serve(&shared, &peer, &parts, &query, body, Some((audit, &record.trail))).await;
    let mut answer = served.unwrap_or_else(|status| refusal(&status));
    if let Ok(id) = HeaderValue::from_str(&record.trail.id) {
        answer.response.headers_mut().insert("audit-id", id);
    }
    record.code = answer.response.status().as_u16();
    answer
}

async fn serve(
    shared: &Arc<Shared>,
    peer: &Peer,
    parts: &Parts,
    query: &Query,
    body: RequestBody,
    audit: Option<(&Audit, &Trail)>,
) -> Result<Answer> {
    let user = authenticate(shared, peer, &parts.headers).await?;
    let asking = audit.map(|_| user.clone());
    let acting = impersonate(shared, user, &parts.headers);
    if let (Some((audit, trail)), Some(asking)) = (audit, &asking) {
        // A refused impersonation is recorded with the authenticated user.
        trail.identify(audit, asking, acting.as_ref().unwrap_or(asking))?;
    }
    let user = acting?;
    let target = Target::read(&parts.method, parts.uri.path(), query);
    authorize(shared, &user, &target.narrowed(query))?;
    let trail = audit.map(|(_, trail)| trail);
    if let Some(trail) = trail {
        trail.allow();
    }
    if health::is_about(&target.path) {
        return Ok(health::answer(shared, &target.path, query).await);
    }
    if !target.is_resource {
        return page(shared, parts, query, &target.path);
    }
    let catalog = shared.served();
    let resource = catalog
        .resource(&target.group, &target.version, &target.resource)
        .ok_or_else(|| unknown_resource(&catalog, &target))?;
    if !is_place(resource, &target) {
        // A request without a namespace can only list and watch.
        let is_list = resource.namespaced && target.namespace.is_empty() && target.name.is_empty();
        return Err(if is_list { Status::method_not_allowed() } else { Status::unknown_path() });
    }
    check_verb(resource, &target)?;
    let agent = agent(&parts.headers);
    let call = Call::new(shared, resource, &target, query, &user, agent)?;
    for warning in [kube_validation::Rules::of(resource).deprecated, &resource.deprecation] {
        if !warning.is_empty() {
            call.warn(warning);
        }
    }
    let pretty = if query.has("pretty") { query.flag("pretty") } else { view::is_for_people(agent) };
    let protobuf = matches!(resource.schema, Schema::BuiltIn(_));
    let form = media::negotiate(&parts.headers, pretty, Offer::objects(protobuf))?;
    let request = Incoming { shared, resource, parts, call: &call, form, trail };
    let mut answer = match target.verb.as_ref() {
        "watch" => request.run(body).await?,
        _ => {
            let time = time_of(query, shared.settings.request_timeout)?;
            let _slot = shared.in_flight.enter(&user, &target.verb, time).await?;
            let answer = timeout(time, request.run(body)).await;
            answer.unwrap_or_else(|_| Err(Status::timeout()))?
        }
    };
    warn(&mut answer, &call.take_warnings());
    Ok(answer)
}

/// The time that a request may take. Clients can specify less than `most`, which is zero for no limit.
fn time_of(query: &Query, most: Duration) -> Result<Duration> {
    let most = if most.is_zero() { Duration::MAX } else { most };
    let Some(text) = query.get("timeout") else { return Ok(most) };
    let nanos = span(text).ok_or_else(|| {
        let why = format!("invalid timeout specified in the request URL - time: invalid duration {text:?}");
        Status::bad_request(why)
    })?;
    let wanted = u64::try_from(nanos).ok().filter(|nanos| *nanos > 0);
    Ok(wanted.map_or(most, |nanos| Duration::from_nanos(nanos).min(most)))
}

/// Adds `Warning` headers to a response.
fn warn(answer: &mut Answer, warnings: &[String]) {
    let length: usize = warnings.iter().map(|warning| warning.chars().count()).sum();
    let most = if length <= WARNINGS_LENGTH_MAX { length } else { WARNING_MAX };
    for warning in warnings.iter().take(WARNINGS_MAX) {
        let text: String = warning.chars().filter(|letter| !letter.is_control()).take(most).collect();
        let text = text.replace('\\', "\\\\").replace('"', "\\\"");
        if let Ok(value) = HeaderValue::from_str(&format!("299 - \"{text}\"")) {
            answer.response.headers_mut().append(header::WARNING, value);
        }
    }
}

fn agent(headers: &HeaderMap) -> &str {
    headers.get(header::USER_AGENT).and_then(|value| value.to_str().ok()).unwrap_or("unknown")
}

/// The error for an unknown resource. As in Kubernetes, it differs between built-in groups and groups of definitions.
fn unknown_resource(catalog: &Catalog, target: &Target) -> Status {
    let version = catalog.version(&target.group, &target.version);
    let is_built_in = version.is_some_and(|version| {
        version.resources.iter().any(|resource| matches!(resource.schema, Schema::BuiltIn(_)))
    });
    if is_built_in { Status::unknown_path() } else { Status::nowhere() }
}

/// Whether the path fits the scope of the resource. Without this check, rights in a namespace would apply to
/// cluster-scoped objects.
fn is_place(resource: &Resource, target: &Target) -> bool {
    let is_namespace = resource.group.is_empty() && resource.plural == "namespaces";
    match resource.namespaced {
        true => {
            let is_list = matches!(target.verb.as_ref(), "list" | "watch");
            !target.namespace.is_empty() || (target.name.is_empty() && is_list)
        }
        false => target.namespace.is_empty() || (is_namespace && target.namespace == target.name),
    }
}

/// Whether the resource, or its subresource, has the verb.
fn check_verb(resource: &Resource, target: &Target) -> Result<()> {
    // The name of a new object comes from the body, but the rights were checked for the name in the path.
    if target.verb == "create" && target.subresource.is_empty() && !target.name.is_empty() {
        return Err(Status::method_not_allowed());
    }
    let verbs: &[&str] = match target.subresource.as_str() {
        // While a definition is being deleted, discovery shows fewer verbs. Updates still work: the deletion
        // waits until controllers have removed their finalizers.
        "" if resource.definition.is_some() => &crate::definitions::VERBS,
        "" => &resource.verbs,
        name => &resource.subresource(name).ok_or_else(Status::unknown_path)?.verbs,
    };
    if verbs.contains(&target.verb.as_ref()) { Ok(()) } else { Err(Status::method_not_allowed()) }
}

/// An authorized request for a resource.
struct Incoming<'a> {
    shared: &'a Arc<Shared>,
    resource: &'a Arc<Resource>,
    parts: &'a Parts,
    call: &'a Call<'a>,
    form: Form,
    trail: Option<&'a Trail>,
}

impl Incoming<'_> {
    async fn run(&self, body: RequestBody) -> Result<Answer> {
        let (call, target) = (self.call, self.call.target);
        if engine::is_of_node(call) {
            engine::ask_node(call).await?;
            return Ok(answered(StatusCode::NO_CONTENT, Bytes::new(), self.form.content_type()));
        }
        match target.verb.as_ref() {
            "get" if !target.subresource.is_empty() => {
                self.object(StatusCode::OK, engine::get_below(call).await?)
            }
            "get" => {
                let object = call.read(&target.name).await?.ok_or_else(|| call.not_found())?;
                self.object(StatusCode::OK, object)
            }
            "list" => {
                let Form { media, view, pretty } = self.form;
                let is_plain = view == View::Whole && media != Media::Yaml && !pretty;
                let is_copied = is_plain && !self.trail.is_some_and(Trail::wants_answer);
                if let (true, Schema::BuiltIn(id)) = (is_copied, &self.resource.schema) {
                    let bytes = engine::list_copied(call, *id, media).await?;
                    return Ok(answered(StatusCode::OK, bytes, self.form.content_type()));
                }
                let listed = engine::list(call).await?;
                let metadata = listed.metadata();
                self.written(
                    StatusCode::OK,
                    &view::list(self.resource, self.form.view, listed.items, metadata),
                )
            }
            "watch" => {
                let watching =
                    engine::watch(call, Arc::clone(self.shared), Arc::clone(self.resource), self.form)
                        .await?;
                Ok(streamed(watching, self.form.media))
            }
            "delete" | "deletecollection" => self.delete(read_all(body).await?).await,
            _ => self.write(read_all(body).await?).await,
        }
    }

    async fn write(&self, bytes: Vec<u8>) -> Result<Answer> {
        let (call, target) = (self.call, self.call.target);
        if target.verb == "patch" {
            let kind = PatchKind::of_body(&self.parts.headers)?;
            if let Some(trail) = self.trail {
                trail.sent(|| crate::yaml::read(&bytes).unwrap_or_default());
            }
            return self.finish(engine::patch(call, kind, &bytes).await?);
        }
        let media = media::of_body(&self.parts.headers)?;
        let (kind, version) = match self.resource.subresource(&target.subresource) {
            Some(sub) if !sub.version.is_empty() => {
                (sub.kind.as_str(), crate::catalog::api_version(&sub.group, &sub.version))
            }
            Some(sub) => (sub.kind.as_str(), self.resource.api_version()),
            None => (self.resource.kind.as_str(), self.resource.api_version()),
        };
        let body = read_body(media, &bytes, kind, &version)?;
        if let Some(trail) = self.trail {
            trail.name(crate::object::name(&body.object));
            trail.sent(|| body.object.clone());
        }
        match target.verb.as_ref() {
            "create" if !target.subresource.is_empty() => {
                self.finish(engine::create_below(call, body).await?)
            }
            "create" if self.resource.storage.encoding == Encoding::Nowhere => {
                self.object(StatusCode::CREATED, engine::review(call, body).await?)
            }
            "create" => self.finish(engine::create(call, body).await?),
            _ => self.finish(engine::update(call, body).await?),
        }
    }

    async fn delete(&self, bytes: Vec<u8>) -> Result<Answer> {
        let body = match bytes.is_empty() {
            true => None,
            false => {
                Some(read_body(media::of_body(&self.parts.headers)?, &bytes, "DeleteOptions", "v1")?.object)
            }
        };
        let deletion = Deletion::read(self.call, body.as_ref())?;
        if self.call.target.verb == "delete" {
            return self.object(StatusCode::OK, engine::delete(self.call, &deletion).await?);
        }
        self.written(StatusCode::OK, &engine::delete_collection(self.call, &deletion).await?)
    }

    fn finish(&self, written: Written) -> Result<Answer> {
        let code = if written.created { StatusCode::CREATED } else { StatusCode::OK };
        let mut answer = self.object(code, written.object)?;
        warn(&mut answer, &written.warnings);
        Ok(answer)
    }

    fn object(&self, code: StatusCode, object: Value) -> Result<Answer> {
        // The response can also be a `Status` or another kind, which cannot be shown as a table.
        let is_own = object["kind"] == *self.resource.kind;
        let object = if is_own { view::one(self.resource, self.form.view, object, true) } else { object };
        self.written(code, &object)
    }

    fn written(&self, code: StatusCode, object: &Value) -> Result<Answer> {
        if let Some(trail) = self.trail {
            trail.answered(object);
        }
        let bytes = codec::write(self.form.media, object, self.form.pretty)?;
        Ok(answered(code, bytes, self.form.content_type()))
    }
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

/// Handles paths that are not resources: discovery, OpenAPI and version.
fn page(shared: &Shared, parts: &Parts, query: &Query, path: &str) -> Result<Answer> {
    if !matches!(parts.method, Method::GET | Method::HEAD) {
        return Err(Status::method_not_allowed());
    }
    let catalog = shared.served();
    let words: Vec<&str> = path.split('/').filter(|word| !word.is_empty()).collect();
    if words == ["openapi", "v2"] {
        return Ok(old_schemas(&catalog, &parts.headers));
    }
    let offer = match words[..] {
        ["api"] | ["apis"] => Offer { protobuf: false, views: &[View::Whole, View::Discovery] },
        _ => Offer::PLAIN,
    };
    let pretty = query.flag("pretty") || view::is_for_people(agent(&parts.headers));
    let form = media::negotiate(&parts.headers, pretty, offer)?;
    let version_of = |group: &str, version: &str| catalog.version(group, version).ok_or_else(Status::nowhere);
    let object = match words[..] {
        [] => paths(&catalog),
        ["version"] => version::version(),
        ["api"] | ["apis"] if form.view == View::Discovery => {
            discovery::aggregated(&catalog, words[0] == "api")
        }
        ["api"] => discovery::core_versions(&shared.address),
        ["apis"] => discovery::groups(&catalog),
        ["api", version] => discovery::resources("", version_of("", version)?),
        ["apis", group] => discovery::group(catalog.group(group).ok_or_else(Status::nowhere)?),
        ["apis", group, version] => discovery::resources(group, version_of(group, version)?),
        ["openapi", "v3"] => openapi::index(&catalog),
        ["openapi", "v3", "api", version] => openapi::document(version_of("", version)?),
        ["openapi", "v3", "apis", group, version] => openapi::document(version_of(group, version)?),
        _ => return Err(Status::nowhere()),
    };
    // As upstream, the version is always written for people.
    let bytes = codec::write(form.media, &object, form.pretty || words == ["version"])?;
    let mut answer = answered(StatusCode::OK, bytes, form.content_type());
    if form.view == View::Discovery {
        let kind = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";
        answer.response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
        answer.response.headers_mut().insert(header::VARY, HeaderValue::from_static("Accept"));
    }
    Ok(answer)
}

/// `/openapi/v2`, which has special media types.
fn old_schemas(catalog: &Catalog, headers: &HeaderMap) -> Answer {
    let accept = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    match openapi_v2::wants_protobuf(accept) {
        true => {
            let kind = HeaderValue::from_static(openapi_v2::PROTOBUF);
            answered(StatusCode::OK, openapi_v2::encoded(catalog), kind)
        }
        false => {
            let kind = HeaderValue::from_static(Media::Json.name());
            answered(StatusCode::OK, openapi_v2::document(catalog).to_string(), kind)
        }
    }
}

/// `/`: the list of paths.
fn paths(catalog: &Catalog) -> Value {
    let mut paths = vec!["/api".to_owned(), "/api/v1".to_owned(), "/apis".to_owned()];
    for group in catalog.groups.iter().filter(|group| !group.name.is_empty()) {
        paths.push(format!("/apis/{}", group.name));
        paths.extend(group.versions.iter().map(|version| format!("/apis/{}/{}", group.name, version.name)));
    }
    paths.extend(["/healthz", "/livez", "/openapi/v3", "/readyz", "/version"].map(str::to_owned));
    serde_json::json!({ "paths": paths })
}

fn answered(code: StatusCode, bytes: impl Into<Bytes>, kind: HeaderValue) -> Answer {
    let mut response = Response::new(bytes.into());
    *response.status_mut() = code;
    response.headers_mut().insert(header::CONTENT_TYPE, kind);
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache, private"));
    response.into()
}

/// An error as a `Status` object.
fn refusal(status: &Status) -> Answer {
    let code = StatusCode::from_u16(status.code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    if *status == Status::nowhere() {
        return answered(code, "404 page not found\n", HeaderValue::from_static("text/plain; charset=utf-8"));
    }
    let kind = HeaderValue::from_static(Media::Json.name());
    let mut answer = answered(code, format!("{}\n", status.to_json()), kind);
    let after = status.details.as_ref().map(|details| details.retry_after).filter(|after| *after > 0);
    let after = after.or_else(|| (status.code == 429).then_some(1));
    if let Some(after) = after {
        answer.response.headers_mut().insert(header::RETRY_AFTER, after.into());
    }
    answer
}

/// A response that streams the events of a watch.
fn streamed(watching: Watching, media: Media) -> Answer {
    let kind = match media {
        Media::Protobuf => "application/vnd.kubernetes.protobuf;stream=watch",
        Media::Json | Media::Yaml => media::JSON,
    };
    let body: serve::Streamed = Box::pin(Events(Some(Box::pin(step(Box::new(watching))))));
    let mut response = Response::new(body);
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache, private"));
    response.into()
}

type Step = Pin<Box<dyn Future<Output = (Box<Watching>, Option<Bytes>)>>>;

async fn step(mut watching: Box<Watching>) -> (Box<Watching>, Option<Bytes>) {
    let piece = watching.next().await;
    (watching, piece)
}

/// The body of a watch. `None` after its end.
struct Events(Option<Step>);

impl HttpBody for Events {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let Some(running) = &mut self.0 else { return Poll::Ready(None) };
        let (watching, piece) = ready!(running.as_mut().poll(cx));
        self.0 = piece.is_some().then(|| Box::pin(step(watching)) as Step);
        Poll::Ready(piece.map(|piece| Ok(Frame::data(piece))))
    }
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

    #[test]
    fn warnings_are_cut_only_if_they_are_too_long_together() {
        let sent = |count: usize| {
            let mut answer = Answer::text("");
            warn(&mut answer, &vec!["w".repeat(1000); count]);
            answer.response.headers()[header::WARNING].len() - "299 - \"\"".len()
        };
        assert_eq!((sent(4), sent(5)), (1000, WARNING_MAX));
    }
}
