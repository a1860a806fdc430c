//! The answers below `/ui/data/`.

use std::time::{SystemTime, UNIX_EPOCH};

use advice::{Cluster, mainstay};
use bytes::Bytes;
use doctor::{Finding, Health, Id, Layout, Report, Seen, Zone};
use http::{
    HeaderValue, Response, StatusCode,
    header::{CACHE_CONTROL, CONTENT_TYPE, LOCATION},
};
use incidents::{Asked, SAMPLE_STEP};
use routes::Route;
use serde_json::{Value, json};

use crate::{assets::protect, series::NAMES};

const WEEK_MS: u64 = 7 * 24 * 3_600_000;

/// What `assets/cluster.js` polls. `fields` are those that each server knows in its own way. All commands lead to `address`.
pub fn cluster(seen: &[Seen], findings: Vec<Finding>, address: &Cluster, mut fields: Value) -> Value {
    let backup = doctor::backup_of(seen).map(|mut summary| {
        summary.details.extend(summary.witnesses());
        let mut backup = json!(summary);
        backup["health"] = json!(Health::of(&doctor::of_backup(&summary)));
        backup
    });
    // The browser's clock may differ from the clock that timestamps the events.
    fields["unix_ms"] = json!(unix_ms());
    fields["members"] = seen.iter().map(member).collect();
    fields["health"] = json!(Health::of(&findings));
    fields["findings"] = checks(findings, address);
    fields["program"] =
        json!({ "words": mainstay!("").render(address), "etcdctl": mainstay!("etcdctl").render(address) });
    fields["zones"] = Layout { seen }.zones().iter().map(zone).collect();
    fields["backup"] = json!(backup);
    fields
}

/// The findings, with commands that lead to `address`.
pub fn checks(findings: Vec<Finding>, address: &Cluster) -> Value {
    doctor::document(findings.into_iter().map(|finding| finding.advising_for(address)).collect())
}

/// The wall clock, in milliseconds since 1970.
pub fn unix_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

/// What `assets/history.js` polls: the incidents of the last week, and the samples of each member.
pub fn incidents(asked: Vec<Asked>) -> Value {
    let records = asked.iter().flat_map(|one| &one.record);
    let members: Value = records.map(|record| (record.member.to_string(), json!(record.history))).collect();
    let story = incidents::tell(asked, unix_ms().saturating_sub(WEEK_MS));
    json!({ "story": story, "step": SAMPLE_STEP.as_secs(), "names": NAMES, "members": members })
}

/// The page polls every second, and needs only the merged events and findings.
fn member(one: &Seen) -> Value {
    let facts =
        one.report().map(|report| Report { events: Vec::new(), findings: Vec::new(), ..report.clone() });
    let reason = one.status.as_ref().err().map(ToString::to_string);
    let (unknown, error) = if one.is_unknown() { (reason, None) } else { (None, reason) };
    json!({ "id": Id(one.id), "facts": facts, "error": error, "unknown": unknown })
}

fn zone(zone: &Zone<'_>) -> Value {
    let members: Vec<String> = zone.members.iter().map(|one| one.label()).collect();
    json!({ "name": zone.name, "members": members, "may_be_lost": zone.may_be_lost })
}

/// Leads a browser to the page. It must not remember that, because another program may have the port later.
pub fn redirect() -> Response<Bytes> {
    let mut response = Response::new(Bytes::new());
    *response.status_mut() = StatusCode::PERMANENT_REDIRECT;
    response.headers_mut().insert(LOCATION, HeaderValue::from_static(Route::UiFiles.path()));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// A response with JSON.
pub fn data(value: &Value) -> Response<Bytes> {
    page(value.to_string().into())
}

/// Like [`data`], for JSON that is already encoded.
pub fn page(json: Bytes) -> Response<Bytes> {
    let mut response = Response::new(json);
    let headers = response.headers_mut();
    protect(headers);
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
