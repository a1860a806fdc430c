//! Reviews of tokens and of the caller. They are answered and not stored.

use kube_model::api::authentication_v1::{
    SelfSubjectReview, SelfSubjectReviewMut, TokenReview, TokenReviewMut,
};

use crate::prelude::*;

/// A review without a token is a bad request, not an invalid object. The server reports that error.
pub(super) struct TokenReviews;

impl Strategy for TokenReviews {
    type Object<'a> = TokenReview<'a>;
    type Mut<'a> = TokenReviewMut<'a>;
    const RULES: Rules = Rules::unnamed();

    fn validate_create(_: TokenReview<'_>, _: &Context<'_>, _: &mut Errors) {}

    fn validate_update(_: TokenReview<'_>, _: TokenReview<'_>, _: &Context<'_>, _: &mut Errors) {}
}

/// The request has no fields.
pub(super) struct SelfReviews;

impl Strategy for SelfReviews {
    type Object<'a> = SelfSubjectReview<'a>;
    type Mut<'a> = SelfSubjectReviewMut<'a>;
    const RULES: Rules = Rules::unnamed();

    fn validate_create(_: SelfSubjectReview<'_>, _: &Context<'_>, _: &mut Errors) {}

    fn validate_update(_: Self::Object<'_>, _: Self::Object<'_>, _: &Context<'_>, _: &mut Errors) {}
}
