//! The audit log: one line for each request that `--audit-policy-file` selects, in `--audit-log-path`.

mod file;
mod policy;

use std::{
    net::IpAddr,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, OnceLock, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

use http::{header, request::Parts};
use serde_json::{Map, Value, json};
use serve::Peer;

use crate::{
    auth::User,
    clock::Moment,
    engine::{new_uid, user_info},
    query::Query,
    request::Target,
    status::{Result, Status},
};
use file::LogFile;
use policy::{Level, Policy, Treatment};

/// The status code that is logged for a request without a response. As after a timeout, its write may have
/// been stored.
const ABANDONED: u16 = 504;
/// Longest name from a request body that is logged, in characters. The name has not been validated yet.
const NAME_MAX: usize = 1024;

/// The settings of the audit log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditSettings {
    /// `--audit-policy-file`.
    pub policy: Option<PathBuf>,
    /// `--audit-log-path`; `-` is the standard output.
    pub log: Option<PathBuf>,
    /// `--audit-log-maxsize`, in megabytes.
    pub megabytes_max: u64,
    /// `--audit-log-maxbackup`: the number of old files that are kept; 0 for all.
    pub backups_max: usize,
    /// `--audit-log-mode=blocking-strict`: a request is logged before it is served, and fails if it cannot be.
    pub strict: bool,
}

/// The audit log.
#[derive(Debug)]
pub(crate) struct Audit {
    policy: Policy,
    log: LogFile,
    strict: bool,
}

impl Audit {
    /// `None` when the audit log is disabled.
    ///
    /// # Errors
    /// Names the file that cannot be used, and the reason.
    pub(crate) fn open(settings: &AuditSettings) -> std::result::Result<Option<Audit>, String> {
        let (Some(policy), Some(log)) = (&settings.policy, &settings.log) else { return Ok(None) };
        let wrong = |path: &Path, why: String| format!("{}: {why}", path.display());
        let policy = Policy::read(policy).map_err(|why| wrong(policy, why))?;
        let opened = LogFile::open(log, settings.megabytes_max, settings.backups_max);
        let log = opened.map_err(|error| wrong(log, error.to_string()))?;
        Ok(Some(Audit { policy, log, strict: settings.strict }))
    }

    /// Starts the record of a request. Its line is written when the record is dropped.
    ///
    /// # Errors
    /// When the system has no random numbers.
    pub(crate) fn begin(&self, parts: &Parts, peer: &Peer, query: &Query) -> Result<Record<'_>> {
        Ok(Record { audit: self, trail: Arc::new(Trail::new(parts, peer, query)?), code: ABANDONED })
    }
}

/// The record of a running request. A client can disconnect at any time, perhaps after its write. The line is
/// written when the record is dropped, so that such requests are logged, too.
#[derive(Debug)]
pub(crate) struct Record<'a> {
    audit: &'a Audit,
    pub(crate) trail: Arc<Trail>,
    /// The status code of the response.
    pub(crate) code: u16,
}

impl Drop for Record<'_> {
    fn drop(&mut self) {
        if let Some(event) = self.trail.event(&self.audit.policy, Some(self.code)) {
            self.audit.log.write(&format!("{event}\n"));
        }
    }
}

/// The data of a running request that the log can contain.
#[derive(Debug)]
pub(crate) struct Trail {
    pub(crate) id: String,
    uri: String,
    target: Target,
    agent: String,
    sources: Vec<IpAddr>,
    begun: Moment,
    who: OnceLock<Who>,
    treatment: OnceLock<Treatment>,
    authorized: AtomicBool,
    /// The name in the body of a creation.
    created: OnceLock<String>,
    objects: Mutex<[Option<Value>; 2]>,
}

#[derive(Debug)]
struct Who {
    user: User,
    /// The impersonated user.
    as_user: Option<User>,
}

impl Trail {
    fn new(parts: &Parts, peer: &Peer, query: &Query) -> Result<Trail> {
        let agent = parts.headers.get(header::USER_AGENT).and_then(|agent| agent.to_str().ok());
        Ok(Trail {
            id: new_uid()?,
            uri: parts.uri.to_string(),
            target: Target::read(&parts.method, parts.uri.path(), query).narrowed(query),
            agent: agent.unwrap_or_default().to_owned(),
            sources: sources(parts, peer),
            begun: Moment::now(),
            who: OnceLock::new(),
            treatment: OnceLock::new(),
            authorized: AtomicBool::new(false),
            created: OnceLock::new(),
            objects: Mutex::default(),
        })
    }

    /// Records the authenticated user, and the user that is impersonated.
    ///
    /// # Errors
    /// `InternalError` in strict mode, if the request cannot be logged.
    pub(crate) fn identify(&self, audit: &Audit, user: &User, acting: &User) -> Result<()> {
        // The authenticated user decides. Otherwise users could hide by impersonating one who is not logged.
        let treatment = *self.treatment.get_or_init(|| audit.policy.treatment(user, &self.target));
        let as_user = (user != acting).then(|| acting.clone());
        let _ = self.who.set(Who { user: user.clone(), as_user });
        let is_due = audit.strict && !treatment.omits_receipt;
        match is_due.then(|| self.event(&audit.policy, None)).flatten() {
            Some(event) if !audit.log.write(&format!("{event}\n")) => {
                Err(Status::internal("failed to store audit event"))
            }
            _ => Ok(()),
        }
    }

    /// Records that the user has the right to make the request.
    pub(crate) fn allow(&self) {
        self.authorized.store(true, Ordering::Relaxed);
    }

    /// Records the name of a new object, which is not in the path.
    pub(crate) fn name(&self, name: &str) {
        let _ = self.created.set(name.chars().take(NAME_MAX).collect());
    }

    /// Records the request body, if the policy selects it.
    pub(crate) fn sent(&self, object: impl FnOnce() -> Value) {
        self.keep(0, Level::Request, object);
    }

    /// Records the response body, if the policy selects it.
    pub(crate) fn answered(&self, object: &Value) {
        self.keep(1, Level::RequestResponse, || object.clone());
    }

    /// Whether the policy selects the response body.
    pub(crate) fn wants_answer(&self) -> bool {
        self.treatment.get().is_some_and(|treatment| treatment.level >= Level::RequestResponse)
    }

    fn keep(&self, place: usize, least: Level, object: impl FnOnce() -> Value) {
        if self.treatment.get().is_some_and(|treatment| treatment.level >= least) {
            self.objects.lock().unwrap_or_else(PoisonError::into_inner)[place] = Some(object());
        }
    }

    /// The event for a request that has ended with `code`. Without a code, the event for its receipt.
    fn event(&self, policy: &Policy, code: Option<u16>) -> Option<Value> {
        // A request that was not authenticated has no user. The policy is applied to an empty one.
        let treatment = self.treatment.get().copied();
        let Treatment { level, omits_managed_fields, .. } =
            treatment.unwrap_or_else(|| policy.treatment(&User::default(), &self.target));
        if level == Level::None {
            return None;
        }
        let mut event = json!({
            "kind": "Event", "apiVersion": "audit.k8s.io/v1", "level": level.name(), "auditID": self.id, "verb": self.target.verb,
            "stage": "RequestReceived", "requestURI": self.uri, "sourceIPs": self.sources, "userAgent": self.agent,
            "requestReceivedTimestamp": self.begun.micro_text(), "stageTimestamp": Moment::now().micro_text(),
        });
        if self.target.is_resource {
            event["objectRef"] = reference(&self.target);
            if let Some(name) =
                self.created.get().filter(|name| self.target.name.is_empty() && !name.is_empty())
            {
                event["objectRef"]["name"] = name.as_str().into();
            }
        }
        if let Some(who) = self.who.get() {
            event["user"] = user_info(&who.user);
            if let Some(user) = &who.as_user {
                event["impersonatedUser"] = user_info(user);
            }
        }
        let Some(code) = code else { return Some(event) };
        event["stage"] = "ResponseComplete".into();
        event["responseStatus"] = json!({"metadata": {}, "code": code});
        if self.authorized.load(Ordering::Relaxed) || code == 403 {
            let decision = if self.authorized.load(Ordering::Relaxed) { "allow" } else { "forbid" };
            event["annotations"] = json!({"authorization.k8s.io/decision": decision});
        }
        for (name, object) in ["requestObject", "responseObject"]
            .into_iter()
            .zip(self.objects.lock().unwrap_or_else(PoisonError::into_inner).clone())
        {
            if let Some(mut object) = object {
                if omits_managed_fields {
                    crate::object::remove(&mut object, "metadata.managedFields");
                }
                event[name] = object;
            }
        }
        Some(event)
    }
}

/// The addresses that proxies have reported, followed by that of the connection. Only the last one is certain.
fn sources(parts: &Parts, peer: &Peer) -> Vec<IpAddr> {
    let reported = ["x-forwarded-for", "x-real-ip"]
        .into_iter()
        .filter_map(|name| parts.headers.get(name)?.to_str().ok());
    let own = peer.remote.rsplit_once(':').map_or("", |(host, _)| host).trim_matches(['[', ']']);
    let all = reported.flat_map(|list| list.split(',')).chain([own]);
    let mut sources: Vec<IpAddr> = all.filter_map(|address| address.trim().parse().ok()).collect();
    sources.dedup();
    sources
}

fn reference(target: &Target) -> Value {
    let parts = [
        ("resource", &target.resource),
        ("namespace", &target.namespace),
        ("name", &target.name),
        ("apiGroup", &target.group),
        ("apiVersion", &target.version),
        ("subresource", &target.subresource),
    ];
    let given = parts.into_iter().filter(|(_, text)| !text.is_empty());
    Value::Object(given.map(|(name, text)| (name.to_owned(), text.as_str().into())).collect::<Map<_, _>>())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn an_abandoned_request_is_recorded() {
        let dir = tempfile::tempdir().unwrap();
        let (policy, log) = (dir.path().join("policy"), dir.path().join("log"));
        let rules = "[{level: Metadata, resources: [{group: ''}]}]";
        fs::write(&policy, format!("{{kind: Policy, apiVersion: audit.k8s.io/v1, rules: {rules}}}")).unwrap();
        let settings = AuditSettings { policy: Some(policy), log: Some(log.clone()), ..Default::default() };
        let audit = Audit::open(&settings).unwrap().unwrap();
        let peer = Peer {
            common_name: None,
            certificate: None,
            credential: None,
            secure: true,
            traffic: serve::Traffic::All,
            remote: "127.0.0.1:5".into(),
            local: String::new(),
        };
        let request = http::Request::delete("/api/v1/namespaces/a/secrets/s").body(()).unwrap();
        let (parts, ()) = request.into_parts();
        drop(audit.begin(&parts, &peer, &Query::default()).unwrap());
        let line: Value = serde_json::from_str(&fs::read_to_string(log).unwrap()).unwrap();
        assert_eq!((&line["verb"], &line["responseStatus"]["code"]), (&json!("delete"), &json!(ABANDONED)));
        assert_eq!((&line["objectRef"]["name"], &line["sourceIPs"]), (&json!("s"), &json!(["127.0.0.1"])));
    }
}
