//! The kinds of the group `events.k8s.io`.

use kube_model::served::Events;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Events) -> Entry {
    match served {
        Events::Event => earlier::object(
            "events.k8s.io",
            "events",
            Rules::named(Format::DnsSubdomain).upsert().ungarbaged(),
        ),
    }
}
