//! HTTP pages: metrics and health, both of the cluster and of the proxy.

use std::{future::Future, sync::Arc, time::Duration};

use bytes::Bytes;
use client::{Client, Endpoint, Settings, fetch};
use http::{
    HeaderValue, Method, Request, Response, StatusCode,
    header::{ALLOW, CONTENT_TYPE},
};
use proto::etcdserverpb::{RangeRequest, WatchCreateRequest};
use routes::{Mount, Route};
use serve::{Answer, Code, RequestBody, Routes, Status};
use telemetry::{log, metrics, profile};
use tokio::time::timeout;

use super::{
    Proxy,
    upstream::{Caller, status_of},
};

/// Timeout for reading a key.
const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for starting a watch.
const WATCH_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for the metrics of a member. After it, the next member is asked.
const METRICS_TIMEOUT: Duration = Duration::from_secs(3);
/// The key that the health check reads. It need not exist.
const KEY: &[u8] = b"a";
const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Adds the pages. `itself` contains the settings with which clients reach this proxy. Profiles are served
/// only if they are enabled.
pub(crate) fn add(
    mut routes: Routes,
    proxy: &Arc<Proxy>,
    itself: &Option<Settings>,
    profiles: bool,
) -> Routes {
    if profiles {
        routes = routes.mount(Route::ProxyProfiles, |_, request| async move { profile(&request).await });
    }
    let metrics_of = Arc::clone(proxy);
    let health_of = Arc::clone(proxy);
    let calls_of = Arc::clone(proxy);
    let itself = Arc::new(itself.clone());
    routes = routes.mount(Route::ProxyMemberMetrics, move |_, _| {
        let proxy = Arc::clone(&metrics_of);
        async move { member_metrics(&proxy).await }
    });
    routes = routes.mount(Route::ProxyMetrics, move |_, _| {
        let page = telemetry::page() + &calls_of.calls.page();
        async move { prometheus(page) }
    });
    routes = routes.mount(Route::ProxyClusterHealth, move |_, request| {
        let proxy = Arc::clone(&health_of);
        async move { health(&request, async { read_key(&proxy).await }).await }
    });
    routes.mount(Route::ProxyHealth, move |_, request| {
        let itself = Arc::clone(&itself);
        async move { health(&request, async { ask_itself(itself.as_ref().as_ref()).await }).await }
    })
}

/// Serves a profile of this process. The request can specify the profiling duration.
async fn profile(request: &Request<RequestBody>) -> Answer {
    let query = request.uri().query().unwrap_or_default();
    let parameter = |name: &str| {
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        pairs.into_iter().find(|(key, _)| *key == name).map(|(_, value)| value.to_owned())
    };
    let path = request.uri().path().strip_prefix(Route::ProxyProfiles.path()).unwrap_or_default();
    let page = match profile::answer(path, &parameter, &config::command_line()) {
        profile::Answer::Page(page) => page,
        profile::Answer::Later(time, measurement) => {
            tokio::time::sleep(time).await;
            measurement.page()
        }
    };
    let mut response: Response<Bytes> = Response::new(page.body.into());
    *response.status_mut() = StatusCode::from_u16(page.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(page.content_type));
    Answer::from(response)
}

fn prometheus(page: String) -> Answer {
    let mut response: Response<Bytes> = Response::new(page.into());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(PROMETHEUS));
    Answer::from(response)
}

/// Returns the metrics of the first member that serves them.
async fn member_metrics(proxy: &Proxy) -> Answer {
    let settings = Settings { request_timeout: Some(METRICS_TIMEOUT), ..proxy.store.upstream.settings() };
    for endpoint in &settings.endpoints {
        let Ok(endpoint) = Endpoint::parse(endpoint, settings.secure) else { continue };
        match fetch(&endpoint, &settings, "/metrics").await {
            Ok(page) => return prometheus(page),
            Err(error) => log!(Warn, "cannot fetch the metrics of a member",
                "endpoint" => endpoint.to_string(), "error" => error.to_string()),
        }
    }
    Answer::error(StatusCode::INTERNAL_SERVER_ERROR, "Internal server error")
}

/// Creates the health page from the result of `check`.
async fn health(request: &Request<RequestBody>, check: impl Future<Output = Result<(), String>>) -> Answer {
    if request.method() != Method::GET {
        let mut answer = Answer::error(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed");
        answer.response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET"));
        return answer;
    }
    match check.await {
        Ok(()) => {
            metrics().server_health_success.inc();
            Answer::text(r#"{"health":"true","reason":""}"#)
        }
        Err(reason) => {
            metrics().server_health_failures.inc();
            let output = serde_json::json!({ "health": "false", "reason": reason }).to_string();
            log!(Warn, "/health error", "output" => output.clone(), "status-code" => 503);
            Answer::error(StatusCode::SERVICE_UNAVAILABLE, &output)
        }
    }
}

/// Evaluates the result of reading a key. A refusal because of missing permissions counts as healthy.
fn judge(read: Result<Result<(), Status>, tokio::time::error::Elapsed>) -> Result<(), String> {
    match read {
        Ok(Ok(())) => Ok(()),
        Ok(Err(status)) if status.code == Code::PermissionDenied => Ok(()),
        Ok(Err(status)) => Err(format!("GET ERROR:{}", status.message)),
        Err(_) => Err("GET ERROR:context deadline exceeded".to_owned()),
    }
}

async fn read_key(proxy: &Proxy) -> Result<(), String> {
    let caller = Caller { thread: proxy.store.upstream.background(), ..Caller::default() };
    let request = RangeRequest { key: KEY.into(), ..RangeRequest::default() };
    let read = async { proxy.store.read(&caller, &request).await.map(drop) };
    judge(timeout(READ_TIMEOUT, read).await)
}

/// Sends a request to this proxy, at its advertised address, as a client would.
async fn ask_itself(itself: Option<&Settings>) -> Result<(), String> {
    let Some(settings) = itself else { return Err("no connection to proxy".to_owned()) };
    let client = Client::open(settings).await.map_err(|error| format!("GET ERROR:{error}"))?;
    let read = async {
        let request = RangeRequest { key: KEY.into(), ..RangeRequest::default() };
        match client.range(request).await {
            Ok(_) => Ok(()),
            Err(error) => Err(error
                .status()
                .cloned()
                .map_or_else(|| Status::new(Code::Unknown, error.to_string()), status_of)),
        }
    };
    judge(timeout(READ_TIMEOUT, read).await)?;
    let watch = async {
        let request = WatchCreateRequest { key: KEY.into(), ..WatchCreateRequest::default() };
        client.watch(request).await?.next().await
    };
    match timeout(WATCH_TIMEOUT, watch).await {
        Ok(_) => Ok(()),
        Err(_) => Err("WATCH TIMEOUT".to_owned()),
    }
}
