//! Requests for tokens of service accounts. They are answered and not stored.

use kube_model::api::authentication_v1::{TokenRequest, TokenRequestMut};

use crate::prelude::*;

const LIFETIME_SECONDS_DEFAULT: i64 = 60 * 60;
const LIFETIME_SECONDS_MIN: i64 = 10 * 60;
const LIFETIME_SECONDS_MAX: i64 = 1 << 32;

pub(super) struct TokenRequests;

impl Strategy for TokenRequests {
    type Object<'a> = TokenRequest<'a>;
    type Mut<'a> = TokenRequestMut<'a>;
    const RULES: Rules = Rules::unnamed();

    fn defaults(mut request: TokenRequestMut<'_>) {
        request.spec().expiration_seconds().set_default(LIFETIME_SECONDS_DEFAULT);
    }

    fn validate_create(request: TokenRequest<'_>, _: &Context<'_>, e: &mut Errors) {
        let spec = request.spec();
        let seconds = request.spec().expiration_seconds().get();
        e.check(spec.expiration_seconds())
            .that(seconds >= LIFETIME_SECONDS_MIN, "may not specify a duration less than 10 minutes")
            .that(seconds <= LIFETIME_SECONDS_MAX, "may not specify a duration larger than 2^32 seconds");
        let is_for_webhook = spec
            .bound_object_ref()
            .kind()
            .is_any(&["ValidatingWebhookConfiguration", "MutatingWebhookConfiguration"]);
        let why = "attestations may only be specified with a webhook bound object reference";
        e.check(spec.attestations()).that(spec.attestations().is_empty() || is_for_webhook, why);
    }

    fn validate_update(request: TokenRequest<'_>, _: TokenRequest<'_>, cx: &Context<'_>, e: &mut Errors) {
        Self::validate_create(request, cx, e);
    }
}
