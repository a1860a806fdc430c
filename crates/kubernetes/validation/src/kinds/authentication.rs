//! The kinds of the group `authentication.k8s.io`.

mod review;

use kube_model::served::Authentication;

use crate::prelude::*;

pub(super) fn strategy(served: Authentication) -> Entry {
    match served {
        Authentication::SelfSubjectReview => object::<review::SelfReviews>(),
        Authentication::TokenReview => object::<review::TokenReviews>(),
    }
}
