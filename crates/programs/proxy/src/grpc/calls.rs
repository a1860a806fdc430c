//! Dispatches each request to its method, counts the calls, and logs their messages if logging is enabled.

use std::{
    fmt::Write,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use bytes::Bytes;
use proto::json::{Style, Type, Writer, method};
use serve::{Call, Code, End, Status};
use telemetry::log;
use tokio::time::Instant;

use super::{
    Proxy, keepalive,
    methods::{Kind, METHODS, find},
    store::revision,
    upstream::Caller,
    watching,
    writes::is_certain,
};

const LIST: &str = "/etcdserverpb.Cluster/MemberList";
const REVOKE: &str = "/etcdserverpb.Lease/LeaseRevoke";
const TIME_TO_LIVE: &str = "/etcdserverpb.Lease/LeaseTimeToLive";
const RANGE_STREAM: &str = "/etcdserverpb.KV/RangeStream";
const AUTH: &str = "/etcdserverpb.Auth/";
/// All services except locks and elections.
const ETCD: &str = "/etcdserverpb.";
/// Methods whose messages contain passwords or tokens.
const SECRET: [&str; 3] = [
    "/etcdserverpb.Auth/Authenticate",
    "/etcdserverpb.Auth/UserAdd",
    "/etcdserverpb.Auth/UserChangePassword",
];

/// How often each method was called, by result.
pub(crate) struct Calls(Vec<Counts>);

#[derive(Default)]
struct Counts {
    started: AtomicU64,
    handled: [AtomicU64; 17],
}

impl Default for Calls {
    fn default() -> Calls {
        Calls(METHODS.iter().map(|_| Counts::default()).collect())
    }
}

/// Counts the end of a call, even if the client disconnects.
struct Running<'a> {
    counts: &'a Counts,
    code: Code,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.counts.handled[self.code as usize].fetch_add(1, Relaxed);
    }
}

/// A call that changes permissions, or changes keys without the proxy knowing which. Dropping it clears the cache,
/// even if the client disconnects.
struct Changing<'a> {
    proxy: &'a Proxy,
    permissions: bool,
    answered: bool,
}

impl<'a> Changing<'a> {
    /// `None` if the call changes neither keys nor permissions.
    fn new(proxy: &'a Proxy, path: &str, repeatable: bool) -> Option<Changing<'a>> {
        let permissions = path.starts_with(AUTH);
        let changes = !repeatable && (permissions || path == REVOKE || !path.starts_with(ETCD));
        changes.then(|| Changing { proxy, permissions, answered: false })
    }
}

impl Drop for Changing<'_> {
    fn drop(&mut self) {
        if self.permissions
            && let Some(leasing) = &self.proxy.leasing
        {
            leasing.forget();
        }
        let mut cache = self.proxy.cache();
        if self.permissions {
            cache.clear();
        } else {
            cache.invalidate_all();
        }
        if !self.answered {
            cache.doubt_all(Instant::now());
        }
    }
}

impl Calls {
    fn begin(&self, method: usize) -> Running<'_> {
        let counts = &self.0[method];
        counts.started.fetch_add(1, Relaxed);
        Running { counts, code: Code::Canceled }
    }

    /// The counters for the metrics page, with the names of Go's library.
    pub(crate) fn page(&self) -> String {
        let mut started = String::from(
            "# HELP grpc_server_started_total Calls that have started.\n# TYPE grpc_server_started_total counter\n",
        );
        let mut handled = String::from(
            "# HELP grpc_server_handled_total Calls that have finished, by status code.\n# TYPE grpc_server_handled_total counter\n",
        );
        for ((path, kind), counts) in METHODS.iter().zip(&self.0) {
            let (service, method) = split(path);
            let labels =
                format!("grpc_method=\"{method}\",grpc_service=\"{service}\",grpc_type=\"{}\"", kind.name());
            // Writing to a string cannot fail.
            let _ =
                writeln!(started, "grpc_server_started_total{{{labels}}} {}", counts.started.load(Relaxed));
            for (code, count) in Code::ALL.iter().zip(&counts.handled) {
                let count = count.load(Relaxed);
                if count > 0 {
                    let name = code.name();
                    let _ = writeln!(
                        handled,
                        "grpc_server_handled_total{{grpc_code=\"{name}\",{labels}}} {count}"
                    );
                }
            }
        }
        handled + &started
    }
}

/// Splits a path into service and method.
fn split(path: &str) -> (&str, &str) {
    path.trim_start_matches('/').split_once('/').unwrap_or((path, ""))
}

/// Serves a call of any method.
pub(crate) async fn serve(proxy: Arc<Proxy>, call: Call) -> Result<(), End> {
    let Some((number, path, kind)) = find(call.parts.uri.path()) else {
        let (service, method) = split(call.parts.uri.path());
        return Err(Status::unknown_method(method, service).into());
    };
    let mut running = proxy.calls.begin(number);
    let caller = Caller::new(call.thread.index, &call.parts.headers);
    let result = match kind {
        Kind::Both if path.ends_with("/Watch") => watching::serve(&proxy, &caller, call).await,
        Kind::Both => keepalive::serve(&proxy, &caller, call).await,
        Kind::Replies => replies(&proxy, &caller, path, call).await,
        Kind::Read | Kind::Write => unary(&proxy, &caller, path, kind == Kind::Read, call).await,
    };
    running.code = match &result {
        Ok(()) => Code::Ok,
        Err(End::Failed(status)) => status.code,
        Err(End::Gone) => Code::Canceled,
    };
    result
}

async fn unary(
    proxy: &Proxy,
    caller: &Caller,
    path: &'static str,
    repeatable: bool,
    mut call: Call,
) -> Result<(), End> {
    let message = call.requests.only().await?;
    let remote = proxy.logs_messages.then(|| call.peer.remote.clone());
    if let Some(remote) = &remote {
        log(path, remote, "request", &message);
    }
    let upstream = &proxy.store.upstream;
    if !path.starts_with(ETCD) {
        Box::pin(proxy.store.admit_claim(caller, path, &message)).await?;
    }
    let changing = Changing::new(proxy, path, repeatable);
    let reply = if path.starts_with("/etcdserverpb.KV/") {
        // Boxed, so that the large state of a transaction does not increase the size of every call.
        Box::pin(proxy.kv(caller, path, message)).await
    } else if path == LIST
        && let Some(list) = proxy.members.list()
    {
        Ok(list)
    } else {
        upstream.unary(caller, path, repeatable, message).await
    };
    // The cache is cleared before the client gets the reply.
    if let Some(mut changing) = changing {
        changing.answered = is_certain(&reply);
        proxy.cache().wrote(reply.as_ref().map_or(0, revision));
    }
    let reply = match reply {
        Ok(reply) if path == TIME_TO_LIVE => proxy.attached(reply),
        reply => reply,
    };
    let reply = reply?;
    proxy.store.admit_leader(path, &reply)?;
    if let Some(remote) = &remote {
        log(path, remote, "response", &reply);
    }
    if repeatable { call.replies.send(reply).await } else { call.replies.send_executed(reply).await }
}

async fn replies(proxy: &Proxy, caller: &Caller, path: &'static str, mut call: Call) -> Result<(), End> {
    let message = call.requests.only().await?;
    if path == RANGE_STREAM {
        return proxy.range_stream(caller, &mut call, message).await;
    }
    let mut replies = proxy.store.upstream.replies(caller, path, message).await?;
    while let Some(reply) = replies.next().await? {
        proxy.store.admit_leader(path, &reply)?;
        call.replies.send(reply).await?;
    }
    Ok(())
}

/// Writes a message to the log (`--experimental-enable-grpc-logging`).
fn log(path: &'static str, remote: &str, side: &str, message: &Bytes) {
    let (service, name) = split(path);
    let content = match method(path) {
        _ if SECRET.contains(&path) => "left out: it holds a password or a token".to_owned(),
        Some((request, reply)) => json(if side == "request" { request } else { reply }, message),
        None => String::new(),
    };
    match side {
        "request" => log!(Info, "received payload logged as grpc.request.content field",
            "grpc.request.content" => content, "grpc.service" => service, "grpc.method" => name, "peer.address" => remote),
        _ => log!(Info, "returned response payload logged as grpc.response.content field",
            "grpc.response.content" => content, "grpc.service" => service, "grpc.method" => name, "peer.address" => remote),
    }
}

fn json(kind: Type, message: &Bytes) -> String {
    let mut out = Vec::new();
    let mut writer = Writer::new(kind, Style::Message);
    let written = writer.push(message, &mut out).and_then(|()| writer.finish(&mut out));
    match written {
        Ok(()) => String::from_utf8_lossy(&out).into_owned(),
        Err(error) => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[test]
    fn calls_are_counted_with_gos_names() {
        let calls = Calls::default();
        let (put, ..) = find("/etcdserverpb.KV/Put").expect("a method");
        calls.begin(put).code = Code::Ok;
        drop(calls.begin(put));
        let page = calls.page();
        for line in [
            r#"grpc_server_started_total{grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 2"#,
            r#"grpc_server_handled_total{grpc_code="OK",grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 1"#,
            r#"grpc_server_handled_total{grpc_code="Canceled",grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 1"#,
        ] {
            assert!(page.lines().any(|other| other == line), "{page}");
        }
    }

    #[test]
    fn every_method_has_messages() {
        for (path, _) in METHODS {
            assert!(method(path).is_some(), "{path}");
        }
        let put = proto::etcdserverpb::PutRequest { key: "a".into(), ..Default::default() };
        let (request, _) = method("/etcdserverpb.KV/Put").expect("a method");
        assert_eq!(json(request, &put.encode_to_vec().into()), r#"{"key":"YQ=="}"#);
    }
}
