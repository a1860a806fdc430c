//! Serves the results of `fleet` to browsers, and the targets to Prometheus.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use bytes::Bytes;
use client::Interrupt;
use http::{
    HeaderValue, Request, Response, StatusCode,
    header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HOST, X_CONTENT_TYPE_OPTIONS},
};
use os::IgnorePoison;
use routes::{Mount, Open, Program, Route};
use serde_json::{Value, json};
use serve::{Answer, Config, Listen, Listener, Peer, RequestBody, Routes, Traffic};

use super::{Problem, Report, file::Cluster, html, look_at, terms::Terms};
use crate::{
    fail::{Done, Failed},
    output,
};

/// Time between two checks of all clusters.
const INTERVAL: Duration = Duration::from_secs(15);
const POLICY: HeaderValue = HeaderValue::from_static(
    "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
);
const MISLED: &str = "Open this page as localhost or 127.0.0.1. A proxy in front of it must send one of these as the Host header.";
// The page looks like that of a member.
const MEMBER_STYLE: &str = include_str!("../../../../../server/webpage/assets/style.css");
const ICON: &str = include_str!("../../../../../server/webpage/assets/icon.svg");
const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = include_str!("page.js");

/// The latest reports, and the time when each problem was first seen.
#[derive(Default)]
struct Latest {
    reports: Vec<Report>,
    /// When the check ended, in milliseconds since 1970.
    checked: u64,
    /// Keyed by cluster name and problem text.
    since: BTreeMap<(String, String), Instant>,
}

impl Latest {
    fn take(&mut self, mut reports: Vec<Report>) {
        let now = Instant::now();
        let mut since = BTreeMap::new();
        for report in &mut reports {
            for problem in &mut report.problems {
                problem.error = None;
                let name = (report.name.clone(), problem.finding.title());
                let first = self.since.get(&name).copied().unwrap_or(now);
                since.insert(name, first);
                let minutes = now.duration_since(first).as_secs() / 60;
                if problem.since.is_none() && minutes > 0 {
                    problem.since = Some(format!("for {}", output::count(minutes as i64, "minute")));
                }
            }
        }
        *self = Latest { reports, checked: backup::clock().0, since };
    }
}

/// Serves the page until interrupted.
///
/// # Errors
/// If the server cannot listen on the address.
pub(super) async fn serve(address: &str, clusters: Vec<Cluster>) -> Done {
    let wrong =
        |why: String| Failed::misused(format!("--listen {address}: {why}")).next("--listen 127.0.0.1:9380");
    let listener = Listener::parse(&format!("http://{address}"), Traffic::Http)
        .map_err(|error| wrong(error.to_string()))?;
    let listen = Listen { listeners: vec![listener], ..Listen::default() };
    let sockets = serve::open(&listen).map_err(|error| wrong(error.to_string()))?;
    let latest = Arc::new(Mutex::new(Latest::default()));
    let mut terms = vec![Terms::default(); clusters.len()];
    let mut take = |mut reports: Vec<Report>| {
        for ((report, terms), cluster) in reports.iter_mut().zip(&mut terms).zip(&clusters) {
            let finding = report.term.and_then(|term| terms.add(Instant::now(), term));
            report.problems.extend(finding.map(|finding| Problem::of(finding, cluster)));
        }
        latest.lock().ignore_poison().take(reports);
    };
    take(look_at(&clusters).await);
    let app = Open { program: Program::Fleet, routes: routes(&latest) };
    let server = serve::start(Config::default(), sockets, move |_| app.clone())
        .map_err(|error| Failed::new(format!("the page cannot be served: {error}")))?;
    for bound in server.addresses() {
        output::say(format!(
            "see the clusters at http://{bound}/ ; Prometheus finds them at http://{bound}/discovery\n"
        ))?;
    }
    let mut interrupt =
        Interrupt::new().map_err(|error| Failed::new(format!("signals cannot be caught: {error}")))?;
    loop {
        let next = async {
            tokio::time::sleep(INTERVAL).await;
            look_at(&clusters).await
        };
        // An interrupt must also work during a check, which takes long if many clusters are down.
        tokio::select! {
            () = interrupt.wait() => return Ok(()),
            reports = next => take(reports),
        }
    }
}

/// Renders the latest reports.
type Write = fn(&Latest) -> String;

fn routes(latest: &Arc<Mutex<Latest>>) -> Routes {
    let mut routes = Routes::default()
        .mount(Route::FleetStyle, |_, _| async {
            answer("text/css; charset=utf-8", [MEMBER_STYLE, STYLE].concat())
        })
        .mount(Route::FleetIcon, |_, _| async { answer("image/svg+xml", ICON.to_owned()) })
        .mount(Route::FleetScript, |_, _| async {
            answer("text/javascript; charset=utf-8", SCRIPT.to_owned())
        });
    let pages: [(Route, &'static str, Write); 3] = [
        (Route::FleetPage, "text/html; charset=utf-8", |latest| {
            html::page(&latest.reports, backup::Time(latest.checked), INTERVAL)
        }),
        (Route::FleetJson, "application/json", |latest| {
            latest.reports.iter().map(Report::json).collect::<Value>().to_string()
        }),
        (Route::FleetDiscovery, "application/json", |latest| discovery(&latest.reports).to_string()),
    ];
    for (route, kind, write) in pages {
        let latest = Arc::clone(latest);
        routes = routes.mount(route, move |peer, request| {
            let text = write(&latest.lock().ignore_poison());
            let misled = is_misled(&peer, &request);
            async move {
                if misled {
                    Answer::error(StatusCode::MISDIRECTED_REQUEST, MISLED)
                } else {
                    answer(kind, text)
                }
            }
        });
    }
    routes
}

/// Whether a request to a loopback address names another host. A malicious site can cause this by
/// DNS rebinding, to read a page that only this machine may see.
fn is_misled(peer: &Peer, request: &Request<RequestBody>) -> bool {
    let is_loopback =
        peer.local.parse::<SocketAddr>().is_ok_and(|local| local.ip().to_canonical().is_loopback());
    let host = request.headers().get(HOST).and_then(|host| host.to_str().ok());
    is_loopback && host.is_some_and(names_a_site)
}

fn names_a_site(host: &str) -> bool {
    host.parse::<http::uri::Authority>().is_ok_and(|authority| {
        let name = authority.host().trim_matches(['[', ']']);
        name != "localhost" && name.parse::<IpAddr>().is_err()
    })
}

fn answer(kind: &'static str, text: String) -> Answer {
    let mut response = Response::new(Bytes::from(text));
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(CONTENT_SECURITY_POLICY, POLICY);
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response.into()
}

/// Targets in the format of Prometheus' file and HTTP discovery: one group for each cluster, or two for a cluster that
/// is migrating to TLS.
pub(super) fn discovery(reports: &[Report]) -> Value {
    let group = |report: &Report, secure: bool| {
        let targets = report.targets.iter().filter(|target| target.secure == secure);
        let targets: Vec<&str> = targets.map(|target| target.authority.as_str()).collect();
        let scheme = if secure { "https" } else { "http" };
        (!targets.is_empty()).then(|| {
            json!({ "targets": targets, "labels": { "cluster": report.name, "job": "etcd", "__scheme__": scheme } })
        })
    };
    reports
        .iter()
        .flat_map(|report| [true, false].into_iter().filter_map(|secure| group(report, secure)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::{super::Target, *};

    fn report(name: &str) -> Report {
        let targets = vec![Target { authority: "db1:2379".into(), secure: true }];
        Report {
            name: name.into(),
            state: "1 member".into(),
            releases: vec![],
            problems: vec![],
            targets,
            web_ui: None,
            backup: None,
            term: None,
        }
    }

    #[test]
    fn sites_have_names() {
        assert!(["localhost:9380", "127.0.0.1", "[::1]:9380"].iter().all(|host| !names_a_site(host)));
        assert!(["site.example:9380", "127.0.0.1.site.example"].iter().all(|host| names_a_site(host)));
    }

    #[test]
    fn prometheus_finds_the_members() {
        let groups = discovery(&[report("a")]);
        assert_eq!(groups[0]["targets"], json!(["db1:2379"]));
        assert_eq!(groups[0]["labels"], json!({"cluster": "a", "job": "etcd", "__scheme__": "https"}));
        let mut changing = report("a");
        changing.targets.push(Target { authority: "db2:2379".into(), secure: false });
        let groups = discovery(&[changing]);
        let each = |index: usize| (&groups[index]["targets"][0], &groups[index]["labels"]["__scheme__"]);
        assert_eq!(each(0), (&json!("db1:2379"), &json!("https")));
        assert_eq!(each(1), (&json!("db2:2379"), &json!("http")));
    }
}
