//! The load of a member by method, key prefix and client. Samples are counted in fixed intervals (steps), and
//! the last complete step is shown.

use std::{
    mem,
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use node::SlowWatcher;
use os::IgnorePoison;
use proto::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, request_op::Request,
};
use serde_json::{Value, json};
use telemetry::metrics;
use webpage::series::slowest_of_100;

use crate::sketch::{NAME_BYTES_MAX, Sketch};

/// Maximum number of prefixes and of clients in an answer.
const SHOWN_MAX: usize = 20;
/// Number of path segments of a key that form its prefix.
const PARTS: usize = 2;

/// The counts of a method since the process started.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MethodTotals {
    /// The gRPC method name.
    pub name: &'static str,
    /// Total duration of all calls.
    pub seconds: f64,
    /// The latency histogram: the cumulative count for each upper bound in seconds, and the total count.
    pub calls: (Vec<(f64, u64)>, u64),
}

/// A sampled call.
#[derive(Clone, Copy, Debug)]
pub struct Sample<'a> {
    /// The name of its method.
    pub method: &'a str,
    /// The encoded request.
    pub request: &'a Bytes,
    /// `host:port`.
    pub remote: &'a str,
    /// The user, if known.
    pub user: Option<&'a str>,
    /// The number of calls that this sample represents.
    pub weight: u64,
}

/// The counts of one step.
#[derive(Clone, Debug, Default)]
struct Window {
    prefixes: Sketch,
    clients: Sketch,
}

#[derive(Debug, Default)]
struct State {
    now: Window,
    last: Window,
    methods: Vec<MethodTotals>,
    methods_before: Vec<MethodTotals>,
}

/// The load of a member; see the module.
#[derive(Debug, Default)]
pub(crate) struct Busy(Mutex<State>);

impl Busy {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().ignore_poison()
    }

    /// Counts a call.
    pub(crate) fn add(&self, sample: &Sample<'_>) {
        let client = client_name(sample.user, sample.remote);
        let (key, writes) = key_of(sample.method, sample.request);
        let mut state = self.state();
        state.now.clients.add(client.as_bytes(), sample.weight, writes);
        if let Some(key) = key {
            state.now.prefixes.add(prefix_of(&key), sample.weight, writes);
        }
    }

    /// Ends the current step. `methods` are the totals at this moment.
    pub(crate) fn sample(&self, methods: Vec<MethodTotals>) {
        let mut state = self.state();
        state.last = mem::take(&mut state.now);
        state.methods_before = mem::replace(&mut state.methods, methods);
    }

    /// The rates of the last step, and the watchers that are behind now. Without `with_keys`, keys and
    /// clients are omitted.
    pub(crate) fn json(&self, step: Duration, slow: &[SlowWatcher], with_keys: bool) -> Value {
        let state = self.state();
        let rate = |count: u64| (count as f64 / step.as_secs_f64() * 10.0).round() / 10.0;
        let methods = state.methods.iter().filter_map(|now| {
            let before = state.methods_before.iter().find(|before| before.name == now.name)?;
            let count = now.calls.1.saturating_sub(before.calls.1);
            (count > 0).then(|| {
                json!({
                    "method": now.name,
                    "per_second": rate(count),
                    "mean_seconds": (now.seconds - before.seconds) / count as f64,
                    "slowest_of_100_seconds": slowest_of_100(&before.calls, &now.calls),
                })
            })
        });
        let mut methods: Vec<Value> = methods.collect();
        let per_second = |method: &Value| method["per_second"].as_f64().unwrap_or_default();
        methods.sort_by(|a, b| per_second(b).total_cmp(&per_second(a)));
        let top = |sketch: &Sketch, name: &str, text: fn(&[u8]) -> String| -> Value {
            let all = sketch.top(SHOWN_MAX).into_iter().map(|(bytes, tally)| {
                json!({
                    name: text(bytes),
                    "per_second": rate(tally.count),
                    "writes_per_second": rate(tally.writes),
                })
            });
            if with_keys { all.collect() } else { Value::Null }
        };
        let m = metrics();
        json!({
            "seconds": step.as_secs(),
            "methods": methods,
            "watchers": {
                "all": m.debugging_mvcc_watcher_total.value(),
                "slow": m.debugging_mvcc_slow_watcher_total.value(),
                "events_waiting": m.debugging_mvcc_pending_events_total.value(),
                "slowest": with_keys.then(|| slow.iter().map(slow_json).collect::<Value>()),
            },
            "prefixes": top(&state.last.prefixes, "prefix", |bytes| STANDARD.encode(bytes)),
            "clients": top(&state.last.clients, "client", |bytes| String::from_utf8_lossy(bytes).into_owned()),
        })
    }
}

/// The display name of a client, for example `ann at 10.0.0.7`, from its user and `host:port`.
fn client_name(user: Option<&str>, remote: &str) -> String {
    let host = remote.rsplit_once(':').map_or(remote, |(host, _)| host);
    match (user, host) {
        (Some(user), "") => user.to_owned(),
        (Some(user), host) => format!("{user} at {host}"),
        (None, "") => "this member".to_owned(),
        (None, host) => host.to_owned(),
    }
}

fn slow_json(slow: &SlowWatcher) -> Value {
    // A watched key may be as long as a whole request, so it is truncated.
    let start = |bytes: &[u8]| STANDARD.encode(&bytes[..bytes.len().min(NAME_BYTES_MAX)]);
    json!({
        "key": start(&slow.range.key[..]),
        "range_end": start(&slow.range.end[..]),
        "client": client_name(slow.user.as_deref(), &slow.remote),
        "behind": slow.behind,
    })
}

/// The first key that a request names, and whether it writes.
fn key_of(method: &str, request: &Bytes) -> (Option<Bytes>, bool) {
    // A request that cannot be decoded is refused elsewhere. Here it has no key.
    match method {
        "Range" => {
            let key = proto::decode::<RangeRequest>(request.clone()).ok().map(|request| request.key);
            // A range over all keys begins with this one, as does the backup's look at the revision.
            (key.filter(|key| key[..] != [0]), false)
        }
        "Put" => (proto::decode::<PutRequest>(request.clone()).ok().map(|request| request.key), true),
        "DeleteRange" => {
            (proto::decode::<DeleteRangeRequest>(request.clone()).ok().map(|request| request.key), true)
        }
        "Txn" => {
            let txn = proto::decode::<TxnRequest>(request.clone()).unwrap_or_default();
            let mut ops = txn.success.iter().chain(&txn.failure).filter_map(key_of_op);
            let writes = txn.success.iter().filter_map(key_of_op).any(|(_, writes)| writes);
            (ops.next().map(|(key, _)| key), writes)
        }
        _ => (None, false),
    }
}

fn key_of_op(op: &RequestOp) -> Option<(Bytes, bool)> {
    match op.request.as_ref()? {
        Request::RequestRange(range) => Some((range.key.clone(), false)),
        Request::RequestPut(put) => Some((put.key.clone(), true)),
        Request::RequestDeleteRange(delete) => Some((delete.key.clone(), true)),
        Request::RequestTxn(txn) => txn.success.first().and_then(key_of_op),
    }
}

/// The prefix under which a key is counted: `/registry/pods/` for `/registry/pods/shop/web`, and the whole
/// key if it has no slash after its first byte.
fn prefix_of(key: &[u8]) -> &[u8] {
    let slashes = key.iter().enumerate().skip(1).filter(|(_, byte)| **byte == b'/');
    slashes.take(PARTS).last().map_or(key, |(at, _)| &key[..=at])
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use types::KeyRange;

    use super::*;

    fn sample<'a>(method: &'a str, request: &'a Bytes) -> Sample<'a> {
        Sample { method, request, remote: "10.0.0.7:5123", user: Some("ann"), weight: 16 }
    }

    #[test]
    fn prefixes_and_clients_are_only_shown_with_permission() {
        let busy = Busy::default();
        let key = "/registry/pods/shop/web-1";
        let put = PutRequest { key: key.into(), ..Default::default() };
        let txn = TxnRequest {
            success: vec![RequestOp { request: Some(Request::RequestPut(put.clone())) }],
            ..Default::default()
        };
        busy.add(&sample("Put", &put.encode_to_vec().into()));
        busy.add(&sample("Txn", &txn.encode_to_vec().into()));
        busy.add(&sample("Range", &Bytes::from_static(b"\xff")));
        busy.sample(vec![]);
        let slow = SlowWatcher {
            range: KeyRange::new("a/", "a0"),
            behind: 7,
            user: None,
            remote: "10.0.0.8:5000".into(),
        };
        let slow = [slow];
        let report = busy.json(Duration::from_secs(4), &slow, true);
        let prefix = STANDARD.encode("/registry/pods/");
        assert_eq!(
            report["prefixes"],
            json!([{"prefix": prefix, "per_second": 8.0, "writes_per_second": 8.0}])
        );
        assert_eq!(report["clients"][0]["client"], "ann at 10.0.0.7");
        assert_eq!(report["clients"][0]["per_second"], 12.0);
        let behind = json!({"key": "YS8=", "range_end": "YTA=", "client": "10.0.0.8", "behind": 7});
        assert_eq!(report["watchers"]["slowest"], json!([behind]));
        let report = busy.json(Duration::from_secs(4), &slow, false);
        assert!(report["prefixes"].is_null() && report["clients"].is_null());
        assert!(report["watchers"]["slowest"].is_null());
    }

    #[test]
    fn methods_have_rates_and_times() {
        let busy = Busy::default();
        let totals = |n: u64| MethodTotals {
            name: "Put",
            seconds: n as f64 * 0.5,
            calls: (vec![(0.005, 100 * n)], 100 * n),
        };
        busy.sample(vec![totals(1)]);
        busy.sample(vec![totals(3)]);
        let report = busy.json(Duration::from_secs(5), &[], false);
        let put = &report["methods"][0];
        assert_eq!((&put["per_second"], &put["mean_seconds"]), (&json!(40.0), &json!(0.005)));
    }

    #[test]
    fn prefixes_end_with_a_slash() {
        for (key, prefix) in
            [("/registry/pods/a/b", "/registry/pods/"), ("a/b", "a/"), ("a", "a"), ("", ""), ("/a", "/a")]
        {
            assert_eq!(prefix_of(key.as_bytes()), prefix.as_bytes());
        }
    }
}
