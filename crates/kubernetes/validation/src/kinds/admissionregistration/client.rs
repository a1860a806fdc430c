//! The address of a webhook, and the versions of reviews that it understands.

use std::collections::HashSet;

use golang::url::Url;
use kube_model::{
    api::admissionregistration_v1::{ServiceReference, WebhookClientConfig},
    webhook::REVIEWS,
};

use crate::prelude::*;

const FORM: &str = "desired format: https://host[/path]";

pub(crate) fn validate(config: WebhookClientConfig<'_>, e: &mut Errors) {
    match (config.url().given(), config.service().given()) {
        (Some(text), None) => url(text, e),
        (None, Some(reference)) => service(reference, e),
        _ => e.required(config, "exactly one of url or service is required"),
    }
}

fn url(text: Text<'_>, e: &mut Errors) {
    let url = match Url::parse(text.get()) {
        Ok(url) => url,
        Err(why) => return e.required(text, format!("url must be a valid URL: {why}; {FORM}")),
    };
    for (is_wrong, part, why) in [
        (
            url.scheme != "https",
            url.scheme.as_str(),
            format!("'https' is the only allowed URL scheme; {FORM}").as_str(),
        ),
        (url.host.is_empty(), "", &format!("host must be specified; {FORM}")),
        (url.user.is_some(), url.user.unwrap_or_default(), "user information is not permitted in the URL"),
        (!url.fragment.is_empty(), url.fragment, "fragments are not permitted in the URL"),
        (!url.query.is_empty(), url.query, "query parameters are not permitted in the URL"),
    ] {
        if is_wrong {
            e.invalid_value(text, part, why);
        }
    }
}

fn service(service: ServiceReference<'_>, e: &mut Errors) {
    // Kubernetes swaps the two field names in its errors.
    for (part, other) in [(service.namespace(), service.name()), (service.name(), service.namespace())] {
        e.check(part.at(&other.field_path())).required();
    }
    port(service.port(), e);
    let path = service.path();
    if path.is_any(&["", "/"]) {
        return;
    }
    e.check(path).that(path.get().starts_with('/'), "must start with a '/'");
    let steps = &path.get()[path.get().ceil_char_boundary(1)..];
    for (at, step) in steps.strip_suffix('/').unwrap_or(steps).split('/').enumerate() {
        match step {
            "" => e.invalid(path, format!("segment[{at}] may not be empty")),
            _ => Format::DnsSubdomain
                .problems(step)
                .iter()
                .for_each(|why| e.invalid(path, format!("segment[{at}]: {why}"))),
        }
    }
}

pub(crate) fn port(port: Int<'_>, e: &mut Errors) {
    let fits = (1..=u16::MAX.into()).contains(&port.get());
    e.check(port).that(fits, "port is not valid: must be between 1 and 65535, inclusive");
}

pub(crate) fn review_versions<'a>(versions: List<'a, Text<'a>>, e: &mut Errors) {
    let mut seen = HashSet::new();
    for version in versions {
        if seen.insert(version.get()) {
            e.check(version).format(Format::Dns1035Label)
        } else {
            e.check(version).that(false, "duplicate version")
        };
    }
    let is_understood = REVIEWS.iter().any(|known| seen.contains(known));
    e.check(versions).that(is_understood, format!("must include at least one of {}", REVIEWS.join(", ")));
}
