//! The kinds of the group `events.k8s.io`.

mod event;

use kube_model::served::Events;

use crate::prelude::*;

pub(super) fn strategy(served: Events) -> Entry {
    match served {
        Events::Event => object::<event::Events>(),
    }
}
