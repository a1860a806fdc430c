//! The audit record of an in-flight request, and the log lines that are written for it.

use std::{
    borrow::Cow,
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard},
};

use http::{HeaderMap, HeaderName, HeaderValue, header, request::Parts, uri::PathAndQuery};
use kube_json::{Map, Value, json};
use kube_model::{
    api::meta_v1::PartialObjectMetadataMut,
    clock::Moment,
    random::new_uid,
    request::{Target, Verb},
    status::{Result, Status},
    user::{User, user_info},
    view::ViewMut,
};
use os::IgnorePoison;

use super::{
    Audit,
    policy::{AuditConfig, Level, Stage},
};
use crate::authorization::{Decision, Impersonated};

/// The header with the ID of a request's audit events.
pub const AUDIT_ID: HeaderName = HeaderName::from_static("audit-id");
/// Longest ID that is taken from a client, in bytes.
const ID_BYTES_MAX: usize = 256;
/// Longest `User-Agent` that is logged whole, in bytes, as in Kubernetes.
const AGENT_BYTES_MAX: usize = 1024;
/// The status code that is logged for a request without a response. As with a timeout, the request's write may have
/// been stored.
const ABANDONED: u16 = 504;
/// Longest name from a request body that is logged, in characters. The name has not been validated yet.
const NAME_MAX: usize = 1024;
/// A line whose bodies exceed this many bytes is slow to write.
const LARGE_BYTES: usize = 1 << 20;
/// Subresources whose responses are streams.
const STREAMS: [&str; 5] = ["attach", "exec", "log", "portforward", "proxy"];

/// The record of a request. Its last line is written when its last clone is dropped. So a request is logged even if its
/// client disconnects, possibly after the write was stored.
#[derive(Clone, Debug)]
pub struct Record(Arc<Request>);

#[derive(Debug)]
struct Request {
    audit: Arc<Audit>,
    id: String,
    target: Target,
    /// The fields that all its events have.
    common: Value,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    config: AuditConfig,
    /// `None` until the request is authenticated.
    user: Option<Value>,
    impersonated: Option<Value>,
    /// The verb that has allowed a constrained impersonation.
    constraint: Option<Verb>,
    /// The name in the body of a create request.
    name: Option<String>,
    annotations: BTreeMap<String, String>,
    /// The bodies in JSON. A parsed JSON tree would need far more memory, and time on the thread that writes the line.
    sent: Option<String>,
    answered: Option<String>,
    status: Value,
}

impl Record {
    /// Starts the record of a request from the address `remote`.
    ///
    /// # Errors
    /// When the system's random number generator fails.
    pub fn begin(audit: &Arc<Audit>, parts: &Parts, remote: &str, target: &Target) -> Result<Record> {
        let id = given_id(&parts.headers).map_or_else(new_uid, |id| Ok(id.to_owned()))?;
        let agent = parts.headers.get(header::USER_AGENT).map(HeaderValue::as_bytes).unwrap_or_default();
        // The authority of a URI is the client's claim, and has no effect on the request.
        let uri = parts.uri.path_and_query().map_or("", PathAndQuery::as_str);
        let common = json!({
            "kind": "Event", "apiVersion": "audit.k8s.io/v1", "auditID": id, "verb": target.verb.as_str(), "requestURI": uri,
            "sourceIPs": Value::from_iter(sources(parts, remote).iter().map(ToString::to_string)),
            "userAgent": shortened_agent(agent),
            "requestReceivedTimestamp": Moment::now().micro_text(),
        });
        let state = Mutex::new(State {
            // If authentication fails, the policy applies to a user without a name.
            config: audit.policy.config(&User::default(), target),
            user: None,
            impersonated: None,
            constraint: None,
            name: None,
            annotations: BTreeMap::new(),
            sent: None,
            answered: None,
            status: json!({"metadata": {}, "code": ABANDONED}),
        });
        Ok(Record(Arc::new(Request { audit: Arc::clone(audit), id, target: target.clone(), common, state })))
    }

    /// The value of the header `Audit-Id`.
    pub fn id(&self) -> &str {
        &self.0.id
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().ignore_poison()
    }

    /// Logs the receipt of the request. The authenticated user determines the level, so that impersonating an unaudited
    /// user hides nothing.
    ///
    /// # Errors
    /// `InternalError` in strict mode, if the line cannot be written.
    pub fn authenticated(&self, user: &User) -> Result<()> {
        let mut state = self.state();
        (state.config, state.user) =
            (self.0.audit.policy.config(user, &self.0.target), Some(user_info(user)));
        if self.0.log(&state, Stage::RequestReceived) || !self.0.audit.strict {
            Ok(())
        } else {
            Err(Status::internal("failed to store audit event"))
        }
    }

    /// Records the impersonated user.
    pub fn impersonates(&self, other: &Impersonated) {
        let mut state = self.state();
        state.impersonated = Some(user_info(&other.user));
        state.constraint.clone_from(&other.constraint);
    }

    /// Records the decision of authorization.
    pub fn decided(&self, decision: &Decision) {
        let word = if matches!(decision, Decision::Allow(_)) { "allow" } else { "forbid" };
        self.annotate("authorization.k8s.io/decision", word);
        self.annotate("authorization.k8s.io/reason", decision.reason());
    }

    /// Adds an annotation. The first value for a key wins.
    pub fn annotate(&self, key: &str, value: &str) {
        let mut state = self.state();
        if state.config.level > Level::None {
            state.annotations.entry(key.to_owned()).or_insert_with(|| value.to_owned());
        }
    }

    /// Records the name of a new object, which is not in the path.
    pub fn name(&self, name: &str) {
        if self.0.target.name.is_empty() && !name.is_empty() {
            self.state().name = Some(name.chars().take(NAME_MAX).collect());
        }
    }

    /// Records the request body, if the policy selects it. Pass the decoded value that the request is carried out with,
    /// and never a second reading of its bytes: a client could make the two differ.
    pub fn sent(&self, body: &Value) {
        let config = self.state().config;
        if config.level >= Level::Request {
            let text = shown(Cow::Borrowed(body), config);
            self.state().sent = Some(text);
        }
    }

    /// Whether the policy selects the response body.
    pub fn wants_answer(&self) -> bool {
        self.state().config.level >= Level::RequestResponse
    }

    /// Records the response body, if the policy selects it.
    pub fn answered(&self, body: &Value) {
        if self.wants_answer() {
            self.answered_in_parts(self.text_of(body));
        }
    }

    /// A body, an item of a list or a row of a table, as the log shows it.
    pub fn text_of(&self, part: &Value) -> String {
        let config = self.state().config;
        shown(Cow::Borrowed(part), config)
    }

    /// Records a response body that the policy selects. `text` is assembled from the results of [`Record::text_of`].
    pub fn answered_in_parts(&self, text: String) {
        self.state().answered = Some(text);
    }

    /// Whether the record's last line is slow to write.
    pub fn is_large(&self) -> bool {
        let state = self.state();
        state.sent.iter().chain(&state.answered).map(String::len).sum::<usize>() > LARGE_BYTES
    }

    /// Records why the request has failed.
    pub fn refused(&self, status: &Status) {
        self.answered(&status.to_json());
        let mut state = self.state();
        state.status = json!({"metadata": {}, "status": "Failure", "reason": status.reason});
        // An error message can quote the body, so omit it unless bodies are logged or authentication failed.
        if state.config.level >= Level::Request || state.user.is_none() {
            state.status["message"] = status.message.as_str().into();
        }
    }

    /// Records that the response headers were sent.
    pub fn responds(&self, code: u16) {
        let mut state = self.state();
        let target = &self.0.target;
        state.status["code"] = code.into();
        if state.user.is_none()
            || target.verb == Verb::Watch
            || STREAMS.contains(&target.subresource.as_str())
        {
            self.0.log(&state, Stage::ResponseStarted);
        }
    }
}

impl Drop for Request {
    fn drop(&mut self) {
        let state = self.state.lock().ignore_poison();
        // As in Kubernetes, a request that is not authenticated has only the stage `ResponseStarted`.
        if state.user.is_some() {
            self.log(&state, Stage::ResponseComplete);
        }
    }
}

impl Request {
    /// Writes the line of a stage, if the policy selects it. Returns false if that has failed.
    fn log(&self, state: &State, stage: Stage) -> bool {
        if !state.config.logs(stage) {
            return true;
        }
        let mut event = self.common.clone();
        event["level"] = state.config.level.name().into();
        event["stage"] = stage.name().into();
        event["stageTimestamp"] = Moment::now().micro_text().into();
        event["user"] = state.user.clone().unwrap_or_else(|| json!({}));
        let annotations = (!state.annotations.is_empty()).then(|| json!(state.annotations));
        let constraint =
            state.constraint.as_ref().map(|verb| json!({"impersonationConstraint": verb.as_str()}));
        for (name, value) in [
            ("objectRef", self.target.is_resource.then(|| reference(&self.target, state.name.as_ref()))),
            ("impersonatedUser", state.impersonated.clone()),
            ("authenticationMetadata", constraint),
            ("responseStatus", (stage != Stage::RequestReceived).then(|| state.status.clone())),
            ("annotations", annotations),
        ] {
            if let Some(value) = value {
                event[name] = value;
            }
        }
        let mut line = event.to_string();
        // The bodies go before the closing brace.
        line.pop();
        for (name, text) in [("requestObject", &state.sent), ("responseObject", &state.answered)] {
            if let Some(text) = text {
                line.reserve(name.len() + text.len() + ",\"\":}\n".len());
                line.extend([",\"", name, "\":", text]);
            }
        }
        line.push_str("}\n");
        self.audit.write(line)
    }
}

/// The ID that a client or a proxy has chosen, so that it can find the request in the logs of several servers.
pub fn given_id(headers: &HeaderMap) -> Option<&str> {
    let id = headers.get(AUDIT_ID)?.to_str().ok()?;
    (1..=ID_BYTES_MAX).contains(&id.len()).then_some(id)
}

fn shortened_agent(agent: &[u8]) -> String {
    match agent.split_at_checked(AGENT_BYTES_MAX) {
        Some((head, [_, ..])) => format!("{}...TRUNCATED", String::from_utf8_lossy(head)),
        _ => String::from_utf8_lossy(agent).into_owned(),
    }
}

/// Serializes a body without the fields that the policy omits. The body can be an object, a list, a table, or a row.
fn shown(mut body: Cow<'_, Value>, config: AuditConfig) -> String {
    fn omit(object: &mut Value) {
        if object.is_object() {
            PartialObjectMetadataMut::of(object).metadata().managed_fields().clear();
        }
    }
    if config.omits_managed_fields {
        let body = body.to_mut();
        if body.get("cells").is_some() && body.get("kind").is_none() {
            body.get_mut("object").into_iter().for_each(omit);
        } else {
            omit(body);
        }
        body.get_mut("items").and_then(Value::as_array_mut).into_iter().flatten().for_each(omit);
        let rows = body.get_mut("rows").and_then(Value::as_array_mut).into_iter().flatten();
        rows.filter_map(|row| row.get_mut("object")).for_each(omit);
    }
    body.to_string()
}

/// The addresses that proxies have reported, followed by the connection's peer address. Only the last can be trusted.
fn sources(parts: &Parts, remote: &str) -> Vec<IpAddr> {
    let header =
        |name: &str| parts.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let address = |text: &str| text.trim().parse::<IpAddr>().ok();
    let mut sources: Vec<IpAddr> = header("x-forwarded-for").split(',').map_while(address).collect();
    sources.extend(address(header("x-real-ip")).filter(|real| !sources.contains(real)));
    let own = address(remote.rsplit_once(':').map_or("", |(host, _)| host).trim_matches(['[', ']']));
    sources.extend(own.filter(|own| sources.last() != Some(own)));
    sources
}

fn reference(target: &Target, name: Option<&String>) -> Value {
    let parts = [
        ("resource", &target.resource),
        ("namespace", &target.namespace),
        ("name", name.unwrap_or(&target.name)),
        ("apiGroup", &target.group),
        ("apiVersion", &target.version),
        ("subresource", &target.subresource),
    ];
    let given = parts.into_iter().filter(|(_, text)| !text.is_empty());
    Value::Object(given.map(|(name, text)| (name.to_owned(), text.as_str().into())).collect::<Map>())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use kube_model::query::Query;

    use super::*;
    use crate::audit::AuditSettings;

    #[test]
    fn an_abandoned_request_is_recorded() {
        let dir = tempfile::tempdir().unwrap();
        let policy = dir.path().join("policy");
        let log = dir.path().join("log");
        let rules = "[{level: Metadata, omitStages: [RequestReceived]}]";
        fs::write(&policy, format!("{{kind: Policy, apiVersion: audit.k8s.io/v1, rules: {rules}}}")).unwrap();
        let settings = AuditSettings { policy: Some(policy), log: Some(log.clone()), ..Default::default() };
        let audit = Arc::new(Audit::open(&settings, &Default::default()).unwrap().unwrap());
        let (parts, ()) =
            http::Request::delete("/api/v1/namespaces/a/secrets/s").body(()).unwrap().into_parts();
        let target = Target::read(&parts.method, parts.uri.path(), &Query::default());
        Record::begin(&audit, &parts, "127.0.0.1:5", &target)
            .unwrap()
            .authenticated(&User::anonymous())
            .unwrap();
        let line: Value = serde_json::from_str(&fs::read_to_string(log).unwrap()).unwrap();
        assert_eq!((&line["verb"], &line["responseStatus"]["code"]), (&json!("delete"), &json!(ABANDONED)));
        assert_eq!((&line["objectRef"]["name"], &line["sourceIPs"]), (&json!("s"), &json!(["127.0.0.1"])));
    }
}
