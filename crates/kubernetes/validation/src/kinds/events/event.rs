//! Events of `events.k8s.io`. They are the same objects as the core group's events, but have stricter rules. Errors use
//! the core group's field names.

use std::sync::LazyLock;

use kube_model::api::core_v1::{Event, EventMut, EventSeries};

use crate::{kinds::core::event, prelude::*};

pub(super) struct Events;

impl Strategy for Events {
    type Object<'a> = Event<'a>;
    type Mut<'a> = EventMut<'a>;
    const RULES: Rules =
        Rules::named(Format::DnsSubdomain).standard_finalizers().loose_prefix().upsert().ungarbaged();

    fn validate_create(new: Event<'_>, _: &Context<'_>, e: &mut Errors) {
        event::validate(new, reporter(new), e);
        series(new.series(), e);
        e.check(new.event_time()).required();
        if !new.r#type().is_any(&["Normal", "Warning"]) {
            e.invalid_value(new.r#type(), "", format!("has invalid value: {}", new.r#type()));
        }
        for field in [
            new.first_timestamp().node(),
            new.last_timestamp().node(),
            new.count().node(),
            new.source().node(),
        ] {
            if field.is_set() {
                e.invalid_value(field, "", "needs to be unset");
            }
        }
    }

    /// Only the series and the metadata can change.
    fn validate_update(new: Event<'_>, old: Event<'_>, _: &Context<'_>, e: &mut Errors) {
        event::validate(new, reporter(new), e);
        if !new.series().same(old.series()) {
            series(new.series(), e);
        }
        for (now, _) in fixed(new).into_iter().zip(fixed(old)).filter(|(now, before)| !now.same(*before)) {
            e.invalid_shown(now, &go_struct(now), "field is immutable");
        }
    }
}

fn reporter(event: Event<'_>) -> Text<'_> {
    static PATH: LazyLock<Path> = LazyLock::new(|| Path::new("reportingController"));
    event.reporting_component().at(&PATH)
}

fn fixed(event: Event<'_>) -> [Node<'_>; 13] {
    [
        event.involved_object().node(),
        event.reason().node(),
        event.message().node(),
        event.source().node(),
        event.first_timestamp().node(),
        event.last_timestamp().node(),
        event.count().node(),
        event.r#type().node(),
        event.event_time().node(),
        event.action().node(),
        event.related().node(),
        reporter(event).node(),
        event.reporting_instance().node(),
    ]
}

fn series(series: EventSeries<'_>, e: &mut Errors) {
    if series.is_set() {
        if series.count().get() < 2 {
            e.invalid_value(series.count(), "", "should be at least 2");
        }
        e.check(series.last_observed_time()).required();
    }
}
