//! Events of the core group, and the rules that they share with `events.k8s.io`.

use kube_model::api::core_v1::{Event, EventMut};

use crate::prelude::*;

const WORD_BYTES_MAX: usize = 128;
const MESSAGE_BYTES_MAX: usize = 1024;

pub(super) struct Events;

impl Strategy for Events {
    type Object<'a> = Event<'a>;
    type Mut<'a> = EventMut<'a>;
    const RULES: Rules = Rules::named(Format::PathSegment).upsert().ungarbaged();

    fn validate_create(event: Event<'_>, _: &Context<'_>, e: &mut Errors) {
        validate(event, event.reporting_component(), e);
    }

    fn validate_update(event: Event<'_>, _: Event<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(event, cx, e);
    }
}

/// `reporter` is the field `reportingComponent`, under the name that it has in the request.
pub(crate) fn validate(event: Event<'_>, reporter: Text<'_>, e: &mut Errors) {
    let own = event.metadata().namespace();
    let subject = event.involved_object().namespace();
    // Only the newer style of events has `eventTime`.
    let is_new_style = event.event_time().is_set();
    let fits = if subject.is_set() {
        is_new_style || subject.same(own)
    } else {
        own == "default" || (is_new_style && own == "kube-system")
    };
    e.check(subject).that(fits, "does not match event.namespace");
    if !is_new_style {
        return;
    }
    e.check(reporter).required();
    e.check(reporter).format(Format::QualifiedName);
    for word in [event.reporting_instance(), event.action(), event.reason()] {
        e.check(word).required();
        short(word, WORD_BYTES_MAX, e);
    }
    short(event.message(), MESSAGE_BYTES_MAX, e);
}

fn short(text: Text<'_>, bytes_max: usize, e: &mut Errors) {
    if text.get().len() > bytes_max {
        e.invalid_value(text, "", format!("can have at most {bytes_max} characters"));
    }
}
