//! Collects the data of a call for its line in the audit log.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    sync::{Arc, OnceLock},
    time::{Instant, SystemTime},
};

use bytes::Bytes;
use node::Caller;
use prost::{Message, Name, encoding::decode_varint};
use proto::{
    EncodedPut,
    etcdserverpb::{
        PutRequest, ResponseHeader, TxnRequest, WatchCreateRequest, WatchRequest, WatchResponse,
        watch_request::RequestUnion,
    },
    json::{Style, quote},
};
use telemetry::log::timestamp;

use super::{AuditLog, request::clip};
use crate::{
    errors::Code,
    method::{Kind, Method},
    origin::Origin,
    port::Summary,
};

/// Maximum number of leases that the line of a keepalive stream lists.
const LEASES_MAX: usize = 128;
/// Wire key of `ResponseHeader`, the first field of every reply.
const KEY_HEADER: u8 = 0x0a;

/// The record of one call. Its line is written when it is dropped.
pub(crate) struct Record {
    log: Arc<AuditLog>,
    method: Method,
    remote: String,
    /// Whether the call came through the JSON gateway.
    gateway: bool,
    began: Instant,
    /// The user for whom the core has judged the call ([`Caller::judged_as`]); `None` without credentials.
    judged_as: Option<Arc<OnceLock<String>>>,
    /// The user that the credentials named when the call began, for calls that the core does not judge.
    expected_user: Option<String>,
    common_name: Option<String>,
    /// The first message, as shown in the log.
    request: RefCell<Option<String>>,
    messages: Cell<u64>,
    revision: Cell<i64>,
    /// On a watch stream, the create requests that have not been answered yet, oldest first.
    creates: RefCell<VecDeque<WatchCreateRequest>>,
    /// On a keepalive stream, the leases that were named; one more than [`LEASES_MAX`] at most.
    leases: RefCell<Vec<i64>>,
    code: Code,
    error: Option<String>,
}

impl Record {
    /// Begins the record of a call. Returns `None` for the health service, which does not touch data.
    pub(crate) fn new(
        log: &Arc<AuditLog>,
        summary: &Summary,
        method: Method,
        caller: Option<&mut Caller>,
        origin: &Origin<'_>,
    ) -> Option<Record> {
        if matches!(method, Method::HealthCheck | Method::HealthWatch | Method::HealthList) {
            return None;
        }
        Some(Record {
            log: Arc::clone(log),
            method,
            remote: origin.remote.to_string(),
            gateway: origin.gateway,
            began: Instant::now(),
            expected_user: caller.as_deref().and_then(|caller| expected_user(caller, summary)),
            judged_as: caller.map(|caller| Arc::clone(caller.judged_as.get_or_insert_default())),
            common_name: origin.common_name.map(str::to_owned),
            request: RefCell::default(),
            messages: Cell::default(),
            revision: Cell::default(),
            creates: RefCell::default(),
            leases: RefCell::default(),
            code: Code::Canceled,
            error: None,
        })
    }

    /// Counts a message from the client.
    pub(crate) fn count_message(&self) {
        self.messages.set(self.messages.get() + 1);
    }

    /// Records a request that contains no transaction. Watchers have their own lines ([`Record::watch_create`]).
    pub(crate) fn message<Q: Message + Name>(&self, request: &Q) {
        if self.method != Method::Watch {
            self.keep_first(|out| self.log.show_message(request, out));
        }
    }

    pub(crate) fn put(&self, put: &EncodedPut) {
        let message = put.clone().into_message();
        self.keep_first(|out| self.log.show_encoded(&PutRequest::full_name(), &message, out));
    }

    pub(crate) fn txn(&self, txn: &TxnRequest) {
        self.keep_first(|out| self.log.show_txn(txn, out));
    }

    fn keep_first(&self, show: impl FnOnce(&mut Vec<u8>)) {
        self.request.borrow_mut().get_or_insert_with(|| shown(show));
    }

    /// Records that a keepalive stream renews a lease.
    pub(crate) fn renewal(&self, lease: i64) {
        let mut leases = self.leases.borrow_mut();
        if leases.len() <= LEASES_MAX && !leases.contains(&lease) {
            leases.push(lease);
        }
    }

    /// Records a request for a watcher. The stream must get exactly one answer for it, in order.
    pub(crate) fn watch_create(&self, create: &WatchCreateRequest) {
        self.creates.borrow_mut().push_back(WatchCreateRequest {
            key: Bytes::copy_from_slice(clip(&create.key)),
            range_end: Bytes::copy_from_slice(clip(&create.range_end)),
            ..create.clone()
        });
    }

    /// Records a reply, or its beginning, which contains the header.
    pub(crate) fn answered(&self, reply: &[u8]) {
        if self.revision.get() == 0
            && let Some(revision) = revision_of(reply)
        {
            self.revision.set(revision);
        }
    }

    /// Writes the line of the oldest request for a watcher, which `answer` has created or refused.
    pub(crate) fn watch_answered(&self, answer: &WatchResponse) {
        let Some(create) = self.creates.borrow_mut().pop_front() else { return };
        let (named, _) = proto::split_cancel_reason(&answer.cancel_reason);
        let refused = [Code::PermissionDenied, Code::Unauthenticated, Code::ResourceExhausted]
            .into_iter()
            .find(|code| named == Some(code.name()));
        let code = if answer.canceled { refused.unwrap_or(Code::Canceled) } else { Code::Ok };
        let revision = answer.header.as_ref().map_or(0, |header| header.revision);
        let more = format!(",\"watch_id\":{}", answer.watch_id);
        self.line(&self.show_create(create), code, Some(&answer.cancel_reason), revision, &more);
    }

    fn show_create(&self, create: WatchCreateRequest) -> String {
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        shown(|out| self.log.show_message(&request, out))
    }

    /// Records the result of the call.
    pub(crate) fn ended(&mut self, code: Code, error: Option<&str>) {
        self.code = code;
        self.error = error.map(str::to_owned);
    }

    /// Whether the call has credentials whose user is not known yet.
    pub(crate) fn lacks_user(&self) -> bool {
        self.judged_as.is_some() && self.user().is_none()
    }

    fn user(&self) -> Option<&str> {
        let judged = self.judged_as.as_ref().and_then(|judged| judged.get());
        judged.or(self.expected_user.as_ref()).map(String::as_str)
    }

    /// The fields that only the last line of a stream has.
    fn stream_fields(&self) -> String {
        if self.method.kind() == Kind::Unary {
            return String::new();
        }
        let mut fields = String::new();
        let leases = self.leases.borrow();
        if leases.len() > 1 {
            let listed: Vec<String> = leases.iter().take(LEASES_MAX).map(i64::to_string).collect();
            let cut = if leases.len() > LEASES_MAX { ",\"cut\":true" } else { "" };
            fields = format!(",\"leases\":[{}]{cut}", listed.join(","));
        }
        format!("{fields},\"messages\":{},\"end\":true", self.messages.get())
    }

    fn line(&self, request: &str, code: Code, error: Option<&str>, revision: i64, more: &str) {
        let mut out = format!("{{\"ts\":\"{}\",\"user\":", timestamp(SystemTime::now())).into_bytes();
        let text = |text: &str, out: &mut Vec<u8>| {
            quote(&String::from_utf8_lossy(clip(text.as_bytes())), Style::Within, out);
        };
        text(self.user().unwrap_or_default(), &mut out);
        if let Some(name) = &self.common_name {
            out.extend_from_slice(b",\"common_name\":");
            text(name, &mut out);
        }
        out.extend_from_slice(b",\"remote\":");
        text(&self.remote, &mut out);
        if self.gateway {
            out.extend_from_slice(b",\"gateway\":true");
        }
        let service = self.method.service();
        let method = self.method.name();
        let code = code.name();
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
        self.log.write(usertext::escape::controls(String::from_utf8(out).unwrap_or_default()));
    }
}

impl Drop for Record {
    fn drop(&mut self) {
        for create in self.creates.take() {
            self.line(&self.show_create(create), Code::Canceled, None, 0, "");
        }
        let request = self.request.take().unwrap_or_else(|| "{}".into());
        self.line(&request, self.code, self.error.as_deref(), self.revision.get(), &self.stream_fields());
    }
}

/// The user that the core would find now; `None` while authentication is disabled.
fn expected_user(caller: &Caller, summary: &Summary) -> Option<String> {
    if !summary.auth_enabled() {
        return None;
    }
    match (&caller.claims, &caller.token) {
        (Some(claims), _) => Some(claims.subject.user.clone()),
        (None, Some(token)) => summary.user_of_token(token),
        (None, None) if caller.is_member => Some(node::ROOT.to_owned()),
        (None, None) => caller.common_name.clone(),
    }
}

fn shown(show: impl FnOnce(&mut Vec<u8>)) -> String {
    let mut out = Vec::new();
    show(&mut out);
    String::from_utf8(out).unwrap_or_default()
}

/// The revision in the header of a reply.
fn revision_of(reply: &[u8]) -> Option<i64> {
    let mut rest = reply.strip_prefix(&[KEY_HEADER])?;
    let len = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
    ResponseHeader::decode(rest.get(..len)?).ok().map(|header| header.revision)
}
