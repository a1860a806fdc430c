//! The kinds of the group `authorization.k8s.io`.

use kube_model::served::Authorization;

use super::earlier;
use crate::prelude::*;

pub(super) fn strategy(served: Authorization) -> Entry {
    match served {
        Authorization::LocalSubjectAccessReview => earlier::request(),
        Authorization::SelfSubjectAccessReview => earlier::request(),
        Authorization::SelfSubjectRulesReview => earlier::request(),
        Authorization::SubjectAccessReview => earlier::request(),
    }
}
