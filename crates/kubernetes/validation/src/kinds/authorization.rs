//! The kinds of the group `authorization.k8s.io`.

mod access_review;
mod rules_review;

use kube_model::served::Authorization;

use crate::prelude::*;

pub(super) fn strategy(served: Authorization) -> Entry {
    match served {
        Authorization::LocalSubjectAccessReview => object::<access_review::LocalAccessReviews>(),
        Authorization::SelfSubjectAccessReview => object::<access_review::SelfAccessReviews>(),
        Authorization::SelfSubjectRulesReview => object::<rules_review::RulesReviews>(),
        Authorization::SubjectAccessReview => object::<access_review::AccessReviews>(),
    }
}
