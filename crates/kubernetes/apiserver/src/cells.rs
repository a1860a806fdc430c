//! The cells of `kubectl get`, from templates such as `{status.readyReplicas?0}/{spec.replicas?0}`.
//!
//! - `{path?other}`: the value at the path, or the text `other` if there is none
//! - `{#path}`: the number of elements
//! - `{age:path}`: the time that has passed since the value
//! - `{labels:path}`, `{selector:path}`: labels or a selector as text
//! - `{each:path:name}`: the field `name` of each element, separated by commas
//! - `{call:name}`: the result of a function

mod cluster;
mod network;
mod workloads;

use kube_json::{Value, json};

use kube_model::{clock::Moment, object, selector};

const NONE: &str = "<none>";

/// A function for a cell that a template cannot describe.
type Function = fn(&Value, Moment) -> Value;

fn function(name: &str) -> Option<Function> {
    workloads::function(name).or_else(|| network::function(name)).or_else(|| cluster::function(name))
}

/// The cell of an object. If the template is a single placeholder, the cell has the type of its value.
pub(crate) fn cell(template: &str, object: &Value, now: Moment) -> Value {
    if let Some(placeholder) = template.strip_prefix('{').and_then(|rest| rest.strip_suffix('}'))
        && !placeholder.contains('{')
    {
        return value(placeholder, object, now);
    }
    let mut text = String::new();
    let mut rest = template;
    while let Some((before, after)) = rest.split_once('{') {
        let (placeholder, behind) = after.split_once('}').unwrap_or((after, ""));
        text.push_str(before);
        text.push_str(&shown(&value(placeholder, object, now)));
        rest = behind;
    }
    (text + rest).into()
}

/// The paths that [`cell`] reads for a template. `None` if they are not known.
pub(crate) fn paths(template: &str) -> Option<Vec<&str>> {
    let mut paths = Vec::new();
    for placeholder in template.split('{').skip(1) {
        let mut words = placeholder.trim_start_matches('#').split(['?', '}']).next()?.split(':');
        match (words.next()?, words.next()) {
            ("call", Some(name)) => paths.extend(workloads::paths(name)?),
            (_, Some(path)) | (path, None) => paths.push(path),
        }
    }
    Some(paths)
}

fn value(placeholder: &str, object: &Value, now: Moment) -> Value {
    let (placeholder, other) = placeholder.split_once('?').unwrap_or((placeholder, ""));
    if let Some(path) = placeholder.strip_prefix('#') {
        let count = match object::at(object, path) {
            Some(Value::Object(map)) => map.len(),
            Some(Value::Array(list)) => list.len(),
            _ => 0,
        };
        return count.into();
    }
    let otherwise = || {
        serde_json::from_str(other)
            .ok()
            .filter(|other: &Value| !other.is_string())
            .unwrap_or_else(|| other.into())
    };
    match placeholder.split_once(':') {
        Some(("call", name)) => function(name).map_or(Value::Null, |function| function(object, now)),
        Some(("age", path)) => match object::at(object, path) {
            None if !other.is_empty() => other.into(),
            time => age(time, now).into(),
        },
        Some(("labels", path)) => labels(object::at(object, path)).into(),
        Some(("selector", path)) => selector(object::at(object, path)).into(),
        Some(("each", path)) => {
            let (path, name) = path.split_once(':').unwrap_or((path, ""));
            let parts = object::list(object, path).iter();
            let texts: Vec<String> =
                parts.map(|part| shown(if name.is_empty() { part } else { &part[name] })).collect();
            if texts.is_empty() { otherwise() } else { texts.join(",").into() }
        }
        _ => match object::at(object, placeholder) {
            Some(Value::String(text)) if text.is_empty() => otherwise(),
            Some(value) => value.clone(),
            None => otherwise(),
        },
    }
}

/// The text of a value within a longer text.
fn shown(value: &Value) -> String {
    match value {
        Value::String(text) => text.to_string(),
        Value::Null => String::new(),
        other => other.to_string(),
    }
}

fn joined(texts: Vec<String>) -> Value {
    if texts.is_empty() { NONE.into() } else { texts.join(",").into() }
}

fn labels(map: Option<&Value>) -> String {
    let pairs = map.and_then(Value::as_object).into_iter().flatten();
    let texts: Vec<String> = pairs.map(|(name, value)| format!("{name}={}", shown(value))).collect();
    if texts.is_empty() { NONE.to_owned() } else { texts.join(",") }
}

fn selector(selector: Option<&Value>) -> String {
    let Some(selector) = selector else { return NONE.to_owned() };
    let mut texts = match object::at(selector, "matchLabels") {
        Some(Value::Object(map)) if !map.is_empty() => vec![labels(selector.get("matchLabels"))],
        _ => Vec::new(),
    };
    texts.extend(selector::expressions(selector));
    if texts.is_empty() { NONE.to_owned() } else { texts.join(",") }
}

/// The time elapsed since a timestamp, such as `5m`.
pub(crate) fn age(time: Option<&Value>, now: Moment) -> String {
    let moment = time.and_then(Value::as_str).and_then(Moment::parse);
    moment.map_or_else(|| "<unknown>".to_owned(), |moment| duration(now.seconds - moment.seconds))
}

pub(crate) fn duration(seconds: i64) -> String {
    const MINUTE: i64 = 60;
    const HOUR: i64 = 60 * MINUTE;
    const DAY: i64 = 24 * HOUR;
    const YEAR: i64 = 365 * DAY;
    let two = |large: i64, unit: &str, small: i64, part: &str| match seconds % large / small {
        0 => format!("{}{unit}", seconds / large),
        rest => format!("{}{unit}{rest}{part}", seconds / large),
    };
    match seconds {
        ..-1 => "<invalid>".to_owned(),
        -1 => "0s".to_owned(),
        _ if seconds < 2 * MINUTE => format!("{seconds}s"),
        _ if seconds < 10 * MINUTE => two(MINUTE, "m", 1, "s"),
        _ if seconds < 3 * HOUR => format!("{}m", seconds / MINUTE),
        _ if seconds < 8 * HOUR => two(HOUR, "h", MINUTE, "m"),
        _ if seconds < 2 * DAY => format!("{}h", seconds / HOUR),
        _ if seconds < 8 * DAY => two(DAY, "d", HOUR, "h"),
        _ if seconds < 2 * YEAR => format!("{}d", seconds / DAY),
        _ if seconds < 8 * YEAR => two(YEAR, "y", DAY, "d"),
        _ => format!("{}y", seconds / YEAR),
    }
}

/// The condition with this type.
fn condition<'a>(object: &'a Value, kind: &str) -> Option<&'a Value> {
    object::list(object, "status.conditions").iter().find(|condition| condition["type"] == kind)
}

fn has_condition(object: &Value, kind: &str) -> bool {
    condition(object, kind).is_some_and(|condition| condition["status"] == json!("True"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube_model::tables;

    #[test]
    fn every_template_has_its_functions() {
        for row in tables::rows(tables::COLUMNS) {
            for (_, name) in row.get(8).split('}').filter_map(|part| part.split_once("{call:")) {
                assert!(function(name).is_some(), "{name}");
            }
        }
    }

    #[test]
    fn templates() {
        let now = Moment::parse("2026-01-02T00:00:00Z").unwrap();
        let object = json!({
            "metadata": {"name": "a", "creationTimestamp": "2026-01-01T23:58:30Z"}, "data": {"x": 1, "y": 2}, "text": "",
            "spec": {"replicas": 3, "selector": {"matchLabels": {"a": "b"}, "matchExpressions": [{"key": "k", "operator": "In", "values": ["v"]}]},
                "list": [{"name": "p"}, {"name": "q"}]},
        });
        for (template, expected) in [
            ("{metadata.name}", json!("a")),
            ("{status.ready?0}/{spec.replicas?0}", json!("0/3")),
            ("{spec.replicas?0}", json!(3)),
            ("{text?<none>}", json!("<none>")),
            ("{#data}", json!(2)),
            ("{age:metadata.creationTimestamp}", json!("90s")),
            ("{age:status.time?<none>}", json!("<none>")),
            ("{selector:spec.selector}", json!("a=b,k in (v)")),
            ("{labels:spec.none}", json!("<none>")),
            ("{each:spec.list:name}", json!("p,q")),
        ] {
            assert_eq!(cell(template, &object, now), expected, "{template}");
        }
    }

    #[test]
    fn durations_are_short() {
        for (seconds, text) in [
            (0, "0s"),
            (119, "119s"),
            (120, "2m"),
            (125, "2m5s"),
            (3600, "60m"),
            (3 * 3600, "3h"),
            (90_000, "25h"),
            (86_400 * 3 + 3600, "3d1h"),
            (86_400 * 400, "400d"),
            (86_400 * 800, "2y70d"),
            (-5, "<invalid>"),
        ] {
            assert_eq!(duration(seconds), text);
        }
    }

    #[test]
    fn pods_have_the_status_that_kubectl_prints() {
        let now = Moment::parse("2026-01-02T00:00:00Z").unwrap();
        let call = |pod: &Value, name: &str| function(name).unwrap()(pod, now);
        let mut pod = json!({"spec": {"containers": [{"name": "a"}, {"name": "b"}]}, "status": {"phase": "Running", "containerStatuses": [
            {"name": "a", "ready": true, "restartCount": 2, "state": {"running": {}}, "lastState": {"terminated": {"finishedAt": "2026-01-01T23:59:00Z"}}},
            {"name": "b", "restartCount": 0, "state": {"waiting": {"reason": "ImagePullBackOff"}}}]}});
        assert_eq!(call(&pod, "podReady"), "1/2");
        assert_eq!(call(&pod, "podStatus"), "ImagePullBackOff");
        assert_eq!(call(&pod, "podRestarts"), "2 (60s ago)");
        pod["metadata"] = json!({"deletionTimestamp": "2026-01-01T23:59:00Z"});
        assert_eq!(call(&pod, "podStatus"), "Terminating");
        assert_eq!(call(&json!({"status": {"phase": "Pending"}}), "podStatus"), "Pending");
    }
}
