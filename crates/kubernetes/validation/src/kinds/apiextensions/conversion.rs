//! How a definition converts between its versions.

use kube_model::api::apiextensions_v1::CustomResourceDefinitionSpec as Spec;

use crate::{kinds::admissionregistration::client, prelude::*};

pub(super) fn validate(spec: Spec<'_>, old: Option<Spec<'_>>, e: &mut Errors) {
    let conversion = spec.conversion();
    let strategy = spec.conversion().strategy();
    e.check(strategy).that(
        strategy == "None" || !spec.preserve_unknown_fields().get(),
        "must be None if spec.preserveUnknownFields is true",
    );
    e.check(strategy).required().one_of(&["None", "Webhook"]);
    // Errors use the field names of an older API version.
    let path = conversion.field_path();
    let client_path = conversion.field_path().child("webhookClientConfig");
    let webhook = conversion.webhook().at(&path);
    let config = webhook.client_config().at(&client_path);
    let versions = webhook.conversion_review_versions();
    if strategy != "Webhook" {
        for part in [config.node(), versions.node()] {
            e.check(part).forbidden("should not be set when strategy is not set to Webhook");
        }
        return;
    }
    if e.check(config).required_because("required when strategy is set to Webhook").ok() {
        client::validate(config.cast(), e);
        // A new definition may have a placeholder, which a controller replaces.
        let bundle = config.ca_bundle();
        if old.is_some_and(|old| is_usable(old.conversion().webhook().client_config().ca_bundle())) {
            e.check(bundle).that(
                is_usable(bundle),
                "unable to load root certificates: unable to parse bytes as PEM block",
            );
        }
    }
    if e.check(versions).required().ok() {
        client::review_versions(versions, e);
    }
}

/// Whether a bundle is empty, or has a certificate in PEM.
fn is_usable(bundle: Bytes<'_>) -> bool {
    let text = String::from_utf8_lossy(&bundle.get()).into_owned();
    let block = text.split_once("-----BEGIN CERTIFICATE-----");
    text.is_empty() || block.is_some_and(|(_, rest)| rest.contains("-----END CERTIFICATE-----"))
}
