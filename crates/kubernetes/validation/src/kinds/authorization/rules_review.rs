//! Rules reviews, which ask what the caller may do in a namespace.

use kube_model::api::authorization_v1::{SelfSubjectRulesReview, SelfSubjectRulesReviewMut};

use crate::prelude::*;

/// A review without a namespace is a bad request, not an invalid object. The server reports that error.
pub(super) struct RulesReviews;

impl Strategy for RulesReviews {
    type Object<'a> = SelfSubjectRulesReview<'a>;
    type Mut<'a> = SelfSubjectRulesReviewMut<'a>;
    const RULES: Rules = Rules::unnamed();

    fn validate_create(_: SelfSubjectRulesReview<'_>, _: &Context<'_>, _: &mut Errors) {}

    fn validate_update(_: Self::Object<'_>, _: Self::Object<'_>, _: &Context<'_>, _: &mut Errors) {}
}
