//! `EventRateLimit`: limits how fast events are written.

use std::time::Instant;

use kube_json::Value;
use kube_model::{
    api::core_v1::Event,
    status::{Result, Status},
    view::View,
};

use crate::{
    admission::{attributes::Attributes, settings::LimitType},
    words::listed,
};

pub(super) fn limit(attributes: &Attributes<'_>, event: &Value, _: Option<&Value>) -> Result<()> {
    if attributes.dry_run {
        return Ok(());
    }
    let key_of = |kind| match kind {
        LimitType::Server => String::new(),
        LimitType::Namespace => attributes.namespace.to_owned(),
        LimitType::User => attributes.user.name.clone(),
        LimitType::SourceAndObject => {
            let source = Event::of(event).source();
            let object = Event::of(event).involved_object();
            let parts = [
                source.component(),
                source.host(),
                object.kind(),
                object.namespace(),
                object.name(),
                object.uid(),
                object.api_version(),
            ];
            parts.map(|part| part.get()).concat()
        }
    };
    let reached = attributes.settings.event_limits.take(key_of, Instant::now());
    if reached.is_empty() {
        return Ok(());
    }
    let reasons: Vec<String> =
        reached.iter().map(|(kind, key)| format!("limit reached on type {kind:?} for key {key}")).collect();
    // With `Retry-After`, clients would send the event again, and no load would be shed.
    Err(Status {
        message: format!("Too many requests: {}", listed(&reasons)),
        details: None,
        ..Status::too_many_requests()
    })
}
