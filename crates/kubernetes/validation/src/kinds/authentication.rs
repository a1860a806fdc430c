//! The kinds of the group `authentication.k8s.io`.

use kube_model::served::Authentication;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Authentication) -> Entry {
    match served {
        Authentication::SelfSubjectReview => earlier::request(),
        Authentication::TokenReview => earlier::request(),
    }
}
