//! Authorized requests that another server answers: a kubelet, a pod, or an aggregated API server.

use std::{any::Any, sync::Arc};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode, header, request::Parts};
use http_body_util::{BodyExt, Limited};
use hyper::body::Body;
use kube_model::user::User;
use serve::{Answer, RequestBody};

use super::{
    reply::{Reply, add_warnings},
    resources::Incoming,
    websocket::{self, Socket},
};
use crate::{
    aggregated::{Remote, name_user},
    engine::{self, Engine},
    proxy::{
        self, Backend, Failure, escaped,
        links::{Links, PAGE_BYTES_MAX},
    },
};
use kube_model::{
    query::Query,
    request::Target,
    status::{Named, Result, Status},
};

/// Maximum number of bytes that are read from a kubelet's error response.
const REFUSAL_BYTES_MAX: usize = 64 << 10;

/// A request as the client has sent it.
pub(super) struct Original<'a> {
    pub(super) parts: Parts,
    pub(super) body: RequestBody,
    /// The client's address.
    pub(super) remote: &'a str,
    /// Dropped when the exchange ends, which completes the audit record.
    pub(super) kept: Box<dyn Any>,
}

impl Original<'_> {
    fn headers(&self, engine: &Engine) -> HeaderMap {
        proxy::headers_for(&self.parts, self.remote, &engine.settings.front_proxy)
    }

    async fn pass_to(self, backend: &Backend, headers: HeaderMap) -> std::result::Result<Answer, Failure> {
        let is_upgrade = proxy::is_upgrade(&headers);
        let response = backend.send(self.parts.method, headers, Box::pin(self.body)).await;
        proxy::relay(response.map_err(Failure::Unreachable)?, is_upgrade, self.kept)
    }
}

/// Serves `log`, `exec`, `attach`, `portforward` and `proxy`.
pub(super) async fn to_node(request: Incoming, original: Original<'_>) -> Result<Answer> {
    let engine = Arc::clone(&request.engine);
    let target = request.target.clone();
    let record = request.record.clone();
    let uri = original.parts.uri.clone();
    let (own_path, rest) = split_at_subresource(uri.path(), request.resource.namespaced);
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let wanted = match rest.strip_prefix("%2F").or(rest.strip_prefix("%2f")) {
        Some(below) => format!("/{below}{query}"),
        None => format!("{rest}{query}"),
    };
    // Admission can evaluate CEL expressions, so this runs on a worker.
    let find = async move || {
        let call = request.call()?;
        Ok((engine::backend(&call, &wanted).await, call.take_warnings()))
    };
    let (backend, warnings) = engine.workers.run(0, find).await?;
    let answer = match backend {
        Ok(Some(backend)) => exchange(&engine, &target, &backend, own_path, rest, &query, original).await,
        Ok(None) => Ok(Reply::new(204, "text/plain", "").into()),
        Err(status) => Err(status),
    };
    let mut answer = answer.unwrap_or_else(|status| Reply::recorded_refusal(&status, record.as_ref()).into());
    add_warnings(answer.response.headers_mut(), &warnings);
    Ok(answer)
}

/// Sends an admitted request to its backend. `rest` follows `own_path`, which ends with the subresource.
async fn exchange(
    engine: &Engine,
    target: &Target,
    backend: &Backend,
    own_path: &str,
    rest: &str,
    query: &str,
    original: Original<'_>,
) -> Result<Answer> {
    let headers = original.headers(engine);
    match target.subresource.as_str() {
        "log" => {
            let socket = Socket::for_log(&original.parts)?;
            Ok(websocket::carry(socket, log(backend, &target.name, original.kept).await?))
        }
        // Relative links in the page need the slash.
        "proxy"
            if rest.is_empty()
                && matches!(original.parts.method, Method::GET | Method::HEAD)
                && !proxy::is_upgrade(&headers) =>
        {
            let moved = Response::builder()
                .status(StatusCode::MOVED_PERMANENTLY)
                .header(header::LOCATION, format!("{own_path}/{query}"));
            Ok(moved.body(Bytes::new()).map_err(Status::internal)?.into())
        }
        "proxy" => {
            let answer = original.pass_to(backend, headers).await.map_err(|failure| match failure {
                Failure::Unreachable(why) => unreachable(why),
                Failure::InvalidUpgrade(_) => Status::unclassified(failure.to_string()),
            })?;
            let links = Links { authority: backend.authority(), prefix: own_path.to_owned() };
            // A pod may send a browser to a login page elsewhere. A node must not send an administrator anywhere else.
            if target.resource == "nodes" && redirects(&answer).any(|link| !links.stays_within(link)) {
                return Ok(refused_redirect());
            }
            keep_within(engine, answer, links).await
        }
        _ if !proxy::is_upgrade(&headers) => Err(Status::bad_request("Upgrade request required")),
        _ => original.pass_to(backend, headers).await.map_err(|failure| match failure {
            Failure::Unreachable(why) => Status::unclassified(format!("error dialing backend: {why}")),
            Failure::InvalidUpgrade(_) => Status::unclassified(failure.to_string()),
        }),
    }
}

/// Where a response would send its client, together with the client's credentials.
fn redirects(answer: &Answer) -> impl Iterator<Item = &HeaderValue> {
    let is_redirect = answer.response.status().is_redirection();
    answer.response.headers().get_all(header::LOCATION).into_iter().filter(move |_| is_redirect)
}

fn refused_redirect() -> Answer {
    Answer::error(
        StatusCode::BAD_GATEWAY,
        "the backend attempted to redirect this request, which is not permitted",
    )
}

/// Splits a path after the name of its subresource. The rest is passed on as it is.
fn split_at_subresource(path: &str, is_namespaced: bool) -> (&str, &str) {
    // The request was authorized for the decoded path, in which an escaped slash separates segments.
    let same_length = path.replace("%2F", "///").replace("%2f", "///");
    let ends = same_length.split_inclusive('/').scan(0, |end, word| {
        *end += word.len();
        Some((word != "/").then_some(*end - usize::from(word.ends_with('/'))))
    });
    path.split_at(ends.flatten().nth(if is_namespaced { 6 } else { 4 }).unwrap_or(path.len()))
}

/// Rewrites a redirect and the links in a page, so that they point back through this server.
async fn keep_within(engine: &Engine, mut answer: Answer, links: Links) -> Result<Answer> {
    let response = &mut answer.response;
    let text = |name| response.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let location = links.changed(text(header::LOCATION)).and_then(|link| HeaderValue::try_from(link).ok());
    let is_gzip = text(header::CONTENT_ENCODING) == "gzip";
    let is_page = text(header::CONTENT_TYPE).split(';').next().is_some_and(|kind| kind.trim() == "text/html")
        && (is_gzip || text(header::CONTENT_ENCODING).is_empty())
        && response.status() != StatusCode::PARTIAL_CONTENT
        && !response.body().is_end_stream();
    if let Some(link) = location {
        response.headers_mut().insert(header::LOCATION, link);
    }
    if is_page {
        let body = Limited::new(response.body_mut(), PAGE_BYTES_MAX).collect().await;
        let body = body.map_err(|why| unreachable(format!("the page cannot be read: {why}")))?.to_bytes();
        let page =
            engine.workers.run(0, async move || links.page(&body, is_gzip).map_err(unreachable)).await?;
        response.headers_mut().remove(header::CONTENT_ENCODING);
        response.headers_mut().insert(header::CONTENT_LENGTH, page.len().into());
        *response.body_mut() = serve::whole(page.into());
    }
    Ok(answer)
}

fn unreachable(why: String) -> Status {
    Status::unavailable(format!("error trying to reach service: {why}"))
}

async fn log(backend: &Backend, pod: &str, kept: Box<dyn Any>) -> Result<Answer> {
    let failed =
        |why| Status::unclassified(format!("Get \"https://{}{}\": {why}", backend.authority(), backend.path));
    let mut response =
        backend.send(Method::GET, HeaderMap::new(), serve::whole(Bytes::new())).await.map_err(failed)?;
    let code = response.status();
    if (StatusCode::OK..=StatusCode::PARTIAL_CONTENT).contains(&code) {
        *response.status_mut() = StatusCode::OK;
        // A browser must not render container output as a page.
        *response.headers_mut() =
            HeaderMap::from_iter([(header::CONTENT_TYPE, HeaderValue::from_static("text/plain"))]);
        return proxy::relay(response, false, kept).map_err(|failure| failed(failure.to_string()));
    }
    let text = proxy::read(response, REFUSAL_BYTES_MAX).await.map_err(failed)?;
    let text = String::from_utf8_lossy(&text).into_owned();
    Err(match code {
        StatusCode::BAD_REQUEST => Status::bad_request(text),
        StatusCode::FORBIDDEN => Status::forbidden(Named { group: "", kind: "pods/log" }, pod, text.trim()),
        StatusCode::SERVICE_UNAVAILABLE => Status::unavailable(text),
        StatusCode::NOT_FOUND => Status::not_found(Named { group: "", kind: "pods/log" }, pod),
        _ => Status::internal(format!("the kubelet has answered {code}: {}", text.trim())),
    })
}

/// Forwards a request to an aggregated server on behalf of its user.
pub(super) async fn to_remote(
    engine: &Engine,
    remote: &Remote,
    user: &User,
    query: &Query,
    original: Original<'_>,
) -> Result<Answer> {
    let path = with_query(original.parts.uri.path(), query);
    let Some(backend) = remote.is_available().then(|| remote.backend(&engine.cluster, path).ok()).flatten()
    else {
        return Ok(Answer::error(StatusCode::SERVICE_UNAVAILABLE, "service unavailable"));
    };
    let mut headers = original.headers(engine);
    name_user(&mut headers, user).map_err(Status::internal)?;
    match original.pass_to(&backend, headers).await {
        Ok(answer) if redirects(&answer).next().is_some() => Ok(refused_redirect()),
        Ok(answer) => Ok(answer),
        Err(Failure::Unreachable(why)) => Err(unreachable(why)),
        Err(failure @ Failure::InvalidUpgrade(_)) => {
            Ok(Answer::error(StatusCode::SERVICE_UNAVAILABLE, &failure.to_string()))
        }
    }
}

/// Writes the query as it was decoded and authorized. A server in Go would drop a pair with a semicolon or an invalid
/// escape, and so turn a watch into a list, or a list of one name into a list of all.
fn with_query(path: &str, query: &Query) -> String {
    let pairs: Vec<String> =
        query.pairs().map(|(name, value)| format!("{}={}", escaped(name), escaped(value))).collect();
    if pairs.is_empty() { path.to_owned() } else { format!("{path}?{}", pairs.join("&")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_redirect_has_only_the_new_location() {
        let moved = Response::builder().header(header::LOCATION, "/a/").body(Bytes::new()).unwrap();
        let links = Links { authority: "pod:80".to_owned(), prefix: "/proxy".to_owned() };
        let answer = keep_within(&*crate::testing::engine(&[]).await, moved.into(), links).await.unwrap();
        assert!(answer.response.headers().get_all(header::LOCATION).iter().eq(["/proxy/a/"]));
    }

    #[test]
    fn a_node_may_redirect_only_within_its_proxy() {
        let links = Links { authority: "node:10250".to_owned(), prefix: "/api/v1/nodes/n/proxy".to_owned() };
        let stays = |link: &'static str| links.stays_within(&HeaderValue::from_static(link));
        for link in [
            "/logs/",
            "logs/",
            "./",
            "https://node:10250/a?b=../c",
            "/api/v1/nodes/n/proxy/a",
            "/api/v1/secrets",
        ] {
            assert!(stays(link), "{link}");
        }
        for link in [
            "https://other.example/",
            "https://node:10250@other.example/",
            "//other.example/",
            "/\\other.example/",
            "/\t/other.example/",
            "../../m/proxy/",
            "/%2e%2E/../m/proxy/",
            "/api/v1/nodes/n/proxy-not",
        ] {
            assert!(!stays(link), "{link}");
        }
    }

    #[test]
    fn the_rest_of_a_path_is_not_changed() {
        for (own, rest, is_namespaced) in [
            ("/api/v1/nodes/proxy/proxy", "", false),
            ("/api/v1/nodes/n/proxy", "/", false),
            ("//api/v1/namespaces/proxy//pods/p:80/proxy", "//a%2Fb/proxy/", true),
        ] {
            assert_eq!(split_at_subresource(&format!("{own}{rest}"), is_namespaced), (own, rest));
        }
    }
}
