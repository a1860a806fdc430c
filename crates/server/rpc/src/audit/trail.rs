//! Collects the data of a call for its line in the audit log.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    sync::Arc,
    time::{Instant, SystemTime},
};

use node::Caller;
use prost::{Message, encoding::decode_varint};
use proto::{
    etcdserverpb::{ResponseHeader, WatchResponse},
    json::{Style, quote},
    outline::Outline,
};
use telemetry::log::timestamp;

use super::AuditLog;
use crate::{
    errors::Code,
    method::{Kind, Method},
    port::Summary,
};

/// The request fields that are shown. Values, passwords and tokens must never be added.
const FIELDS: &[&str] = &[
    "key",
    "range_end",
    "revision",
    "limit",
    "serializable",
    "count_only",
    "keys_only",
    "prev_kv",
    "lease",
    "ignore_value",
    "ignore_lease",
    "compare",
    "result",
    "target",
    "success",
    "failure",
    "request_range",
    "request_put",
    "request_delete_range",
    "request_txn",
    "physical",
    "create_request",
    "start_revision",
    "watch_id",
    "ID",
    "TTL",
    "keys",
    "peerURLs",
    "isLearner",
    "linearizable",
    "action",
    "memberID",
    "alarm",
    "targetID",
    "version",
    "name",
    "user",
    "role",
    "options",
    "no_password",
    "perm",
    "permType",
    "leader",
    "rev",
];
/// Longest request shown in a line, in bytes.
const REQUEST_BYTES_MAX: usize = 2 << 10;
/// Maximum length of other texts that come from a client or a certificate, in bytes.
const TEXT_BYTES_MAX: usize = 512;
/// Maximum number of unanswered watch create requests that a stream keeps for the log.
const CREATES_MAX: usize = 1024;
/// Placeholder for create requests beyond that limit. Answers come in request order, so each request
/// needs an entry.
const CUT: &str = r#"{"cut":true}"#;
/// Wire key of `ResponseHeader`, the first field of every reply.
const KEY_HEADER: u8 = 0x0a;
/// Wire key of `WatchRequest.create_request`.
const KEY_CREATE: u8 = 0x0a;

/// The record of one call.
pub(crate) struct Record {
    log: Arc<AuditLog>,
    method: Method,
    remote: String,
    /// Whether the call came through the JSON gateway.
    gateway: bool,
    began: Instant,
    token: Option<String>,
    /// The user in a signed token.
    claimed: Option<String>,
    common_name: Option<String>,
    /// The first message, as shown in the log.
    request: RefCell<Option<String>>,
    messages: Cell<u64>,
    revision: Cell<i64>,
    /// On a watch stream, the create requests that have not been answered yet, oldest first.
    creates: RefCell<VecDeque<String>>,
}

impl Record {
    /// Begins the record of a call. Returns `None` for the health service, which does not touch data.
    pub(crate) fn new(
        log: &Arc<AuditLog>,
        method: Method,
        caller: &Caller,
        remote: &str,
        gateway: bool,
    ) -> Option<Record> {
        if matches!(method, Method::HealthCheck | Method::HealthWatch | Method::HealthList) {
            return None;
        }
        Some(Record {
            log: Arc::clone(log),
            method,
            remote: remote.to_owned(),
            gateway,
            began: Instant::now(),
            token: caller.token.clone(),
            claimed: caller.claims.as_ref().map(|claims| claims.subject.user.clone()),
            common_name: caller.common_name.clone(),
            request: RefCell::default(),
            messages: Cell::default(),
            revision: Cell::default(),
            creates: RefCell::default(),
        })
    }

    /// Records a message from the client; `name` is its type.
    pub(crate) fn asked(&self, name: &str, message: &[u8]) {
        self.messages.set(self.messages.get() + 1);
        if self.method == Method::Watch {
            if message.first() == Some(&KEY_CREATE) {
                let mut creates = self.creates.borrow_mut();
                let is_kept = creates.len() < CREATES_MAX;
                creates.push_back(if is_kept { self.outline(name, message) } else { CUT.into() });
            }
            return;
        }
        let mut request = self.request.borrow_mut();
        if request.is_none() {
            *request = Some(self.outline(name, message));
        }
    }

    fn outline(&self, name: &str, message: &[u8]) -> String {
        let show = |key: &[u8], out: &mut Vec<u8>| self.log.show_key(clip(key), out);
        let outline = Outline { fields: FIELDS, bytes: &show, len_max: REQUEST_BYTES_MAX };
        let mut out = Vec::new();
        outline.write(name, message, &mut out);
        String::from_utf8(out).unwrap_or_default()
    }

    /// Records a reply, or its beginning, which contains the header.
    pub(crate) fn answered(&self, reply: &[u8]) {
        if self.revision.get() == 0
            && let Some(revision) = revision_of(reply)
        {
            self.revision.set(revision);
        }
    }

    /// Records an answer on a watch stream. Watcher creations are answered in order.
    pub(crate) fn watch_answered(&self, summary: &Summary, answer: &[u8]) {
        let Ok(answer) = WatchResponse::decode(answer) else { return };
        if !answer.created {
            return;
        }
        let Some(request) = self.creates.borrow_mut().pop_front() else { return };
        let (named, _) = proto::split_cancel_reason(&answer.cancel_reason);
        let denied = [Code::PermissionDenied, Code::Unauthenticated]
            .into_iter()
            .find(|code| named == Some(code.name()));
        let code = if answer.canceled { denied.unwrap_or(Code::Canceled) } else { Code::Ok };
        let revision = answer.header.map_or(0, |header| header.revision);
        let more = format!(",\"watch_id\":{}", answer.watch_id);
        self.line(summary, &request, code.name(), Some(&answer.cancel_reason), revision, &more);
    }

    /// Writes the line, because the call has ended.
    pub(crate) fn ended(&self, summary: &Summary, code: Code, error: Option<&str>) {
        let request = self.request.borrow_mut().take().unwrap_or_else(|| "{}".into());
        let more = match self.method.kind() {
            Kind::Unary => String::new(),
            Kind::ServerStream | Kind::BidiStream => {
                format!(",\"messages\":{},\"end\":true", self.messages.get())
            }
        };
        self.line(summary, &request, code.name(), error, self.revision.get(), &more);
    }

    /// The user whose permissions apply, as far as this member knows; `None` while authentication is
    /// disabled.
    fn user(&self, summary: &Summary) -> Option<String> {
        if !summary.auth_enabled() {
            return None;
        }
        match (&self.claimed, &self.token) {
            (Some(user), _) => Some(user.clone()),
            (None, Some(token)) => summary.user_of_token(token),
            (None, None) => self.common_name.clone(),
        }
    }

    fn line(
        &self,
        summary: &Summary,
        request: &str,
        code: &str,
        error: Option<&str>,
        revision: i64,
        more: &str,
    ) {
        let mut out = format!("{{\"ts\":\"{}\",\"user\":", timestamp(SystemTime::now())).into_bytes();
        let text = |text: &str, out: &mut Vec<u8>| {
            quote(&String::from_utf8_lossy(clip(text.as_bytes())), Style::Within, out);
        };
        text(&self.user(summary).unwrap_or_default(), &mut out);
        if let Some(name) = &self.common_name {
            out.extend_from_slice(b",\"common_name\":");
            text(name, &mut out);
        }
        out.extend_from_slice(b",\"remote\":");
        text(&self.remote, &mut out);
        if self.gateway {
            out.extend_from_slice(b",\"gateway\":true");
        }
        let (service, method) = (self.method.service(), self.method.name());
        let head = format!(",\"method\":\"{service}/{method}\",\"request\":{request},\"code\":\"{code}\"");
        out.extend_from_slice(head.as_bytes());
        if let Some(error) = error.filter(|error| !error.is_empty()) {
            out.extend_from_slice(b",\"error\":");
            text(error, &mut out);
        }
        if revision != 0 {
            out.extend_from_slice(format!(",\"revision\":{revision}").as_bytes());
        }
        let millis = self.began.elapsed().as_secs_f64() * 1000.0;
        out.extend_from_slice(format!("{more},\"ms\":{millis:.3}}}\n").as_bytes());
        self.log.write(String::from_utf8(out).unwrap_or_default());
    }
}

fn clip(text: &[u8]) -> &[u8] {
    &text[..text.len().min(TEXT_BYTES_MAX)]
}

/// The revision in the header of a reply.
fn revision_of(reply: &[u8]) -> Option<i64> {
    let mut rest = reply.strip_prefix(&[KEY_HEADER])?;
    let len = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
    ResponseHeader::decode(rest.get(..len)?).ok().map(|header| header.revision)
}
