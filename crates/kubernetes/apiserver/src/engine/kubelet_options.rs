//! The options of a request for a log, a terminal or a port. The kubelet gets them as they were decoded here, so it cannot
//! read them differently from admission.

use kube_model::{
    clock::Moment,
    query::Query,
    request::Target,
    status::{Cause, Named, Result, Status, quoted},
};

/// Names and values for the kubelet's query, not yet escaped.
type Options = Vec<(&'static str, String)>;

/// # Errors
/// `BadRequest` for a value of the wrong type, and `Invalid` for one that is out of range.
pub(super) fn read(target: &Target, query: &Query) -> Result<Options> {
    match target.subresource.as_str() {
        "log" => of_log(&target.name, query),
        "portforward" => of_ports(query),
        "attach" => Ok(streams(query).collect()),
        "exec" => {
            Ok(query.all("command").map(|word| ("command", word.to_owned())).chain(streams(query)).collect())
        }
        _ => Ok(Vec::new()),
    }
}

fn streams(query: &Query) -> impl Iterator<Item = (&'static str, String)> {
    let names = [("stdin", "input"), ("stdout", "output"), ("stderr", "error"), ("tty", "tty")];
    names.into_iter().filter(|(own, _)| query.flag(own)).map(|(_, name)| (name, "1".to_owned()))
}

fn of_ports(query: &Query) -> Result<Options> {
    let mut ports = Vec::new();
    for text in query.all("ports").flat_map(|list| list.split(',')) {
        let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        let port = text.parse::<u16>().ok().filter(|_| is_number).ok_or_else(|| {
            let why = if is_number { "value out of range" } else { "invalid syntax" };
            Status::bad_request(format!(
                "cannot convert to []int32: strconv.ParseUint: parsing {}: {why}",
                quoted(text)
            ))
        })?;
        ports.push(port.to_string());
    }
    Ok(if ports.is_empty() { Vec::new() } else { vec![("port", ports.join(","))] })
}

fn of_log(pod: &str, query: &Query) -> Result<Options> {
    let since_seconds = number(query, "sinceSeconds")?;
    let since_time = query.get("sinceTime").map(time).transpose()?;
    let tail_lines = number(query, "tailLines")?;
    let limit_bytes = number(query, "limitBytes")?;
    let below = |name: &str, value: Option<i64>, min: i64, why: &str| {
        value.filter(|value| *value < min).map(|value| Cause::invalid(name, &value.into(), why))
    };
    let mut causes = Vec::new();
    causes.extend(below("tailLines", tail_lines, 0, "must be greater than or equal to 0"));
    causes.extend(below("limitBytes", limit_bytes, 1, "must be greater than 0"));
    if since_seconds.is_some() && query.has("sinceTime") {
        causes.push(Cause::forbidden("[]", "at most one of `sinceTime` or `sinceSeconds` may be specified"));
    } else {
        causes.extend(below("sinceSeconds", since_seconds, 1, "must be greater than 0"));
    }
    // The feature for separate streams is disabled by default.
    if query.has("stream") {
        causes.push(Cause::forbidden("stream", "may not be specified"));
    }
    if !causes.is_empty() {
        return Err(Status::invalid(Named { group: "", kind: "PodLogOptions" }, pod, causes));
    }
    let flags = ["follow", "previous", "timestamps"].into_iter().filter(|name| query.flag(name));
    let mut options: Options = flags.map(|name| (name, "true".to_owned())).collect();
    for (name, value) in
        [("limitBytes", limit_bytes), ("sinceSeconds", since_seconds), ("tailLines", tail_lines)]
    {
        options.extend(value.map(|value| (name, value.to_string())));
    }
    options.extend(since_time.map(|time| ("sinceTime", time.text())));
    Ok(options)
}

fn number(query: &Query, name: &str) -> Result<Option<i64>> {
    let Some(text) = query.all(name).next() else { return Ok(None) };
    text.parse().map(Some).map_err(|error: std::num::ParseIntError| {
        use std::num::IntErrorKind::{NegOverflow, PosOverflow};
        let why = if matches!(error.kind(), PosOverflow | NegOverflow) {
            "value out of range"
        } else {
            "invalid syntax"
        };
        Status::bad_request(format!("strconv.ParseInt: parsing {}: {why}", quoted(text)))
    })
}

fn time(text: &str) -> Result<Moment> {
    Moment::parse(text).ok_or_else(|| {
        Status::bad_request(format!(
            "parsing time {} as \"2006-01-02T15:04:05Z07:00\": sinceTime must be in RFC 3339 format",
            quoted(text)
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(subresource: &str, query: &str) -> std::result::Result<String, u16> {
        let target = Target { subresource: subresource.to_owned(), ..Target::default() };
        let options = read(&target, &Query::parse(query)).map_err(|status| status.code)?;
        Ok(options.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("&"))
    }

    #[test]
    fn options_are_validated_and_passed_on_as_decoded() {
        for (subresource, query, expected) in [
            ("log", "follow&previous=0&tailLines=00&x=1", Ok("follow=true&tailLines=0")),
            (
                "log",
                "sinceTime=2026-01-02T03:04:05Z&limitBytes=1",
                Ok("limitBytes=1&sinceTime=2026-01-02T03:04:05Z"),
            ),
            ("log", "tailLines=-1", Err(422)),
            ("log", "limitBytes=0", Err(422)),
            ("log", "sinceSeconds=0", Err(422)),
            ("log", "sinceSeconds=1&sinceTime=2026-01-02T03:04:05Z", Err(422)),
            ("log", "sinceSeconds=1&sinceTime=", Err(422)),
            ("log", "stream=Stdout", Err(422)),
            ("log", "tailLines=many", Err(400)),
            ("log", "sinceTime=today", Err(400)),
            ("portforward", "ports=80,081&ports=82", Ok("port=80,81,82")),
            ("portforward", "ports=65536", Err(400)),
            ("portforward", "ports=%2B80", Err(400)),
            ("attach", "command=a&stdin=1&tty=false", Ok("input=1")),
        ] {
            assert_eq!(sent(subresource, query), expected.map(str::to_owned), "{query}");
        }
    }
}
