//! The answers below `/ui/data/`.

use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use doctor::{Finding, Id, Layout, Report, Seen, Zone};
use http::{
    HeaderValue, Response,
    header::{CACHE_CONTROL, CONTENT_TYPE},
};
use serde_json::{Value, json};

use crate::assets::protect;

/// What `assets/cluster.js` polls. `fields` are those that each server knows in its own way.
pub fn cluster(seen: &[Seen], findings: Vec<Finding>, mut fields: Value) -> Value {
    let backup = doctor::backup_of(seen).map(|mut summary| {
        summary.details.extend(summary.witnesses());
        summary
    });
    // The browser's clock may differ from the clock that timestamps the events.
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    fields["unix_ms"] = json!(now.as_millis() as u64);
    fields["members"] = seen.iter().map(member).collect();
    fields["findings"] = json!(doctor::document(findings));
    fields["zones"] = Layout { seen }.zones().iter().map(zone).collect();
    fields["backup"] = json!(backup);
    fields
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
